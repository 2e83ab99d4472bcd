//! The scenarios, one file per mechanism, in one program: each program of its own would compile the whole protocol
//! again.

use foca_core_support as support;

/// Counts per thread, so tests that run at the same time do not disturb each other.
#[global_allocator]
static ALLOCATOR: support::counting::Counting = support::counting::Counting;

mod allocation;
mod broadcasts;
mod configuration;
mod damage;
mod detector_confirmation;
mod detector_confirmation_limits;
mod detector_deafness;
mod detector_early_down;
mod detector_local_health;
mod detector_lossy_network;
mod detector_nack;
mod detector_patience;
mod detector_probe;
mod detector_refused;
mod detector_refutation;
mod detector_round_trips;
mod detector_stopped_process;
mod detector_suspicion;
mod detector_suspicion_decay;
mod detector_switches;
mod detector_unsent;
mod determinism;
mod envelope;
mod events;
mod extensions;
mod footprint;
mod golden_comparison;
mod golden_native;
mod golden_packets;
mod gossip_byte_limits;
mod gossip_updates;
mod gossip_urgent;
mod hostile;
mod identity_change;
mod identity_counter;
mod identity_former_address;
mod identity_leave;
mod identity_own_address;
mod identity_renew;
mod identity_restart;
mod join;
mod join_feed;
mod join_proof;
mod join_signals;
mod lifecycle;
mod membership_damping;
mod membership_full_table;
mod membership_precedence;
mod membership_selection;
mod partition_in_two;
mod partition_of_all;
mod partition_of_one;
mod periodic_announce;
mod properties;
mod receive;
mod receive_checks;
mod rejects;
mod scaling;
mod sync_answer;
mod sync_apply;
mod sync_ask;
mod sync_network;
