//! `foca-agent query`: user queries and their responses.

use foca_agent_os::error::Failure;

use crate::connection::{Agent, parse};
use crate::options::QueryOptions;
use crate::output::{note, print_json, print_text};
use crate::responses::Query;
use crate::schema::{Response, Target};

/// Sends a query, and prints the responses.
pub fn query(options: &QueryOptions) -> Result<(), Failure> {
    let query = Query {
        name: &options.name,
        payload: &options.payload,
        selectors: &options.selectors,
        timeout: options.timeout,
    };
    let agent = Agent::find(&options.client)?.with_timeout(options.timeout);

    if options.dry_run {
        let targets = query.dry_run(&agent)?;
        if options.client.json {
            return print_json(&targets);
        }
        return targets.lines().try_for_each(|line| {
            let Target { member } = parse(line)?;
            print_text(&format!("{}  {}\n", member.label(), member.addr))
        });
    }

    let print = |line: &str, response: &Response| {
        if options.client.json {
            print_json(&format!("{line}\n"))
        } else {
            // On stderr, so that scripts read only the handler's stdout.
            for line in response.stderr.iter().flat_map(|text| text.lines()) {
                note(format_args!(
                    "{}: {}",
                    response.member.label(),
                    line.replace('\t', " ")
                ));
            }
            print_text(&describe(response))
        }
    };
    query.send(&agent, print)?.check()
}

/// Formats a response with the member's name before each line, so that responses can be told apart.
fn describe(response: &Response) -> String {
    let texts = [&response.output, &response.message];
    let mut lines: Vec<&str> = texts
        .into_iter()
        .flatten()
        .flat_map(|text| text.lines())
        .collect();
    let failed = response.code.filter(|code| *code != 0);
    let failed = failed.map(|code| format!("failed with exit code {code}"));
    lines.extend(failed.as_deref());
    if lines.is_empty() {
        lines.push("no output");
    }
    let name = response.member.label();
    lines
        .iter()
        .map(|line| format!("{name}: {line}\n"))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_line_starts_with_the_member() {
        let render = |rest: &str| {
            let member = r#""member":{"addr":"10.0.0.3:7946","name":"db3"}"#;
            let line = format!(r#"{{{member},"of":1,"seconds":0.1,{rest}}}"#);
            describe(&parse(&line).expect("valid"))
        };
        assert_eq!(render(r#""code":0,"answer":"a\nb\n""#), "db3: a\ndb3: b\n");
        assert_eq!(render(r#""code":0,"answer":"""#), "db3: no output\n");
        let failed = "db3: no disk\ndb3: failed with exit code 3\n";
        assert_eq!(render(r#""code":3,"answer":"no disk""#), failed);
        assert_eq!(render(r#""error":"down","message":"down""#), "db3: down\n");
    }
}
