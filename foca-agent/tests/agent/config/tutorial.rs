//! The README's quick start and `docs/TUTORIAL.md`, run as they are written.
//!
//! Their ports are fixed, so each test has its own network namespace.

#![cfg(target_os = "linux")]

use std::fs;

use crate::support::client::TestCluster;
use crate::support::harness::{Agent, HANG_TIMEOUT, command, run_to_completion, wait_until};
use crate::support::http::get;
use crate::support::namespace::is_isolated;

/// The terminals of a reader who follows a page.
struct Reader {
    cluster: TestCluster,
    agents: Vec<Agent>,
    /// The exported value of `FOCA_AGENT`.
    socket: String,
    /// The number of commands whose output was compared with the page.
    compared: usize,
}

impl Reader {
    fn new(name: &'static str) -> Self {
        Self {
            cluster: TestCluster::new(name),
            agents: Vec::new(),
            socket: String::new(),
            compared: 0,
        }
    }

    /// Follows the code blocks of `text` in order.
    fn follow(&mut self, text: &str) {
        let text = text.replace("\\\n", "");
        for block in text.split("```").skip(1).step_by(2) {
            match block.split_once('\n').expect("a language") {
                ("toml", file) => {
                    fs::write(self.cluster.sockets.path().join("web.toml"), file).expect("a file");
                }
                ("sh", lines) => lines.lines().for_each(|line| self.enter(line, "")),
                ("console", session) => {
                    for step in session.split("$ ").skip(1) {
                        let (line, output) = step.split_once('\n').expect("a line");
                        self.enter(line, output);
                    }
                }
                (language, _) => panic!("cannot run a block of {language}"),
            }
        }
    }

    /// Runs one command line, and waits until it prints `expected`.
    fn enter(&mut self, line: &str, expected: &str) {
        if let Some(socket) = line.strip_prefix("export FOCA_AGENT=") {
            socket.clone_into(&mut self.socket);
            return;
        }
        if line.starts_with("cargo install ") {
            return;
        }

        let arguments = line.strip_prefix("foca-agent ").expect(line);
        let arguments: Vec<_> = arguments.split_whitespace().collect();
        let directory = self.cluster.sockets.path();
        let typed = || {
            let mut typed = command(&arguments);
            typed.current_dir(directory).env("FOCA_AGENT", &self.socket);
            typed
        };
        if arguments[0] == "run" {
            let file = directory.join(format!("members-{}", self.agents.len()));
            let agent = Agent::spawn(typed(), file);
            self.agents.push(agent);
            return;
        }

        // A reader types more slowly than gossip spreads, so the test repeats the command instead.
        let what = format!("`{line}` prints:\n{expected}");
        wait_until(HANG_TIMEOUT, &what, || {
            let output = run_to_completion(HANG_TIMEOUT, typed());
            let text = String::from_utf8([output.stderr, output.stdout].concat()).expect("UTF-8");
            eprintln!("$ {line}\n{text}");
            (output.status.success() && comparable(&text) == comparable(expected)).then_some(())
        });
        self.compared += 1;
    }

    /// Asserts that the first agent serves the dashboard at the URL in `text`.
    fn open_dashboard(&self, text: &str) {
        let (_, rest) = text.split_once("<http://").expect("a URL");
        let (url, _) = rest.split_once('>').expect("its end");
        self.agents[0].wait_for_line(url);
        assert!(get(&self.agents[0], "/").contains("text/html"));
    }
}

/// Returns the words of each line, without what differs between runs: times, the order of
/// responses, and the header, which only a terminal gets.
fn comparable(output: &str) -> Vec<Vec<&str>> {
    let is_time = |word: &str| word.starts_with(char::is_numeric) && !word.starts_with("127.");
    let mut lines: Vec<Vec<_>> = output
        .lines()
        .filter(|line| !line.starts_with("NAME "))
        .map(|line| {
            line.split_whitespace()
                .filter(|word| !is_time(word))
                .collect()
        })
        .collect();
    lines.sort_unstable();
    lines
}

#[test]
fn quick_start_ends_with_the_members_and_the_dashboard() {
    if !is_isolated() {
        return;
    }
    let page = include_str!("../../../../README.md");
    let (_, rest) = page.split_once("cargo test\n```").expect("the first block");
    let (quick_start, _) = rest.split_once("\n## ").expect("another section");

    let mut reader = Reader::new("quick-start");
    reader.follow(quick_start);
    reader.open_dashboard(quick_start);
    assert_eq!((reader.agents.len(), reader.compared), (3, 2));
}

#[test]
fn tutorial_prints_what_it_shows() {
    if !is_isolated() {
        return;
    }
    let page = include_str!("../../../../docs/TUTORIAL.md");
    let (healthy, departures) = page.split_once("## Crash").expect("the heading");

    let mut reader = Reader::new("tutorial");
    reader.follow(healthy);
    reader.open_dashboard(healthy);

    reader.agents[2].kill();
    reader.agents[0].wait_for_line("member down 127.0.0.1:8002 (web2)");
    reader.agents[1].signal("INT");
    reader.follow(departures);
    assert_eq!((reader.agents.len(), reader.compared), (3, 7));
}
