//! `foca-agent query`: user queries and their responses.

use serde::Deserialize;

use crate::Failure;
use crate::cli::client_args::QueryOptions;
use crate::client::connection::{Agent, parse};
use crate::client::output::{print_json, print_text};
use crate::client::responses::{Answer, Question, Who};

/// One line of the agent's response to a dry run.
#[derive(Deserialize)]
struct Target {
    member: Who,
}

pub(crate) fn query(options: &QueryOptions) -> Result<(), Failure> {
    let question = Question {
        name: &options.name,
        payload: &options.payload,
        words: &options.words,
        timeout: options.timeout,
    };
    let agent = Agent::find(&options.asked)?.patient(options.timeout);
    if options.dry_run {
        let targets = question.dry_run(&agent)?;
        if options.asked.json {
            return print_json(&targets);
        }
        return targets.lines().try_for_each(|line| {
            let Target { member } = parse(line)?;
            print_text(&format!("{}  {}\n", member.called(), member.addr))
        });
    }
    let print = |line: &str, answer: &Answer| match options.asked.json {
        true => print_json(&format!("{line}\n")),
        false => print_text(&describe(answer)),
    };
    question.ask(&agent, print)?.check()
}

/// Formats a response with the member's name before each line, so that responses can be told apart.
fn describe(answer: &Answer) -> String {
    let texts = [&answer.answer, &answer.message];
    let mut lines: Vec<&str> = texts
        .into_iter()
        .flatten()
        .flat_map(|it| it.lines())
        .collect();
    let failed = answer.code.filter(|code| *code != 0);
    let failed = failed.map(|code| format!("failed with exit code {code}"));
    lines.extend(failed.as_deref());
    if lines.is_empty() {
        lines.push("no output");
    }
    let name = answer.member.called();
    lines
        .iter()
        .map(|line| format!("{name}: {line}\n"))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_lines_say_whose_they_are() {
        let said = |rest: &str| {
            let member = r#""member":{"addr":"10.0.0.3:7946","name":"db3"}"#;
            let line = format!(r#"{{{member},"of":1,"seconds":0.1,{rest}}}"#);
            describe(&parse(&line).expect("valid"))
        };
        assert_eq!(said(r#""code":0,"answer":"a\nb\n""#), "db3: a\ndb3: b\n");
        assert_eq!(said(r#""code":0,"answer":"""#), "db3: no output\n");
        let failed = "db3: no disk\ndb3: failed with exit code 3\n";
        assert_eq!(said(r#""code":3,"answer":"no disk""#), failed);
        assert_eq!(said(r#""error":"down","message":"down""#), "db3: down\n");
    }
}
