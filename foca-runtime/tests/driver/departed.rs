//! Members that went, as an application sees them.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use foca_runtime::{Change, State, Updates, View, Why};

use crate::sim::{Member, Net};

const SECOND: Duration = Duration::from_secs(1);
const KEPT: Duration = Duration::from_secs(100);

/// Two members that know the metadata of each other. The first one keeps who is gone.
fn pair(net: &Net, keep_gone: Duration) -> (Member, Member) {
    let mut first = net.member_with(0, |config| config.keep_gone(keep_gone).meta(&0_u8));
    let mut second = net.member_with(1, |config| config.seeds([Net::addr(0)]).meta(&1_u8));
    let handle = first.handle.clone();
    let known = handle.wait_until(|view| view.with_meta::<u8>().count() == 2);
    net.wait(&mut [&mut first, &mut second], 30 * SECOND, known)
        .expect("it runs");
    (first, second)
}

/// The states of those that are gone, with their metadata.
fn gone(view: &View) -> Vec<(State, Option<u8>)> {
    let shown = |it: &foca_runtime::MemberView| (it.state, it.meta::<u8>().copied());
    view.gone().map(shown).collect()
}

fn changes(listener: &mut Updates) -> Vec<Change> {
    let updates = std::iter::from_fn(|| listener.try_next());
    updates.flat_map(|update| update.changes).collect()
}

#[test]
fn gone_members_stay_with_their_metadata_for_a_time() {
    let net = Net::new();
    let (mut first, second) = pair(&net, KEPT);
    let (start, handle) = (SystemTime::now(), first.handle.clone());
    let mut listener = handle.watch();
    drop((changes(&mut listener), second));
    net.run(&mut [&mut first], 60 * SECOND);
    let view = handle.view();
    assert_eq!((view.len(), gone(&view)), (1, vec![(State::Down, Some(1))]));
    assert!(view.gone().all(|it| it.since() >= start));
    let changed = changes(&mut listener);
    assert!(matches!(changed[..], [.., Change::Gone(_, Why::Down)]));

    // Nothing else happens to the only member, so this wakes its listener.
    let mut next = listener.clone();
    let update = net.wait(&mut [&mut first], KEPT, next.next());
    let update = update.expect("it runs");
    let [Change::Forgotten(it)] = &update.changes[..] else {
        panic!("{:?}", update.changes);
    };
    assert_eq!(it.meta(), Some(&1_u8));
    assert_eq!(
        update.changes[0].to_string(),
        "10.0.0.1:7001#1 is not expected any more"
    );
    assert_eq!(gone(&update.view), []);
}

#[test]
fn gone_members_that_return_are_members_again() {
    let net = Net::new();
    let (mut first, mut second) = pair(&net, KEPT);
    let handle = first.handle.clone();
    let mut listener = handle.watch();
    second.handle.leave();
    net.run(&mut [&mut first, &mut second], 5 * SECOND);
    assert_eq!(gone(&handle.view()), [(State::Left, Some(1))]);
    drop((changes(&mut listener), second));

    let mut second = net.restarted_member(1, 2);
    second.handle.set_meta(&2_u8).expect("short enough");
    net.run(&mut [&mut first, &mut second], 10 * SECOND);
    let view = handle.view();
    assert_eq!((view.len(), gone(&view)), (2, vec![]));
    let changed = changes(&mut listener);
    assert!(matches!(changed[..], [Change::Up(_)]), "{changed:?}");
    net.run(&mut [&mut first, &mut second], 2 * KEPT);
    assert_eq!(changes(&mut listener), []);
}

/// Work that is divided by name stays where it is.
#[test]
fn gone_members_and_active_ones_have_the_same_names_during_a_restart() {
    let net = Net::new();
    let join = |n, generation, name| {
        net.start(n, generation, |config| {
            config.seeds([Net::addr(0)]).keep_gone(KEPT).name(name)
        })
    };
    let (mut first, mut second) = (join(0, 1, "a"), join(1, 1, "b"));
    let handle = first.handle.clone();
    let both = |view: &View| {
        let names = view.iter().chain(view.gone()).map(|it| it.name());
        let names = names.filter(|name| !name.is_empty());
        names.collect::<BTreeSet<_>>() == ["a", "b"].into()
    };
    net.wait(
        &mut [&mut first, &mut second],
        30 * SECOND,
        handle.wait_until(both),
    )
    .expect("it runs");
    // A quick restart, and one that takes so long that the member is down.
    for (generation, pause) in [(2, Duration::ZERO), (3, 50 * SECOND)] {
        drop(second);
        net.run(&mut [&mut first], pause);
        assert_eq!(handle.view().gone().count(), usize::from(generation == 3));
        second = join(1, generation, "b");
        net.run_until(&mut [&mut first, &mut second], 5 * SECOND, |_| {
            let view = handle.view();
            assert!(both(&view), "{view:?}");
            let all = view.all().map(|it| it.id.socket_addr());
            assert!(all.eq([0, 1].map(Net::addr)), "each once, by address");
            false
        });
        let view = handle.view();
        assert_eq!((view.len(), view.gone().count()), (2, 0));
    }
    // A member without that name only reuses the address.
    drop(second);
    second = net.restarted_member(1, 4);
    net.run(&mut [&mut first, &mut second], 20 * SECOND);
    let view = handle.view();
    assert_eq!(
        Vec::from_iter(view.all().map(|member| member.name().to_owned())),
        ["a", "", "b"]
    );
}

/// As pods do, which get another address.
#[test]
fn gone_member_is_replaced_by_a_later_one_with_its_name() {
    // The later one starts before the others know of the crash, or long after.
    for pause in [Duration::ZERO, 50 * SECOND] {
        let net = Net::new();
        let named = |n, generation, name: &str| {
            net.start(n, generation, |config| {
                config.seeds([Net::addr(0)]).keep_gone(KEPT).name(name)
            })
        };
        let (mut first, mut second) = (named(0, 1, "a"), named(1, 2, "b"));
        net.run(&mut [&mut first, &mut second], 60 * SECOND);
        let handle = first.handle.clone();
        let mut listener = handle.watch();
        drop((changes(&mut listener), second));
        net.run(&mut [&mut first], pause);
        let mut third = named(2, 3, "b");
        net.run(&mut [&mut first, &mut third], 50 * SECOND);
        let view = handle.view();
        assert_eq!((view.len(), view.gone().count()), (2, 0), "{pause:?}");
        let changed = changes(&mut listener);
        let is_forgotten = |change: &Change| matches!(change, Change::Forgotten(_));
        assert!(!changed.iter().any(is_forgotten), "{changed:?}");
    }
}

#[test]
fn gone_member_is_not_replaced_by_one_that_shared_its_name() {
    let net = Net::new();
    let named = |n, generation| {
        net.start(n, generation, |config| {
            config.seeds([Net::addr(0)]).keep_gone(KEPT).name("b")
        })
    };
    let mut first = net.member_with(0, |config| config.keep_gone(KEPT).name("a"));
    let (mut second, mut third) = (named(1, 2), named(2, 3));
    let handle = first.handle.clone();
    drop(handle.watch());
    net.run(&mut [&mut first, &mut second, &mut third], 40 * SECOND);
    drop(second);
    net.run(&mut [&mut first, &mut third], 50 * SECOND);
    let gone = || {
        let view = handle.view();
        let addrs = view.gone().map(|it| it.id.socket_addr());
        addrs.collect::<Vec<_>>()
    };
    assert_eq!(gone(), [Net::addr(1)]);
    // Nor does it take the other's place later, when it changes or restarts.
    third
        .handle
        .set_tags([("zone", "a")])
        .expect("short enough");
    net.run(&mut [&mut first, &mut third], 5 * SECOND);
    drop(third);
    third = named(2, 4);
    net.run(&mut [&mut first, &mut third], 5 * SECOND);
    assert_eq!((handle.view().len(), gone()), (2, vec![Net::addr(1)]));
}

#[test]
fn gone_members_can_be_forgotten_early() {
    let net = Net::new();
    let (mut first, second) = pair(&net, KEPT);
    let (handle, id) = (first.handle.clone(), second.handle.identity());
    assert!(!handle.forget(&id), "it is active");
    drop(second);
    net.run(&mut [&mut first], 60 * SECOND);
    let mut listener = handle.watch();
    drop(changes(&mut listener));
    assert!(handle.forget(&id) && !handle.forget(&id));
    assert_eq!(gone(&handle.view()), []);
    let changed = changes(&mut listener);
    assert!(matches!(changed[..], [Change::Forgotten(_)]), "{changed:?}");
}

#[test]
fn gone_members_are_not_kept_by_default() {
    let net = Net::new();
    let (mut first, second) = pair(&net, Duration::ZERO);
    drop(second);
    net.run(&mut [&mut first], 60 * SECOND);
    let view = first.handle.view();
    assert_eq!((view.len(), gone(&view)), (1, vec![]));
}

#[test]
fn gone_members_that_nobody_saw_are_in_the_next_view() {
    let net = Net::new();
    let mut first = net.member_with(0, |config| config.keep_gone(KEPT));
    let mut listener = first.handle.watch();
    assert!(listener.try_next().is_some());
    let mut second = net.member(1);
    net.run(&mut [&mut first, &mut second], 5 * SECOND);
    second.handle.leave();
    net.run(&mut [&mut first, &mut second], 5 * SECOND);
    let update = listener.try_next().expect("another view");
    assert_eq!((update.changes.len(), update.view.gone().count()), (0, 1));
}
