//! `foca-agent log`: the agent's history of cluster events.

use std::fmt::Write as _;
use std::io::BufRead as _;
use std::net::SocketAddr;
use std::time::Duration;

use base64ct::{Base64, Encoding as _};
use foca_agent_api::forget::{forgotten, parse_forget_members};
use foca_agent_api::member_names::with_name;
use foca_agent_os::error::Failure;
use foca_agent_os::time::{date, seconds_rounded_up};
use foca_runtime_tokio::text::sanitize_lines;

use crate::connection::{Agent, parse};
use crate::format;
use crate::options::{EVENT_TYPES, LogOptions, resolve_alias};
use crate::output::{note, print_json, print_text};
use crate::schema::Entry;
use crate::selector::Selector;

/// The default of `--since`. It exceeds any agent's uptime, so the whole history is shown.
const SINCE_DEFAULT: Duration = Duration::from_secs(u32::MAX as u64);

/// Prints the agent's history of events.
pub fn log(options: &LogOptions) -> Result<(), Failure> {
    let agent = Agent::find(&options.client)?;
    let selector = Selector::parse(&options.selectors, &agent)?;
    if options.follow {
        Selector::warn_about_conflict(&options.selectors);
    }
    let print = if options.client.json {
        print_json
    } else {
        print_text
    };

    let since = seconds_rounded_up(options.since.unwrap_or(SINCE_DEFAULT)).to_string();
    let follow = options.follow.to_string();
    let route = selector.route("/v1/events", &[("since", &since), ("follow", &follow)]);

    let mut history = String::new();
    let mut last_forgotten = None;
    read(&agent, &route, |data, entry| {
        if !is_shown(entry, options, &selector) {
            return Ok(());
        }
        let line = if options.client.json {
            format!("{data}\n")
        } else if is_repeated_forget(entry, &mut last_forgotten) {
            return Ok(());
        } else {
            format!("{}\n", describe(entry))
        };
        if options.follow {
            return print(&line);
        }
        history += &line;
        Ok(())
    })?;
    if options.follow {
        return Err(closed());
    }

    // Print only after reading everything, because the agent disconnects slow readers such as
    // pagers.
    print(&history)?;
    if history.is_empty() && !options.selectors.is_empty() {
        // The name may be misspelt.
        let message = describe_no_events(options);
        note(selector.explain_no_match(&message, &agent.all_members()?));
    }
    Ok(())
}

fn is_shown(entry: &Entry, options: &LogOptions, selector: &Selector<'_>) -> bool {
    let has_type = |kind| options.types.is_empty() || options.types.contains(kind);
    match &entry.member {
        Some(member) => has_type(&entry.event) && selector.matches_name(&member.name, &member.addr),
        // It reports a gap, which may hide any event unless it names their type.
        None => entry.only.as_ref().is_none_or(has_type),
    }
}

/// Returns whether this is the second event of `forget IP:PORT`, which would repeat the line of the
/// first. The first is a list without names, whose address is kept in `last_forgotten`.
fn is_repeated_forget(entry: &Entry, last_forgotten: &mut Option<SocketAddr>) -> bool {
    let Some(name) = &entry.name else {
        return false;
    };
    let payload = payload(entry);
    if let Some(members) = parse_forget_members(name, &payload) {
        let unnamed = members.last().filter(|(_, name)| name.is_empty());
        *last_forgotten = unnamed.map(|(id, _)| id.socket_addr());
    }
    forgotten(name, &payload).is_some_and(|id| last_forgotten.take() == Some(id.socket_addr()))
}

/// Says that the selectors match no event, and suggests `--type` if one of them names a type.
fn describe_no_events(options: &LogOptions) -> String {
    let when = options.since.map_or("", |_| " in that time");
    let what = if options.types.is_empty() {
        "nothing"
    } else {
        "no such event"
    };
    let mut words = options.selectors.iter().map(|word| resolve_alias(word));
    let tip = words.find(|word| EVENT_TYPES.contains(word));
    let tip = tip.map_or_else(String::new, |word| {
        format!("; did you mean `--type {word}`?")
    });
    let selectors = options.selectors.join(" ");
    format!("{what} happened to {selectors}{when}{tip}")
}

/// Reads the agent's event stream, and calls `on_event` with each event, both as raw JSON and
/// parsed.
pub(crate) fn read(
    agent: &Agent,
    route: &str,
    mut on_event: impl FnMut(&str, &Entry) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let mut response = agent.request(route, "")?;
    let mut text = String::new();
    let stopped = |error| Failure::NoAgent(format!("the agent has stopped: {error}"));
    while response.read_line(&mut text).map_err(stopped)? > 0 {
        let line = text.strip_suffix('\n').ok_or_else(closed)?;
        if let Some(data) = line.strip_prefix("data: ") {
            on_event(data, &parse(data)?)?;
        }
        text.clear();
    }
    Ok(())
}

fn closed() -> Failure {
    let message =
        "the agent has stopped, or closed the connection because the output was not read for 30 s";
    Failure::NoAgent(message.to_owned())
}

/// Formats an event as one line, such as `2026-09-21 14:13:20Z  down       db3  10.0.0.3:7946`.
fn describe(entry: &Entry) -> String {
    let mut line = format!("{}  {:9}", date(entry.time), entry.event);
    if let Some(member_ref) = &entry.member {
        // Writing to memory cannot fail.
        let _ = write!(line, "  {}  {}", member_ref.label(), member_ref.addr);
    }

    if let Some(name) = &entry.name {
        let payload = payload(entry);
        let user_event = if let Some(member) = forgotten(name, &payload) {
            format!("forgot {}", member.socket_addr())
        } else if let Some(members) = parse_forget_members(name, &payload) {
            let labels = members
                .iter()
                .map(|(id, name)| with_name(id.socket_addr(), name));
            let labels = labels.collect::<Vec<_>>().join(", ");
            format!("forgot {}", one_line(labels.as_bytes()))
        } else {
            format!("{name} {}", one_line(&payload))
        };
        return format!("{line}  {user_event}").trim_end().to_owned();
    }

    let lost = entry.only.as_deref().unwrap_or("earlier");
    let more = match (&entry.tags, entry.times, entry.seconds, entry.missing) {
        (Some(tags), ..) => format::tags(tags),
        (_, Some(times), ..) => format!("others suspected it {}", format::times(times)),
        (_, _, Some(seconds), _) => format!("its process was stalled for {seconds:.1} s"),
        (.., Some(1)) => format!("1 {lost} event"),
        (.., Some(missing)) => format!("{missing} {lost} events"),
        _ if entry.member.is_none() => format!("{lost} events"),
        _ => String::new(),
    };
    if !more.is_empty() {
        let _ = write!(line, "  {more}");
    }
    line
}

fn payload(entry: &Entry) -> Vec<u8> {
    match (&entry.payload, &entry.payload_base64) {
        (Some(text), _) => text.clone().into_bytes(),
        (None, base64) => {
            let decode = |text: &String| Base64::decode_vec(text).ok();
            base64.as_ref().and_then(decode).unwrap_or_default()
        }
    }
}

/// Sanitises untrusted text and joins its lines with ` / `.
fn one_line(text: &[u8]) -> String {
    sanitize_lines(&String::from_utf8_lossy(text)).replace('\n', " / ")
}

#[cfg(test)]
mod tests {
    use std::io::{BufReader, Write as _};
    use std::os::unix::net::UnixListener;
    use std::thread;

    use super::*;
    use crate::options::ClientOptions;

    #[test]
    fn follow_fails_when_the_agent_closes_the_stream() {
        let temporary = tempfile::tempdir().expect("a directory");
        let path = temporary.path().join("agent.sock");
        let listener = UnixListener::bind(&path).expect("a socket");
        let agent = thread::spawn(move || {
            for _ in 0..2 {
                let (mut client, _) = listener.accept().expect("a client");
                let mut request = BufReader::new(&client)
                    .lines()
                    .map(|line| line.expect("text"));
                assert!(request.any(|line| line.is_empty()), "no end");
                let response = client.write_all(b"HTTP/1.0 200 OK\r\n\r\n");
                response.expect("it reads");
            }
        });
        let read = |follow| {
            log(&LogOptions {
                selectors: Vec::new(),
                types: Vec::new(),
                since: None,
                follow,
                client: ClientOptions {
                    agent: Some(path.clone()),
                    json: false,
                },
            })
        };
        assert!(read(false).is_ok());
        assert!(matches!(read(true), Err(Failure::NoAgent(_))));
        agent.join().expect("no panic");
    }

    #[test]
    fn entries_are_one_line_each() {
        let line = |json: &str| describe(&parse(json).expect("valid"));
        let member = r#""member":{"addr":"10.0.0.3:7946","name":"db3"}"#;
        let down = format!(r#"{{"time":1790000000.5,"event":"down",{member}}}"#);
        assert_eq!(
            line(&down),
            "2026-09-21 14:13:20Z  down       db3  10.0.0.3:7946"
        );
        let tags =
            format!(r#"{{"time":0,"event":"tags",{member},"tags":{{"name":"db3","zone":"a"}}}}"#);
        assert!(line(&tags).ends_with("  tags       db3  10.0.0.3:7946  zone=a"));
        let user_event =
            format!(r#"{{"time":0,"event":"user",{member},"name":"deploy","payload":"v2"}}"#);
        assert!(line(&user_event).ends_with("  user       db3  10.0.0.3:7946  deploy v2"));
        let user_event = |name: &str, payload: &str| {
            line(&format!(
                r#"{{"time":0,"event":"user",{member},"name":"{name}",{payload}}}"#
            ))
        };
        let lines = user_event("deploy", r#""payload_base64":"YQpi""#);
        assert!(lines.ends_with("  deploy a / b"), "{lines}");
        let forgot = user_event("_forget", r#""payload":"127.0.0.1:7943#1798114455387""#);
        assert!(
            forgot.ends_with("  10.0.0.3:7946  forgot 127.0.0.1:7943"),
            "{forgot}"
        );
        assert!(line(r#"{"time":0,"event":"lost","missing":7}"#).ends_with("  7 earlier events"));
        assert!(line(r#"{"time":0,"event":"lost","missing":null}"#).ends_with("  earlier events"));
    }

    #[test]
    fn counts_of_one_are_singular() {
        for (fields, end) in [
            (r#""event":"accused","times":1"#, " suspected it once"),
            (r#""event":"accused","times":2"#, " suspected it 2 times"),
            (r#""event":"lost","missing":1"#, " 1 earlier event"),
            (
                r#""event":"lost","missing":1,"only":"user""#,
                " 1 user event",
            ),
        ] {
            let line = describe(&parse(&format!(r#"{{"time":0,{fields}}}"#)).expect("valid"));
            assert!(line.ends_with(end), "{line}");
        }
    }
}
