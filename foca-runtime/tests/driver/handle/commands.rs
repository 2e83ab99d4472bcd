//! Commands and getters of `Handle`.

use std::time::Duration;

use foca_runtime::error::BroadcastError;
use foca_runtime::protocol::Accepted;
use foca_runtime::{Config, Identity as _, NodeId, Status};

use crate::support::sim::Net;

#[test]
fn commands_wake_the_driver() {
    let net = Net::new();
    let mut first = net.member(0);
    let mut second = net.member(1);
    net.run(&mut [&mut first, &mut second], Duration::from_secs(4));
    let later = second
        .handle
        .identity()
        .renew()
        .expect("a later generation");
    let handle = second.handle.clone();
    let commands: [&dyn Fn(); 6] = [
        &|| assert_eq!(handle.join(Net::addr(0)), Ok(())),
        &|| assert_eq!(handle.broadcast(b"item"), Ok(Accepted::Spread)),
        &|| assert_eq!(handle.set_config(Config::simple()), Ok(())),
        &|| assert_eq!(handle.set_identity(later), Ok(())),
        &|| handle.leave(),
        &|| handle.stop(),
    ];
    for (number, command) in commands.into_iter().enumerate() {
        second.run();
        command();
        assert!(second.is_woken(), "command {number}");
    }
}

#[test]
fn getters_do_not_wake_the_driver() {
    let net = Net::new();
    let mut first = net.member(0);
    let mut second = net.member(1);
    net.run(&mut [&mut first, &mut second], Duration::from_secs(4));
    let handle = &first.handle;
    assert_eq!(handle.identity(), NodeId::new(Net::addr(0), 1));
    assert_eq!(handle.status(), Status::Joined);
    assert_eq!(handle.members(), handle.all_members());
    assert_eq!(
        handle.member(Net::addr(1)).map(|member| member.id),
        Some(second.handle.identity())
    );
    assert_eq!(handle.member(Net::addr(2)), None);
    assert_eq!(handle.config(), Config::simple());
    assert!(handle.stats().datagrams_accepted > 0);
    assert!(!first.is_woken());
}

#[test]
fn datagram_limit_can_be_raised() {
    let net = Net::new();
    let (mut first, mut second) = net.pair();
    let long = Config::simple().with(|settings| settings.datagram_bytes_max = 9_000);
    for handle in [&first.handle, &second.handle] {
        let long = long.clone().expect("a valid configuration");
        assert_eq!(handle.set_config(long), Ok(()));
    }
    let item = [7; 5_000];
    assert_eq!(first.handle.broadcast(&item), Ok(Accepted::Spread));
    net.run(&mut [&mut first, &mut second], Duration::from_secs(10));
    assert!(
        second
            .handle
            .with_broadcasts(|received| received.has(&item))
    );
}

#[test]
fn panic_in_a_callback_does_not_stop_the_node() {
    let net = Net::new();
    let mut first = net.member(0);
    let mut second = net.member(1);
    net.run(&mut [&mut first, &mut second], Duration::from_secs(4));
    let handle = first.handle.clone();
    let panics = move || handle.with_broadcasts(|_| panic!("on purpose"));
    let panicked = std::thread::spawn(panics).join();
    assert!(panicked.is_err());
    assert_eq!(first.handle.broadcast(b"fine"), Ok(Accepted::Spread));
    assert_eq!(first.handle.broadcast(b""), Err(BroadcastError::Empty));
    net.run(&mut [&mut first, &mut second], Duration::from_secs(10));
    assert!(
        second
            .handle
            .with_broadcasts(|received| received.has(b"fine"))
    );
    assert_eq!(first.handle.status(), Status::Joined);
}

#[test]
fn saved_members_are_rejoined_without_seeds() {
    let net = Net::new();
    let mut first = net.member(0);
    let mut second = net.member(1);
    net.run(&mut [&mut first, &mut second], Duration::from_secs(4));
    let saved = second.handle.all_members();
    assert_eq!(saved.len(), 1);
    drop(second);
    let mut second = net.member_with(2, |config| config.saved(saved));
    net.run(&mut [&mut first, &mut second], Duration::from_secs(10));
    assert!(
        second
            .handle
            .member(Net::addr(0))
            .is_some_and(|member| member.state.is_active())
    );
}
