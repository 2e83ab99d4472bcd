//! Utilities for the unit tests of the agent's crates. It depends on none of them.

pub mod test_input;

use std::time::Duration;

use foca_runtime_tokio::io::BoundSockets;
use foca_runtime_tokio::{
    Config, Handle, NodeConfig, NodeId, PostcardCodec, Transports, register, spawn,
};

/// Starts a test node without peers.
pub fn alone() -> Handle {
    started(|config| config)
}

/// Starts a test node on loopback, with `configure` applied to its configuration.
pub fn started(configure: impl FnOnce(NodeConfig) -> NodeConfig) -> Handle {
    let sockets = BoundSockets::bind_raw(([127, 0, 0, 1], 0).into(), Transports::Udp);
    let socket = sockets.and_then(register).expect("a free port");
    let config = NodeConfig::new(NodeId::starting_now(socket.local_addr()), PostcardCodec)
        .config(Config::local())
        .may_start_alone(true);
    spawn(socket, configure(config)).expect("valid").0
}

/// Awaits `future`, and panics if it hangs.
pub async fn with_timeout<T>(future: impl Future<Output = T>) -> T {
    let timeout = tokio::time::timeout(Duration::from_secs(120), future);
    timeout.await.expect("timed out")
}
