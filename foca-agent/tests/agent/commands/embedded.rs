//! Client commands against a node that an application embeds, served as in `docs/RECIPES.md`.

use std::fs::{self, DirBuilder, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use foca_http::{Limits, StatusService, serve};
use foca_runtime_tokio::{Addresses, Handle, join};
use serde_json::{Value, json};
use tokio::net::{UnixListener, UnixStream};
use tokio::runtime::Runtime;
use tokio::time::timeout;

use crate::support::client::{TestCluster, cli};
use crate::support::harness::{TIMEOUT, temporary_directory, wait_until};

async fn serve_cli(node: &Handle, directory: &Path) -> io::Result<()> {
    DirBuilder::new()
        .recursive(true)
        .mode(0o750)
        .create(directory)?;
    let path = directory.join("node.sock");
    // The socket file outlives its process. Remove it only if nothing listens on it.
    let probe = UnixStream::connect(&path).await;
    if probe.is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused) {
        fs::remove_file(&path)?;
    }
    let listener = UnixListener::bind(&path)?;
    fs::set_permissions(&path, Permissions::from_mode(0o660))?;
    let status = StatusService::new(node);
    let rejections = status.rejections();
    serve(listener, status, Limits::default(), rejections).await;
    Ok(())
}

/// An application with a node named `app1`. The directory of its socket does not exist at first.
struct Application {
    runtime: Runtime,
    node: Handle,
    directory: PathBuf,
    _parent: tempfile::TempDir,
}

impl Application {
    fn new(cluster: &str) -> Self {
        let runtime = Runtime::new().expect("a runtime");
        let addrs = Addresses::new().bind("127.0.0.1:0").expect("an address");
        let joining = join(addrs, |config| config.cluster(cluster).name("app1"));
        let (node, _) = runtime.block_on(joining).expect("a node");
        // Socket paths must be short.
        let parent = temporary_directory();
        Self {
            runtime,
            node,
            directory: parent.path().join("app"),
            _parent: parent,
        }
    }

    fn socket(&self) -> PathBuf {
        self.directory.join("node.sock")
    }

    /// Binds the socket without the recipe.
    fn bind(&self) -> UnixListener {
        let _guard = self.runtime.enter();
        fs::create_dir_all(&self.directory).expect("a directory");
        UnixListener::bind(self.socket()).expect("a socket")
    }

    /// Runs the recipe, and waits until the CLI reaches the node.
    fn serve(&self) {
        let (node, directory) = (self.node.clone(), self.directory.clone());
        self.runtime
            .spawn(async move { serve_cli(&node, &directory).await });
        assert_eq!(cli(&self.socket(), "wait"), (0, String::new()));
    }
}

#[test]
fn reading_commands_work() {
    let app = Application::new("reading");
    app.serve();
    let cluster = TestCluster::new("reading");
    let seed = app.node.identity().socket_addr().to_string();
    let (_agent, _) = cluster.start("db1", &["--tag", "role=db", "-a", &seed]);
    assert_eq!(cli(&app.socket(), "wait role=db"), (0, String::new()));
    for (line, expected) in [
        ("members", "app1"),
        ("members role=db", "db1"),
        ("info", "members: 2 alive"),
        ("log", "db1"),
    ] {
        // The history is recorded on a thread, so it can lag behind the member list.
        wait_until(TIMEOUT, line, || {
            let (code, text) = cli(&app.socket(), line);
            assert_eq!(code, 0, "{line}: {text}");
            text.contains(expected).then_some(())
        });
    }
}

#[test]
fn other_commands_report_a_read_only_node() {
    let app = Application::new("writing");
    app.serve();
    let join = format!("join {}", app.node.identity().socket_addr());
    for line in [
        "event deploy",
        "forget db1",
        "info app1",
        &join,
        "keys",
        "leave",
        "ping",
        "query load",
        "query load --dry-run",
        "reload",
        "tags",
        "tags role=web",
    ] {
        let (code, text) = cli(&app.socket(), line);
        let is_explained = text.starts_with("error: this node is read-only");
        assert!(code == 1 && is_explained, "{line}: {code}, {text}");
    }
}

#[test]
fn agent_without_a_route_is_reported_as_another_version() {
    // Every agent lists its handlers, even if it has none.
    let cluster = TestCluster::new("versions");
    let (_agent, socket) = cluster.start("db1", &[]);
    assert_eq!(cli(&socket, "wait"), (0, String::new()));
    let info: Value = serde_json::from_str(&cli(&socket, "info --json").1).expect("JSON");
    assert_eq!(info["handlers"], json!([]));

    // An agent passes a request that it has no route for to such a service.
    let app = Application::new("versions");
    let status = StatusService::new(&app.node);
    let old = status.with_extension(|| json!({"handlers": []}), String::new);
    let server = serve(app.bind(), old, Limits::default(), status.rejections());
    app.runtime.spawn(server);
    let (code, text) = cli(&app.socket(), "reload");
    assert!(code == 1 && text.contains("a different version"), "{text}");
}

#[test]
fn only_a_stale_socket_is_replaced() {
    let app = Application::new("stale");
    drop(app.bind());
    // A child of another test holds the socket between its fork and its exec.
    wait_until(TIMEOUT, "the socket is stale", || {
        std::os::unix::net::UnixStream::connect(app.socket()).err()
    });
    app.serve();

    let second = async { timeout(TIMEOUT, serve_cli(&app.node, &app.directory)).await };
    let outcome = app.runtime.block_on(second).expect("it fails at once");
    assert_eq!(outcome.expect_err("in use").kind(), ErrorKind::AddrInUse);
    assert_eq!(cli(&app.socket(), "members").0, 0);
}

#[test]
fn other_users_have_no_access() {
    let app = Application::new("modes");
    app.serve();
    let mode = |path: &Path| fs::metadata(path).expect("a file").permissions().mode();
    assert_eq!(mode(&app.directory) & 0o027, 0);
    assert_eq!(mode(&app.socket()) & 0o777, 0o660);
}
