//! Read-only handle methods do not affect a node's traffic.

use std::time::Duration;

use foca_runtime::Config;

use crate::support::sim::{Member, Net};

const SECOND: Duration = Duration::from_secs(1);

/// Returns a hash of the traffic of six members, one of which crashes and restarts.
fn traffic(keep_gone: Duration, mut inspect: impl FnMut(&Member)) -> u64 {
    let net = Net::new();
    let start = |n, generation| {
        let member = net.start(n, generation, |config| {
            let config = config.config(Config::lan()).seeds([Net::addr(0)]);
            config.retain_departed(keep_gone)
        });
        let election = member.handle.election(|_| true).quorum(1);
        (member, election)
    };
    let mut members: Vec<_> = (0..6).map(|n| start(n, u64::from(n) + 1)).collect();
    for second in 0..60 {
        match second {
            20 => drop(members.pop()),
            40 => members.push(start(5, 7)),
            _ => {}
        }
        for (member, election) in &members {
            // Joining an election and becoming leader are gossiped, so both runs must do it.
            let _ = election.leadership();
            inspect(member);
        }
        net.run(
            &mut members
                .iter_mut()
                .map(|(member, _)| member)
                .collect::<Vec<_>>(),
            SECOND,
        );
    }
    net.traffic()
}

#[test]
fn getters_do_not_change_traffic() {
    let inspected = traffic(30 * SECOND, |member| {
        let handle = &member.handle;
        let ring = handle.view().ring(|_| true);
        let has_owners = !ring.owners("user:42", 2).is_empty();
        assert_eq!(has_owners, handle.readiness().is_ready());
        drop((
            handle.election(|_| true).quorum(1).leader(),
            handle.readiness(),
        ));
        assert!(handle.prometheus().contains("foca_members"));
    });
    assert_eq!(inspected, traffic(Duration::ZERO, |_| {}));
}
