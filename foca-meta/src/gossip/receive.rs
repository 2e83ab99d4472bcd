//! Decoding and dispatch of incoming datagrams.

use foca_base::range_sums::Range;
use foca_core::{Broadcasts, Codec, Extension, Foca, Identity, Instant};

use crate::meta::Meta;
use crate::outbox::{Message, Peer};
use crate::path_mtu::ResponseId;
use crate::store::key::is_event;
use crate::wire::entry::{Entry, Version, read};

/// When a peer reports a conflicting version of this node's metadata, the node publishes a higher
/// one. Reported version numbers above this limit are ignored as forged.
const REPORTED_VERSION_MAX: u32 = u32::MAX / 2;

impl<I: Identity> Meta<I> {
    /// Processes the datagram that `foca` has just accepted, if it is about metadata, events or
    /// queries.
    pub fn handle_extension<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        foca: &mut Foca<I, C, B>,
    ) {
        let extension = foca.take_extension();
        self.send_held_queries(now, foca);
        let Some(extension) = extension else {
            return;
        };
        self.refresh_identity(now, foca);
        let Extension {
            from,
            nonce,
            room,
            content,
            ..
        } = extension;
        let Some((clock, entries)) = read(foca.codec(), &content) else {
            self.stats.datagrams_malformed += 1;
            return;
        };
        self.events.observe_clock(clock);
        let from = Peer {
            id: from,
            echo: nonce,
            room,
        };
        self.note_sync(now, &entries);
        self.report_unlisted(&from, &entries);
        for entry in entries {
            self.handle_entry(now, &from, entry, foca);
        }
        self.publish_value(now, foca);
        self.publish_events(now, foca);
        self.schedule_gossip(now, foca);
        self.send_pulls(now, foca);
        self.continue_catch_up(now, foca);
    }

    fn handle_entry<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        from: &Peer<I>,
        entry: Entry<'_, I>,
        foca: &mut Foca<I, C, B>,
    ) {
        match entry {
            Entry::Sums { range, sums } => {
                if let (Range::ALL, &[root_digest]) = (range, &sums[..]) {
                    self.mtu.on_round(now, from, root_digest);
                }
                self.handle_digests(now, from, range, &sums);
            }
            // `report_unlisted` has already compared the listing with our store.
            Entry::Whole(range) => self.mtu.on_listing(&from.id, range),
            Entry::News(version) => self.handle_version(now, from, version, true),
            Entry::Have(version) => self.handle_version(now, from, version, false),
            Entry::Want { key, offset } => {
                if let Some(item) = self.store.get(key) {
                    self.mtu
                        .on_request(now, from, ResponseId::new(item.digest, offset));
                }
                self.outbox.push(from, Message::send(key, offset));
            }
            Entry::Value(fragment) => self.apply_value(now, from, fragment, foca),
            Entry::Query(query) => self.handle_query(now, from, query),
            Entry::Response(number, response) => self.handle_response(now, from, number, &response),
            Entry::Event {
                from,
                time,
                age,
                bytes,
            } => {
                self.apply_event(now, from, time, age, bytes.into(), foca);
            }
        }
    }

    /// Handles a peer's report that it holds this version of a metadata value or event, and
    /// requests that version if ours is missing or older.
    fn handle_version(&mut self, now: Instant, from: &Peer<I>, version: Version, is_gossip: bool) {
        self.note_holder(now, &from.id, version);
        let key = version.key;
        if key == self.local_key {
            return self.handle_local_version(now, version);
        }
        if let Some(item) = self.store.any(key) {
            let ours = Version::new(key, item);
            if ours.digest == version.digest {
                return;
            }
            // A restarted member counts from 1 again, and we may not know of the restart yet.
            let may_be_restart = is_gossip && version.version == 1;
            if ours.rank() > version.rank() && self.store.get(key).is_some() && !may_be_restart {
                if !is_gossip {
                    self.outbox.push(from, Message::Have(key));
                }
                return;
            }
        } else if is_event(key) {
            if !self.events.is_wanted(version.version) {
                return;
            }
        } else if self.is_full() {
            self.stats.values_refused += 1;
            return;
        }
        self.pulls.add_announced(key, from, is_gossip);
    }

    /// Supersedes a conflicting version of our own metadata that a peer holds, for example from
    /// before a restart.
    fn handle_local_version(&mut self, now: Instant, version: Version) {
        // Higher versions can only be forged. Adopting one could exhaust the version space, even
        // for our next generation.
        if version.version > REPORTED_VERSION_MAX {
            return;
        }
        let Some(item) = self.store.any(self.local_key) else {
            // Our first value will supersede it.
            self.local.version = self.local.version.max(version.version);
            return;
        };
        if version.version >= item.version && version.digest != item.digest {
            self.local.version = version.version;
            if self.local.draft.is_none() {
                self.local.set(now, item.bytes.clone());
            }
            self.local.is_frozen = false;
        }
    }
}
