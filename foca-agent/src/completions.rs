//! `completions`, which prints a shell completion script.

use clap::Command;
use clap_complete::Shell;
use foca_agent_os::error::Failure;
use foca_agent_os::stdout::put;

/// Prints the script that completes the subcommands and options of `command` in `shell`.
pub(crate) fn completions(mut command: Command, shell: Shell) -> Result<(), Failure> {
    let name = command.get_name().to_owned();
    // The bash generator completes nothing after a subcommand if the program's name has a hyphen.
    let placeholder = if shell == Shell::Bash {
        name.replace('-', "_")
    } else {
        name.clone()
    };
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command, &placeholder, &mut script);
    put(&String::from_utf8_lossy(&script).replace(&placeholder, &name))
}
