//! `POST /v1/query`: asks members, and passes on what they answer, a line of JSON for each.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use foca_http::{Body, Filter, Problem};
use foca_runtime_tokio::text::{escape_json, replace_controls};
use foca_runtime_tokio::{
    AskError, Handle, MemberView, NodeId, QUESTION_BYTES_MAX, QUESTION_TIME_MAX, State, View,
};
use http::header::{CONTENT_TYPE, HeaderValue};
use http::{Response, StatusCode};
use http_body::Frame;
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::control::filter_check::check_filters;
use crate::control::request::{bad, check_name, read, unknown_member};
use crate::util::names::{NOBODY_CHOSEN, is_called, nobody_here, truncated};

/// Members that one query asks at a time. All queries together stay below `ASKED_MAX`.
const AT_A_TIME: usize = 1_000;

#[derive(Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Query {
    name: String,
    payload: String,
    /// Filters, which must all accept a member.
    tag: Vec<String>,
    /// Names or addresses. Without one, all members are asked.
    member: Vec<String>,
    /// Seconds.
    timeout: u64,
    /// Lists the targets and sends nothing.
    dry_run: bool,
}

impl Default for Query {
    fn default() -> Self {
        Self {
            name: String::new(),
            payload: String::new(),
            tag: Vec::new(),
            member: Vec::new(),
            timeout: 15,
            dry_run: false,
        }
    }
}

pub(crate) fn query(handle: &Handle, body: &[u8]) -> Result<Response<Body>, Problem> {
    let query: Query = read(body)?;
    check_name(&query.name)?;
    if query.name.len() + query.payload.len() > QUESTION_BYTES_MAX {
        let message = format!("name and payload may have {QUESTION_BYTES_MAX} bytes together");
        return Err(Problem::new(
            StatusCode::PAYLOAD_TOO_LARGE,
            "too_long",
            message,
        ));
    }
    let within = Duration::from_secs(query.timeout);
    if within.is_zero() || within > QUESTION_TIME_MAX {
        let message = format!("the timeout is 1s at least, and {QUESTION_TIME_MAX:?} at most");
        return Err(bad("bad_timeout", message));
    }
    let Targets { members, warnings } = query.choose(&handle.view())?;
    let common = Common {
        of: members.len(),
        warnings,
    };
    let body = if query.dry_run {
        let lines = members.iter().flat_map(|member| common.line(member, None));
        Body::from(Vec::from_iter(lines))
    } else {
        let is_status = query.name == crate::daemon::status::STATUS;
        let answers = Answers {
            handle: handle.clone(),
            query: Arc::new(query),
            common: Arc::new(common),
            rest: members.into_iter(),
            asked: JoinSet::new(),
        };
        // `ping` and `info` must work while slow queries hold every stream slot.
        match is_status {
            true => Body::finite(answers),
            false => Body::stream(answers),
        }
    };
    let mut response = Response::new(body);
    let lines = HeaderValue::from_static("application/x-ndjson");
    response.headers_mut().insert(CONTENT_TYPE, lines);
    Ok(response)
}

struct Targets {
    members: Vec<Arc<MemberView>>,
    warnings: Vec<String>,
}

impl Query {
    /// Members that are there or should be.
    fn choose(&self, view: &View<NodeId>) -> Result<Targets, Problem> {
        let filters = parse_filters(&self.tag)?;
        let members = view.roster().filter(|it| it.state != State::Left);
        let members: Vec<_> = members.collect();
        let findings = check_filters(&filters, members.iter().map(|member| member.tags()));
        if let Some(finding) = findings.iter().find(|finding| finding.is_error()) {
            return Err(bad("bad_filter", finding.to_string()));
        }
        let is_unknown = |word: &&String| !members.iter().any(|it| is_called(word, it));
        if let Some(word) = self.member.iter().find(is_unknown) {
            return Err(unknown_member(nobody_here(word)));
        }
        let is_chosen = |it: &Arc<MemberView<NodeId>>| {
            let is_named = self.member.is_empty() || self.member.iter().any(|w| is_called(w, it));
            is_named && Filter::all_match(&filters, it)
        };
        let chosen: Vec<_> = members.into_iter().filter(is_chosen).collect();
        match chosen.is_empty() {
            // A misspelt filter must not look like success.
            true => Err(unknown_member(NOBODY_CHOSEN)),
            false => Ok(Targets {
                members: chosen,
                warnings: findings.iter().map(ToString::to_string).collect(),
            }),
        }
    }
}

pub(crate) fn parse_filters(texts: &[String]) -> Result<Vec<Filter>, Problem> {
    texts
        .iter()
        .map(|text| Filter::read(text).map_err(|problem| bad("bad_filter", problem)))
        .collect()
}

/// The answers as they come.
struct Answers {
    handle: Handle,
    query: Arc<Query>,
    common: Arc<Common>,
    rest: std::vec::IntoIter<Arc<MemberView<NodeId>>>,
    asked: JoinSet<Vec<u8>>,
}

impl http_body::Body for Answers {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let this = self.get_mut();
        while this.asked.len() < AT_A_TIME
            && let Some(member) = this.rest.next()
        {
            let (handle, query) = (this.handle.clone(), Arc::clone(&this.query));
            this.asked
                .spawn(ask(handle, query, member, Arc::clone(&this.common)));
        }
        let line = ready!(this.asked.poll_join_next(cx)).and_then(Result::ok);
        Poll::Ready(line.map(|line| Ok(Frame::data(line.into()))))
    }
}

/// The fields that are the same in every line.
#[derive(Serialize)]
struct Common {
    /// The number of targets, so that a reader notices if the agent exits.
    of: usize,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

impl Common {
    fn line(&self, member: &MemberView, reply: Option<Reply>) -> Vec<u8> {
        let line = Line {
            member: Who::new(member),
            common: self,
            reply,
        };
        // Numbers and strings always serialise.
        let json = serde_json::to_string(&line).unwrap_or_default();
        format!("{}\n", escape_json(&json)).into_bytes()
    }
}

#[derive(Serialize)]
struct Line<'a> {
    member: Who,
    #[serde(flatten)]
    common: &'a Common,
    /// Absent in a dry run.
    #[serde(flatten)]
    reply: Option<Reply>,
}

#[derive(Serialize)]
struct Reply {
    seconds: f64,
    #[serde(flatten)]
    outcome: Outcome,
}

#[derive(Serialize)]
pub(crate) struct Who {
    addr: String,
    name: String,
}

impl Who {
    pub(crate) fn new(member: &MemberView) -> Self {
        Self {
            addr: member.id.socket_addr().to_string(),
            name: replace_controls(&truncated(member.name()), &[]).into_owned(),
        }
    }
}

#[derive(Serialize)]
#[serde(untagged)]
enum Outcome {
    Answer {
        code: u8,
        answer: String,
    },
    None {
        error: &'static str,
        message: String,
    },
}

async fn ask(
    handle: Handle,
    query: Arc<Query>,
    member: Arc<MemberView<NodeId>>,
    common: Arc<Common>,
) -> Vec<u8> {
    let start = Instant::now();
    let within = Duration::from_secs(query.timeout);
    let payload = query.payload.as_bytes();
    let answer = handle.ask(&member.id, &query.name, payload, within).await;
    let reply = Reply {
        seconds: start.elapsed().as_secs_f64(),
        outcome: match answer {
            Ok(text) => Outcome::answer(0, &text),
            Err(AskError::Failed { code, text }) => Outcome::answer(code, &text),
            Err(why) => Outcome::none(&why, &query, within),
        },
    };
    common.line(&member, Some(reply))
}

impl Outcome {
    fn answer(code: u8, text: &[u8]) -> Self {
        // A CR on its own would let the response overwrite the line that names its sender.
        let text = String::from_utf8_lossy(text);
        let lines = text
            .split("\r\n")
            .map(|line| replace_controls(line, &['\n', '\t']));
        let answer = Vec::from_iter(lines).join("\r\n");
        Self::Answer { code, answer }
    }

    fn none(why: &AskError, query: &Query, within: Duration) -> Self {
        let (error, message) = match why {
            AskError::NoAnswer => ("no_answer", format!("no answer in {within:?}")),
            AskError::Down => ("down", "down".to_owned()),
            AskError::TakesNoPart => {
                let message = "no answer: its version knows no questions";
                ("takes_no_part", message.to_owned())
            }
            AskError::Unanswered => (
                "unanswered",
                format!("no answer: nobody there answers {}", query.name),
            ),
            AskError::Busy => ("busy", "no answer: it has too many questions".to_owned()),
            AskError::TooLong
            | AskError::TooMany
            | AskError::Failed { .. }
            | AskError::Stopped
            | AskError::NeedsNative
            | _ => ("not_asked", format!("not asked: {why}")),
        };
        Self::None { error, message }
    }
}
