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

mod own_runtime {
    use std::sync::LazyLock;

    use foca_runtime_tokio::{Addresses, Handle, join};
    use tokio::runtime::{Builder, Runtime};

    // A static is never dropped, so the runtime outlives the node.
    static NODE_RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
        let mut builder = Builder::new_multi_thread();
        builder.worker_threads(1).thread_name("foca").enable_all();
        builder.build().expect("cannot start the node's runtime")
    });

    async fn start_node(addrs: Addresses) -> std::io::Result<Handle> {
        let joining = join(addrs, |config| config.cluster("demo"));
        let (node, _task) = NODE_RUNTIME.spawn(joining).await??;
        Ok(node)
    }

    #[tokio::test]
    async fn nodes_meet_while_the_application_runs_no_task() -> std::io::Result<()> {
        use std::time::{Duration, Instant};

        let addrs = Addresses::new().bind("127.0.0.1:0")?;
        let first = start_node(addrs.clone()).await?;
        let seed = first.identity().socket_addr().to_string();
        let second = start_node(addrs.seeds([seed])?).await?;

        // This never awaits, so a driver on this runtime would not get its turn.
        let start = Instant::now();
        while first.members().is_empty() || second.members().is_empty() {
            assert!(start.elapsed() < Duration::from_secs(50), "timed out");
            std::thread::sleep(Duration::from_millis(10));
        }
        Ok(())
    }
}

#[test]
fn readme_shows_the_runtime_above() {
    let mut blocks = include_str!("../README.md").split("```");
    let shown = blocks.find(|block| block.contains("NODE_RUNTIME"));
    let code = shown.and_then(|block| block.strip_prefix("rust\n"));
    let unindented = include_str!("readme.rs").replace("\n    ", "\n");
    assert!(unindented.contains(code.expect("a runtime for the node")));
}
