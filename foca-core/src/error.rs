//! Errors of commands: one small type per operation.

use core::fmt;

macro_rules! errors {
    ($($(#[$doc:meta])* $name:ident { $($(#[$variant_doc:meta])* $variant:ident => $text:literal,)+ })+) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Eq, PartialEq)]
        #[non_exhaustive]
        pub enum $name { $($(#[$variant_doc])* $variant,)+ }

        /// Prints the same text as `Display`, for programs that return the error from `main`.
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(self, f)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(match self { $(Self::$variant => $text,)+ })
            }
        }

        impl core::error::Error for $name {}
    )+};
}

errors! {
    /// Why [`Foca::announce`](crate::Foca::announce) refused an address.
    AnnounceError {
        /// It is this node's own address.
        Myself => "this is our own address: join at that of another member",
        /// `outbox_max` datagrams wait to be sent.
        OutboxFull =>
                "too many datagrams wait to be sent: try again later, or raise outbox_max",
        /// This node has left, or is [`Defunct`](crate::Status::Defunct).
        Stopped =>
                "this node does not take part any more: it has left, was declared down for good, or was stopped",
    }
    /// Why [`Foca::broadcast`](crate::Foca::broadcast) refused a custom broadcast.
    BroadcastError {
        /// It is empty.
        Empty => "a broadcast needs at least one byte",
        /// The policy returned [`Verdict::Malformed`](crate::Verdict::Malformed).
        Malformed => "the broadcast policy calls the item malformed",
        /// This node has left, or is [`Defunct`](crate::Status::Defunct).
        Stopped =>
                "this node does not take part any more: it has left, was declared down for good, or was stopped",
        /// It does not fit into a datagram of `datagram_bytes_max`.
        TooLong =>
                "the item does not fit a datagram: shorten it, or raise datagram_bytes_max",
    }
    /// Why [`Foca::set_identity`](crate::Foca::set_identity) refused an identity.
    IdentityError {
        /// It does not fit into a datagram of `datagram_bytes_max`.
        DoesNotFit =>
                "a datagram has no room for this identity: shorten it, or raise datagram_bytes_max",
        /// It has this node's address, and its generation is not greater than the present one.
        NotLater =>
                "the generation must be greater than the current one: `renew` makes such an identity",
    }
}

/// Why a datagram from [`Foca::poll_transmit`](crate::Foca::poll_transmit) was not sent.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Unsent {
    /// The socket is full. The caller keeps the datagram, sends it later, and then calls
    /// [`Foca::handle_sent`](crate::Foca::handle_sent).
    Blocked,
    /// It will never be sent, for a reason of the local socket: no buffer is left, or the datagram is too long.
    ///
    /// Do not use this if the system reports that the receiver is unreachable. Such a datagram counts as sent, and the
    /// receiver as silent. Otherwise a dead member would stay listed. For the same reason, stop reporting an error that
    /// persists for many probe periods.
    Failed,
}
