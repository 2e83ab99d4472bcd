//! `foca-agent reload`, which makes a running agent reload its config file, tags and secret, and
//! prints the result.

use crate::Failure;
use crate::cli::client_args::ClientOptions;
use crate::client::connection::{Agent, parse};
use crate::client::output::{print_json, print_text, warn};
use crate::daemon::requests::ReloadReport;

pub(crate) fn reload(options: &ClientOptions) -> Result<(), Failure> {
    let text = Agent::find(options)?.request_text("POST /v1/reload", "")?;
    if options.json {
        return print_json(&text);
    }
    let report: ReloadReport = parse(&text)?;
    report.warnings.iter().for_each(warn);
    if !report.restart.is_empty() {
        warn(format_args!(
            "only a restart changes {}",
            report.restart.join(", ")
        ));
    }
    print_text(&(report.messages.join("\n") + "\n"))
}
