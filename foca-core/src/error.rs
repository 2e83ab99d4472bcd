//! Error types of node operations.

/// Declares error enums, with a message for each variant.
#[doc(hidden)]
#[macro_export]
macro_rules! errors {
    ($(
        $(#[$doc:meta])*
        $name:ident {$(
            $(#[doc = $variant_doc:literal])+
            $(#[cfg($cfg:meta)])?
            $variant:ident => $text:literal,
        )+}
    )+) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Eq, PartialEq)]
        #[non_exhaustive]
        pub enum $name { $($(#[doc = $variant_doc])+ $(#[cfg($cfg)])? $variant,)+ }

        /// Same as `Display`, so that returning the error from `main` prints a readable message.
        impl core::fmt::Debug for $name {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                core::fmt::Display::fmt(self, f)
            }
        }

        impl core::fmt::Display for $name {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                f.write_str(match self { $($(#[cfg($cfg)])? Self::$variant => $text,)+ })
            }
        }

        impl core::error::Error for $name {}
    )+};
}

errors! {
    /// Error returned by [`Foca::announce`](crate::Foca::announce).
    AnnounceError {
        /// The address is this node's own.
        Myself => "cannot join through our own address; use another member's",
        /// The send queue has reached `outbox_max`.
        OutboxFull =>
                "send queue is full; retry later or raise outbox_max",
        /// This node has left, or is [`Defunct`](crate::Status::Defunct).
        Stopped =>
                "node has stopped: it left, was permanently declared down, or was shut down",
    }
    /// Error returned by [`Foca::broadcast`](crate::Foca::broadcast).
    BroadcastError {
        /// The broadcast is empty.
        Empty => "broadcast is empty",
        /// The policy returned [`Verdict::Malformed`](crate::Verdict::Malformed).
        Malformed => "broadcast policy rejected the item as malformed",
        /// This node has left, or is [`Defunct`](crate::Status::Defunct).
        Stopped =>
                "node has stopped: it left, was permanently declared down, or was shut down",
        /// The broadcast does not fit in a datagram of `datagram_bytes_max`.
        TooLong =>
                "broadcast is too large; shorten it or raise datagram_bytes_max",
    }
    /// Error returned by [`Foca::set_identity`](crate::Foca::set_identity).
    IdentityError {
        /// The identity does not fit in a datagram of `datagram_bytes_max`.
        DoesNotFit =>
                "identity is too large; shorten it or raise datagram_bytes_max",
        /// The identity has this node's address, but not a greater generation.
        NotLater =>
                "generation must be greater than the current one; use `Identity::renew`",
    }
}

/// The reason that a datagram from [`Foca::poll_transmit`](crate::Foca::poll_transmit) was not
/// sent.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Unsent {
    /// The socket would block. The caller keeps the datagram, sends it later, and then calls
    /// [`Foca::handle_sent`](crate::Foca::handle_sent).
    Blocked,
    /// The datagram was dropped because of a local socket error, such as exhausted buffers or an
    /// oversized datagram.
    ///
    /// Do not use this for "destination unreachable" errors. Treat those datagrams as sent, or a
    /// dead member would never be detected. For the same reason, stop reporting an error that
    /// persists for many probe periods.
    Failed,
}
