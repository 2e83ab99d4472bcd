//! The guide's settings and ring.

use foca_runtime::{NodeConfig, NodeId, View};

pub(crate) fn configure(config: NodeConfig, name: &str) -> NodeConfig {
    config
        .cluster("guide")
        .name(name)
        .tags([("role", "counter")])
}

pub(crate) fn owner(view: &View, word: &str) -> Option<NodeId> {
    let ring = view.cached_ring("counters", |member| member.tag("role") == "counter");
    ring.owners(word, 1).first().map(|member| member.id)
}

#[test]
fn guide_shows_this_code() {
    let guide = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/GUIDE.md");
    let guide = std::fs::read_to_string(guide).expect("the guide");
    for function in include_str!("guide.rs").split("\npub(crate) ").skip(1) {
        let (function, _) = function.split_once("\n}\n").expect("its end");
        assert!(guide.contains(&format!("{function}\n}}\n")), "{function}");
    }
}
