//! Failure detector state: probes, the confirmation of failed probes through relays, and local
//! health.

pub(crate) mod confirmations;
pub(crate) mod failure_detector;
pub(crate) mod local_health;
#[cfg(not(foca_small))]
pub(crate) mod packet_loss;
pub(crate) mod probe_state;
pub(crate) mod relay_selection;
pub(crate) mod relayed_probes;
pub(crate) mod rtt;
pub(crate) mod sent_datagrams;
