//! Stability of the failure detector on a lossy network.

use crate::support;

use std::cell::Cell;
use std::rc::Rc;

use foca_codec::PostcardCodec;
use foca_core::{Codec, Config, Event, Header, Message, Rules, Wire};
use foca_sim_network::Link;
use support::{Cluster, Id, events, form_cluster, id, millis, on_both_wires, seconds};

const MEMBERS: u16 = 64;

/// Returns a link with 10% packet loss and reordering.
fn lossy() -> Link {
    Link {
        latency: millis(1)..=millis(50),
        loss_per_million: 100_000,
        ..Link::default()
    }
}

/// Starts counting the `TurnUndead` messages on the network.
fn turn_undeads(network: &mut Cluster, wire: Wire) -> Rc<Cell<usize>> {
    let count = Rc::new(Cell::new(0));
    let counter = count.clone();
    network.tap(move |_, _, _, mut datagram| {
        let is_turn_undead = match wire {
            // The message type is the first byte of the payload.
            Wire::Native => datagram[7] == 10,
            Wire::Foca2 => {
                let header: Option<Header<Id>> = PostcardCodec.decode_header(&mut datagram);
                header.is_some_and(|message| message.message == Message::TurnUndead { echo: 0 })
            }
        };
        counter.set(counter.get() + usize::from(is_turn_undead));
    });
    count
}

/// In five minutes at 10% loss, refuted suspicions cause almost no renewals among 64 members, and
/// `TurnUndead` is sent only after a `Down`.
/// Rule: SUS-2
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn packet_loss_causes_few_renewals() {
    // Confirmations would prevent nearly all of the suspicions that this test needs.
    let unchecked = Config::lan().with(|settings| settings.detector.check = None);
    for config in on_both_wires(&unchecked.expect("valid config")) {
        let rules = config.rules;
        // For comparison, the `foca` crate sends about 125 `TurnUndead`s and causes thousands of
        // renewals.
        let renewed_max = match rules {
            Rules::Native => 0,
            Rules::Foca2 => 12,
        };
        let mut network = form_cluster(MEMBERS, &config, 1, id);
        let turn_undeads = turn_undeads(&mut network, config.wire);
        network.set_link(lossy());
        network.run_for(seconds(300));
        let reported: Vec<_> = (0..MEMBERS).flat_map(|n| events(&mut network, n)).collect();
        let count = |is: fn(&Event<Id>) -> bool| reported.iter().filter(|event| is(event)).count();

        let refuted = count(|event| matches!(event, Event::MemberRefuted(_)));
        assert!(
            refuted > 2_500,
            "too few refutations for a meaningful test: {refuted}"
        );
        let renewed = count(|event| matches!(event, Event::Renewed(_)));
        assert!(renewed <= renewed_max, "{renewed} renewed under {rules:?}");
        let downs = count(|event| matches!(event, Event::MemberDown(_)));
        assert!(
            turn_undeads.get() <= downs * 4,
            "{} times TurnUndead for {downs} members down under {rules:?}",
            turn_undeads.get()
        );
        assert_eq!(count(|event| *event == Event::Defunct), 0);
    }
}
