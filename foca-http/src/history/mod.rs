//! A bounded in-memory history of cluster events.

pub(crate) mod recorder;
pub(crate) mod state_events;
pub(crate) mod user_event;

use std::collections::{BTreeMap, VecDeque, vec_deque};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::Waker;
use std::time::{SystemTime, UNIX_EPOCH};

use serde::{Serialize, Serializer};

use crate::Filter;
use user_event::UserEventRecord;

/// Maximum number of user events in the history, and of other entries. Each class has its own
/// limits, so that a flood of user events evicts no failure. The oldest are evicted first.
const ENTRIES_MAX: usize = 4_096;

/// Maximum total size of the entries of each class.
const BYTES_MAX: usize = 1_048_576;

/// Maximum size of the tags stored with one entry. Tags that do not fit are omitted.
const TAGS_BYTES_MAX: usize = 1_024;

/// The most recent cluster events seen by this node, with sequence numbers that start at 1.
pub(crate) struct History {
    /// Creation time of the history, in milliseconds since the Unix epoch. It prefixes event IDs,
    /// so that an ID from before a restart is recognised as such.
    start: u64,
    log: Mutex<Log>,
}

/// The mutable state of the history: its entries and the clients that wait for more.
#[derive(Default)]
pub(crate) struct Log {
    /// The entries with their sequence numbers. Evicted user events leave gaps between them.
    entries: VecDeque<(u64, Entry)>,
    user_events: Usage,
    others: Usage,
    /// The sequence number of the latest evicted entry that was not a user event, or 0.
    last_other_evicted: u64,
    /// Total number of entries ever added, which is also the sequence number of the newest.
    pub(crate) written: u64,
    /// Incremented periodically to make each event stream send a keep-alive.
    pub(crate) heartbeats: u64,
    pub(crate) is_closed: bool,
    /// Number of readers ever registered, used to assign their keys.
    readers: u64,
    /// Wakers of the event streams that wait for the history to change. Wakers run arbitrary code,
    /// so they are woken and dropped outside the lock.
    pub(crate) waiting: BTreeMap<u64, Waker>,
}

/// The share of the history that one class of entries takes.
#[derive(Default)]
struct Usage {
    entries: usize,
    bytes: usize,
}

/// A timestamped event and the member that it concerns.
#[derive(Serialize)]
pub(crate) struct Entry {
    /// Seconds since the Unix epoch.
    pub(crate) time: f64,
    #[serde(flatten)]
    pub(crate) kind: EventKind,
    /// `None` for a gap in the history.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) member: Option<MemberSnapshot>,
}

#[derive(Serialize)]
#[serde(rename_all = "lowercase", tag = "event")]
pub(crate) enum EventKind {
    /// The member's tags changed to `tags`. The entry's snapshot has the earlier ones.
    Tags { tags: Tags },
    /// A probe from this node to the member failed.
    Silent,
    /// The member broadcast a user event.
    User(Box<UserEventRecord>),
    /// This node refuted suspicions that peers had raised about it.
    Accused { times: u64 },
    /// The local process stalled.
    Stalled { seconds: u64 },
    /// The recorder or a client has missed events. `missing` is their number, if that is known.
    /// `only` is their type, if no event of another type is among them.
    Lost {
        missing: Option<u64>,
        #[serde(skip_serializing_if = "Option::is_none")]
        only: Option<&'static str>,
    },
    /// An event of [`EventSink`](state_events::EventSink), such as `up`.
    #[serde(untagged)]
    State { event: &'static str },
}

/// A member's address, name and tags at the time of an event. The tags are used only for filtering.
///
/// All are packed into one string of key-value pairs, in which the address and the name form the
/// first pair. That saves two allocations per history entry.
pub(crate) struct MemberSnapshot(Box<str>);

impl MemberSnapshot {
    pub(crate) fn new(addr: &str, name: &str, tags: &Tags) -> Self {
        let mut text = String::new();
        push_pair(&mut text, addr, name);
        Self([&*text, &tags.0].concat().into())
    }

    fn addr_and_name(&self) -> (&str, &str) {
        pairs(&self.0).next().unwrap_or_default()
    }

    /// Returns the value of a tag, or the empty string if it is missing.
    pub(crate) fn tag(&self, key: &str) -> &str {
        find_tag(pairs(&self.0).skip(1), key)
    }
}

impl Serialize for MemberSnapshot {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (addr, name) = self.addr_and_name();
        serializer.collect_map([("addr", addr), ("name", name)])
    }
}

/// A member's tags, packed into one string because that takes less memory than a map.
pub(crate) struct Tags(Box<str>);

/// Terminates each key and each value in a packed string.
const TERMINATOR: char = '\0';

impl Tags {
    pub(crate) fn new<'a>(tags: impl Iterator<Item = (&'a str, &'a str)>) -> Self {
        let mut text = String::new();
        for (key, value) in tags {
            if text.len() + key.len() + value.len() + 2 * TERMINATOR.len_utf8() <= TAGS_BYTES_MAX {
                push_pair(&mut text, key, value);
            }
        }
        Self(text.into())
    }
}

fn push_pair(packed: &mut String, key: &str, value: &str) {
    for part in [key, value] {
        // No information is lost, because the JSON output replaces NUL anyway.
        packed.push_str(&part.replace(TERMINATOR, "\u{fffd}"));
        packed.push(TERMINATOR);
    }
}

fn pairs(packed: &str) -> impl Iterator<Item = (&str, &str)> {
    let mut parts = packed.split_terminator(TERMINATOR);
    std::iter::from_fn(move || Some((parts.next()?, parts.next()?)))
}

fn find_tag<'a>(mut tags: impl Iterator<Item = (&'a str, &'a str)>, key: &str) -> &'a str {
    let found = tags.find(|(other, _)| *other == key);
    found.map_or("", |(_, value)| value)
}

impl Serialize for Tags {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(pairs(&self.0))
    }
}

impl Entry {
    /// Returns an entry that reports a gap in the history.
    pub(crate) fn lost(missing: Option<u64>, has_only_user_events: bool) -> Self {
        let only = has_only_user_events.then_some("user");
        Self {
            time: unix_seconds(SystemTime::now()),
            kind: EventKind::Lost { missing, only },
            member: None,
        }
    }

    /// Returns whether the member matches all `filters`. For a change of tags, either the old or the
    /// new ones may match, because a client must also learn that a member has stopped matching.
    pub(crate) fn matches(&self, filters: &[Filter]) -> bool {
        if let EventKind::Tags { tags } = &self.kind
            && Filter::all_accept(filters, |key| find_tag(pairs(&tags.0), key))
        {
            return true;
        }
        // A gap may hide the events of any member.
        let member = self.member.as_ref();
        member.is_none_or(|member| Filter::all_accept(filters, |key| member.tag(key)))
    }

    /// Returns whether this is a user event, or stands for lost ones.
    const fn is_user(&self) -> bool {
        matches!(
            self.kind,
            EventKind::User(_) | EventKind::Lost { only: Some(_), .. }
        )
    }

    fn bytes(&self) -> usize {
        let payload_bytes = match &self.kind {
            EventKind::Tags { tags } => tags.0.len(),
            EventKind::User(event) => size_of::<UserEventRecord>() + event.bytes(),
            EventKind::State { .. }
            | EventKind::Silent
            | EventKind::Lost { .. }
            | EventKind::Accused { .. }
            | EventKind::Stalled { .. } => 0,
        };
        let member_bytes = self.member.as_ref().map_or(0, |member| member.0.len());
        size_of::<Self>() + member_bytes + payload_bytes
    }
}

impl Log {
    /// Iterates over the entries from the sequence number `start` on, with their numbers.
    pub(crate) fn entries_from(&self, start: u64) -> vec_deque::Iter<'_, (u64, Entry)> {
        let index = self.entries.partition_point(|(number, _)| *number < start);
        self.entries.range(index..)
    }

    /// Returns how many entries from the sequence number `start` on have been evicted.
    pub(crate) fn evicted_from(&self, start: u64) -> u64 {
        self.written + 1 - start - self.entries_from(start).len() as u64
    }

    /// Returns an entry that reports the evictions from the sequence number `start` on.
    pub(crate) fn lost_from(&self, start: u64, missing: Option<u64>) -> Entry {
        Entry::lost(missing, self.last_other_evicted < start)
    }

    /// Returns the sequence number that follows the last entry before `time`.
    pub(crate) fn since(&self, time: f64) -> u64 {
        let earlier = self.entries.partition_point(|(_, entry)| entry.time < time);
        earlier
            .checked_sub(1)
            .map_or(1, |last| self.entries[last].0 + 1)
    }

    /// Allocates a key under which a new reader can register its waker.
    pub(crate) fn add_reader(&mut self) -> u64 {
        self.readers += 1;
        self.readers
    }

    fn add(&mut self, entry: Entry) {
        let is_user = entry.is_user();
        // Evict first, because one entry too many would double the capacity of the queue.
        while !self.usage(is_user).has_room(&entry) {
            // Other entries take the older user events with them, so that they have no gap that
            // is later than the oldest entry.
            let mut entries = self.entries.iter();
            let index = entries.position(|(_, oldest)| oldest.is_user() || !is_user);
            let Some((number, oldest)) = index.and_then(|index| self.entries.remove(index)) else {
                break;
            };
            if !oldest.is_user() {
                self.last_other_evicted = number;
            }
            let usage = self.usage(oldest.is_user());
            usage.entries -= 1;
            usage.bytes -= oldest.bytes();
        }

        let usage = self.usage(is_user);
        usage.entries += 1;
        usage.bytes += entry.bytes();
        self.written += 1;
        self.entries.push_back((self.written, entry));
    }

    const fn usage(&mut self, is_user: bool) -> &mut Usage {
        if is_user {
            &mut self.user_events
        } else {
            &mut self.others
        }
    }
}

impl Usage {
    fn has_room(&self, entry: &Entry) -> bool {
        self.entries < ENTRIES_MAX && self.bytes + entry.bytes() <= BYTES_MAX
    }
}

impl History {
    pub(crate) fn new() -> Self {
        let start = SystemTime::now().duration_since(UNIX_EPOCH);
        Self {
            start: start.map_or(0, |time| time.as_millis() as u64),
            log: Mutex::default(),
        }
    }

    pub(crate) const fn start(&self) -> u64 {
        self.start
    }

    /// Parses an event ID into its sequence number. Returns `None` if it is malformed or was issued
    /// by another process.
    pub(crate) fn parse_id(&self, id: &str) -> Option<u64> {
        let (start, number) = id.split_once('-')?;
        let is_ours = start.parse() == Ok(self.start);
        number.parse().ok().filter(|_| is_ours)
    }

    /// Returns the creation time of the history in seconds since the Unix epoch.
    pub(crate) fn started(&self) -> f64 {
        self.start as f64 / 1_000.0
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Log> {
        self.log.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn add(&self, entries: Vec<Entry>) {
        if !entries.is_empty() {
            self.update(|log| entries.into_iter().for_each(|entry| log.add(entry)));
        }
    }

    pub(crate) fn update(&self, mutate: impl FnOnce(&mut Log)) {
        let mut log = self.lock();
        mutate(&mut log);
        let waiting = std::mem::take(&mut log.waiting);
        drop(log);
        waiting.into_values().for_each(Waker::wake);
    }
}

pub(crate) fn unix_seconds(time: SystemTime) -> f64 {
    let since = time.duration_since(UNIX_EPOCH);
    since.map_or(0.0, |since| since.as_secs_f64())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_is_bounded_in_bytes() {
        let history = History::new();
        let value = "v".repeat(900);
        let tags =
            Tags::new([("long", &*value), ("longer", &*value), ("zone", "a\0b")].into_iter());
        let member = MemberSnapshot::new("zone", "db\0", &tags);
        assert_eq!(member.addr_and_name(), ("zone", "db\u{FFFD}"));
        assert_eq!([member.tag("long"), member.tag("longer")], [&*value, ""]);
        assert_eq!(member.tag("zone"), "a\u{FFFD}b");
        for n in 0..5_000 {
            let member = MemberSnapshot::new(&format!("10.0.0.1:{n}"), "", &tags);
            history.add(vec![Entry {
                time: 0.0,
                kind: EventKind::State { event: "up" },
                member: Some(member),
            }]);
        }
        let log = history.lock();
        let bytes = log.others.bytes;
        assert!((900_000..=BYTES_MAX).contains(&bytes), "{bytes}");
        let sizes = log.entries.iter().map(|(_, entry)| entry.bytes());
        assert_eq!(bytes, sizes.sum::<usize>());
        assert_eq!(log.written, 5_000);
        let (_, newest) = log.entries_from(5_000).next().expect("newest entry");
        let member = newest.member.as_ref().expect("a member");
        assert_eq!(member.addr_and_name(), ("10.0.0.1:4999", ""));
        assert_eq!(log.evicted_from(1), 5_000 - log.entries.len() as u64);
        assert!(log.entries_from(5_001).next().is_none());
    }
}
