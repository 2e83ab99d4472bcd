//! Loading of the state file. A damaged state file is distinguished from a file that another
//! program wrote.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::Path;

use foca_agent_api::tag::{NAME, checked};
use foca_agent_os::error::Failure;
use foca_agent_os::file::{create_private, sync_and_close};
use foca_runtime_tokio::limits::VALUE_BYTES_MAX;
use foca_runtime_tokio::read_text_file;
use serde::Deserialize as _;
use serde::de::{IgnoredAny, IntoDeserializer as _};
use tracing::warn;

use crate::persist::lazy_json::Object;
use crate::persist::snapshot::{Owner, State};
use crate::tags::Tags;

/// Size limit of a state file. The largest valid file takes 31.5 MiB: this agent and each of 64
/// failed members can have 64 KiB of tags, each of 64 active ones 16 KiB, and each of 64 that have
/// left 1 KiB, which JSON escaping makes up to six times larger.
const STATE_FILE_BYTES_MAX: u64 = 32 * 1_024 * 1_024;

/// The top-level JSON keys that every version of the agent writes to the state file.
const KEYS: [&str; 3] = ["members", "down", "tags"];

/// The top-level JSON keys that only some versions write, or only if they have a value.
const OPTIONAL_KEYS: [&str; 5] = ["active", "left", "outages", "overridden", "owner"];

const WRONG_PATH: &str = "give --state a path of its own, or delete the file";

/// The action to take if the state file is damaged.
#[derive(Clone, Copy)]
pub enum OnDamage {
    /// Copy the damaged file to `FILE.damaged`.
    SetAside,
    /// Only warn, and change no file.
    Report,
}

#[derive(Debug)]
enum Contents {
    Valid(State),
    /// A damaged state file, with the tag overrides that could be salvaged from it.
    Damaged {
        cause: String,
        tags: Tags,
    },
    /// Well-formed JSON that no agent wrote.
    Foreign(String),
}

/// Loads the state file at `path` for the agent `owner`. A damaged file only causes a warning,
/// because a crash must not keep the agent from restarting.
///
/// # Errors
///
/// Fails if the file is unreadable, is too large, or was written by another program. Starting
/// anyway could lose a tag such as `drain`, or overwrite that program's data.
pub(crate) fn load(
    path: Option<&Path>,
    owner: &Owner,
    on_damage: OnDamage,
) -> Result<State, Failure> {
    let Some(path) = path else {
        return Ok(State::default());
    };

    let unusable = |why| Failure::File(format!("cannot use the state file {path:?}: {why}"));
    let mut state = match read(path) {
        Ok(Contents::Valid(state)) => state,
        Ok(Contents::Damaged { cause, tags }) => {
            let outcome = handle_damage(path, on_damage);
            warn!("the state file {path:?} cannot be used ({outcome}): {cause}");
            let mut state = State::default();
            state.tags = tags;
            state
        }
        Ok(Contents::Foreign(cause)) => {
            return Err(unusable(format!(
                "no agent wrote this JSON ({cause}); {WRONG_PATH}"
            )));
        }
        Err(error) if error.kind() == ErrorKind::FileTooLarge => {
            return Err(unusable(format!("{error}; {WRONG_PATH}")));
        }
        Err(error) => {
            return Err(unusable(format!(
                "{error}; make it readable for the agent's user"
            )));
        }
    };

    if let Some(other) = state.claim(owner.clone()) {
        warn!(
            "the state file {path:?} belongs to {other}, but this is {owner}: its peers are not \
             contacted, and its tags are kept"
        );
    }

    if let Some(Err(problem)) = state.tags.get(NAME).map(|name| checked(NAME, name)) {
        warn!("the state file {path:?} has an ignored tag that {problem}");
        state.tags.remove(NAME);
    }

    // An empty value removes a tag, and `--name` replaces the name, so neither may be published.
    let tags = state.tags.iter();
    let published = tags.filter(|(key, value)| *key != NAME && !value.is_empty());
    let bytes: usize = published.map(|(key, value)| key.len() + value.len()).sum();
    if bytes > VALUE_BYTES_MAX {
        return Err(unusable(format!("its tags exceed 64 KiB; {WRONG_PATH}")));
    }
    Ok(state)
}

fn read(path: &Path) -> io::Result<Contents> {
    match fs::metadata(path) {
        Ok(metadata) if metadata.is_file() => match read_text_file(path, STATE_FILE_BYTES_MAX) {
            Ok(text) => Ok(parse(&text)),
            Err(error) if error.kind() == ErrorKind::InvalidData => Ok(unreadable(&error)),
            Err(error) => Err(error),
        },
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        // A pipe could block. The first write rejects anything but a regular file.
        Ok(_) | Err(_) => Ok(Contents::Valid(State::default())),
    }
}

/// Returns the contents of a file that is not JSON.
fn unreadable(cause: &impl ToString) -> Contents {
    Contents::Damaged {
        cause: cause.to_string(),
        tags: Tags::new(),
    }
}

fn parse(text: &str) -> Contents {
    if let Err(error) = serde_json::from_str::<IgnoredAny>(text.trim()) {
        return unreadable(&error);
    }
    let Ok(object) = serde_json::from_str::<Object<'_>>(text.trim()) else {
        return Contents::Foreign("it is not an object".to_owned());
    };

    // A complete file may have further keys, because a later version can add some.
    let is_complete = KEYS.iter().all(|key| object.contains_key(*key));
    let is_unknown = |key: &&String| !KEYS.iter().chain(&OPTIONAL_KEYS).any(|known| known == key);
    if !is_complete && let Some(key) = object.keys().find(is_unknown) {
        return Contents::Foreign(format!("it has the key {key:?}"));
    }

    let tags = object.get("tags").copied();
    match State::deserialize(object.into_deserializer()) {
        Ok(state) => Contents::Valid(state),
        Err(error) if is_complete => Contents::Damaged {
            cause: error.to_string(),
            tags: tags
                .and_then(|it| Tags::deserialize(it).ok())
                .unwrap_or_default(),
        },
        Err(error) => Contents::Foreign(error.to_string()),
    }
}

/// Backs up a damaged state file if `on_damage` asks for that. Returns a phrase for the log that
/// names the backup's path, or the error if copying failed.
fn handle_damage(path: &Path, on_damage: OnDamage) -> String {
    let mut aside = path.as_os_str().to_owned();
    aside.push(".damaged");
    match on_damage {
        OnDamage::Report => format!("a start copies it to {aside:?}"),
        OnDamage::SetAside => match back_up(path, aside.as_ref()) {
            Ok(()) => format!("now {aside:?}"),
            Err(error) => format!("its backup failed: {error}"),
        },
    }
}

/// Copies a damaged state file to `backup`. The original stays in place, so that its salvageable
/// tags survive if startup fails before the file is rewritten.
fn back_up(path: &Path, backup: &Path) -> io::Result<()> {
    // Create a new file, because the old one may be a link to somewhere else.
    let _ = fs::remove_file(backup);
    let mut copy = create_private(backup)?;
    io::copy(&mut File::open(path)?, &mut copy)?;
    sync_and_close(copy)
}

#[cfg(test)]
mod tests {
    use foca_agent_support::test_input::Generator;
    use foca_core_support::counting::{Counting, measure};
    use serde_json::{Value, json};

    use super::*;

    #[global_allocator]
    static ALLOCATOR: Counting = Counting;

    #[test]
    fn memory_is_in_proportion_to_the_text_and_what_is_kept() {
        let records = vec![r#"{"t":1,"v":1}"#; 20_000].join(",");
        let tags: Vec<_> = (0..5_000).map(|n| format!(r#""k{n}":"v""#)).collect();
        let peer = |extra: &str| format!(r#"{{"addr":"10.0.0.1:1","generation":1,{extra}}}"#);
        let tagged = peer(&format!(r#""since":1,"tags":{{{}}}"#, tags.join(",")));
        let later = peer(&format!(r#""since":1,"tags":{{}},"later":[{records}]"#));

        for (text, is_valid) in [
            (format!(r#"{{"points":[{records}]}}"#), false),
            (format!(r#"{{"members":[{records}]}}"#), false),
            (format!(r#"{{"down":[{later}]}}"#), true),
            (
                format!(r#"{{"down":[{}]}}"#, vec![tagged; 16].join(",")),
                true,
            ),
        ] {
            let (contents, heap) = measure(|| parse(&text));
            assert_eq!(matches!(contents, Contents::Valid(_)), is_valid);
            let passing = heap.peak_bytes - heap.kept_bytes;
            assert!(
                passing < 8 * text.len() as isize,
                "{heap:?}, {}",
                text.len()
            );
        }
    }

    #[test]
    fn last_of_repeated_keys_wins_at_every_level() {
        let text = r#"{
            "tags": 1, "tags": {"a": 1, "a": "b"}, "members": [],
            "down": [{"addr": 1, "addr": "10.0.0.1:1", "generation": 1, "since": 2, "tags": {}}],
            "outages": [[3, [["10.0.0.1:1", 1]]]],
            "owner": {"name": "x", "name": null, "cluster": "c"}
        }"#;
        let Contents::Valid(state) = parse(text) else {
            panic!("{:?}", parse(text));
        };
        let expected = State::deserialize(text.parse::<Value>().unwrap()).unwrap();
        assert_eq!(state.to_json(), expected.to_json());
    }

    #[test]
    fn only_tags_that_cannot_be_published_are_refused() {
        let temporary = tempfile::tempdir().expect("a directory");
        let path = temporary.path().join("state");
        let long = |len| "v".repeat(len);
        for (tags, is_refused) in [
            (json!({"a": long(VALUE_BYTES_MAX - 1)}), false),
            (json!({"a": long(VALUE_BYTES_MAX)}), true),
            (json!({"name": long(VALUE_BYTES_MAX)}), false),
            (json!({long(2 * VALUE_BYTES_MAX): ""}), false),
        ] {
            fs::write(&path, json!({ "tags": tags }).to_string()).unwrap();
            let failure = load(Some(&path), &Owner::default(), OnDamage::Report).err();
            assert_eq!(failure.map(|it| it.exit_code()), is_refused.then_some(7));
        }
    }

    #[test]
    fn foreign_json_is_distinguished_from_damage() {
        for text in [
            r#"{"important":[1]}"#,
            r#"{"tags":{"a":"b"},"image":"x"}"#,
            r#"{"members":[{"addr":"127.0.0.1:1"}]}"#,
            r#"{"active":true}"#,
            "[]",
            "null",
        ] {
            assert!(matches!(parse(text), Contents::Foreign(_)), "{text}");
        }
        for text in ["", "\0\0\0", r#"{"members":["#] {
            assert!(matches!(parse(text), Contents::Damaged { .. }), "{text}");
        }
        for text in ["{}", r#"{"members":[],"down":[],"tags":{},"later":1}"#] {
            assert!(matches!(parse(text), Contents::Valid(_)), "{text}");
        }
        let contents = parse(r#"{"members":["?"],"down":[],"tags":{"drain":"x"}}"#);
        let Contents::Damaged { cause, tags } = contents else {
            panic!("{contents:?}");
        };
        assert_eq!(tags["drain"], "x");
        assert_eq!(cause, "invalid socket address syntax");
    }

    #[test]
    fn any_keys_may_be_removed_from_a_state_file() {
        let full = json!({
            "members": ["10.0.0.1:1"],
            "down": [],
            "active": [{"addr": "10.0.0.1:1", "generation": 1, "tags": {"name": "a"}}],
            "left": [{"addr": "10.0.0.2:1", "generation": 1, "since": 1, "tags": {}}],
            "outages": [{"first_start": 2, "peers": [["10.0.0.1:1", 1]]}],
            "tags": {"drain": "x"},
            "owner": {"cluster": null, "name": "b"},
        });
        let full = full.as_object().unwrap();
        for removed in 0..1 << full.len() {
            let kept = full.clone().into_iter().enumerate();
            let kept = kept.filter(|(index, _)| removed & (1 << index) == 0);
            let text = Value::from_iter(kept.map(|(_, entry)| entry)).to_string();
            let contents = parse(&text);
            assert!(matches!(contents, Contents::Valid(_)), "{text}");
        }
    }

    #[test]
    fn salvaged_tags_survive_a_failed_start() {
        let temporary = tempfile::tempdir().expect("a directory");
        let path = temporary.path().join("state");
        let damaged = r#"{"members":["?"],"down":[],"tags":{"drain":"x"}}"#;
        fs::write(&path, damaged).unwrap();
        for _ in 0..2 {
            let state = load(Some(&path), &Owner::default(), OnDamage::SetAside).unwrap();
            assert_eq!(state.tags["drain"], "x");
        }
        let backup = path.with_extension("damaged");
        assert_eq!(fs::read_to_string(&backup).unwrap(), damaged);
    }

    #[cfg(unix)]
    #[test]
    fn unreadable_or_oversized_file_is_left_alone() {
        let temporary = tempfile::tempdir().expect("a directory");
        let path = temporary.path().join("state");
        let error = || {
            let failure = load(Some(&path), &Owner::default(), OnDamage::SetAside).unwrap_err();
            fs::remove_file(&path).expect("it was not renamed");
            failure.to_string()
        };
        // Unlike a permission error, a loop of links also stops root.
        std::os::unix::fs::symlink(&path, &path).unwrap();
        assert!(error().ends_with("make it readable for the agent's user"));
        File::create(&path)
            .unwrap()
            .set_len(STATE_FILE_BYTES_MAX + 1)
            .unwrap();
        assert!(error().contains("it has more than 32768 KiB"));
    }

    #[test]
    fn generated_files_round_trip_and_corrupt_ones_do_not_panic() {
        for seed in 0..200 {
            let mut random = Generator::new(seed);
            let expected = json!({
                "members": [random.pick(&["10.0.0.1:1", "[::1]:2"])],
                "down": [{
                    "addr": "10.0.0.2:3",
                    "generation": random.pick(&[0, u64::MAX]),
                    "since": random.below(1 << 31) as f64 / 4.0,
                    "tags": {random.value(): random.value()},
                }],
                "tags": {"drain": random.value()},
                "owner": {"cluster": random.pick(&[None, Some("c")]), "name": random.value()},
            });
            let text = format!("{expected:#}");
            let Contents::Valid(state) = parse(&random.save_and_read(&text)) else {
                panic!("seed {seed}: {text}");
            };
            assert_eq!(
                state.to_json().parse::<Value>().unwrap(),
                expected,
                "seed {seed}"
            );
            let truncated = parse(&String::from_utf8_lossy(
                &text.as_bytes()[..random.below(text.len())],
            ));
            assert!(matches!(truncated, Contents::Damaged { .. }), "seed {seed}");
            if let Contents::Valid(state) = parse(&random.corrupt(&text)) {
                assert!(matches!(parse(&state.to_json()), Contents::Valid(_)));
            }
        }
    }
}
