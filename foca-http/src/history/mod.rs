//! One bounded list of what happened.

pub(crate) mod recorder;
mod user_event;

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::Waker;
use std::time::{SystemTime, UNIX_EPOCH};

use serde::{Serialize, Serializer};

use user_event::Shown;

/// Most entries of a history. If there are more, the oldest go.
const ENTRIES_MAX: usize = 4_096;

/// Most bytes of a history. If it has more, the oldest entries go.
const BYTES_MAX: usize = 1_048_576;

/// Most bytes of a member's tags in an entry. Those that do not fit are left out.
const TAGS_BYTES_MAX: usize = 1_024;

/// The latest events of a cluster, as one node saw them. Each has a number.
pub(crate) struct History {
    /// Milliseconds since the Unix epoch.
    start: u64,
    log: Mutex<Log>,
}

/// The entries, and who waits for more.
pub(crate) struct Log {
    entries: VecDeque<Entry>,
    bytes: usize,
    /// Entries ever written, which is the number of the last one.
    pub(crate) written: u64,
    /// Changes from time to time, so that readers hear something.
    pub(crate) beats: u64,
    pub(crate) is_over: bool,
    /// Readers so far.
    readers: u64,
    /// Who hears of the next change. Wakers are foreign code, so they run and drop without the lock.
    pub(crate) waiting: BTreeMap<u64, Waker>,
}

/// Something that happened to a member.
#[derive(Serialize)]
pub(crate) struct Entry {
    /// Seconds since the Unix epoch.
    pub(crate) time: f64,
    #[serde(flatten)]
    pub(crate) what: What,
    pub(crate) member: Who,
}

#[derive(Serialize)]
#[serde(rename_all = "lowercase", tag = "event")]
pub(crate) enum What {
    Up,
    Suspect,
    Refuted,
    Down,
    Left,
    Restarted,
    /// The process has departed, and its name lives on at another address.
    Replaced,
    Tags {
        tags: Tags,
    },
    /// The member gave this node no answer.
    Silent,
    /// A member told something.
    User(Shown),
    /// Others suspected this node, and it refuted that.
    Accused {
        times: u64,
    },
    /// This process stood still.
    Stalled {
        seconds: u64,
    },
}

#[derive(Serialize)]
pub(crate) struct Who {
    pub(crate) addr: SocketAddr,
    pub(crate) name: String,
    /// Those of that time, for filters.
    #[serde(skip)]
    pub(crate) tags: Tags,
}

/// Tags of a member in one piece, which takes less memory than a map.
#[derive(Clone)]
pub(crate) struct Tags(Box<str>);

/// Stands behind each key and each value.
const END: char = '\0';

impl Tags {
    pub(crate) fn new<'a>(tags: impl Iterator<Item = (&'a str, &'a str)>) -> Self {
        let mut text = String::new();
        for (key, value) in tags {
            if text.len() + key.len() + value.len() + 2 * END.len_utf8() > TAGS_BYTES_MAX {
                continue;
            }
            for part in [key, value] {
                // They are replaced in any case before somebody sees them.
                text.extend(part.chars().map(|char| match char {
                    END => char::REPLACEMENT_CHARACTER,
                    char => char,
                }));
                text.push(END);
            }
        }
        Self(text.into())
    }

    fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        let mut parts = self.0.split_terminator(END);
        std::iter::from_fn(move || Some((parts.next()?, parts.next()?)))
    }

    /// A missing one is empty.
    pub(crate) fn get(&self, key: &str) -> &str {
        let found = self.iter().find(|(other, _)| *other == key);
        found.map_or("", |(_, value)| value)
    }
}

impl Serialize for Tags {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.iter())
    }
}

impl Entry {
    fn bytes(&self) -> usize {
        let more = match &self.what {
            What::Tags { tags } => tags.0.len(),
            What::User(event) => event.bytes(),
            What::Up
            | What::Suspect
            | What::Refuted
            | What::Down
            | What::Left
            | What::Restarted
            | What::Replaced
            | What::Silent
            | What::Accused { .. }
            | What::Stalled { .. } => 0,
        };
        size_of::<Self>() + self.member.name.len() + self.member.tags.0.len() + more
    }
}

impl Log {
    /// The number of the oldest entry, or of the next one.
    pub(crate) fn first(&self) -> u64 {
        self.written + 1 - self.entries.len() as u64
    }

    pub(crate) fn get(&self, number: u64) -> Option<&Entry> {
        self.entries.get(number.checked_sub(self.first())? as usize)
    }

    /// The number of the first entry at this time or later, or of the next one.
    pub(crate) fn since(&self, time: f64) -> u64 {
        self.first() + self.entries.partition_point(|it| it.time < time) as u64
    }

    /// The key of a new reader in `waiting`.
    pub(crate) fn add_reader(&mut self) -> u64 {
        self.readers += 1;
        self.readers
    }

    fn add(&mut self, entry: Entry) {
        self.bytes += entry.bytes();
        self.entries.push_back(entry);
        self.written += 1;
        while self.entries.len() > ENTRIES_MAX || self.bytes > BYTES_MAX {
            let oldest = self.entries.pop_front();
            self.bytes -= oldest.map_or(0, |it| it.bytes());
        }
    }
}

impl History {
    pub(crate) fn new() -> Self {
        let start = SystemTime::now().duration_since(UNIX_EPOCH);
        let log = Log {
            entries: VecDeque::new(),
            bytes: 0,
            written: 0,
            beats: 0,
            is_over: false,
            readers: 0,
            waiting: BTreeMap::new(),
        };
        Self {
            start: start.map_or(0, |time| time.as_millis() as u64),
            log: Mutex::new(log),
        }
    }

    pub(crate) const fn start(&self) -> u64 {
        self.start
    }

    /// The number of the entry with this id, unless it is of another process.
    pub(crate) fn number(&self, id: &str) -> Option<u64> {
        let (start, number) = id.split_once('-')?;
        let is_ours = start.parse() == Ok(self.start);
        number.parse().ok().filter(|_| is_ours)
    }

    /// Seconds since the Unix epoch.
    pub(crate) fn started(&self) -> f64 {
        self.start as f64 / 1_000.0
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Log> {
        self.log.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn add(&self, entries: Vec<Entry>) {
        if !entries.is_empty() {
            self.change(|log| entries.into_iter().for_each(|entry| log.add(entry)));
        }
    }

    pub(crate) fn change(&self, change: impl FnOnce(&mut Log)) {
        let mut log = self.lock();
        change(&mut log);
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
        assert_eq!([tags.get("long"), tags.get("longer")], [&*value, ""]);
        assert_eq!(tags.get("zone"), "a\u{FFFD}b");
        for n in 0..5_000 {
            let member = Who {
                addr: ([10, 0, 0, 1], n).into(),
                name: String::new(),
                tags: tags.clone(),
            };
            let (time, what) = (0.0, What::Up);
            history.add(vec![Entry { time, what, member }]);
        }
        let log = history.lock();
        assert!((900_000..=BYTES_MAX).contains(&log.bytes), "{}", log.bytes);
        assert_eq!(
            log.bytes,
            log.entries.iter().map(Entry::bytes).sum::<usize>()
        );
        assert_eq!(log.written, 5_000);
        assert_eq!(log.get(5_000).expect("the last").member.addr.port(), 4_999);
        assert!(log.get(log.first() - 1).is_none() && log.get(5_001).is_none());
    }
}
