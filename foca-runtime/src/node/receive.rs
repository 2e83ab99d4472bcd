//! The [`Node`] methods for incoming datagrams.

use foca_core::{Broadcasts, Codec, Instant, JoinSignal, Reject};

use crate::node::Node;
use crate::{Address as _, Addressable, Endpoint};

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Node<I, C, B> {
    /// Handles an incoming datagram.
    ///
    /// # Errors
    ///
    /// Returns the reason if the datagram is rejected. That changes only counters, and logs at most
    /// one line per [`LOG_INTERVAL`](crate::limits::LOG_INTERVAL).
    pub fn handle_datagram(&mut self, now: Instant, datagram: &[u8]) -> Result<(), Reject> {
        self.receive(now, None, false, datagram)
    }

    /// Handles an incoming datagram, and includes its source address in the log if it is rejected.
    ///
    /// # Errors
    ///
    /// See [`handle_datagram`](Self::handle_datagram).
    pub fn handle_datagram_from(
        &mut self,
        now: Instant,
        from: Endpoint<I>,
        datagram: &[u8],
    ) -> Result<(), Reject> {
        self.receive(now, Some(from), false, datagram)
    }

    /// Handles a datagram from a peer whose address the transport has authenticated.
    ///
    /// # Errors
    ///
    /// Returns [`Reject::WrongSender`] if the datagram claims to come from another address.
    /// Otherwise see [`handle_datagram`](Self::handle_datagram).
    pub fn handle_authenticated_datagram(
        &mut self,
        now: Instant,
        from: Endpoint<I>,
        datagram: &[u8],
    ) -> Result<(), Reject> {
        self.receive(now, Some(from), true, datagram)
    }

    fn receive(
        &mut self,
        now: Instant,
        from: Option<Endpoint<I>>,
        is_authenticated: bool,
        datagram: &[u8],
    ) -> Result<(), Reject> {
        let unverified_datagrams = (!self.was_reached).then(|| self.unverified_datagrams());
        let result = match &from {
            Some(from) if is_authenticated => {
                let is_sender = |claimed: &I::Addr| claimed.to_endpoint() == *from;
                self.foca
                    .handle_authenticated_datagram(now, datagram, &is_sender)
            }
            Some(_) | None => self.foca.handle_datagram(now, datagram),
        };
        if result.is_ok() {
            self.isolation
                .on_received(now, self.foca.config().probe_period);
        }
        let signal = self.foca.take_join_signal();
        if let Some(before) = unverified_datagrams {
            // A challenged or possibly replayed datagram does not prove that its sender can receive
            // from us. Nor does one about an alias.
            let is_from_member = matches!(
                signal,
                None | Some(JoinSignal::Feed { .. } | JoinSignal::Announced { .. })
            );
            self.was_reached =
                result.is_ok() && is_from_member && self.unverified_datagrams() == before;
        }
        match (result, &mut self.meta) {
            (Ok(()), Some(meta)) => meta.handle_extension(now, &mut self.foca),
            (Ok(()), None) => {}
            (Err(reject), _) => self.reject_log.record(now, reject, from, datagram),
        }
        if let Some(signal) = signal {
            self.handle_join_signal(now, signal);
        }
        self.sync_status(now);
        result
    }

    /// Returns the number of datagrams received from unverified senders or possibly replayed.
    fn unverified_datagrams(&self) -> u64 {
        let stats = self.foca.stats();
        stats.challenges + stats.datagrams_old
    }
}
