//! Command-line tool that runs the measurements and prints Markdown tables or updates a document.

use std::path::PathBuf;
use std::process::ExitCode;

use benches::Implementation;
use benches::report::{Effort, Rows, Section, insert, run_counted, valgrind_works};
use clap::{Parser, ValueEnum as _};
use foca_core_support::counting::Counting;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

/// Compare foca-core with the published foca crate and print Markdown tables
#[derive(Parser)]
struct Options {
    /// Update this document in place, between markers such as `<!-- times begin -->`
    #[arg(long)]
    write: Option<PathBuf>,
    /// Run only this section (repeatable)
    #[arg(long, value_enum)]
    only: Vec<Section>,
    /// Run only workloads whose name contains this string, such as `Ping`, `gossip` or `restore`
    #[arg(long, default_value = "", conflicts_with = "write")]
    rows: String,
    /// How long to measure
    #[arg(long, value_enum, default_value = "full")]
    effort: Effort,
    /// Internal: run the workloads of one implementation under valgrind
    #[arg(long, value_enum, hide = true)]
    count_instructions: Option<Implementation>,
}

fn main() -> ExitCode {
    let options = Options::parse();
    if let Some(implementation) = options.count_instructions {
        run_counted(implementation, &Rows::named(&options.rows));
        return ExitCode::SUCCESS;
    }
    match run(&options) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

fn run(options: &Options) -> Result<(), String> {
    let is_wanted = |section: &&Section| options.only.is_empty() || options.only.contains(section);
    let sections: Vec<_> = Section::value_variants().iter().filter(is_wanted).collect();
    if let Some(path) = &options.write {
        // Fail early, because measuring takes minutes.
        let document = read(path)?;
        for section in &sections {
            insert(&document, **section, "")?;
        }
        if sections.contains(&&Section::Instructions) && !valgrind_works() {
            return Err("--write needs valgrind, or --only with other sections".to_owned());
        }
    }
    let mut result = Ok(());
    for section in sections {
        let text = match section.measure(options.effort, &Rows::named(&options.rows)) {
            Ok(text) => text,
            Err(error) => {
                result = Err(error);
                continue;
            }
        };
        println!("{text}\n");
        if let Some(path) = &options.write {
            let document = insert(&read(path)?, *section, &text)?;
            std::fs::write(path, document)
                .map_err(|error| format!("{}: {error}", path.display()))?;
        }
    }
    result
}

fn read(path: &PathBuf) -> Result<String, String> {
    std::fs::read_to_string(path).map_err(|error| format!("{}: {error}", path.display()))
}
