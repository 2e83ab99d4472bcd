//! Protocol messages and member records.

use foca_base::bytes::{Writer, take_u32};

/// The state of a member, as seen by its peers.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum State {
    /// The member is presumed healthy.
    Alive,
    /// The member failed a probe and has not refuted the suspicion yet.
    Suspect,
    /// The failure detector declared the member dead.
    Down,
    /// The member left gracefully. `Wire::Foca2` encodes this as `Down`.
    Left,
}

impl State {
    /// Returns `true` for `Alive` and `Suspect`.
    #[must_use]
    pub const fn is_active(self) -> bool {
        matches!(self, Self::Alive | Self::Suspect)
    }
}

/// A member record: an identity with its incarnation and state.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Member<I> {
    /// The member's identity.
    pub id: I,
    /// The member's own logical clock. Only the member raises it, to refute a suspicion or a
    /// `Down`.
    pub incarnation: u32,
    /// The member's state.
    pub state: State,
}

impl<I> Member<I> {
    /// Creates an alive record at incarnation 0.
    pub const fn alive(id: I) -> Self {
        Self {
            id,
            incarnation: 0,
            state: State::Alive,
        }
    }

    /// Returns this record with a borrowed identity.
    pub const fn as_ref(&self) -> Member<&I> {
        Member {
            id: &self.id,
            incarnation: self.incarnation,
            state: self.state,
        }
    }
}

/// The header of every datagram. `T` is an identity: owned when decoded, borrowed when encoded.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub struct Header<T> {
    /// The sender.
    pub src: T,
    /// The sender's incarnation. Every header implies that the sender is alive at this incarnation.
    pub incarnation: u32,
    /// The receiver. For an `Announce`, only its address is checked.
    pub dst: T,
    /// The message.
    pub message: Message<T>,
}

/// A protocol message.
///
/// `Wire::Foca2` carries only the low eight bits of a probe number, and omits `nonce`, `proof`,
/// `echo` and `cookie`, which decode as zero. It has no `Challenge`, `Compare`, `Differences` or
/// `Nack`.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub enum Message<T> {
    /// A direct probe. The receiver responds with an `Ack`.
    Ping {
        /// An unpredictable probe number.
        number: u32,
    },
    /// The response to a `Ping`.
    Ack {
        /// The number of the `Ping`.
        number: u32,
    },
    /// A request that the receiver probe `target` on the sender's behalf.
    PingReq {
        /// The member to probe.
        target: T,
        /// The number of the sender's probe.
        number: u32,
    },
    /// A probe that a relay sends on behalf of `origin`.
    IndirectPing {
        /// The member that requested the indirect probe.
        origin: T,
        /// The probe number chosen by the member that requested the indirect probe.
        number: u32,
    },
    /// The response to an `IndirectPing`, which the relay forwards to `target`.
    IndirectAck {
        /// The member that requested the indirect probe.
        target: T,
        /// The probe number chosen by the member that requested the indirect probe.
        number: u32,
    },
    /// A relay's report that `origin` acked an indirect probe.
    ForwardedAck {
        /// The member that acked.
        origin: T,
        /// The number of the receiver's probe.
        number: u32,
    },
    /// A relay's report that `origin` has not acked an indirect probe in time.
    Nack {
        /// The member that did not ack.
        origin: T,
        /// The number of the receiver's probe.
        number: u32,
    },
    /// A join request. The response is a `Feed`, or a `Challenge` if the sender's address is
    /// unverified.
    Announce {
        /// A token for the receiver to echo in its response, which proves that the receiver really
        /// is at its address.
        nonce: u32,
        /// The cookie from the receiver's `Challenge`, which proves that the sender really is at
        /// its address; 0 if there was no challenge.
        proof: u32,
    },
    /// The response to an `Announce`, with a sample of active members.
    Feed {
        /// The nonce of the `Announce`.
        echo: u32,
    },
    /// Membership updates and custom broadcasts. No response is expected.
    Gossip,
    /// Custom broadcasts only.
    Broadcast,
    /// A notification that the sender lists the receiver as down or superseded. The receiver should
    /// refute or renew its identity.
    TurnUndead {
        /// The nonce of the `Announce` being responded to, or 0.
        echo: u32,
    },
    /// An address validation request. The receiver repeats its `Announce` with this cookie.
    Challenge {
        /// The nonce of the `Announce` being responded to, or 0.
        echo: u32,
        /// The validation token for the receiver's address.
        cookie: u32,
    },
    /// An anti-entropy request, with digests or records of the sender's view.
    Compare {
        /// The `nonce` of the most recent anti-entropy response (`Differences`) from the receiver,
        /// or 0.
        echo: u32,
        /// The validation token for the receiver's address.
        nonce: u32,
    },
    /// The response to a `Compare`, with range digests or missing records.
    Differences {
        /// The nonce of the `Compare`.
        echo: u32,
        /// An address validation token, which the receiver echoes in its next anti-entropy request.
        nonce: u32,
    },
}

/// Generates the per-message-type accessors and codec from one table.
macro_rules! kinds {
    (@party) => { None };
    (@party $party:ident) => { Some($party) };
    ($($byte:literal $kind:ident { $($number:ident)* } { $($party:ident)? } $body:ident $is_droppable:literal)*) => {
        impl<T> Message<T> {
            /// Returns this message with a borrowed identity.
            pub const fn as_ref(&self) -> Message<&T> {
                match *self {
                    $(Self::$kind { $($number,)* $(ref $party)? } => {
                        Message::$kind { $($number,)* $($party)? }
                    })*
                }
            }

            /// Returns the third member involved in an indirect probe, besides the sender and
            /// receiver.
            pub const fn third_party(&self) -> Option<&T> {
                match self {
                    $(Self::$kind { $($party,)? .. } => kinds!(@party $($party)?),)*
                }
            }

            /// Returns the static properties of this message type.
            pub(crate) const fn kind(&self) -> Kind {
                match self {
                    $(Self::$kind { .. } => Kind {
                        byte: $byte,
                        body: Body::$body,
                        is_droppable: $is_droppable,
                    },)*
                }
            }

            /// Encodes the integer fields, followed by the third party if there is one.
            pub(crate) fn write(
                &self,
                writer: &mut Writer<'_>,
                write_party: impl FnOnce(&mut Writer<'_>, &T) -> Option<()>,
            ) -> Option<()> {
                match self {
                    $(Self::$kind { $($number,)* $($party)? } => {
                        $(writer.u32(*$number)?;)*
                        $(write_party(writer, $party)?;)?
                    })*
                }
                Some(())
            }

            /// Decodes the fields written by [`write`](Self::write).
            pub(crate) fn read(
                byte: u8,
                input: &mut &[u8],
                read_party: impl FnOnce(&mut &[u8]) -> Option<T>,
            ) -> Option<Self> {
                Some(match byte {
                    $($byte => Self::$kind {
                        $($number: take_u32(input)?,)*
                        $($party: read_party(input)?)?
                    },)*
                    _ => return None,
                })
            }
        }
    };
}

// Columns: type byte, variant, integer fields and third party (all as in `docs/PROTOCOL.md`), then
// the body and whether the rate limit may drop the message.
kinds! {
    0  Ping         { number }      {}         MembersThenBroadcasts false
    1  Ack          { number }      {}         MembersThenBroadcasts false
    2  PingReq      { number }      { target } MembersThenBroadcasts false
    3  IndirectPing { number }      { origin } MembersThenBroadcasts false
    4  IndirectAck  { number }      { target } MembersThenBroadcasts false
    5  ForwardedAck { number }      { origin } MembersThenBroadcasts false
    6  Announce     { nonce proof } {}         Nothing               true
    7  Feed         { echo }        {}         MembersThenBroadcasts true
    8  Gossip       {}              {}         MembersThenBroadcasts false
    9  Broadcast    {}              {}         Broadcasts            false
    10 TurnUndead   { echo }        {}         Members               true
    11 Challenge    { echo cookie } {}         Nothing               true
    12 Compare      { echo nonce }  {}         Queries             true
    13 Differences  { echo nonce }  {}         Responses               true
    14 Nack         { number }      { origin } MembersThenBroadcasts false
    // 15 is reserved for extension datagrams (`native.rs`).
}

impl<T> Message<T> {
    /// Returns whether this message piggybacks queued updates. A join response (`Feed`) lists
    /// members instead.
    pub(crate) const fn takes_updates(&self) -> bool {
        self.kind().body.has_updates() && !matches!(self, Self::Feed { .. })
    }

    /// Returns whether this message is dropped if its body would be empty.
    pub(crate) const fn needs_payload(&self) -> bool {
        matches!(self, Self::Gossip | Self::Broadcast | Self::Compare { .. })
    }

    /// Returns whether this is a probe or a join request, to which the receiver responds at once.
    pub(crate) const fn is_request(&self) -> bool {
        matches!(
            self,
            Self::Ping { .. } | Self::IndirectPing { .. } | Self::Announce { .. }
        )
    }

    /// Returns whether this is a response to a probe or a join request.
    pub(crate) const fn is_response(&self) -> bool {
        matches!(
            self,
            Self::Ack { .. }
                | Self::IndirectAck { .. }
                | Self::Feed { .. }
                | Self::Challenge { .. }
                | Self::TurnUndead { .. }
        )
    }

    /// Returns the token that a response must echo, or 0 if there is none.
    pub(crate) const fn nonce(&self) -> u32 {
        if let Self::Announce { nonce, .. }
        | Self::Challenge { cookie: nonce, .. }
        | Self::Compare { nonce, .. }
        | Self::Differences { nonce, .. } = *self
        {
            return nonce;
        }
        0
    }

    /// Returns the address validation token that this message echoes, or 0 if there is none.
    pub(crate) const fn echoed_token(&self) -> u32 {
        if let Self::Announce { proof: echo, .. }
        | Self::Feed { echo }
        | Self::TurnUndead { echo }
        | Self::Challenge { echo, .. }
        | Self::Compare { echo, .. }
        | Self::Differences { echo, .. } = *self
        {
            return echo;
        }
        0
    }
}

/// Static properties of a message type.
pub(crate) struct Kind {
    /// The type byte, which starts the payload.
    pub(crate) byte: u8,
    /// The kind of body that follows the header.
    pub(crate) body: Body,
    /// Whether the message is dropped when the rate limit `bytes_per_second_max` is exhausted.
    /// Messages of the failure detector are never dropped.
    pub(crate) is_droppable: bool,
}

/// The kind of body that may follow a message header.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Body {
    Nothing,
    Members,
    Broadcasts,
    MembersThenBroadcasts,
    /// An anti-entropy request.
    Queries,
    /// An anti-entropy response.
    Responses,
}

impl Body {
    pub(crate) const fn has_members(self) -> bool {
        matches!(self, Self::Members | Self::MembersThenBroadcasts)
    }

    /// Returns whether the body's records are ordinary membership updates. The records in a notice
    /// that the receiver is considered down (`TurnUndead`) and in anti-entropy messages are handled
    /// separately.
    pub(crate) const fn has_updates(self) -> bool {
        matches!(self, Self::MembersThenBroadcasts)
    }

    pub(crate) const fn has_broadcasts(self) -> bool {
        matches!(self, Self::Broadcasts | Self::MembersThenBroadcasts)
    }
}
