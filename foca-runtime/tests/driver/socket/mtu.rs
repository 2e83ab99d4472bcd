//! A path that silently drops large datagrams.

use std::time::Duration;

use foca_runtime::Config;

use crate::support::log::Log;
use crate::support::sim::Net;

#[test]
fn mtu_black_hole_is_logged_once_and_tags_arrive() {
    let net = Net::new();
    let log = Log::begin();
    let tag = "x".repeat(2_000);
    let mut sender = net.member_with(0, |config| {
        config.config(Config::lan()).tags([("info", &tag)])
    });
    let mut receiver = net.member_with(1, |config| {
        config
            .config(Config::lan())
            .seeds([Net::addr(0)])
            .name("receiver")
    });
    net.socket(1, |socket| socket.is_held = true);
    net.run_until(
        &mut [&mut sender, &mut receiver],
        Duration::from_secs(30),
        |_| {
            net.socket(1, |socket| {
                let small = socket
                    .held
                    .drain(..)
                    .filter(|(datagram, _)| datagram.len() <= 1_172);
                socket.inbox.extend(small);
            });
            false
        },
    );
    let view = receiver.handle.view();
    assert!(view.iter().any(|member| member.tag("info") == tag));
    let text = log.text();
    assert_eq!(
        text.matches("lower `datagram_bytes_max`").count(),
        1,
        "{text}"
    );
}
