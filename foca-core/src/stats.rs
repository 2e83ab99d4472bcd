//! Counters, and the reasons for which datagrams are rejected.

use core::fmt;
use core::time::Duration;

/// Declares the reasons, each with its label for metrics, such as `bad_checksum`, and a few words.
macro_rules! reasons {
    ($($(#[$doc:meta])+ $reason:ident: $label:literal, $words:literal;)+) => {
        /// Why a datagram was rejected. A rejected datagram changes nothing but the counter of its reason.
        #[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
        #[non_exhaustive]
        pub enum Reject {$(
            $(#[$doc])+
            $reason,
        )+}

        impl Reject {
            /// Every reason, in the order of the counters.
            const EVERY: [Self; [$($label),+].len()] = [$(Self::$reason),+];

            /// The reason in a few words.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self {$(Self::$reason => $words,)+}
            }

            /// The reason as a label for metrics, such as `bad_checksum`.
            #[must_use]
            pub const fn label(self) -> &'static str {
                match self {$(Self::$reason => $label,)+}
            }
        }
    };
}

reasons! {
    /// Its checksum does not match: it was damaged on the way.
    BadChecksum: "bad_checksum", "damaged (checksum does not match)";
    /// It carries the tag of another cluster.
    ForeignCluster: "foreign_cluster", "of another cluster";
    /// It claims to come from this node's own address.
    FromMyself: "from_myself", "from our own address";
    /// It names this node as the third party of an indirect probe.
    NamesMyself: "names_myself", "naming us as a third party";
    /// It is for another member, or for another generation of this node's address.
    NotForMe: "not_for_me", "for somebody else";
    /// This node has left, or is [`Defunct`](crate::Status::Defunct), and accepts nothing.
    Stopped: "stopped", "after we stopped taking part";
    /// It is longer than `datagram_bytes_max`.
    TooLong: "too_long", "too long";
    /// It is shorter than the shortest valid datagram.
    TooShort: "too_short", "too short";
    /// It cannot be decoded to its last byte.
    Undecodable: "undecodable", "undecodable";
    /// It has a version of `Wire::Native` that this crate does not implement.
    UnknownVersion: "unknown_version", "of an unknown protocol version";
    /// Its wire format is not accepted: see [`Settings::accept`](crate::Settings::accept).
    WrongWire: "wrong_wire", "of a wire format that is not accepted";
    /// It was sealed with a key of ours and then changed, or it was forged.
    Forged: "forged", "forged, or damaged after they were sealed";
    /// It was accepted before: the network duplicated it, or somebody recorded it and played it back.
    Replayed: "replayed", "accepted before (duplicated, or recorded and played back)";
    /// It is sealed, and this node has no secret.
    Sealed: "sealed", "sealed, and we have no secret: all members need the same one";
    /// It is sealed with a key that this node does not have: of another secret, or of another cluster.
    UnknownKey: "unknown_key", "sealed with a key that we do not have: all members need the same secret and cluster name";
    /// It is not sealed, and this node accepts sealed datagrams only.
    Unsealed: "unsealed", "not sealed: the sender needs our secret";
}

impl Reject {
    /// The reasons that do not concern sealed datagrams.
    #[deprecated(note = "use `Reject::all()`, which has every reason")]
    pub const ALL: [Self; 11] = match Self::EVERY.first_chunk() {
        Some(earlier) => *earlier,
        None => panic!("there are more"),
    };

    /// Every reason, in the order of the counters.
    #[must_use]
    pub const fn all() -> &'static [Self] {
        &Self::EVERY
    }
}

impl fmt::Display for Reject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl core::error::Error for Reject {}

/// How many datagrams were rejected for each reason.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct Rejects([u64; Reject::EVERY.len()]);

impl Rejects {
    /// Datagrams rejected for this reason.
    #[must_use]
    pub const fn of(&self, reject: Reject) -> u64 {
        self.0[reject as usize]
    }

    /// Datagrams rejected for any reason.
    #[must_use]
    pub fn total(&self) -> u64 {
        self.0.iter().sum()
    }

    pub(crate) const fn count(&mut self, reject: Reject) {
        self.0[reject as usize] += 1;
    }
}

crate::counters! {
    /// Counters since the start, which are never reset, and two gauges: `local_health` and `smoothed_rtt`.
    #[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
    #[non_exhaustive]
    pub struct Stats {
        /// Datagrams accepted.
        pub datagrams_accepted: u64,
        /// Datagrams returned by `poll_transmit`.
        pub datagrams_sent: u64,
        /// Bytes of the datagrams returned by `poll_transmit`, without headers of lower layers.
        pub bytes_sent: u64,
        /// Bytes of the datagrams accepted, without headers of lower layers.
        pub bytes_accepted: u64,
        /// Datagrams rejected, by reason.
        pub datagrams_rejected: Rejects,
        /// Datagrams accepted that were sealed so long ago that they may be recordings. Nothing in them was believed.
        pub datagrams_old: u64,
        /// Probes started.
        pub probes_started: u64,
        /// Probes that ended without an answer.
        pub probes_failed: u64,
        /// Probes that ended without a result: no relay could be asked, or the member was no longer active.
        pub probes_void: u64,
        /// Confirmations started: failed probes that relays were asked to confirm.
        #[doc(alias = "confirmation")]
        pub checks_started: u64,
        /// Confirmations in which enough relays got no answer either. The member was then suspected.
        pub checks_agreed: u64,
        /// Failed probes that were not confirmed because `checks_max` confirmations were under way.
        pub checks_refused: u64,
        /// Always zero.
        #[deprecated(note = "nothing counts here any more")]
        pub suspects_asked: u64,
        /// Down declarations by others that were treated as suspicions, to give the member time to refute.
        pub verdicts_early: u64,
        /// Times a suspicion became shorter because another member confirmed it.
        pub suspicions_confirmed: u64,
        /// Always zero.
        #[deprecated(note = "nothing counts here any more")]
        pub suspicions_repeated: u64,
        /// Local health counter at present: 0 is healthy, `detector.local_health.max` is the worst.
        pub local_health: u8,
        /// Smoothed round trip time of probes (RFC 6298, section 2). Zero before the first answer.
        pub smoothed_rtt: Duration,
        /// Suspicions and Down declarations about this node that it refuted by a higher incarnation.
        pub refutations: u64,
        /// Times this node did not gossip at once about itself, because it had done so four times in that probe
        /// period or because `refutes_at_once` is off.
        pub defences_postponed: u64,
        /// Later generations of this node's address that were skipped because it had already outranked one in the same
        /// datagram.
        pub outranks_deferred: u64,
        /// Members that came back after a Down declaration and get no longer suspicion (`patience`), because more
        /// than 64 came back.
        pub returns_forgotten: u64,
        /// Times this node learnt of a record of itself at a higher incarnation, from before a restart, and continued
        /// above it.
        pub incarnations_resumed: u64,
        /// Times this node told a member that it is known at a higher incarnation than it showed.
        pub members_reminded: u64,
        /// Always zero.
        #[deprecated(note = "nothing counts here any more")]
        pub stalls: u64,
        /// Membership updates that changed a record.
        pub updates_applied: u64,
        /// Membership updates that changed nothing: outdated, repeated or overridden.
        pub updates_ignored: u64,
        /// New members refused because `members_max` was reached.
        pub members_refused: u64,
        /// Members long down or left that were forgotten early, because `members_max` was reached and a new one came.
        pub members_displaced: u64,
        /// Datagrams dropped because `outbox_max` was reached.
        pub outbox_full: u64,
        /// Queued datagrams dropped because they did not fit into the buffer or the allowed length.
        pub unsendable: u64,
        /// Replies not sent because `replies_max` was reached for that member in that probe period.
        pub replies_limited: u64,
        /// Requests to contact a third party that is not an active member here.
        pub relays_refused: u64,
        /// Indirect probes for others that were not remembered because `relays_max` was reached. If they fail, no
        /// `Nack` is sent.
        pub relays_forgotten: u64,
        /// `Nack`s sent: as a relay, this node got no answer from the target.
        pub nacks_sent: u64,
        /// `Nack`s accepted: a relay got no answer from the target of this node.
        pub nacks_accepted: u64,
        /// Datagrams from members that are down here, or from earlier generations of an address.
        pub senders_outdated: u64,
        /// Challenges sent: senders asked to prove that they receive at their address.
        pub challenges: u64,
        /// Datagrams of senders without a proven address that were not answered, because half of `outbox_max` was
        /// waiting.
        pub challenges_dropped: u64,
        /// Comparisons of views (anti-entropy) started by this node.
        #[doc(alias = "anti-entropy")]
        pub comparisons: u64,
        /// Comparisons started here that found equal views.
        pub comparisons_equal: u64,
        /// Comparisons started here that found differences but changed neither view.
        pub comparisons_fruitless: u64,
        /// Comparisons started here that were not answered to their end, because the other member was silent or busy.
        pub comparisons_unanswered: u64,
        /// Times a comparison was delayed, refused or cut short by `reconciliation_bytes_per_second` or another
        /// bound.
        pub comparisons_limited: u64,
        /// Comparisons started here that ended with questions left, after 2,048 datagrams or 60 probe periods.
        pub comparisons_cut_short: u64,
        /// Questions in comparisons that were not answered, because one datagram had more than 64.
        pub questions_ignored: u64,
        /// Membership updates found by comparisons.
        pub members_compared: u64,
        /// Membership updates found by comparisons that were not gossiped, because 64 others were waiting.
        pub compared_news_untold: u64,
        /// Always zero.
        #[deprecated(note = "nothing counts here any more")]
        pub news_known: u64,
        /// Rounds of gossip delayed by `bytes_per_second_max`.
        pub gossip_postponed: u64,
        /// Times waiting updates or custom broadcasts were left out of a datagram because of `bytes_per_second_max`
        /// or `gossip_burst_bytes_per_second`.
        pub news_withheld: u64,
        /// Announces, `Feed`s, `Challenge`s, `TurnUndead`s and datagrams of comparisons not sent because of
        /// `bytes_per_second_max`.
        pub datagrams_withheld: u64,
        /// Members suppressed by flap damping.
        #[doc(alias = "flap damping")]
        pub members_damped: u64,
        /// Datagrams from suppressed members, and updates that report such a member as alive.
        pub damped_ignored: u64,
        /// Times a member was not suppressed, because more than `percent_max` of all were refuting or no other member
        /// was active.
        pub dampings_refused: u64,
        /// Refutations that were not counted for damping, because `watched_max` members were watched.
        pub watches_refused: u64,
        /// Events lost because `events_max` was reached.
        pub events_lost: u64,
        /// Custom broadcasts dropped because `broadcasts_max` was reached.
        pub broadcasts_dropped: u64,
        /// Custom broadcasts received that the policy called malformed.
        pub broadcasts_malformed: u64,
        /// Times a custom broadcast did not fit into an otherwise empty datagram.
        pub broadcasts_unfit: u64,
        /// Redirects sent: answers to an `Announce` for an address that this node does not advertise.
        pub redirects_sent: u64,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Metric, Reading};
    use std::vec::Vec;

    #[test]
    fn reject_reasons_have_separate_counters() {
        let mut rejects = Rejects::default();
        for (index, reject) in Reject::all().iter().copied().enumerate() {
            assert_eq!(reject as usize, index);
            for _ in 0..=index {
                rejects.count(reject);
            }
        }
        for (index, reject) in Reject::all().iter().copied().enumerate() {
            assert_eq!(rejects.of(reject), index as u64 + 1);
        }
    }

    #[test]
    fn stats_list_every_counter_with_its_help() {
        let stats = Stats {
            probes_started: 7,
            local_health: 3,
            smoothed_rtt: Duration::from_millis(250),
            ..Stats::default()
        };
        let metrics: Vec<Metric> = stats.iter().collect();
        let value = |name| {
            let mut named = metrics.iter().filter(|metric| metric.name == name);
            named.next().map(|metric| metric.value)
        };
        assert_eq!(value("probes_started"), Some(Reading::Count(7)));
        assert_eq!(value("local_health"), Some(Reading::Gauge(3.0)));
        assert_eq!(value("smoothed_rtt"), Some(Reading::Gauge(0.25)));
        assert_eq!(value("stalls"), None, "nothing counts there");
        for metric in &metrics {
            assert!(
                metric.help.ends_with('.') && !metric.help.contains("]("),
                "{metric:?}"
            );
        }
        let rejects = metrics
            .iter()
            .filter(|metric| metric.name == "datagrams_rejected");
        let kinds: Vec<_> = rejects.filter_map(|metric| metric.kind).collect();
        assert_eq!(kinds, Reject::EVERY.map(Reject::label));
    }
}
