//! `POST /v1/query`, which queries members and streams one line of JSON per response.
//!
//! The query goes directly to each selected member, including failed ones, so that an incomplete
//! result never looks complete. Each line carries the total, so that a client notices truncation.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use base64ct::{Base64, Encoding as _};
use bytes::Bytes;
use foca_agent_api::election::LEADING;
use foca_agent_api::member_names::{NO_FILTER_MATCH, matches_member, unknown_current_member};
use foca_agent_api::member_ref::MemberRef;
use foca_agent_api::status::STATUS;
use foca_agent_handlers::running::stderr::split_stderr;
use foca_agent_handlers::spec::is_user_name;
use foca_http::filter_check::{check_filters, explain_no_match};
use foca_http::{Body, Filter, Problem};
use foca_runtime_tokio::limits::{QUERY_BYTES_MAX, QUERY_TIME_MAX};
use foca_runtime_tokio::text::{escape_json, replace_controls};
use foca_runtime_tokio::{Handle, MemberView, NodeId, QueryError, State, View};
use http::Response;
use http::header::{CONTENT_TYPE, HeaderValue};
use http_body::Frame;
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::control::isolation::warn_if_isolated;
use crate::control::request::{
    bad_request, check_name, decode_payload, parse_body, too_long, unknown_member,
};

/// Maximum number of members that one query waits for at a time. This keeps all concurrent queries
/// together below the runtime's limit on outgoing queries.
const IN_FLIGHT_MAX: usize = 1_000;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct QueryRequest {
    name: String,
    payload: String,
    payload_base64: String,
    /// Tag filters, all of which must match.
    tag: Vec<String>,
    /// Names or addresses of the members to query. Empty means all members.
    member: Vec<String>,
    /// How long to wait for each member's response, in seconds.
    #[serde(default = "default_timeout")]
    timeout: u64,
    /// Whether to only list the members that the query would go to, without sending it.
    dry_run: bool,
}

const fn default_timeout() -> u64 {
    15
}

pub(crate) fn query(handle: &Handle, body: &[u8]) -> Result<Response<Body>, Problem> {
    let query: QueryRequest = parse_body(body)?;
    check_name(&query.name)?;
    let payload = decode_payload(&query.payload, &query.payload_base64)?;
    if query.name.len() + payload.len() > QUERY_BYTES_MAX {
        let message = format!("name and payload together exceed {QUERY_BYTES_MAX} bytes");
        return Err(too_long(message));
    }
    let time_limit = Duration::from_secs(query.timeout);
    if time_limit.is_zero() || time_limit > QUERY_TIME_MAX {
        let message = format!("the timeout must be at least 1s and at most {QUERY_TIME_MAX:?}");
        return Err(bad_request("bad_timeout", message));
    }

    let (members, common) = query.select_targets(&handle.view())?;
    // A named member is reported if it does not respond, and `lead` polls while it waits.
    let is_for_cluster = query.member.is_empty() && query.name != LEADING;
    let body = if query.dry_run {
        let lines = members.iter().flat_map(|member| common.line(member, None));
        Body::from(lines.collect::<Vec<_>>())
    } else {
        let is_status = query.name == STATUS;
        let responses = ResponseStream {
            job: Arc::new(Job {
                handle: handle.clone(),
                name: query.name,
                payload,
                time_limit,
                common,
            }),
            pending: members.into_iter(),
            in_flight: JoinSet::new(),
        };
        // `ping` and `info` must work while slow queries hold every stream slot.
        if is_status {
            Body::finite(responses)
        } else {
            Body::stream(responses)
        }
    };

    let mut response = Response::new(body);
    let content_type = HeaderValue::from_static("application/x-ndjson");
    response.headers_mut().insert(CONTENT_TYPE, content_type);
    if is_for_cluster {
        warn_if_isolated(handle, &mut response, "only this agent can respond");
    }
    Ok(response)
}

impl QueryRequest {
    /// Selects the members to query. Members that are down can be selected, but members that have
    /// left cannot.
    fn select_targets(
        &self,
        view: &View<NodeId>,
    ) -> Result<(Vec<Arc<MemberView>>, Common), Problem> {
        let filters = parse_filters(&self.tag)?;
        let members: Vec<_> = view
            .roster()
            .filter(|member| member.state != State::Left)
            .collect();

        // A query runs commands, so a mistaken filter or name must stop it.
        let tags = members.iter().map(|member| member.iter_tags());
        let findings = check_filters(&filters, tags.clone());
        if let Some(finding) = findings.iter().find(|finding| finding.is_error()) {
            return Err(bad_request("bad_filter", finding.to_string()));
        }
        let is_unknown = |selector: &&String| {
            !members
                .iter()
                .any(|member| matches_member(selector, member))
        };
        if let Some(selector) = self.member.iter().find(is_unknown) {
            return Err(unknown_member(unknown_current_member(selector)));
        }

        let is_selected = |member: &&Arc<MemberView<NodeId>>| {
            let is_named = self.member.is_empty()
                || self
                    .member
                    .iter()
                    .any(|selector| matches_member(selector, member));
            is_named && Filter::all_match(&filters, member)
        };
        let selected: Vec<_> = members.iter().filter(is_selected).cloned().collect();
        if selected.is_empty() {
            // A misspelt filter must not look like success.
            let message = explain_no_match(NO_FILTER_MATCH, &filters, tags);
            return Err(unknown_member(message));
        }

        let common = Common {
            of: selected.len(),
            warnings: findings.iter().map(ToString::to_string).collect(),
        };
        Ok((selected, common))
    }
}

pub(crate) fn parse_filters(filters: &[String]) -> Result<Vec<Filter>, Problem> {
    let filters: Result<Vec<_>, _> = filters.iter().map(|text| Filter::read(text)).collect();
    filters
        .and_then(|filters| Filter::check_total(&filters).map(|()| filters))
        .map_err(|problem| bad_request("bad_filter", problem))
}

/// The state that the queries to all selected members share.
struct Job {
    handle: Handle,
    name: String,
    payload: Vec<u8>,
    time_limit: Duration,
    common: Common,
}

/// A streaming HTTP body that yields each member's response as it arrives.
struct ResponseStream {
    job: Arc<Job>,
    pending: std::vec::IntoIter<Arc<MemberView<NodeId>>>,
    in_flight: JoinSet<Vec<u8>>,
}

impl http_body::Body for ResponseStream {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let this = self.get_mut();
        while this.in_flight.len() < IN_FLIGHT_MAX
            && let Some(member) = this.pending.next()
        {
            let job = Arc::clone(&this.job);
            this.in_flight.spawn(query_member(job, member));
        }
        let line = ready!(this.in_flight.poll_join_next(cx)).and_then(Result::ok);
        Poll::Ready(line.map(|line| Ok(Frame::data(line.into()))))
    }
}

/// The JSON fields that every line of a query's output repeats.
#[derive(Serialize)]
struct Common {
    /// The number of members that the query targets, which lets a client detect a truncated stream.
    of: usize,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

impl Common {
    fn line(&self, member: &MemberView, reply: Option<Reply>) -> Vec<u8> {
        let line = Line {
            member: MemberRef::new(member),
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
    member: MemberRef,
    #[serde(flatten)]
    common: &'a Common,
    /// The member's response, which is absent in a dry run.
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
#[serde(untagged)]
enum Outcome {
    Response {
        code: u8,
        answer: String,
        /// The exact bytes, if `answer` had to replace some.
        #[serde(skip_serializing_if = "Option::is_none")]
        answer_base64: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        stderr: Option<String>,
    },
    NoResponse {
        error: &'static str,
        message: String,
    },
}

async fn query_member(job: Arc<Job>, member: Arc<MemberView>) -> Vec<u8> {
    let start = Instant::now();
    let result = job
        .handle
        .query(&member.id, &job.name, &job.payload, job.time_limit)
        .await;
    let reply = Reply {
        seconds: start.elapsed().as_secs_f64(),
        outcome: match result {
            Ok(text) => Outcome::from_response(0, &text),
            Err(QueryError::Failed { code, text }) => Outcome::from_response(code, &text),
            Err(cause) => Outcome::from_error(&cause, &job, member.state),
        },
    };
    job.common.line(&member, Some(reply))
}

impl Outcome {
    fn from_response(code: u8, bytes: &[u8]) -> Self {
        let (stdout, stderr) = match code {
            0 => (bytes, None),
            _ => split_stderr(bytes),
        };
        let stderr = stderr.map(String::from_utf8_lossy);
        let stderr = stderr.map(|text| replace_controls(&text, &['\n', '\t']).into_owned());
        let text = String::from_utf8_lossy(stdout);
        // A bare CR would let the response overwrite the line that names its sender.
        let lines = text
            .split("\r\n")
            .map(|line| replace_controls(line, &['\n', '\t']));
        let answer = lines.collect::<Vec<_>>().join("\r\n");
        Self::Response {
            code,
            answer_base64: (answer.as_bytes() != stdout).then(|| Base64::encode_string(stdout)),
            answer,
            stderr,
        }
    }

    /// Describes why a member did not respond. `state` is its state when it was selected.
    fn from_error(cause: &QueryError, job: &Job, state: State) -> Self {
        // Operators repeat a job that they believe did not run. Internal queries have no effects.
        let hint = if state.is_active() && is_user_name(&job.name) {
            "; the query may have run"
        } else {
            ""
        };

        let (error, message) = match cause {
            QueryError::NoAnswer => ("no_answer", format!("no answer in {:?}", job.time_limit)),
            QueryError::Down => ("down", format!("down{hint}")),
            QueryError::TakesNoPart => {
                let message =
                    "no answer: it does not support queries; it probably runs membership only";
                ("takes_no_part", message.to_owned())
            }
            QueryError::Unanswered => (
                "unanswered",
                format!(
                    "no answer: no handler for query {}, or it was dropped",
                    job.name
                ),
            ),
            QueryError::Busy => {
                let message = format!("no answer: too many concurrent queries{hint}");
                ("busy", message)
            }
            QueryError::TooLong | QueryError::TooMany | QueryError::NeedsNative => {
                ("not_asked", format!("not sent: {cause}"))
            }
            QueryError::Stopped => ("no_answer", format!("no answer: this agent stopped{hint}")),
            QueryError::Failed { .. } | _ => ("no_answer", format!("no answer: {cause}{hint}")),
        };
        Self::NoResponse { error, message }
    }
}

#[cfg(test)]
mod tests {
    use foca_agent_support::alone;

    use super::*;

    #[test]
    fn patterns_of_a_request_share_one_limit() {
        let parse = |count| parse_filters(&vec!["role~web,db*a".to_owned(); count]);
        assert!(parse(64).is_ok() && parse(65).is_err());
    }

    #[tokio::test]
    async fn unknown_outcomes_are_not_reported_as_certain() {
        let job = Job {
            handle: alone(),
            name: "migrate".to_owned(),
            payload: Vec::new(),
            time_limit: Duration::from_secs(5),
            common: Common {
                of: 1,
                warnings: Vec::new(),
            },
        };
        for (cause, state, expected, may_have_run) in [
            (QueryError::Stopped, State::Alive, "no_answer", true),
            (QueryError::Busy, State::Alive, "busy", true),
            (QueryError::Down, State::Suspect, "down", true),
            (QueryError::Down, State::Down, "down", false),
            (QueryError::TooMany, State::Alive, "not_asked", false),
            (QueryError::TooLong, State::Alive, "not_asked", false),
        ] {
            let Outcome::NoResponse { error, message } = Outcome::from_error(&cause, &job, state)
            else {
                panic!("{cause} is not a response");
            };
            let actual = (error, message.contains("may have run"));
            assert_eq!(actual, (expected, may_have_run), "{message}");
        }
    }
}
