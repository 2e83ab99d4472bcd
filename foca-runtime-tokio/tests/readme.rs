//! Checks that the README examples match compiled code.

use std::net::SocketAddr;

use foca_runtime_tokio::{NodeConfig, NodeId, PostcardCodec, bind, spawn};

#[tokio::test(start_paused = true)]
async fn crash_is_detected() -> std::io::Result<()> {
    let member = |seeds: Vec<SocketAddr>| {
        let io = bind(([127, 0, 0, 1], 0).into())?;
        let me = NodeId::starting_now(io.local_addr()?);
        spawn(io, NodeConfig::new(me, PostcardCodec).seeds(seeds))
    };
    let (first, _) = member(vec![])?;
    let (_second, task) = member(vec![first.identity().socket_addr()])?;
    let limit = std::time::Duration::from_secs(60);
    tokio::time::timeout(limit, first.wait_for_members(2)).await??;
    task.abort();
    tokio::time::timeout(limit, first.wait_until(|view| view.len() == 1)).await??;
    Ok(())
}

/// No crate includes the root README in its docs, so its example is not a doctest.
#[test]
fn repository_readme_shows_compiled_example() {
    let example =
        |readme: &'static str| readme.split("```").find(|block| block.starts_with("rust"));
    let compiled = example(include_str!("../README.md")).expect("an example");
    assert_eq!(example(include_str!("../../README.md")), Some(compiled));
}

#[test]
fn readme_shows_the_test_above() {
    let readme = include_str!("../README.md");
    let mut shown = readme
        .split("```")
        .filter(|block| block.contains("start_paused"));
    let shown = shown.next().expect("a test in virtual time");
    let code = shown.strip_prefix("rust,no_run\n").expect("code in Rust");
    assert!(include_str!("readme.rs").contains(code));
}
