//! Conformance suite for executor adapters and transports (feature `testing`).
//!
//! Implement [`Shell`] to say how your executor binds, spawns, sleeps and blocks.
//! [`conformance!`](crate::conformance) then generates a test for each scenario:
//!
//! ```text
//! foca_runtime::conformance!(MyShell);
//! ```
//!
//! Each scenario binds loopback addresses through the shell, which need not use UDP, and takes at
//! most a few seconds. If a condition does not hold within the [`PATIENCE`] timeout, the
//! scenario panics and names it.
//!
//! The scenarios identify nodes by socket address. To test a transport with another address type,
//! wrap it in one that translates between the two through a table that the shell fills in `bind`.

mod broadcast_log;
mod executor;
mod icmp;
pub mod memory;
mod scenarios;
pub mod streams;

pub use broadcast_log::Heard;
pub use executor::{PATIENCE, Running, Shell, next_event, run, within};
pub use icmp::refused_datagrams_are_reported;
pub use scenarios::{
    broadcasts_arrive, closed_ports_are_survived, commands_come_from_plain_threads,
    crashes_are_detected, garbage_is_counted_and_harmless, late_names, members_meet_and_part,
    metadata_and_events_arrive, ports_in_use_are_errors,
};

/// Generates a `#[test]` for each conformance scenario, run on the given
/// [`Shell`](crate::testing::Shell).
#[macro_export]
macro_rules! conformance {
    ($shell:expr) => {
        $crate::conformance!($shell;
            broadcasts_arrive,
            closed_ports_are_survived,
            commands_come_from_plain_threads,
            crashes_are_detected,
            garbage_is_counted_and_harmless,
            late_names,
            members_meet_and_part,
            metadata_and_events_arrive,
            ports_in_use_are_errors,
        );
    };
    ($shell:expr; $($scenario:ident,)+) => {$(
        #[test]
        fn $scenario() {
            $crate::testing::$scenario(&$shell);
        }
    )+};
}
