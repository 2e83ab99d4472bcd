//! What other members say.

use foca_base::range_sums::Range;
use foca_core::{Broadcasts, Codec, Extension, Foca, Identity, Instant};

use crate::meta::Meta;
use crate::outbox::{Line, Peer};
use crate::store::key::is_event;
use crate::wire::entry::{Entry, Version, read};

/// The highest version in our name that we outrank.
const VERSION_HEARD_MAX: u32 = u32::MAX / 2;

impl<I: Identity> Meta<I> {
    /// Handles the datagram that `foca` has accepted, if it is one of this layer.
    pub fn handle_extension<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        foca: &mut Foca<I, C, B>,
    ) {
        let extension = foca.take_extension();
        self.meet(now, foca);
        let Some(extension) = extension else {
            return;
        };
        self.follow_identity(now, foca);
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
        self.events.hear(clock);
        let from = Peer {
            id: from,
            echo: nonce,
            room,
        };
        self.note_sync(now, &entries);
        self.complete(&from, &entries);
        for entry in entries {
            self.handle_entry(now, &from, entry, foca);
        }
        self.publish_own(now, foca);
        self.publish_events(now, foca);
        self.tell_soon(now, foca);
        self.pull(now, foca);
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
                self.compare_sums(now, from, range, &sums);
            }
            // See also `complete`.
            Entry::Whole(range) => self.mtu.on_listing(&from.id, range),
            Entry::News(version) => self.hear(now, from, version, true),
            Entry::Have(version) => self.hear(now, from, version, false),
            Entry::Want { name, offset } => {
                if let Some(item) = self.store.get(name) {
                    self.mtu.on_request(now, from, (item.digest, offset));
                }
                self.letters.push(from, Line::send(name, offset));
            }
            Entry::Value(part) => self.take_value(now, from, part, foca),
            Entry::Question(ask) => self.hear_question(now, from, ask),
            Entry::Answer(number, answer) => self.hear_answer(now, from, number, &answer),
            Entry::Event {
                from,
                time,
                age,
                bytes,
            } => {
                self.take_event(now, from, time, age, bytes.into(), foca);
            }
        }
    }

    /// The sender has this version of an item.
    fn hear(&mut self, now: Instant, from: &Peer<I>, version: Version, is_news: bool) {
        self.note_holder(now, &from.id, version);
        let name = version.name;
        if name == self.me.1 {
            return self.hear_of_us(version);
        }
        if let Some(item) = self.store.any(name) {
            let ours = Version::of(name, item);
            if ours.digest == version.digest {
                return;
            }
            if ours.rank() > version.rank() && self.store.get(name).is_some() {
                if !is_news {
                    self.letters.push(from, Line::Have(name));
                }
                return;
            }
        } else if is_event(name) {
            if !self.events.is_wanted(version.version) {
                return;
            }
        } else if self.is_full() {
            self.stats.values_refused += 1;
            return;
        }
        self.lacked += usize::from(!is_news);
        self.pulls.hear(name, from, is_news);
    }

    /// Somebody has metadata of ours, perhaps from before a restart. We outrank it.
    fn hear_of_us(&mut self, version: Version) {
        // Only forgers use higher ones. If we followed them, none would be left for our next change, not even in our next
        // generation.
        if version.version > VERSION_HEARD_MAX {
            return;
        }
        let Some(item) = self.store.any(self.me.1) else {
            // Our first one will.
            self.own.version = self.own.version.max(version.version);
            return;
        };
        if version.version >= item.version && version.digest != item.digest {
            self.own.version = version.version;
            let bytes = item.bytes.clone();
            self.own.draft.get_or_insert(bytes);
            self.own.is_frozen = false;
        }
    }
}
