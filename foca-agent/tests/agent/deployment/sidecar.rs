//! The sidecar recipe in `docs/RECIPES.md`, run as documented.

use std::fs::{self, File};
use std::net::UdpSocket;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use serde_json::{Value, json};

use crate::support::client::{QUERY_TIMEOUT_SECONDS, TestCluster, cli, cli_output};
use crate::support::harness::{
    HANG_TIMEOUT, TIMEOUT, directory, launcher, run_to_completion, wait_until,
};
use crate::support::probe::has_tool;

/// Returns a shell that runs one function of the recipe.
fn recipe(socket: &Path, function: &str) -> Command {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/RECIPES.md");
    let page = fs::read_to_string(page).expect("the page");
    let (_, section) = page.split_once("as a sidecar\n").expect("the heading");
    let (_, rest) = section.split_once("```sh\n").expect("the script");
    let (script, _) = rest.split_once("```").expect("a closing fence");
    let mut shell = launcher("sh");
    shell.args(["-c", &format!("{script}{function}")]);
    shell.env("FOCA_AGENT", socket);
    shell
}

/// Runs a function of the recipe, and returns whether it succeeded and its lines of JSON.
fn call(socket: &Path, function: &str) -> (bool, Vec<Value>) {
    let output = run_to_completion(HANG_TIMEOUT, recipe(socket, function));
    let text = String::from_utf8(output.stdout).expect("UTF-8");
    let parse = |line| serde_json::from_str(line).expect(line);
    (output.status.success(), text.lines().map(parse).collect())
}

/// A running `follow`. Its process group is killed on drop, because it includes `curl`.
struct Follower {
    shell: Child,
    file: PathBuf,
    stderr: PathBuf,
}

impl Follower {
    fn start(directory: &Path, socket: &Path, call: &str) -> Self {
        let stderr = directory.join("follow.log");
        let mut shell = recipe(socket, call);
        shell.current_dir(directory).process_group(0);
        shell.stderr(File::create(&stderr).expect("a file"));
        Self {
            shell: shell.spawn().expect("a shell"),
            file: directory.join("web.json"),
            stderr,
        }
    }

    fn wait_for(&self, expected: &[&str]) {
        wait_until(TIMEOUT, &format!("the list is {expected:?}"), || {
            let list: Value = serde_json::from_slice(&fs::read(&self.file).ok()?).expect("JSON");
            let members = list["members"].as_array().expect("a list");
            let mut names: Vec<_> = members
                .iter()
                .filter_map(|it| it["name"].as_str())
                .collect();
            names.sort_unstable();
            (names == expected).then_some(())
        });
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        let kill = format!("kill -s KILL -- -{}", self.shell.id());
        let _ = launcher("sh").args(["-c", &kill]).status();
        let _ = self.shell.wait();
    }
}

#[test]
fn recipe_publishes_follows_sends_and_drains() {
    if !has_tool("curl 7.76", &["curl", "--fail-with-body", "--version"]) {
        return;
    }
    let cluster = TestCluster::new("sidecar");
    let server = ["--plaintext", "send", "--handler", "query:load=echo 0.7"];
    let (web1, web1_socket) = cluster.start("web1", &server);
    let seed = ["-a", &web1.addr.to_string()];
    let (mut web2, web2_socket) = cluster.start("web2", &[&server[..], &seed].concat());
    let (mut balancer, socket) = cluster.start("balancer", &seed);
    let follower = Follower::start(&directory("sidecar-follower"), &socket, "follow");
    follower.wait_for(&[]);

    let (succeeded, lines) = call(&socket, "query_load");
    assert!(!succeeded && lines[0]["error"]["code"] == "unknown_member");

    assert!(call(&web1_socket, "publish").0 && call(&web2_socket, "publish").0);
    follower.wait_for(&["web1", "web2"]);

    assert!(call(&socket, "send_event").0);
    web2.wait_until(TIMEOUT, "a server receives the event", || {
        let (_, log) = cli(&web2_socket, "log --type user");
        log.ends_with("  purge /index.html\n").then_some(())
    });
    let (succeeded, lines) = call(&socket, &format!("query_load {QUERY_TIMEOUT_SECONDS}"));
    let results = lines
        .iter()
        .map(|it| json!([it["of"], it["code"], it["answer"]]));
    assert_eq!(results.collect::<Vec<_>>(), vec![json!([2, 0, "0.7\n"]); 2]);
    assert!(succeeded);

    assert!(call(&web1_socket, "drain").0);
    follower.wait_for(&["web2"]);
    assert!(call(&web1_socket, "publish").0);
    follower.wait_for(&["web1", "web2"]);

    // The follower outlives its agent, and learns of what happened meanwhile.
    balancer.kill();
    assert!(call(&web1_socket, "drain").0);
    let _balancer = cluster.start_at("balancer", &balancer.addr.to_string(), &seed);
    follower.wait_for(&["web2"]);

    web2.kill();
    follower.wait_for(&[]);

    // With all states, a server that is down stays until it is forgotten, unlike a drained one.
    let follow = "follow alive,suspect,down,left";
    let follower = Follower::start(&directory("sidecar-all-states"), &socket, follow);
    follower.wait_for(&["web2"]);
    assert_eq!(cli_output(&socket, "forget web2").0, 0);
    follower.wait_for(&[]);
}

#[test]
fn follower_keeps_its_list_until_the_agent_reaches_a_seed() {
    if !has_tool("curl 7.76", &["curl", "--fail-with-body", "--version"]) {
        return;
    }
    let cluster = TestCluster::new("sidecar-isolated");
    let silent = UdpSocket::bind("127.0.0.1:0").expect("a socket");
    let seed = silent.local_addr().expect("an address").to_string();
    let (_balancer, socket) = cluster.start("balancer", &["-a", &seed]);
    assert_eq!(cli(&socket, "wait --timeout 20s").0, 0);

    let directory = directory("sidecar-isolated-follower");
    let earlier = json!({"members": [{"name": "web1"}]}).to_string();
    fs::write(directory.join("web.json"), earlier).expect("a file");
    let follower = Follower::start(&directory, &socket, "follow");
    wait_until(TIMEOUT, "the follower reports the failed check", || {
        let stderr = fs::read_to_string(&follower.stderr).ok()?;
        stderr.contains("503").then_some(())
    });
    follower.wait_for(&["web1"]);
}
