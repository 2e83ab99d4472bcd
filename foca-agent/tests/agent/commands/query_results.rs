//! Query results on the control socket and in the CLI: exact bytes, and unknown outcomes.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::{panic, thread};

use foca_runtime_tokio::metadata::NamedEvent;
use foca_runtime_tokio::{Addresses, Handle, Query, join};
use serde_json::{Value, json};
use tokio::runtime::Runtime;
use tokio::time::timeout;

use crate::support::client::{QUERY_TIMEOUT_SECONDS, TestCluster, cli, cli_output};
use crate::support::harness::{Agent, HANG_TIMEOUT, TIMEOUT, temporary_directory};

/// An agent, and a library member named `app` whose queries the test handles.
struct Pair {
    agent: Agent,
    socket: PathBuf,
    app: Handle,
    runtime: Runtime,
    _cluster: TestCluster,
}

impl Pair {
    fn new(name: &'static str) -> Self {
        let cluster = TestCluster::new(name);
        let (agent, socket) = cluster.start("admin", &[]);
        let runtime = Runtime::new().expect("a runtime");
        let addrs = Addresses::new().bind("127.0.0.1:0").expect("an address");
        let addrs = addrs.seeds([agent.addr.to_string()]).expect("a seed");
        let joining = join(addrs, |config| config.cluster(name).name("app"));
        let (app, _) = runtime.block_on(joining).expect("a node");
        assert_eq!(cli(&socket, "wait name=app --timeout 20s").0, 0);
        Self {
            agent,
            socket,
            app,
            runtime,
            _cluster: cluster,
        }
    }

    fn wait<T>(&self, future: impl Future<Output = T>) -> T {
        let limited = async { timeout(TIMEOUT, future).await };
        self.runtime.block_on(limited).expect("timed out")
    }

    /// Runs `client`, and passes the query that it sends to `handler`. What the handler returns
    /// lives until the client has finished.
    fn exchange<T: Send, U>(
        &self,
        client: impl FnOnce(&Path) -> T + Send,
        handler: impl FnOnce(Query) -> U,
    ) -> T {
        let mut queries = self.app.queries();
        let socket = &*self.socket;
        thread::scope(|scope| {
            let client = scope.spawn(|| client(socket));
            let _kept = handler(self.wait(queries.next()).expect("a query"));
            client.join().expect("no panic")
        })
    }

    /// Returns the exit code, stdout and stderr of `query --json`.
    fn query<U>(&self, handler: impl FnOnce(Query) -> U) -> (i32, String, String) {
        self.exchange(|socket| cli_output(socket, "query job app --json"), handler)
    }
}

/// Returns the status and the body of the response.
fn post(socket: &Path, route: &str, body: &Value) -> (u16, Value) {
    let mut stream = UnixStream::connect(socket).expect("the socket");
    stream
        .set_read_timeout(Some(HANG_TIMEOUT))
        .expect("a timeout");
    let body = body.to_string();
    let head = format!("POST {route} HTTP/1.0\r\nContent-Length: {}", body.len());
    write!(stream, "{head}\r\n\r\n{body}").expect("it reads");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("a response");
    let (head, body) = response.split_once("\r\n\r\n").expect("a head");
    let status = head.split(' ').nth(1).and_then(|code| code.parse().ok());
    (status.expect("a status"), parse(body))
}

fn parse(json: &str) -> Value {
    serde_json::from_str(json).expect(json)
}

#[test]
fn binary_payloads_arrive_unchanged() {
    let pair = Pair::new("binary-payloads");
    let mut events = pair.app.user_events::<NamedEvent>();
    let event = json!({"name": "raw", "payload_base64": "/wAB"});
    assert_eq!(post(&pair.socket, "/v1/event", &event).0, 202);
    let received = pair.wait(events.next()).expect("an event");
    assert_eq!(received.value.payload, b"\xFF\0\x01");

    // The limit applies to the decoded bytes, of which these are 1,023.
    let base64 = "////".repeat(341);
    let query = json!({
        "name": "q",
        "member": ["app"],
        "payload_base64": base64,
        "timeout": QUERY_TIMEOUT_SECONDS,
    });
    let echo = |query: Query| {
        assert_eq!(query.payload, [0xFF; 1_023]);
        let payload = query.payload.clone();
        query.respond(payload).expect("within the limit");
    };
    let (status, line) = pair.exchange(|socket| post(socket, "/v1/query", &query), echo);
    assert_eq!((status, &line["answer_base64"]), (200, &json!(base64)));

    for route in ["/v1/event", "/v1/query"] {
        for (text, base64, status, code) in [
            ("", "/w", 400, "bad_json"),
            ("", "_wAB", 400, "bad_json"),
            ("", "/wAB\n", 400, "bad_json"),
            ("text", "/wAB", 400, "bad_json"),
            ("", &*"////".repeat(342), 413, "too_long"),
        ] {
            let body = json!({"name": "q", "payload": text, "payload_base64": base64});
            let (actual, response) = post(&pair.socket, route, &body);
            let actual = (actual, &response["error"]["code"]);
            assert_eq!(actual, (status, &json!(code)), "{route} {body}");
        }
    }
}

#[test]
fn answer_base64_is_present_where_answer_differs() {
    let pair = Pair::new("binary-answers");
    for (bytes, answer, base64) in [
        (&b""[..], "", None),
        (b"a\tb\r\nc\n", "a\tb\r\nc\n", None),
        ("\u{fffd}\u{202e}".as_bytes(), "\u{fffd}\u{202e}", None),
        (b"\xFF\0\x01", "\u{fffd}\u{fffd}\u{fffd}", Some("/wAB")),
        (b"a\rb", "a\u{fffd}b", Some("YQ1i")),
    ] {
        let (code, line, _) = pair.query(|query| query.respond(bytes).expect("short"));
        let line = parse(&line);
        assert_eq!((code, &line["answer"]), (0, &json!(answer)));
        assert_eq!(line.get("answer_base64"), base64.map(Value::from).as_ref());
    }
    let (code, line, _) = pair.query(|query| query.fail(3, b"\xFF\n--- stderr ---\nno disk"));
    let line = parse(&line);
    assert_eq!((code, &line["code"]), (1, &json!(3)));
    assert_eq!(
        [&line["answer"], &line["answer_base64"], &line["stderr"]],
        ["\u{fffd}", "/w==", "no disk"]
    );
}

#[test]
fn delivered_query_may_have_run_if_its_agent_stops() {
    for signal in ["TERM", "KILL"] {
        let pair = Pair::new("sender-stops");
        let (code, line, error) = pair.query(|query| {
            pair.agent.signal(signal);
            query
        });
        // A stopping agent can also exit before it has written the line.
        if line.is_empty() {
            assert_eq!(code, 10);
            assert!(error.contains("may have taken effect"), "{error}");
        } else {
            assert_eq!((code, &parse(&line)["error"]), (1, &json!("no_answer")));
            assert!(line.contains("may have run"), "{line}");
        }
    }
}

#[test]
fn delivered_query_may_have_run_if_its_member_departs() {
    let pair = Pair::new("receiver-stops");
    let (code, line, _) = pair.query(|query| {
        pair.wait(pair.app.leave_gracefully(TIMEOUT))
            .expect("the agent is reachable");
        query
    });
    assert_eq!((code, &parse(&line)["error"]), (1, &json!("down")));
    assert!(line.contains("may have run"), "{line}");
}

#[test]
fn panicking_handler_is_not_reported_as_missing() {
    let pair = Pair::new("handler-panics");
    let (code, line, _) = pair.query(|query| {
        pair.runtime.spawn(async move {
            let _query = query;
            // Unlike `panic!`, this prints no backtrace, which can block the runtime for seconds.
            panic::resume_unwind(Box::new("this handler is meant to panic"));
        })
    });
    assert_eq!((code, &parse(&line)["code"]), (1, &json!(1)), "{line}");
}

#[test]
fn command_without_a_response_may_have_taken_effect() {
    let temporary = temporary_directory();
    let socket = temporary.path().join("agent.sock");
    let listener = UnixListener::bind(&socket).expect("a socket");
    // Reads a request up to the end of its JSON body, and closes the connection.
    thread::spawn(move || {
        let (stream, _) = listener.accept().expect("a client");
        BufReader::new(stream).skip_until(b'}')
    });
    let (code, error) = cli(&socket, "event deploy v2");
    std::fs::remove_file(&socket).expect("the socket");
    assert_eq!(code, 10);
    assert!(error.contains("may have taken effect"), "{error}");

    let (code, error) = cli(&socket, "event deploy v2");
    assert_eq!(code, 10);
    assert!(!error.contains("may have"), "{error}");
}
