//! Conformance suite for executors (feature `testing`, for tests only).
//!
//! Implement [`Shell`] for your executor: how it binds, spawns, sleeps and blocks.
//! [`conformance!`](crate::conformance) then makes a test of each scenario:
//!
//! ```text
//! foca_runtime::conformance!(MyShell);
//! ```
//!
//! Every scenario uses real UDP sockets on loopback and takes a few seconds at most. It panics and
//! names the condition that did not hold within [`PATIENCE`].

mod broadcast_log;
mod icmp;
mod scenarios;
mod shell;

pub use broadcast_log::Heard;
pub use icmp::refused_datagrams_are_reported;
pub use scenarios::{
    broadcasts_arrive, closed_ports_are_survived, commands_come_from_plain_threads,
    crashes_are_detected, garbage_is_counted_and_harmless, late_names, members_meet_and_part,
    metadata_and_events_arrive, ports_in_use_are_errors,
};
pub use shell::{PATIENCE, Running, Shell, next_event, run, within};

/// Makes a test of every scenario of the conformance suite, on the [`Shell`](crate::testing::Shell)
/// that the expression makes.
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
