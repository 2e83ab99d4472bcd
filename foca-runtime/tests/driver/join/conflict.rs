//! A node that cannot outrank the generation that its peers have stored for its address.

use std::time::Duration;

use foca_runtime::protocol::Member;
use foca_runtime::{NodeId, Status};

use crate::support::log::Log;
use crate::support::sim::Net;

#[test]
fn conflict_is_logged_with_its_remedy() {
    let log = Log::begin();
    let net = Net::new();
    let last = Member::alive(NodeId::new(Net::addr(1), u64::MAX));
    let mut seed = net.member_with(0, |config| config.saved([last]));
    let mut member = net.member(1);
    net.run(&mut [&mut seed, &mut member], Duration::from_secs(10));
    assert_eq!(member.handle.status(), Status::Defunct);
    assert!(log.text().contains("Identity::outrank"), "{}", log.text());
}
