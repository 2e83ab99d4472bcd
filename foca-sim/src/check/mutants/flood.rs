//! Members that send more than their settings allow.

use super::assert_caught;
use crate::check::{CheckedFoca, Mutation, Rule};

/// Sends each datagram fifty times.
struct SendsRepeatedly;

impl Mutation for SendsRepeatedly {
    fn send(&mut self, _: &CheckedFoca, to: u16, datagram: &[u8]) -> Vec<(u16, Vec<u8>)> {
        vec![(to, datagram.to_vec()); 50]
    }
}

/// An injected bug that pads each outgoing datagram with extra bytes.
struct PadsDatagrams;

impl Mutation for PadsDatagrams {
    fn send(&mut self, foca: &CheckedFoca, to: u16, datagram: &[u8]) -> Vec<(u16, Vec<u8>)> {
        let mut datagram = datagram.to_vec();
        datagram.resize(foca.config().datagram_bytes_max + 1, 0);
        vec![(to, datagram)]
    }
}

#[test]
fn excess_traffic_is_caught() {
    assert_caught(Rule::Bounds, &|addr, _| match addr {
        0 => Some(Box::new(SendsRepeatedly)),
        _ => None,
    });
}

#[test]
fn oversized_datagram_is_caught() {
    assert_caught(Rule::Bounds, &|_, _| Some(Box::new(PadsDatagrams)));
}
