//! Hidden stand-ins for the commands and options that need Unix, so that using one gives a clear
//! error.

use std::ffi::OsString;

use clap::Args;
use foca_agent_os::error::Failure;

/// The commands that need Unix, other than `members`.
pub const COMMANDS: [&str; 13] = [
    "log", "info", "ping", "query", "event", "forget", "tags", "wait", "lead", "join", "leave",
    "reload", "standby",
];

#[derive(Args, Debug)]
#[expect(missing_docs, reason = "clap would show a doc comment as help")]
pub struct ClientOptions {
    #[arg(allow_hyphen_values = true, hide = true)]
    ignored: Vec<OsString>,
}

/// Returns the error of every such command.
pub fn client_failure() -> Failure {
    let problem = "this command needs a control socket, which is not supported on Windows; run it \
                   on a Linux or macOS member, or start the agent with --http";
    Failure::NoAgent(problem.to_owned())
}

#[cfg(all(test, unix))]
mod tests {
    use std::collections::BTreeSet;

    use clap::{Command, Subcommand as _};

    use super::*;
    use crate::options::ClientAction;

    #[test]
    fn every_client_command_has_a_stand_in() {
        let real = ClientAction::augment_subcommands(Command::new("agent"));
        let mut names: BTreeSet<_> = real.get_subcommands().map(Command::get_name).collect();
        names.insert("standby");
        assert_eq!(names, COMMANDS.into_iter().chain(["members"]).collect());
    }

    #[test]
    fn stand_in_takes_any_arguments_and_explains_itself() {
        let stand_in = ClientOptions::augment_args(Command::new("tags"));
        assert!(stand_in.try_get_matches_from(["tags", "--json"]).is_ok());
        assert!(client_failure().to_string().contains("Windows"));
    }
}
