//! Shell completion scripts and manual pages.

use std::fs;
use std::process::Command;

use crate::harness::{TIMEOUT, command, directory, has_tool, run_to_completion};

/// Completes the last argument with the function that the script in `$0` registers.
const COMPLETE: &str = r#"
source "$0"
function=$(complete -p foca-agent | sed 's/.*-F \([^ ]*\).*/\1/')
COMP_WORDS=("$@") COMP_CWORD=$(($# - 1))
"$function" "$1" "${COMP_WORDS[COMP_CWORD]}" "${COMP_WORDS[COMP_CWORD - 1]}"
echo "${COMPREPLY[*]}"
"#;

/// Runs a command that must succeed without a warning, and returns its output.
fn stdout(command: Command) -> String {
    let output = run_to_completion(TIMEOUT, command);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && stderr.is_empty(), "{stderr}");
    String::from_utf8(output.stdout).expect("UTF-8")
}

#[test]
fn every_shell_completes_the_options_of_subcommands() {
    for shell in ["bash", "elvish", "fish", "powershell", "zsh"] {
        let script = stdout(command(&["completions", shell]));
        for option in ["secret-file", "retain-left", "dry-run", "follow", "plain"] {
            assert!(script.contains(option), "{shell} lacks {option}");
        }
    }
    let unknown = run_to_completion(TIMEOUT, command(&["completions", "csh"]));
    assert_eq!(unknown.status.code(), Some(2));
}

#[test]
fn bash_completes_commands_options_and_values() {
    if !has_tool("bash", &["bash", "-c", "type compgen"]) {
        return;
    }
    let script = directory("completions").join("foca-agent.bash");
    fs::write(&script, stdout(command(&["completions", "bash"]))).expect("a file");
    for (line, expected) in [
        ("foca-agent mem", "members"),
        ("foca-agent run --secr", "--secret-file"),
        ("foca-agent run --profile l", "lan local"),
        ("foca-agent query load --dry", "--dry-run"),
        ("foca-agent completions z", "zsh"),
    ] {
        let mut bash = Command::new("bash");
        bash.args(["-c", COMPLETE]).arg(&script);
        bash.args(line.split(' '));
        assert_eq!(stdout(bash).trim_end(), expected, "{line}");
    }
}

#[test]
fn man_pages_list_every_command_and_option() {
    if !has_tool("groff", &["groff", "--version"]) {
        return;
    }
    let pages = directory("man").join("man1");
    stdout(command(&["man", pages.to_str().expect("UTF-8")]));
    let render = |page: &str| {
        let mut groff = Command::new("groff");
        // Plain text without hyphenation, and with warnings.
        groff.args(["-man", "-Tascii", "-P-cbou", "-rHY=0", "-ww"]);
        groff.arg(pages.join(format!("{page}.1")));
        stdout(groff)
    };
    let overview = render("foca-agent");
    assert!(render("foca-agent-run").contains("foca-agent-run - Run the agent"));
    let help = stdout(command(&["--help"]));
    let names: Vec<&str> = help
        .lines()
        .skip_while(|line| *line != "Commands:")
        .take_while(|line| !line.is_empty())
        .filter_map(|line| line.strip_prefix("  ")?.split(' ').next())
        .filter(|name| !["", "help"].contains(name))
        .collect();
    assert!(names.contains(&"run"), "{help}");
    for name in names {
        let title = format!("foca-agent-{name}");
        assert!(overview.contains(&format!("{title}(1)")), "{overview}");
        let page = render(&title);
        let help = stdout(command(&[name, "--help"]));
        let words = help.split(|c: char| !c.is_ascii_alphanumeric() && c != '-');
        for option in words.filter(|word| word.starts_with("--")) {
            assert!(page.contains(option), "{title} lacks {option}");
        }
    }
}

#[test]
fn unwritable_man_directory_is_an_error() {
    let output = run_to_completion(TIMEOUT, command(&["man", "/dev/null/man1"]));
    let error = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1));
    assert!(error.contains("cannot write man pages to"), "{error}");
}
