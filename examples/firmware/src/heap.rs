//! The heap's size, and the limits that keep the protocol within it. Run `check-heap` after changing
//! either.

use foca_core::Settings;

use crate::envelope;

/// Maximum number of member records, including down members. Further members are rejected.
pub const MEMBERS_MAX: usize = 100;

/// Heap size for [`MEMBERS_MAX`] members. Usage peaks when a lost link returns, because the record
/// of every member then changes at once.
pub const HEAP_BYTES: usize = 80 * 1_024 + envelope::HEAP_BYTES;

/// Replaces the default limits, which suit a server.
pub fn set_limits(settings: &mut Settings) {
    settings.members_max = MEMBERS_MAX;
    settings.outbox_max = 128;
    // After an overflow, `Event::Lost` tells the application to read the member list again.
    settings.events_max = 16;
    settings.checks_max = 4;
    settings.relays_max = 16;
}
