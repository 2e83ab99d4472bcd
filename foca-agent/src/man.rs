//! `man`, which writes the manual pages.

use std::path::Path;
use std::{fs, io, iter};

use clap::{Arg, Command};
use clap_mangen::Man;
use foca_agent_os::error::Failure;

/// The footer of every page.
const SOURCE: &str = concat!("foca-agent ", env!("CARGO_PKG_VERSION"));

/// Writes a page for `command` and one for each subcommand into `directory`, creating it if needed.
pub(crate) fn man(command: Command, directory: &Path) -> Result<(), Failure> {
    write_pages(command, directory).map_err(|error| {
        Failure::Running(format!("cannot write man pages to {directory:?}: {error}"))
    })
}

fn write_pages(command: Command, directory: &Path) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    let mut command = command.disable_help_subcommand(true);
    // Adds the deferred arguments of the subcommands.
    command.build();
    for page in iter::once(&command).chain(command.get_subcommands()) {
        Man::new(page.clone().mut_args(describe_aliases))
            .source(SOURCE)
            .generate_to(directory)?;
    }
    Ok(())
}

/// Adds the aliases of an option to its description, because the generator omits them.
fn describe_aliases(option: Arg) -> Arg {
    let aliases = option.get_visible_aliases().unwrap_or_default();
    let help = option.get_long_help().or_else(|| option.get_help());
    let Some(help) = help.filter(|_| !aliases.is_empty()) else {
        return option;
    };
    let help = format!("{help} [alias: --{}]", aliases.join(", --"));
    option.long_help(help)
}
