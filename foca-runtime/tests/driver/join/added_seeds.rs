//! Seeds that are added to a running node.

use std::time::{Duration, Instant};

use foca_runtime::{Config, SeedStatus};

use crate::support::log::Log;
use crate::support::sim::{Member, Net};

const SECOND: Duration = Duration::from_secs(1);

fn statuses(member: &Member) -> Vec<SeedStatus> {
    member
        .handle
        .seeds()
        .into_iter()
        .map(|(_, status)| status)
        .collect()
}

#[test]
fn added_seed_is_retried_until_the_clusters_merge() {
    let net = Net::new();
    let start = |n| net.member_with(n, |config| config.config(Config::lan()));
    let [mut a, mut b] = [1, 2].map(start);
    a.handle.add_seeds([Net::addr(2)]).expect("it runs");
    net.run(&mut [&mut a, &mut b], 100 * SECOND);
    a.handle
        .add_seeds([1, 2, 3].map(Net::addr))
        .expect("it runs");
    net.run(&mut [&mut a, &mut b], SECOND);
    assert_eq!(
        statuses(&a),
        [
            SeedStatus::Active,
            SeedStatus::Local,
            SeedStatus::Unresponsive
        ]
    );

    let mut c = start(3);
    net.run(&mut [&mut a, &mut b, &mut c], 10 * SECOND);
    assert_eq!(statuses(&a)[2], SeedStatus::Active);
    assert_eq!(b.handle.members().len(), 2);
    a.handle.stop();
    assert!(a.handle.add_seeds([Net::addr(4)]).is_err());
}

#[test]
fn added_seed_that_does_not_respond_causes_one_warning() {
    for has_peer in [false, true] {
        let net = Net::new();
        let start = |n| net.member_with(n, |config| config.config(Config::lan()));
        let [mut a, mut b] = [1, 2].map(start);
        let members = &mut [&mut a, &mut b];
        let log = Log::begin();
        let seeds = [1, if has_peer { 2 } else { 1 }, 3].map(Net::addr);
        members[0].handle.add_seeds(seeds).expect("it runs");
        net.run(members, 9 * SECOND);
        assert!(!log.text().contains("WARN"), "{}", log.text());
        net.run(members, 120 * SECOND);
        let warning = format!("no answer yet from {}, ", Net::addr(3));
        assert_eq!(log.text().matches(&warning).count(), 1, "{}", log.text());
    }
}

#[test]
fn added_name_is_resolved() {
    let net = Net::new();
    let mut a = net.member_with(1, |config| config.resolver(|_| Ok(vec![Net::addr(2)])));
    let mut b = net.member(2);
    a.handle.add_seed_names(["seed:1"]).expect("it runs");
    assert_eq!(
        a.handle.seeds(),
        [("seed:1".to_owned(), SeedStatus::Unresolved)]
    );
    // The lookup runs on a thread, in real time.
    let start = Instant::now();
    while statuses(&a) != [SeedStatus::Active] {
        assert!(start.elapsed() < 120 * SECOND);
        net.run(&mut [&mut a, &mut b], SECOND / 10);
    }
}
