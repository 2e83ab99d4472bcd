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
//! For a transport with another address type, such as a public key, implement
//! [`Testbed`](testbed::Testbed) and use [`transport_conformance!`](crate::transport_conformance).

mod broadcast_log;
mod executor;
mod icmp;
pub mod memory;
mod scenarios;
mod shell;
pub mod testbed;

pub use broadcast_log::Heard;
pub use executor::{PATIENCE, Running, next_event, run, within};
pub use icmp::refused_datagrams_are_reported;
pub use scenarios::{
    broadcasts_arrive, closed_ports_are_survived, commands_come_from_plain_threads,
    crashes_are_detected, garbage_is_counted_and_harmless, late_names, members_meet_and_part,
    metadata_and_events_arrive, ports_in_use_are_errors,
};
pub use shell::Shell;

/// Generates a `#[test]` for each conformance scenario, run on the given
/// [`Shell`](crate::testing::Shell).
#[macro_export]
macro_rules! conformance {
    ($shell:expr) => {
        $crate::transport_conformance!($shell);
        $crate::conformance!($shell; late_names, ports_in_use_are_errors,);
    };
    ($shell:expr; $($scenario:ident,)+) => {$(
        #[test]
        fn $scenario() {
            $crate::testing::$scenario(&$shell);
        }
    )+};
}

/// Generates a `#[test]` for each conformance scenario that works with any address type, run on the
/// given [`Testbed`](crate::testing::testbed::Testbed). That is all but those about host names and
/// ports in use.
#[macro_export]
macro_rules! transport_conformance {
    ($testbed:expr) => {
        $crate::conformance!($testbed;
            broadcasts_arrive,
            closed_ports_are_survived,
            commands_come_from_plain_threads,
            crashes_are_detected,
            garbage_is_counted_and_harmless,
            members_meet_and_part,
            metadata_and_events_arrive,
        );
    };
}
