//! Failure detection: probes, suspicion and refutation.

mod confirmation;
mod confirmation_limits;
mod early_down;
mod isolation;
mod local_health;
mod nack;
mod packet_loss;
mod pause_tolerance;
mod port_unreachable;
mod probe;
mod refutation;
mod rtt;
mod stall;
mod suspicion;
mod suspicion_backoff;
mod suspicion_decay;
mod toggles;
mod unsent_probes;
mod unsteady_links;
