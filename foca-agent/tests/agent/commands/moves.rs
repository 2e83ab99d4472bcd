//! What commands, routes, files and handlers say about members whose addresses are reused.
//!
//! Each test sets up one situation, and then checks all [`SURFACES`] of the agent `ops`.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;

use foca_runtime_tokio::{Addresses, join};
use serde_json::Value;
use tokio::runtime::Runtime;

use crate::support::client::{TestCluster, cli_output};
use crate::support::harness::{Agent, TIMEOUT, poll_until, reserved_addr};
use crate::support::http::get;

/// Compares what one surface says with the expected members.
type Check = fn(&Scene, &[Member]) -> Result<(), String>;

/// `log` comes first, so that `info` is judged on a complete history.
const SURFACES: [(&str, Check); 9] = [
    ("log", check_log),
    ("member lists", check_lists),
    ("metrics and targets", check_monitoring),
    ("member handlers", check_member_handlers),
    ("ping, query and wait", check_queries),
    ("keys", check_keys),
    ("info NAME", check_info),
    ("failed probes in info", check_probes),
    ("info ADDRESS", check_info_by_address),
];

/// A member as `ops` should report it. Its name is its role too.
#[derive(Clone, Copy)]
struct Member {
    name: &'static str,
    addr: SocketAddr,
    state: &'static str,
    /// Its `down` and `left` events in the history.
    departures: &'static [&'static str],
}

impl Member {
    fn new(
        name: &'static str,
        addr: SocketAddr,
        state: &'static str,
        departures: &'static [&'static str],
    ) -> Self {
        Self {
            name,
            addr,
            state,
            departures,
        }
    }

    fn is_alive(&self) -> bool {
        self.state == "alive"
    }

    fn row(&self) -> String {
        format!("{} {} {}", self.name, self.addr, self.state)
    }
}

struct Scene {
    cluster: TestCluster,
    ops: Agent,
    socket: PathBuf,
}

impl Scene {
    fn new(options: &[&str]) -> Self {
        Self::start_ops(TestCluster::new("moves"), reserved_addr(), options)
    }

    fn start_ops(cluster: TestCluster, addr: SocketAddr, options: &[&str]) -> Self {
        let [events, list, json, state] =
            ["events", "list", "json", "state"].map(|name| cluster.directory.join(name));
        let record =
            format!("while read -r name rest; do echo $name $SERF_EVENT; done >>{events:?}");
        let outputs = [
            format!("--handler=member-join,member-failed,member-leave={record}"),
            format!("--handler=members=cat >{list:?}"),
            format!("--members-json={}", json.display()),
            format!("--state={}", state.display()),
            "--http=127.0.0.1:0".to_owned(),
        ];
        let outputs = outputs.each_ref().map(String::as_str);
        let (ops, socket) = start(&cluster, "ops", addr, &[&outputs, options].concat());
        Self {
            cluster,
            ops,
            socket,
        }
    }

    /// Starts a member, and waits until `ops` lists it.
    fn add(&self, name: &str, addr: SocketAddr, options: &[&str]) -> Agent {
        let seed = self.ops.addr.to_string();
        let (agent, _) = start(
            &self.cluster,
            name,
            addr,
            &[&["-a", &seed], options].concat(),
        );
        self.wait_for(name, addr, "alive");
        agent
    }

    fn crash(&self, name: &str, mut agent: Agent) {
        agent.kill();
        self.wait_for(name, agent.addr, "down");
    }

    fn wait_for(&self, name: &str, addr: SocketAddr, state: &str) {
        let row = format!("{name} {addr} {state}");
        self.ops.wait_until(TIMEOUT, &row, || {
            let listed = rows(&self.json("members --all"));
            listed.contains(&row).then_some(())
        });
    }

    /// Runs a command, and returns its lines of JSON.
    fn json_lines(&self, line: &str) -> Vec<Value> {
        let (_, text, _) = cli_output(&self.socket, &format!("{line} --json"));
        text.lines().map(parse).collect()
    }

    fn json(&self, line: &str) -> Value {
        self.json_lines(line).pop().unwrap_or_default()
    }

    fn file(&self, name: &str) -> String {
        fs::read_to_string(self.cluster.directory.join(name)).unwrap_or_default()
    }

    /// Checks that all surfaces report `peers`, and then that `forget` and the state file do.
    fn check(self, peers: &[Member]) {
        let members = [peers, &[Member::new("ops", self.ops.addr, "alive", &[])]].concat();
        let mut errors = String::new();
        poll_until(TIMEOUT, || {
            errors.clear();
            for (surface, check) in SURFACES {
                if let Err(error) = check(&self, &members) {
                    errors += &format!("{surface}: {error}\n");
                }
            }
            errors.is_empty().then_some(())
        });
        assert!(errors.is_empty(), "{errors}");

        for member in peers {
            let (code, _, text) = cli_output(&self.socket, &format!("forget {}", member.name));
            let forgot = format!("forgot {} ({})\n", member.addr, member.name);
            assert_eq!(code == 0, !member.is_alive(), "{text}");
            assert_eq!(text.contains(&forgot), !member.is_alive(), "{text}");
        }
        let alive = members.iter().filter(|member| member.is_alive());
        let alive: BTreeSet<_> = alive.map(Member::row).collect();
        assert_eq!(rows(&self.json("members --all")), alive);

        self.ops.signal("TERM");
        assert!(self.ops.wait().success());
        let state = parse(&self.file("state"));
        let mut saved = BTreeSet::from([format!("ops {} alive", self.ops.addr)]);
        for (list, state_name) in [("active", "alive"), ("down", "down")] {
            for peer in items(&state[list]) {
                let (name, addr) = (text(&peer["tags"]["name"]), text(&peer["addr"]));
                saved.insert(format!("{name} {addr} {state_name}"));
            }
        }
        assert_eq!(saved, alive);
    }
}

fn start(cluster: &TestCluster, name: &str, addr: SocketAddr, more: &[&str]) -> (Agent, PathBuf) {
    let role = format!("--tag=role={name}");
    let options = [
        &role,
        "--plaintext=send",
        "--handler=query:who=echo $SERF_SELF_NAME",
    ];
    cluster.start_at(name, &addr.to_string(), &[&options, more].concat())
}

/// Returns `null` for a file that is being written.
fn parse(json: &str) -> Value {
    serde_json::from_str(json).unwrap_or_default()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Returns the rows of a member list, as [`Member::row`] formats them.
fn rows(list: &Value) -> BTreeSet<String> {
    let row = |member: &Value| {
        ["name", "addr", "state"]
            .map(|key| text(&member[key]))
            .join(" ")
    };
    items(&list["members"]).iter().map(row).collect()
}

fn same<T: Debug + PartialEq>(what: &str, found: T, expected: T) -> Result<(), String> {
    if found == expected {
        Ok(())
    } else {
        Err(format!("{what}: {found:?} instead of {expected:?}"))
    }
}

fn check_log(scene: &Scene, members: &[Member]) -> Result<(), String> {
    for member in members {
        for selector in [member.name, &format!("role={}", member.name)] {
            let log = scene.json_lines(&format!("log {selector} --type=down --type=left"));
            let events: Vec<_> = log.iter().map(|entry| text(&entry["event"])).collect();
            same(selector, &events[..], member.departures)?;
        }
    }
    Ok(())
}

fn check_lists(scene: &Scene, members: &[Member]) -> Result<(), String> {
    let all: BTreeSet<_> = members.iter().map(Member::row).collect();
    same("members", &rows(&scene.json("members --all")), &all)?;

    let mut expected = all;
    expected.retain(|row| !row.ends_with(" left"));
    let mut handled = rows(&parse(&scene.file("list")));
    handled.retain(|row| !row.ends_with(" left"));
    same("the members handler", &handled, &expected)?;

    expected.retain(|row| row.ends_with(" alive"));
    same(
        "--members-json",
        rows(&parse(&scene.file("json"))),
        expected,
    )?;
    let alive = members.iter().filter(|member| member.is_alive());
    let addrs: BTreeSet<_> = alive.map(|member| member.addr.to_string()).collect();
    same(
        "-f",
        scene.ops.file().lines().map(str::to_owned).collect(),
        addrs,
    )
}

fn check_monitoring(scene: &Scene, members: &[Member]) -> Result<(), String> {
    let metrics = get(&scene.ops, "/metrics");
    let targets = get(&scene.ops, "/v1/targets?port=9100");
    for member in members {
        let Member { name, addr, .. } = member;
        let absent = format!(r#"member_name="{name}",member_addr="{addr}""#);
        same(&absent, metrics.contains(&absent), !member.is_alive())?;
        // Each departed member has a successor, which must not be scraped under the old name.
        let target = format!(r#""__meta_foca_name":"{name}""#);
        same(&target, targets.contains(&target), member.is_alive())?;
    }
    Ok(())
}

fn check_member_handlers(scene: &Scene, members: &[Member]) -> Result<(), String> {
    let events = scene.file("events");
    for member in members {
        let prefix = format!("{} member-", member.name);
        let last = events.lines().rev().find_map(|it| it.strip_prefix(&prefix));
        let expected = match member.state {
            "alive" => "join",
            "down" => "failed",
            _ => "leave",
        };
        same(member.name, last, Some(expected))?;
    }
    Ok(())
}

fn check_queries(scene: &Scene, members: &[Member]) -> Result<(), String> {
    for member in members {
        let name = member.name;
        let response = scene.json(&format!("query who {name}"));
        let responder = response["answer"].as_str().map(str::trim);
        same("query", responder, member.is_alive().then_some(name))?;
        for line in [format!("ping {name}"), format!("wait {name} --timeout=1")] {
            let succeeds = cli_output(&scene.socket, &line).0 == 0;
            same(&line, succeeds, member.is_alive())?;
        }
    }
    Ok(())
}

fn check_keys(scene: &Scene, members: &[Member]) -> Result<(), String> {
    let report = scene.json("keys");
    for member in members {
        let rows = items(&report["members"]).iter();
        let own = rows.filter(|row| row["name"] == member.name);
        let has_keys: Vec<_> = own.map(|row| row["sends"].is_string()).collect();
        let expected = (member.state != "left").then_some(member.is_alive());
        same(member.name, has_keys, Vec::from_iter(expected))?;
    }
    Ok(())
}

fn check_info(scene: &Scene, members: &[Member]) -> Result<(), String> {
    for member in members {
        let info = scene.json(&format!("info {}", member.name));
        for event in ["down", "left"] {
            let count = info["last_hour"][event].as_u64().unwrap_or_default();
            let expected = member.departures.iter().filter(|it| **it == event).count();
            same(&format!("{} {event}", member.name), count, expected as u64)?;
        }
        let has_status = !info["stalls"].is_null();
        same(
            &format!("{} has a status", member.name),
            has_status,
            member.is_alive(),
        )?;
    }
    Ok(())
}

/// A busy machine can fail any probe, so this compares `info` with the probes that `ops` logged.
fn check_probes(scene: &Scene, members: &[Member]) -> Result<(), String> {
    let mut blamed = Vec::new();
    for member in members {
        let info = scene.json(&format!("info {}", member.name));
        let mut probers = items(&info["no_answer_to"]).iter();
        if probers.any(|failure| failure["member"]["name"] == "ops") {
            blamed.push((member.name.to_owned(), member.addr.to_string()));
        }
    }
    for failure in items(&scene.json("info ops")["no_answer_from"]) {
        let [name, addr] = ["name", "addr"].map(|key| text(&failure["member"][key]).to_owned());
        blamed.push((name, addr));
    }

    let log = scene.json_lines("log --type=silent");
    blamed.retain(|(name, addr)| {
        let mut silent = log.iter().map(|entry| &entry["member"]);
        !silent.any(|member| member["name"] == *name && member["addr"] == *addr)
    });
    same("wrongly blamed", blamed, Vec::new())
}

fn check_info_by_address(scene: &Scene, members: &[Member]) -> Result<(), String> {
    for member in members {
        let Member { name, addr, .. } = member;
        let (_, info, error) = cli_output(&scene.socket, &format!("info {addr}"));
        let is_named = info.starts_with(name) || error.contains(&format!("{addr} ({name})"));
        same(&format!("{name} is in {info}{error}"), is_named, true)?;
    }
    Ok(())
}

#[test]
fn address_is_reused_before_its_member_is_down() {
    let (scene, addr) = (Scene::new(&["--pause-tolerance=5m"]), reserved_addr());
    let mut web = scene.add("web", addr, &[]);
    web.signal("STOP");
    scene.wait_for("web", addr, "suspect");
    web.kill();
    let _cache = scene.add("cache", addr, &[]);
    scene.check(&[
        Member::new("web", addr, "down", &["down"]),
        Member::new("cache", addr, "alive", &[]),
    ]);
}

#[test]
fn address_is_reused_after_its_member_is_down() {
    let (scene, addr) = (Scene::new(&[]), reserved_addr());
    scene.crash("web", scene.add("web", addr, &[]));
    let _cache = scene.add("cache", addr, &[]);
    scene.check(&[
        Member::new("web", addr, "down", &["down"]),
        Member::new("cache", addr, "alive", &[]),
    ]);
}

#[test]
fn address_is_reused_after_its_member_has_left() {
    let (scene, addr) = (Scene::new(&[]), reserved_addr());
    let web = scene.add("web", addr, &[]);
    web.signal("TERM");
    web.wait();
    scene.wait_for("web", addr, "left");
    let _cache = scene.add("cache", addr, &[]);
    scene.check(&[
        Member::new("web", addr, "left", &["left"]),
        Member::new("cache", addr, "alive", &[]),
    ]);
}

#[test]
fn name_returns_at_a_new_address() {
    let scene = Scene::new(&[]);
    scene.crash("web", scene.add("web", reserved_addr(), &[]));
    let web = scene.add("web", reserved_addr(), &[]);
    scene.check(&[Member::new("web", web.addr, "alive", &["down"])]);
}

/// Crashes `web` and stops `db`, then starts each at the other's address.
fn swap(scene: Scene, web_options: &[&str], db_options: &[&str]) {
    let [first, second] = [reserved_addr(), reserved_addr()];
    let web = scene.add("web", first, web_options);
    let db = scene.add("db", second, db_options);
    db.wait_for_line(&format!("member up {first} (web)"));
    db.signal("TERM");
    db.wait();
    scene.wait_for("db", second, "left");
    scene.crash("web", web);

    let _web = scene.add("web", second, web_options);
    let _db = scene.add("db", first, db_options);
    scene.check(&[
        Member::new("web", second, "alive", &["down"]),
        Member::new("db", first, "alive", &["left"]),
    ]);
}

#[test]
fn members_swap_addresses() {
    swap(Scene::new(&[]), &[], &[]);
}

#[test]
fn members_with_state_files_swap_addresses() {
    let scene = Scene::new(&[]);
    let directory = scene.cluster.directory.display();
    let [web, db] = ["web", "db"].map(|name| format!("--state={directory}/{name}.state"));
    swap(scene, &[&web], &[&db]);
}

#[test]
fn agent_restarts_at_the_address_of_a_failed_member() {
    let (scene, addr) = (Scene::new(&[]), reserved_addr());
    scene.crash("web", scene.add("web", addr, &[]));
    scene.ops.wait_until(TIMEOUT, "the handler runs", || {
        let events = scene.file("events");
        events.contains("web member-failed").then_some(())
    });
    scene.ops.signal("TERM");
    scene.ops.wait();

    let scene = Scene::start_ops(scene.cluster, addr, &[]);
    scene.check(&[Member::new("web", addr, "down", &[])]);
}

#[test]
fn successor_is_not_mistaken_for_a_member_that_it_never_listed() {
    let (scene, addr) = (Scene::new(&[]), reserved_addr());
    scene.crash("web", scene.add("web", addr, &[]));
    let seed = ["-a", &scene.ops.addr.to_string()];
    let (cache, socket) = start(&scene.cluster, "cache", addr, &seed);
    scene.wait_for("cache", addr, "alive");
    cache.wait_for_line(&format!("member up {} (ops)", scene.ops.addr));

    let info = cache.wait_until(TIMEOUT, "ops reports its status", || {
        let info = parse(&cli_output(&socket, "info cache --json").1);
        info["unknown"].as_array()?.is_empty().then_some(info)
    });
    // A busy machine can fail a probe of the successor too.
    let failed = scene.json_lines("log cache --type=silent");
    assert!(items(&info["no_answer_to"]).len() <= failed.len(), "{info}");

    let (code, _, error) = cli_output(&socket, "forget web");
    assert_eq!(code, 11, "{error}");
    assert!(
        error.contains("lists it, run this command there"),
        "{error}"
    );
}

#[test]
fn info_finds_an_unnamed_successor_by_its_address() {
    let (scene, addr) = (Scene::new(&[]), reserved_addr());
    scene.crash("web", scene.add("web", addr, &[]));
    let options = ["--cluster=moves", "-a", &scene.ops.addr.to_string()];
    let directory = &scene.cluster.directory;
    let _unnamed = Agent::start(directory, "unnamed", &addr.to_string(), &options);
    scene.wait_for("", addr, "alive");

    let info = scene.json(&format!("info {addr}"));
    assert_eq!(info["member"]["name"], "", "{info}");
    assert!(info["last_hour"]["down"].is_null(), "{info}");
}

/// Checks that `info` blames `web` for the probes that its crash made `ops` fail.
fn assert_crash_has_failed_probes(scene: &Scene, addr: SocketAddr) {
    scene.wait_for("web", addr, "down");
    scene.ops.wait_until(TIMEOUT, "info has failed probes", || {
        let info = scene.json("info web");
        (items(&info["no_answer_to"]).len() == 1).then_some(())
    });
}

#[test]
fn info_keeps_the_failed_probes_of_a_member_that_publishes_its_name_later() {
    let (scene, addr) = (Scene::new(&["--pause-tolerance=3s"]), reserved_addr());
    let runtime = Runtime::new().expect("a runtime");
    let addrs = Addresses::new()
        .bind(&addr.to_string())
        .and_then(|it| it.seeds([scene.ops.addr.to_string()]));
    let joining = join(addrs.expect("addresses"), |config| config.cluster("moves"));
    let (node, task) = runtime.block_on(joining).expect("a node");
    scene.wait_for("", addr, "alive");
    node.set_tags([("name", "web")]).expect("a short tag");
    scene.wait_for("web", addr, "alive");

    node.stop();
    runtime.block_on(task).expect("no panic").expect("no error");
    assert_crash_has_failed_probes(&scene, addr);
}

#[test]
fn info_keeps_the_failed_probes_of_a_member_that_restarts_with_a_name() {
    let (scene, addr) = (Scene::new(&["--pause-tolerance=5m"]), reserved_addr());
    let options = ["--cluster=moves", "-a", &scene.ops.addr.to_string()];
    let directory = &scene.cluster.directory;
    let mut unnamed = Agent::start(directory, "unnamed", &addr.to_string(), &options);
    scene.wait_for("", addr, "alive");
    unnamed.kill();

    scene.add("web", addr, &[]).kill();
    assert_crash_has_failed_probes(&scene, addr);
}

#[test]
fn info_tells_apart_members_that_share_a_name() {
    let scene = Scene::new(&["--pause-tolerance=5m"]);
    let [paused, other] = [(); 2].map(|()| scene.add("web", reserved_addr(), &[]));
    paused.signal("STOP");
    let suspicions = |addr| {
        scene
            .json_lines(&format!("log {addr} --type=suspect"))
            .len() as u64
    };
    let is_suspected = || (suspicions(paused.addr) > 0).then_some(());
    scene.ops.wait_until(TIMEOUT, "a suspicion", is_suspected);
    paused.signal("CONT");

    let counted = |addr| scene.json(&format!("info {addr}"))["last_hour"]["suspect"].as_u64();
    assert!(counted(paused.addr) > Some(0));
    // A busy machine can cause further suspicions.
    assert!(counted(other.addr).unwrap_or(0) <= suspicions(other.addr));
}
