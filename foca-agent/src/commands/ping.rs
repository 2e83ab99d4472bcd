//! `foca-agent ping`: a check that members respond and agree on the member list.

use std::time::Duration;

use serde::Deserialize;

use crate::Failure;
use crate::cli::client_args::PingOptions;
use crate::client::connection::{Agent, parse};
use crate::client::output::{print_json, print_text};
use crate::client::responses::{Answer, Question};
use crate::daemon::status::{STATUS, Status};
use crate::util::names::{members, printable};

/// Timeout of the status query.
pub(crate) const PATIENCE: Duration = Duration::from_secs(3);

#[derive(Deserialize)]
struct Info {
    view: String,
}

pub(crate) fn ping(options: &PingOptions) -> Result<(), Failure> {
    let agent = Agent::find(&options.asked)?;
    let own: Info = parse(&agent.text("GET /v1/info", "")?)?;
    let question = Question {
        name: STATUS,
        payload: "",
        words: &options.words,
        timeout: PATIENCE,
    };
    let print = |line: &str, answer: &Answer| match options.asked.json {
        true => print_json(&format!("{line}\n")),
        false => {
            let said = describe(answer, &own.view);
            print_text(&format!("{}: {said}\n", answer.member.called()))
        }
    };
    question.ask(&agent, print)?.check()
}

fn describe(answer: &Answer, view: &str) -> String {
    let Some(text) = &answer.answer else {
        return answer.message.clone().unwrap_or_default();
    };
    let time = answer.seconds * 1_000.0;
    let Ok(status) = serde_json::from_str::<Status>(text) else {
        return format!("{time:.1} ms, with an answer that cannot be read");
    };
    let view = match status.view == view {
        true => "same view".to_owned(),
        false => format!("other view: {}", members(status.members)),
    };
    format!(
        "{time:.1} ms, version {}, {view}",
        printable(&status.version)
    )
}
