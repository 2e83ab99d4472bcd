//! Detection of machines that would loop forever.

use foca_core::Instant;
use foca_sim_network::{Machine, Network, TIMEOUTS_AT_ONCE_MAX};

use crate::pinger::ms;

/// A machine whose deadline stays in the past for `timeouts_left` timeouts, and which optionally
/// sends forever.
struct Spinner {
    timeouts_left: u32,
    sends_forever: bool,
}

impl Machine for Spinner {
    type Addr = &'static str;

    fn handle_datagram(&mut self, _: Instant, _: &[u8]) {}

    fn handle_timeout(&mut self, _: Instant) {
        self.timeouts_left = self.timeouts_left.saturating_sub(1);
    }

    fn poll_transmit(&mut self, _: Instant, _: &mut [u8]) -> Option<(&'static str, usize)> {
        self.sends_forever.then_some(("nobody", 0))
    }

    fn poll_timeout(&self) -> Option<Instant> {
        (self.timeouts_left > 0).then_some(Instant::ZERO)
    }
}

fn run(spinner: Spinner) {
    let mut network = Network::new(1);
    network.run_for(ms(1));
    network.insert("top", spinner);
    network.run_for(ms(1));
    assert!(
        network
            .machine(&"top")
            .is_some_and(|spinner| spinner.timeouts_left == 0)
    );
}

#[test]
#[should_panic(expected = "node \"top\" spins: after 10000 calls of handle_timeout at 0.001000s")]
fn deadline_stuck_in_the_past_panics() {
    run(Spinner {
        timeouts_left: u32::MAX,
        sends_forever: false,
    });
}

#[test]
#[should_panic(expected = "node \"top\" spins: at 0.001000s poll_transmit returned")]
fn endless_output_panics() {
    run(Spinner {
        timeouts_left: 0,
        sends_forever: true,
    });
}

#[test]
fn timeouts_up_to_the_limit_do_not_panic() {
    run(Spinner {
        timeouts_left: TIMEOUTS_AT_ONCE_MAX,
        sends_forever: false,
    });
}
