//! `/v1/events`: the history as server-sent events.

use std::convert::Infallible;
use std::io::Write as _;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Response, StatusCode};
use http_body::Frame;
use serde::Serialize;

use crate::body::{Body, answer};
use crate::history::{History, unix_seconds};
use crate::json::to_json;
use crate::params::Query;
use crate::{Filter, Problem};

/// The media type of server-sent events.
pub(crate) const EVENT_STREAM: &str = "text/event-stream";

/// Most bytes that are written while nothing can be added to the history, but for one entry.
const PIECE_BYTES: usize = 8_192;

/// Answers with the events that a reader has not seen: those after its `Last-Event-ID`, or else those of the time that it
/// asks for.
pub(crate) fn events(
    history: &Arc<History>,
    mut query: Query,
    headers: &HeaderMap,
) -> Result<Response<Body>, Problem> {
    let seconds = query.take("since").map(|text| {
        let bad = |_| Problem::bad_filter(format!("since={text:?} is no number of seconds"));
        text.parse().map_err(bad)
    });
    let seconds: Option<u64> = seconds.transpose()?;
    let follows = match query.take("follow").as_deref() {
        None | Some("true") => true,
        Some("false") => false,
        Some(_) => return Err(Problem::bad_filter("follow is true or false")),
    };
    let filters = query.end()?;
    let last = headers.get("last-event-id");
    let mut log = history.lock();
    if log.is_over {
        let message = "this member has ended";
        return Err(Problem::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "stopping",
            message,
        ));
    }
    let (next, lost) = match (last, seconds) {
        (Some(id), _) => match id.to_str().ok().and_then(|id| history.number(id)) {
            Some(number) if number <= log.written => (number + 1, None),
            // It was an earlier process.
            _ => (log.first(), Some(Lost::some())),
        },
        (None, Some(seconds)) => {
            let time = SystemTime::now().checked_sub(Duration::from_secs(seconds));
            let next = log.since(time.map_or(0.0, unix_seconds));
            let is_cut = next == log.first() && next > 1;
            (next, is_cut.then(Lost::some))
        }
        (None, None) => (log.written + 1, None),
    };
    let reader = log.add_reader();
    drop(log);
    let stream = Events {
        history: Arc::clone(history),
        reader,
        filters,
        follows,
        next,
        lost,
        beats: None,
    };
    let body = match follows {
        true => Body::stream(stream),
        false => Body::finite(stream),
    };
    let mut response = answer(EVENT_STREAM, body);
    // By default nginx holds a proxied response back until its buffer is full.
    response
        .headers_mut()
        .insert("x-accel-buffering", HeaderValue::from_static("no"));
    Ok(response)
}

/// A reader of the history. It keeps no entry.
struct Events {
    history: Arc<History>,
    reader: u64,
    filters: Vec<Filter>,
    follows: bool,
    /// The number of the next entry.
    next: u64,
    lost: Option<Lost>,
    beats: Option<u64>,
}

/// Entries that a reader has missed.
#[derive(Serialize)]
struct Lost {
    time: f64,
    event: &'static str,
    /// `None` if nobody knows how many.
    missing: Option<u64>,
}

impl Lost {
    fn new(missing: Option<u64>) -> Self {
        Self {
            time: unix_seconds(SystemTime::now()),
            event: "lost",
            missing,
        }
    }

    fn some() -> Self {
        Self::new(None)
    }
}

impl http_body::Body for Events {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let this = self.get_mut();
        let mut log = this.history.lock();
        let mut text = Vec::new();
        let first = log.first();
        if this.next < first {
            this.lost = Some(Lost::new(Some(first - this.next)));
            this.next = first;
        }
        // Writing to memory cannot fail.
        let start = this.history.start();
        let lost = this.lost.take();
        if this.beats.replace(log.beats) != Some(log.beats) || lost.is_some() {
            // Without data it is no event, but the reader remembers its place.
            let _ = writeln!(text, "id: {start}-{}", this.next - 1);
            if let Some(lost) = lost {
                text.extend([b"data: ", &*to_json(&lost), b"\n"].concat());
            }
            text.push(b'\n');
        }
        while text.len() < PIECE_BYTES
            && let Some(entry) = log.get(this.next)
        {
            let tags = &entry.member.tags;
            if Filter::all_accept(&this.filters, |key| tags.get(key)) {
                let _ = writeln!(text, "id: {start}-{}", this.next);
                text.extend([b"data: ", &*to_json(entry), b"\n\n"].concat());
            }
            this.next += 1;
        }
        if !text.is_empty() {
            return Poll::Ready(Some(Ok(Frame::data(text.into()))));
        }
        if !this.follows || log.is_over {
            return Poll::Ready(None);
        }
        let replaced = log.waiting.insert(this.reader, cx.waker().clone());
        drop(log);
        drop(replaced);
        Poll::Pending
    }
}

impl Drop for Events {
    fn drop(&mut self) {
        let left = self.history.lock().waiting.remove(&self.reader);
        drop(left);
    }
}

#[cfg(test)]
mod tests {
    use http_body::Body as _;

    use super::*;
    use crate::history::{Entry, Tags, What, Who};

    fn entry(n: u16) -> Entry {
        let name = n.to_string();
        Entry {
            time: f64::from(n),
            what: What::Down,
            member: Who {
                addr: ([10, 0, 0, 1], n).into(),
                tags: Tags::new(
                    [("name", &*name), ("even", ["yes", ""][usize::from(n % 2)])].into_iter(),
                ),
                name,
            },
        }
    }

    /// The numbers of the members in what a reader gets, and its last id.
    fn read(history: &Arc<History>, query: &str, last: Option<&str>) -> (Vec<String>, String) {
        let query = format!("/v1/events?follow=false&{query}")
            .parse()
            .expect(query);
        let mut headers = HeaderMap::new();
        if let Some(id) = last {
            headers.insert("last-event-id", id.parse().expect(id));
        }
        let query = Query::of(&query).expect("valid");
        let mut body = events(history, query, &headers)
            .expect("an answer")
            .into_body();
        let (mut members, mut last) = (Vec::new(), String::new());
        let mut cx = Context::from_waker(std::task::Waker::noop());
        while let Poll::Ready(Some(Ok(frame))) = Pin::new(&mut body).poll_frame(&mut cx) {
            let text = frame.into_data().expect("data").to_vec();
            for line in String::from_utf8(text).expect("text").lines() {
                match line.split_once(": ") {
                    Some(("id", id)) => last = id.to_owned(),
                    Some((_, data)) => {
                        let data: serde_json::Value = serde_json::from_str(data).expect(data);
                        let (name, missing) = (&data["member"]["name"], &data["missing"]);
                        members.push(
                            name.as_str()
                                .map_or_else(|| format!("lost {missing}"), str::to_owned),
                        );
                    }
                    None => assert_eq!(line, ""),
                }
            }
        }
        (members, last)
    }

    #[test]
    fn reader_continues_where_it_was() {
        let history = Arc::new(History::new());
        history.add((1..=10).map(entry).collect());
        let (seen, id) = read(&history, "", None);
        assert!(seen.is_empty(), "only what happens from now on");
        history.add((11..=20).map(entry).collect());
        let (seen, id) = read(&history, "", Some(&id));
        let all: Vec<String> = (11..=20).map(|n: u16| n.to_string()).collect();
        assert_eq!(seen, all);
        assert_eq!(read(&history, "", Some(&id)), (vec![], id.clone()));
        // The filter leaves out the odd ones, and the place is remembered.
        history.add((21..=24).map(entry).collect());
        assert_eq!(read(&history, "tag=even=yes", Some(&id)).0, ["22", "24"]);
        assert_eq!(read(&history, "tag=name=23", Some(&id)).0, ["23"]);
        // Another process has the same address now.
        let (seen, _) = read(&history, "", Some("5-10"));
        assert_eq!((seen.len(), &*seen[0]), (25, "lost null"));
    }

    #[test]
    fn reader_that_went_leaves_no_waker() {
        let history = Arc::new(History::new());
        let mut cx = Context::from_waker(std::task::Waker::noop());
        for _ in 0..100 {
            let query = Query::of(&"/v1/events".parse().expect("a route")).expect("valid");
            let answer = events(&history, query, &HeaderMap::new());
            let mut body = answer.expect("an answer").into_body();
            assert!(
                Pin::new(&mut body).poll_frame(&mut cx).is_ready(),
                "its place"
            );
            assert!(Pin::new(&mut body).poll_frame(&mut cx).is_pending());
            assert_eq!(history.lock().waiting.len(), 1);
        }
        assert!(history.lock().waiting.is_empty());
    }

    #[test]
    fn slow_reader_is_told_what_it_missed() {
        let history = Arc::new(History::new());
        let (_, id) = read(&history, "", None);
        history.add((1..=10_000).map(entry).collect());
        let (seen, _) = read(&history, "", Some(&id));
        assert_eq!(seen[..2], ["lost 5904", "5905"]);
        assert_eq!(
            (seen.len(), &**seen.last().expect("some")),
            (4_097, "10000")
        );
        let (seen, _) = read(&history, "since=9999999999", None);
        assert_eq!(
            seen[..2],
            ["lost null", "5905"],
            "how many are older is unknown"
        );
    }
}
