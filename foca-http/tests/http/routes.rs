//! What each route answers.

use std::io::{BufRead as _, BufReader, Write as _};
use std::time::Instant;

use foca_http::{Board, Bounds, Why};
use foca_runtime_tokio::NamedEvent;
use serde_json::{Value, json};

use crate::support::{Answer, PATIENCE, Site};

/// The names of the members in an answer.
fn names(answer: &Answer) -> Vec<String> {
    let members = answer.json()["members"].as_array().expect("a list").clone();
    let name = |it: &Value| it["name"].as_str().expect("a name").to_owned();
    members.iter().map(name).collect()
}

#[test]
fn members_are_chosen_by_tag_and_state() {
    let site = Site::new(Bounds::default());
    let web = site.join(&[("name", "web\u{1b}[31m"), ("role", "web")]);
    let _db = site.join(&[("name", "db"), ("role", "db")]);
    let path = "/v1/members?state=alive,suspect&tag=role!=";
    site.wait(path, |it| (names(it).len() == 2).then_some(()));
    site.kill(&web);
    let down = site.wait("/v1/members?state=down", |it| {
        let members = it.json()["members"].as_array().expect("a list").clone();
        members.first().cloned()
    });
    assert_eq!(
        down["tags"],
        json!({"name": "web\u{FFFD}[31m", "role": "web"})
    );
    assert_eq!(
        [&down["state"], &down["me"]],
        [&json!("down"), &json!(false)]
    );
    assert_eq!(names(&site.get("/v1/members")).len(), 3);
    assert_eq!(names(&site.get("/v1/members?tag=role%3Ddb")), ["db"]);
    assert_eq!(
        names(&site.get("/v1/members?tag=role=&state=alive")),
        ["first"]
    );
    assert_eq!(
        site.get("/v1/members?tag=role=x").body,
        "{\"members\":[]}\n"
    );
    for query in ["tags=role=web", "tag=role", "state=up", "tag=role=db&x"] {
        let answer = site.get(&format!("/v1/members?{query}"));
        assert_eq!(
            (answer.status, &*answer.code()),
            (400, "bad_filter"),
            "{query}"
        );
    }
}

#[test]
fn info_describes_the_node() {
    let site = Site::new(Bounds::default());
    let _other = site.join(&[]);
    let info = site.wait("/v1/info", |it| {
        let info = it.json();
        (info["members"]["alive"] == 2 && info["agreed"].is_number()).then_some(info)
    });
    assert_eq!(info["addr"], site.node.identity().socket_addr().to_string());
    assert_eq!(
        [&info["name"], &info["ready"]],
        [&json!("first"), &json!(true)]
    );
    assert_eq!(
        info["view"],
        format!("{:012x}", site.node.view().fingerprint())
    );
    let time = |key: &str| info[key].as_f64().expect("a time");
    assert!(time("started") > 1.7e9 && (0.0..20.0).contains(&(time("now") - time("started"))));
}

/// Reads events until one of this kind comes.
fn next(lines: &mut impl Iterator<Item = std::io::Result<String>>, event: &str) -> (String, Value) {
    let mut id = String::new();
    let deadline = Instant::now() + PATIENCE;
    loop {
        // Heartbeats keep the read timeout from expiring.
        assert!(Instant::now() < deadline, "no {event} event");
        let line = lines.next().expect("no end").expect("no error");
        if let Some(it) = line.strip_prefix("id: ") {
            id = it.to_owned();
        } else if let Some(data) = line.strip_prefix("data: ") {
            let data: Value = serde_json::from_str(data).expect(data);
            if data["event"] == event {
                return (id, data);
            }
        }
    }
}

#[test]
fn events_are_a_stream_that_can_be_resumed() {
    let site = Site::new(Bounds::default());
    let mut stream = site.connect();
    write!(stream, "GET /v1/events HTTP/1.0\r\n\r\n").expect("it listens");
    let mut lines = BufReader::new(stream).lines();
    // Events count from the answer on.
    lines.next().expect("an answer").expect("text");
    let web = site.join(&[("name", "web"), ("role", "web")]);
    let addr = web.identity().socket_addr().to_string();
    let (id, up) = next(&mut lines, "up");
    assert_eq!(up["member"], json!({"addr": addr, "name": "web"}));
    web.set_tags([("role", "db")]).expect("short");
    assert_eq!(next(&mut lines, "tags").1["tags"]["role"], "db");
    site.kill(&web);
    let (last, down) = next(&mut lines, "down");
    assert!(down["time"].as_f64() > up["time"].as_f64());
    drop(lines);
    // The last ones again: it gave no answer, perhaps several times, and may have been suspected.
    let request = format!("GET /v1/events?follow=false HTTP/1.0\r\nLast-Event-ID: {id}\r\n\r\n");
    let answer = site.ask(&request);
    assert!(answer.head.contains("text/event-stream"));
    assert!(answer.head.contains("x-accel-buffering: no"));
    let data = |it: &Answer| it.body.lines().filter(|it| it.starts_with("data")).count();
    assert!(
        data(&answer) >= 3 && answer.body.contains(&last),
        "{answer:?}"
    );
    assert!(answer.body.contains("\"silent\""), "{answer:?}");
    assert!(!answer.body.contains("\"up\""));
    let hour = site.get("/v1/events?follow=false&since=3600");
    assert_eq!(data(&hour), data(&answer) + 1);
    assert_eq!(site.get("/v1/events?since=1h").code(), "bad_filter");
}

#[test]
fn health_follows_the_member() {
    let site = Site::new(Bounds::default());
    assert_eq!(site.get("/livez").body, "ok\n");
    site.wait("/readyz", |it| (it.status == 200).then_some(()));
    site.node.leave();
    let left = site.get("/readyz");
    assert_eq!(
        (left.status, &*left.body),
        (503, "this member has left the cluster\n")
    );
    assert_eq!(site.get("/livez").status, 200);
    site.kill(&site.node);
    assert_eq!(site.get("/livez").status, 503);
    site.wait("/v1/events?follow=false", |it| {
        (it.status == 503).then_some(())
    });
}

#[test]
fn requests_that_browsers_can_be_tricked_into_are_refused() {
    let site = Site::new(Bounds::default());
    let ask = |request: &str, host: &str| {
        site.ask(&format!(
            "{request} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n"
        ))
    };
    let foreign = ask("GET /v1/members", "evil.example");
    assert_eq!((foreign.status, &*foreign.code()), (421, "unknown_host"));
    assert_eq!(site.board.refused().of(Why::Host), 1);
    for host in ["127.0.0.1:80", "localhost", "db1.internal"] {
        assert_eq!(ask("GET /v1/members", host).status, 200, "{host}");
    }
    assert_eq!(ask("GET /readyz", "evil.example").status, 200);
    let posted = ask("POST /v1/members", "localhost");
    assert_eq!((posted.status, &*posted.code()), (405, "read_only"));
    assert!(posted.head.contains("allow: get, head"));
    let missing = ask("GET /v2/members", "localhost");
    assert_eq!((missing.status, &*missing.code()), (404, "no_route"));
    for answer in [foreign, posted, missing] {
        assert!(answer.head.contains("x-content-type-options: nosniff"));
        assert!(answer.head.contains("cache-control: no-store"));
        assert!(!answer.head.contains("access-control"));
    }
}

#[test]
fn targets_include_members_that_are_down() {
    let site = Site::new(Bounds::default());
    let web = site.join(&[("name", "web"), ("http", "10.0.0.1:80"), ("a.b/c", "d")]);
    let left = site.join(&[("http", "10.0.0.2:80")]);
    let path = "/v1/targets?addr=http";
    let count = |it: &Answer| it.json().as_array().expect("a list").len();
    site.wait(path, |it| (count(it) == 2).then_some(()));
    left.leave();
    site.wait(path, |answer| (count(answer) == 1).then_some(()));
    site.kill(&web);
    site.wait("/v1/members?state=down", |it| {
        (!names(it).is_empty()).then_some(())
    });
    let targets = site.get(path).json();
    let labels = json!({
        "__meta_foca_addr": web.identity().socket_addr(),
        "__meta_foca_name": "web",
        "__meta_foca_state": "down",
        "__meta_foca_tag_a_b_c": "d",
        "__meta_foca_tag_http": "10.0.0.1:80",
        "__meta_foca_tag_name": "web",
    });
    assert_eq!(
        targets,
        json!([{"targets": ["10.0.0.1:80"], "labels": labels}])
    );
    let ports = site.get("/v1/targets?port=9100&tag=name=web").json();
    assert_eq!(ports[0]["targets"], json!(["127.0.0.1:9100"]));
    assert_eq!(site.get("/v1/targets?port=9100&tag=name=x").body, "[]\n");
    for query in ["", "?port=x", "?port=1&addr=a"] {
        assert_eq!(
            site.get(&format!("/v1/targets{query}")).code(),
            "bad_filter"
        );
    }
}

#[test]
fn metrics_and_page_are_there() {
    let site = Site::new(Bounds::default());
    let metrics = site.get("/metrics");
    assert!(metrics.head.contains("text/plain; version=0.0.4"));
    for line in [
        "foca_members{state=\"alive\"} 1",
        "# TYPE foca_http_refused_total counter",
        "foca_http_refused_total{reason=\"host\"} 0",
    ] {
        assert!(metrics.body.lines().any(|it| it == line), "{line}");
    }
    let page = site.get("/");
    assert!(page.head.contains("frame-ancestors 'none'") && page.body.starts_with("<!doctype"));
}

#[test]
fn named_events_are_in_the_history() {
    let site = Site::new(Bounds::default());
    let web = site.join(&[("name", "web")]);
    site.wait("/v1/members?tag=name=web", |it| {
        (!names(it).is_empty()).then_some(())
    });
    web.send_event(&"an event of the program").expect("short");
    web.send_event(&NamedEvent::new("deploy", "v2"))
        .expect("short");
    web.send_event(&NamedEvent::new("raw", [0xFF, 0]))
        .expect("short");
    let notes = site.wait("/v1/events?since=60&follow=false", |it| {
        let data = it
            .body
            .lines()
            .filter_map(|line| line.strip_prefix("data: "));
        let notes = data.map(|it| serde_json::from_str(it).expect("JSON"));
        let notes: Vec<Value> = notes.filter(|it: &Value| it["event"] == "user").collect();
        (notes.len() == 2).then_some(notes)
    });
    let deploy = notes
        .iter()
        .find(|it| it["name"] == "deploy")
        .expect("both");
    assert_eq!(
        [&deploy["payload"], &deploy["member"]["name"]],
        ["v2", "web"]
    );
    let raw = notes.iter().find(|it| it["name"] == "raw").expect("both");
    assert_eq!(raw["payload_base64"], "/wA=");
    assert!(raw["lamport"].is_number());
    assert_eq!(site.node.driver_stats().undecodable, 0);
}

#[test]
fn quick_restart_is_one_event() {
    let site = Site::new(Bounds::default());
    let mut web = site.join(&[("name", "web")]);
    // On a busy machine a restart can take so long that the member is down before.
    for restarts in 0..10 {
        let is_restarted = site.wait("/v1/events?since=60&follow=false", |it| {
            let count = |event: &str| it.body.matches(&format!("\"event\":\"{event}\"")).count();
            let restarted = count("restarted");
            (count("up") + restarted > restarts).then_some(restarted > 0)
        });
        if is_restarted {
            return;
        }
        site.kill(&web);
        web = site.join_at(web.identity().socket_addr(), &[("name", "web")]);
    }
    panic!("no restart was quick");
}

#[test]
fn history_without_a_thread_ends_with_its_board() {
    let site = Site::new(Bounds::default());
    site.run(async || {
        let (board, written) = Board::without_thread(&site.node);
        let written = tokio::spawn(written);
        drop(board);
        written.await.expect("no panic");
    });
}

#[test]
fn targets_list_a_reused_address_once() {
    let site = Site::new(Bounds::default());
    let db = site.join(&[("name", "db3"), ("role", "app")]);
    let names_of = |answer: &Answer| {
        let groups = answer.json().as_array().expect("a list").clone();
        Vec::from_iter(
            groups
                .iter()
                .map(|group| group["labels"]["__meta_foca_name"].clone()),
        )
    };
    let path = "/v1/targets?port=9100&tag=role=app";
    site.wait(path, |answer| (names_of(answer) == ["db3"]).then_some(()));
    site.kill(&db);
    let _web = site.join_at(
        db.identity().socket_addr(),
        &[("name", "web7"), ("role", "app")],
    );
    site.wait(path, |answer| (names_of(answer) == ["web7"]).then_some(()));
    assert_eq!(names(&site.get("/v1/members?state=down")), ["db3"]);
}
