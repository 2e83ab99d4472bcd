//! The TOML config file. Its keys are translated into command-line arguments, so that clap
//! validates the file just as it validates the command line. A new option is thus declared only
//! once.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command, value_parser};
use foca_agent_os::error::Failure;
use foca_runtime_tokio::read_text_file;
use toml::Spanned;
use toml::de::{DeString, DeTable, DeValue};

use crate::options::effective_settings::{self as settings, BIND, HANDLER, TAG};

/// Size limit of a config file.
const CONFIG_FILE_BYTES_MAX: u64 = 64 * 1_024;

/// Options that are only valid on the command line.
const COMMAND_LINE_ONLY: [&str; 3] = ["config", "check", "help"];

/// Option names that are rejected under `[tag]`, because they are more likely misplaced options
/// than tags. Option names that contain a hyphen are rejected there too.
const NOT_TAGS: [&str; 3] = [BIND, "announce", "plaintext"];

/// Option names that are also common tag keys. Using one as a key under `[tag]` causes no warning.
const CUSTOMARY_TAGS: [&str; 3] = ["http", "name", "state"];

/// Keys that cause a warning under `[tag]`, because their value is probably the cluster's secret.
const SECRET_KEYS: [&str; 2] = ["secret", "foca-secret"];

/// Values such as `off` that seem to disable an option but, if the option takes a path, are read as
/// a file name.
const DISABLING: [&str; 4] = ["false", "no", "none", "off"];

type Key<'a> = Spanned<DeString<'a>>;
type Value<'a> = Spanned<DeValue<'a>>;

/// A parsed config file.
#[derive(Clone, Debug)]
pub(crate) struct ConfigFile {
    pub(crate) path: PathBuf,
    /// The file's settings as command-line arguments, except those that the command line overrides.
    pub(crate) arguments: Vec<OsString>,
    /// Warnings about settings that are valid but probably mistakes.
    pub(crate) warnings: Vec<String>,
    /// The tags of a TOML table, as `KEY=VALUE`.
    pub(crate) table_tags: Vec<String>,
}

impl ConfigFile {
    /// If `failure` is about an invalid address from this config file, adds the file's path and the
    /// config key to its message.
    pub(crate) fn locate(&self, mut failure: Failure) -> Failure {
        if let Failure::BadAddress {
            argument: option,
            text,
            problem,
        } = &mut failure
        {
            let name = option.split_once("--").map_or(BIND, |(_, name)| name);
            let alias = match name {
                "announce" => "join",
                "identity" => "advertise",
                name => name,
            };
            let is_here = |name: &&str| self.arguments.contains(&argument(name, text).into());
            if let Some(name) = [name, alias].into_iter().find(is_here) {
                *problem += &format!("; correct {name} in {}", self.path.display());
            }
        }
        failure
    }
}

/// A config file error or warning, with the byte offset that it refers to.
struct Diagnostic {
    start: usize,
    problem: String,
}

impl Diagnostic {
    fn new(start: usize, problem: impl Into<String>) -> Self {
        let problem = problem.into();
        Self { start, problem }
    }

    fn describe(&self, path: &Path, text: &str) -> String {
        let (line, column) = line_and_column(text, self.start);
        let path = path.display();
        format!("{path}, line {line}, column {column}: {}", self.problem)
    }
}

/// Reads a config file. `given` holds the `run` arguments from the command line, which override the
/// file. `command` is the clap definition that validates each key.
pub(crate) fn read(
    path: &Path,
    given: &ArgMatches,
    command: &Command,
) -> Result<ConfigFile, String> {
    let text = read_text_file(path, CONFIG_FILE_BYTES_MAX)
        .map_err(|error| format!("{}: {error}", path.display()))?;
    parse(path, &text, given, command)
}

fn parse(
    path: &Path,
    text: &str,
    given: &ArgMatches,
    command: &Command,
) -> Result<ConfigFile, String> {
    // The parser keeps CR LF in multi-line strings, where a shell takes CR for part of a word.
    let text = &text.replace("\r\n", "\n");
    let describe = |diagnostic: Diagnostic| diagnostic.describe(path, text);
    let root = DeTable::parse(text).map_err(|error| {
        let start = error.span().map_or(0, |span| span.start);
        let hint = hint(text, start).map_or_else(String::new, |hint| format!(": {hint}"));
        describe(Diagnostic::new(start, format!("{}{hint}", error.message())))
    })?;
    let mut parser = Parser {
        text,
        root: root.get_ref(),
        command,
        given,
        warnings: Vec::new(),
        table_tags: Vec::new(),
    };
    let arguments = parser.arguments().map_err(describe)?;
    Ok(ConfigFile {
        path: path.to_owned(),
        arguments,
        warnings: parser.warnings.into_iter().map(describe).collect(),
        table_tags: parser.table_tags,
    })
}

/// Returns a hint at the cause of the TOML syntax error at byte offset `start`, for common mistakes
/// that the parser's own message does not explain.
fn hint(text: &str, start: usize) -> Option<&'static str> {
    let before = text.get(..start)?;
    let from = before.rfind('\n').map_or(0, |end| end + 1);
    let line = text[from..].lines().next()?;
    if line.contains(|char: char| char.is_whitespace() && !char.is_ascii()) {
        return Some("this line has a no-break space");
    }
    let (_, value) = line.split_once('=')?;
    let is_bare = !value.trim_start().starts_with(['"', '\'', '[', '{']);
    (is_bare && start > from).then_some("strings must be quoted")
}

/// A translator from the keys of a TOML config file to command-line arguments.
struct Parser<'a> {
    text: &'a str,
    root: &'a DeTable<'a>,
    command: &'a Command,
    given: &'a ArgMatches,
    warnings: Vec<Diagnostic>,
    table_tags: Vec<String>,
}

impl<'a> Parser<'a> {
    fn arguments(&mut self) -> Result<Vec<OsString>, Diagnostic> {
        let mut entries: Vec<_> = self.root.iter().collect();
        entries.sort_by_key(|(key, _)| key.span().start);
        let mut seen = BTreeMap::new();
        let mut arguments = Vec::new();
        for (key, value) in entries {
            let name = normalize(key.get_ref());
            let diagnostic = |problem| Diagnostic::new(key.span().start, problem);
            if COMMAND_LINE_ONLY.contains(&&*name) {
                return Err(diagnostic(format!(
                    "{name} is only valid on the command line"
                )));
            }
            let Some(option) = self.option(&name) else {
                return Err(diagnostic(self.unknown_key(&name, value)));
            };
            if let Some(earlier) = seen.insert(option.get_id(), name.clone()) {
                return Err(diagnostic(if earlier == name {
                    format!("duplicate key {name}")
                } else {
                    format!("{name} and {earlier} are the same option: remove one")
                }));
            }
            let mut values = self.values(&name, option, key, value)?;
            self.validate(&name, &values).map_err(diagnostic)?;
            self.remove_overridden(&name, option, key, &mut values);
            arguments.extend(values.iter().map(|value| argument(&name, value).into()));
        }
        Ok(arguments)
    }

    fn options(&self) -> impl Iterator<Item = &'a Arg> + use<'a> {
        let run = self.command.find_subcommand("run");
        run.into_iter().flat_map(Command::get_arguments)
    }

    fn option(&self, name: &str) -> Option<&'a Arg> {
        self.options()
            .find(|option| settings::keys(option).any(|key| key == name))
    }

    /// Returns the top-level option whose name matches `key`, a key inside a table, ignoring case,
    /// hyphens and underscores.
    fn misplaced_option(&self, key: &Key<'_>) -> Option<&'a str> {
        let letters = normalize(key.get_ref()).replace('-', "");
        let names = self.options().flat_map(settings::keys);
        names
            .filter(|name| !COMMAND_LINE_ONLY.contains(name))
            .find(|name| name.replace('-', "") == letters)
    }

    fn unknown_key(&self, name: &str, value: &Value<'_>) -> String {
        if let Some(option) = settings::option_for_term(name) {
            return format!("unknown key {name}: did you mean {option}?");
        }

        let line = ["foca-agent", "run", &format!("--{name}=")];
        let error = self.command.clone().try_get_matches_from(line).err();
        let similar = error
            .as_ref()
            .and_then(|error| error.get(ContextKind::SuggestedArg));
        let remedy = match similar {
            _ if name == "handlers" => "did you mean [[handler]]?".to_owned(),
            _ if value.get_ref().is_table() => {
                format!(
                    "remove [{name}], because options belong at the top level and tags in [tag]"
                )
            }
            _ if name.starts_with(BIND) => format!("did you mean {BIND}?"),
            Some(ContextValue::String(option)) => {
                format!("did you mean {}?", option.trim_start_matches('-'))
            }
            _ => "`foca-agent run --help` lists the options".to_owned(),
        };
        format!("unknown key {name}: {remedy}")
    }

    /// Converts the value of a top-level key into command-line values.
    fn values(
        &mut self,
        name: &str,
        option: &Arg,
        key: &Key<'_>,
        value: &Value<'_>,
    ) -> Result<Vec<String>, Diagnostic> {
        if let (TAG, DeValue::Table(table)) = (name, value.get_ref()) {
            // An option appended to the file becomes a tag by accident only below a `[tag]` header,
            // not after an inline table.
            let before = self.text.get(..key.span().start).unwrap_or_default();
            let is_section = before.trim_end_matches([' ', '\t']).ends_with('[');
            let tags = table
                .iter()
                .map(|(key, value)| self.tag(key, value, is_section));
            self.table_tags = tags.collect::<Result<_, _>>()?;
            return Ok(self.table_tags.clone());
        }
        let items = match value.get_ref().as_array() {
            Some(items) => &items[..],
            None => std::slice::from_ref(value),
        };
        let values = items.iter().map(|item| match item.get_ref().as_table() {
            Some(table) if name == HANDLER => self.handler(table),
            _ => self.option_value(name, option, item),
        });
        values.collect()
    }

    fn option_value(
        &mut self,
        name: &str,
        option: &Arg,
        value: &Value<'_>,
    ) -> Result<String, Diagnostic> {
        let is_path = option.get_value_parser().type_id() == value_parser!(PathBuf).type_id();
        let disable = match name {
            "control" => "write control = \"none\" to disable it",
            _ => "remove the key to leave it unset",
        };

        let start = value.span().start;
        let Some(text) = self.scalar(value) else {
            let problem = match name {
                "tags" => "tags must be a file path; for inline tags use [tag]".to_owned(),
                TAG => "tag must be a single table: write [tag], not [[tag]]".to_owned(),
                _ => format!("{name} cannot be a table or a nested list: write {name} = \"...\""),
            };
            return Err(Diagnostic::new(start, problem));
        };

        if value.get_ref().is_bool() || (is_path && !value.get_ref().is_str()) {
            let kind = if is_path { "a path" } else { "a string" };
            let problem = format!("{name} must be {kind} in quotes, not {text}; {disable}");
            return Err(Diagnostic::new(start, problem));
        }
        if name == BIND && text.starts_with('-') {
            return Err(Diagnostic::new(
                start,
                "bind must be IP:PORT or IP, such as \"0.0.0.0:7946\"",
            ));
        }

        // It is a valid file name, but was probably meant to turn the option off.
        if is_path && DISABLING.contains(&&*text) && (name, &*text) != ("control", "none") {
            let problem = format!("{name} names a file called {text:?}; {disable}");
            self.warnings.push(Diagnostic::new(start, problem));
        }
        Ok(text)
    }

    fn tag(
        &mut self,
        key: &Key<'_>,
        value: &Value<'_>,
        is_section: bool,
    ) -> Result<String, Diagnostic> {
        let name = key.get_ref();
        let diagnostic = |problem| Diagnostic::new(key.span().start, problem);
        let text = self.scalar(value);

        // In TOML, an option that is appended to the file ends up in its last table.
        if is_section && let Some(option) = self.misplaced_option(key) {
            let misplaced = diagnostic(format!(
                "{name} is below [tag], which makes it a tag: move the option above the first \
                 table, or write tags as tag = {{ {name} = \"...\" }}"
            ));
            let is_set = self
                .root
                .keys()
                .any(|key| normalize(key.get_ref()) == option);
            if option.contains('-') || text.is_none() || (NOT_TAGS.contains(&option) && !is_set) {
                return Err(misplaced);
            }
            let is_file = |text: &String| text.starts_with('/') || text.ends_with(".json");
            let is_state_file = option == "state" && text.as_ref().is_some_and(is_file);
            if !is_set && (is_state_file || !CUSTOMARY_TAGS.contains(&option)) {
                self.warnings.push(misplaced);
            }
        }

        if is_section && SECRET_KEYS.contains(&&*normalize(name)) {
            self.warnings.push(diagnostic(format!(
                "{name} is below [tag], so every member and the HTTP routes can read it: if it is \
                 the cluster's secret, rotate it and use secret-file; otherwise write tags as \
                 tag = {{ {name} = \"...\" }}"
            )));
        }

        match text {
            _ if name.contains('=') => Err(diagnostic(format!(
                "the tag key {name:?} cannot contain `=`"
            ))),
            Some(text) => Ok(format!("{name}={text}")),
            None => Err(diagnostic(format!(
                "the tag {name} must be a string: join a list with commas, and quote a key with dots"
            ))),
        }
    }

    /// Encodes a `[[handler]]` table as JSON, so that it fits one `--handler` argument.
    fn handler(&self, table: &DeTable<'_>) -> Result<String, Diagnostic> {
        let mut fields = serde_json::Map::new();
        for (key, value) in table {
            let name = key.get_ref();
            let diagnostic = |problem| Diagnostic::new(key.span().start, problem);
            if self.misplaced_option(key).is_some() {
                return Err(diagnostic(format!(
                    "{name} is inside a handler: move the option above the first table"
                )));
            }
            let field: Option<serde_json::Value> = match value.get_ref().as_array() {
                Some(items) => items.iter().map(|item| self.scalar(item)).collect(),
                None => self.scalar(value).map(Into::into),
            };
            let field = field.ok_or_else(|| {
                diagnostic(format!(
                    "{name} of a handler must be a string or a list of strings, as in where = [\"role=web\"]"
                ))
            })?;
            fields.insert(name.to_string(), field);
        }
        Ok(serde_json::Value::from(fields).to_string())
    }

    /// Returns a TOML scalar as it was written, without quotes, or `None` for a list or a table.
    fn scalar(&self, value: &Value<'_>) -> Option<String> {
        match value.get_ref() {
            DeValue::String(text) => Some(text.to_string()),
            DeValue::Array(_) | DeValue::Table(_) => None,
            DeValue::Integer(_)
            | DeValue::Float(_)
            | DeValue::Boolean(_)
            | DeValue::Datetime(_) => self.text.get(value.span()).map(str::to_owned),
        }
    }

    /// Validates the values of one config key by parsing them as a command line.
    fn validate(&self, name: &str, values: &[String]) -> Result<(), String> {
        let line = ["foca-agent", "run"].map(str::to_owned).into_iter();
        let line = line.chain(values.iter().map(|value| argument(name, value)));
        match self.command.clone().try_get_matches_from(line) {
            Ok(_) => Ok(()),
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::ArgumentConflict | ErrorKind::UnknownArgument
                ) =>
            {
                let hint = if name == "tags" {
                    "; for inline tags use [tag]"
                } else {
                    ""
                };
                Err(format!("{name} takes one value, not a list{hint}"))
            }
            Err(error) => Err(clap_error_line(&error)),
        }
    }

    fn remove_overridden(
        &mut self,
        name: &str,
        option: &Arg,
        key: &Key<'_>,
        values: &mut Vec<String>,
    ) {
        let id = option.get_id().as_str();
        if name == TAG {
            let tags = self.given.get_many::<(String, String)>(TAG);
            let given: BTreeSet<&str> = tags.into_iter().flatten().map(|(key, _)| &**key).collect();
            values.retain(|tag| {
                !tag.split_once('=')
                    .is_some_and(|(key, _)| given.contains(key.trim()))
            });
        } else if self.given.value_source(id) == Some(ValueSource::CommandLine)
            || (name == BIND && self.given.contains_id(BIND))
        {
            // A service unit may pass `--name` without the operator being aware of it.
            if name == "name"
                && let Some(given) = self.given.get_one::<String>(id)
                && values.iter().any(|value| value.trim() != given)
            {
                let problem = format!("name is overridden by --name {given}: remove one of them");
                self.warnings
                    .push(Diagnostic::new(key.span().start, problem));
            }
            if name == HANDLER && !values.is_empty() {
                let problem = "--handler replaces every handler of this file: to run both, move \
                               it into the file";
                self.warnings
                    .push(Diagnostic::new(key.span().start, problem));
            }
            values.clear();
        }
    }
}

/// Converts a config key to the spelling of its option: lowercase, with hyphens.
fn normalize(key: &str) -> String {
    key.to_lowercase().replace('_', "-")
}

fn argument(name: &str, value: &str) -> String {
    match name {
        BIND => value.to_owned(),
        _ => format!("--{name}={value}"),
    }
}

/// Returns the long name of the required option that `error` reports as missing, if any.
pub(crate) fn missing_option(error: &clap::Error) -> Option<&str> {
    let (ErrorKind::MissingRequiredArgument, Some(ContextValue::Strings(missing))) =
        (error.kind(), error.get(ContextKind::InvalidArg))
    else {
        return None;
    };
    missing.first()?.strip_prefix("--")?.split(' ').next()
}

/// Rewords clap's error about a missing argument as a key missing from the config file at `path`.
/// Returns `None` for any other error.
pub(crate) fn missing_key(path: &Path, error: &clap::Error, quorum_advice: &str) -> Option<String> {
    let name = missing_option(error)?;
    if name == "quorum" {
        return Some(format!(
            "{}: quorum is missing: add quorum = N above the first table, where N is \
             {quorum_advice}",
            path.display()
        ));
    }
    Some(describe_missing(path, name, "..."))
}

/// Returns the error message for a required key that is missing from the config file at `path`.
pub(crate) fn describe_missing(path: &Path, name: &str, example: &str) -> String {
    let path = path.display();
    format!("{path}: {name} is missing: add {name} = \"{example}\" above the first table")
}

/// Returns the message of a clap error on one line, without the usage text.
pub(crate) fn clap_error_line(error: &clap::Error) -> String {
    let text = error.to_string();
    let text = text.strip_prefix("error: ").unwrap_or(&text);
    let lines = text
        .lines()
        .map(str::trim)
        .take_while(|line| !line.is_empty());
    lines.collect::<Vec<_>>().join(" ")
}

/// Returns the 1-based line and column of a byte offset.
fn line_and_column(text: &str, start: usize) -> (usize, usize) {
    let before = text.get(..start).unwrap_or(text);
    let line = before.rsplit('\n').next().unwrap_or_default();
    let column = line.trim_start_matches('\u{feff}').chars().count() + 1;
    (before.matches('\n').count() + 1, column)
}

#[cfg(test)]
mod tests {
    use foca_agent_support::test_input::Generator;

    use super::*;
    use crate::options::effective_settings::Settings;
    use crate::options::parse::{QUORUM_ADVICE, lenient};
    use crate::tags::Tags;

    /// Parses a config file with the given `run` arguments. Errors start with `LINE:COLUMN`.
    fn load(text: &str, line: &[&str]) -> Result<ConfigFile, String> {
        let line = ["foca-agent", "run"].iter().chain(line);
        let command = lenient(QUORUM_ADVICE);
        let given = command.clone().try_get_matches_from(line).expect("valid");
        let given = given.subcommand_matches("run").expect("the run command");
        parse(Path::new("c"), text, given, &command).map_err(|error| {
            error
                .replacen("c, line ", "", 1)
                .replacen(", column ", ":", 1)
        })
    }

    fn read(text: &str, line: &[&str]) -> Result<Vec<String>, String> {
        let arguments = load(text, line)?.arguments.into_iter();
        Ok(arguments
            .map(|argument| argument.into_string().expect("UTF-8"))
            .collect())
    }

    #[test]
    fn keys_become_arguments_in_their_order() {
        let text = "\u{feff}# ours\r\nbind = '0.0.0.0:1'\r\nannounce = ['a:1', \"b:2\"]\r\nSecret_File = '/x'\r\n\
                    cluster = 007-east\r\n";
        assert_eq!(
            read(text, &[]).expect_err("no number"),
            "5:11: invalid date, expected month: strings must be quoted"
        );
        let text = text.replace("007-east", "1979-05-27").replace("\r\n", "\n")
            + "[tag]\nrole = 'web'\nrack = 7\n";
        let expected = [
            "0.0.0.0:1",
            "--announce=a:1",
            "--announce=b:2",
            "--secret-file=/x",
            "--cluster=1979-05-27",
            "--tag=rack=7",
            "--tag=role=web",
        ];
        assert_eq!(read(&text, &[]).expect("valid"), expected);
        let line = ["0.0.0.0:2", "-a", "c:3", "--tag", "role=db", "--cluster=x"];
        let left = ["--secret-file=/x", "--tag=rack=7"];
        assert_eq!(read(&text, &line).expect("valid"), left);
    }

    #[test]
    fn aliases_are_the_same_option() {
        let text = "bind = '::'\njoin = ['a']\nadvertise = 'eth0'";
        let expected = ["::", "--join=a", "--advertise=eth0"];
        assert_eq!(read(text, &[]).expect("valid"), expected);
        let line = ["--bind", "::1", "-a", "b", "--identity", "eth1"];
        assert_eq!(read(text, &line), Ok(Vec::new()));
        let error = read("announce = 'a'\njoin = 'b'", &[]).expect_err("a duplicate");
        assert_eq!(
            error,
            "2:1: join and announce are the same option: remove one"
        );
        let tags = load("[tag]\njoin = 'a'\nadvertise = 'b'", &[]).expect("valid tags");
        assert_eq!((tags.arguments.len(), tags.warnings.len()), (2, 2));
    }

    #[test]
    fn errors_have_a_position_and_a_cause() {
        let cases = [
            (
                "\nbind\u{a0}= '1'",
                "2:5: invalid unquoted key, expected letters, numbers, `-`, `_`: this line has a no-break space",
            ),
            ("a", "1:2: key with no value, expected `=`"),
            (
                "\n secretfile = 'x'",
                "2:2: unknown key secretfile: did you mean secret-file?",
            ),
            (
                "profile = 'moon'",
                "1:1: invalid value 'moon' for '--profile <PROFILE>' [possible values: lan, wan, local, fast]",
            ),
            (
                "cluster = ['a', 'b']",
                "1:1: cluster takes one value, not a list",
            ),
            (
                "cluster = { a = 'b' }",
                "1:11: cluster cannot be a table or a nested list: write cluster = \"...\"",
            ),
            (
                "config = 'x'",
                "1:1: config is only valid on the command line",
            ),
            ("tags = 'x'\nTags = 'x'", "2:1: duplicate key tags"),
            (
                "tag = 'x'",
                "1:1: invalid value 'x' for '--tag <KEY=VALUE>': \"x\" is not KEY=VALUE",
            ),
            ("help = true", "1:1: help is only valid on the command line"),
            ("bind = ['a', 'b']", "1:1: bind takes one value, not a list"),
        ];
        let found = cases.map(|(text, _)| (text, read(text, &[]).expect_err(text)));
        assert_eq!(
            found,
            cases.map(|(text, diagnostic)| (text, diagnostic.to_owned()))
        );
    }
    #[test]
    fn files_in_the_documentation_are_valid() {
        let pages = [
            include_str!("../../../../docs/AGENT.md"),
            include_str!("../../../../docs/DEPLOYING.md"),
        ];
        for page in pages {
            let (_, rest) = page.split_once("```toml\n").expect("an example");
            let (file, _) = rest.split_once("```").expect("a closing fence");
            let arguments = read(file, &[]).expect(file);
            assert!(arguments.len() > 5, "{arguments:?}");
        }
    }

    #[test]
    fn ambiguous_keys_are_errors_with_a_remedy() {
        for (text, expected) in [
            (
                "[tag]\na = 1\nsecret-file = 'key'",
                "3:1: secret-file is below [tag]",
            ),
            (
                "[ \"Tag\" ]\nSecret_File = 'key'",
                "move the option above the first table",
            ),
            ("[tag]\nannounce = 'a:1'", "announce is below [tag]"),
            (
                "[[handler]]\nrun = 'x'\nstate = 's'",
                "3:1: state is inside a handler",
            ),
            (
                "state = false",
                "state must be a path in quotes, not false; remove the key",
            ),
            ("members-json = 0", "members-json must be a path in quotes"),
            ("control = false", "write control = \"none\""),
            ("cluster = false", "cluster must be a string in quotes"),
            (
                "[tags]\na = 1",
                "tags must be a file path; for inline tags use [tag]",
            ),
            ("tags = ['a=1', 'b=2']", "for inline tags use [tag]"),
            ("[[tag]]\na = 1", "write [tag], not [[tag]]"),
            ("[[handlers]]\nrun = 'x'", "did you mean [[handler]]?"),
            ("[agent]\nbind = 'x'", "remove [agent]"),
            ("bind_addr = 'x'", "did you mean bind?"),
            ("zone = []", "unknown key zone"),
            ("bind = '--check'", "bind must be IP:PORT"),
            ("[tag]\na.b = 1", "quote a key with dots"),
            ("[tag]\n'a=b' = 1", "cannot contain `=`"),
            ("[tag]\nname = 'a b'", "sets the member's name"),
            (
                "[[handler]]\nwhere = { a = 1 }",
                "where of a handler must be",
            ),
        ] {
            let error = read(text, &[]).expect_err(text);
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn plausible_settings_load_and_doubtful_ones_warn() {
        for (text, warnings) in [
            (
                "[tag]\nhttp = '10.0.0.1:80'\nstate = 'ca'\nname = 'a'\nssd = true",
                0,
            ),
            ("tag = { secret-file = 'x', cluster = 'y' }", 0),
            ("tag.announce = 'x'", 0),
            ("cluster = 'a'\n[tag]\ncluster = 'a'", 0),
            ("control = 'none'\nretain-left = 60\nname = 'host'", 0),
            ("[tag]\ncluster = 'a'\nstate = '/var/state'", 2),
            ("[tag]\nrole = 'db'\nelection = 'cron'\nquorum = 2", 2),
            ("state = 'none'", 1),
            ("name = 'db1'", 1),
        ] {
            let file = load(text, &["--name", "host"]).expect(text);
            assert_eq!(file.warnings.len(), warnings, "{text}: {:?}", file.warnings);
        }
    }

    #[test]
    fn secret_below_tag_causes_a_warning_without_its_value() {
        for key in ["secret", "Secret", "FOCA_SECRET"] {
            let file = load(&format!("[tag]\n{key} = 'hunter2'"), &[]).expect(key);
            let [warning] = &file.warnings[..] else {
                panic!("{key}: {:?}", file.warnings);
            };
            assert!(warning.contains("rotate") && !warning.contains("hunter2"));
        }
        let inline = load("tag = { secret = 'no' }", &[]).expect("valid");
        assert_eq!(inline.warnings, [""; 0]);
    }

    #[cfg(unix)]
    #[test]
    fn replaced_handlers_cause_a_warning() {
        let warnings = |text, line| load(text, line).expect(text).warnings;
        let (text, line) = ("[[handler]]\nrun = 'a'", ["--handler", "b"]);
        assert!(
            warnings(text, &line)
                .concat()
                .contains("--handler replaces")
        );
        assert_eq!(warnings(text, &[]), [""; 0]);
        assert_eq!(warnings("handler = []", &line), [""; 0]);
    }

    #[test]
    fn printed_settings_round_trip_and_corrupt_files_do_not_panic() {
        let command = lenient(QUORUM_ADVICE);
        let run = command.find_subcommand("run").unwrap();
        for seed in 0..40 {
            let mut random = Generator::new(seed);
            let tags: Tags = ["secret-file", "state"]
                .map(|key| (key.to_owned(), random.value()))
                .into();
            let mut expected = vec![
                format!("--cluster=c{}", random.value()),
                "--log=text".to_owned(),
                "--profile=lan".to_owned(),
            ];
            let matches = run.clone().get_matches_from(["run", &expected[0]]);
            let text = Settings::from_matches(run, &matches).to_toml(&tags);
            expected.extend(
                tags.iter()
                    .map(|(key, value)| format!("--tag={key}={value}")),
            );
            expected.push("--transport=udp".to_owned());
            expected.push("auto".to_owned());
            let saved = random.save_and_read(&text);
            let mut arguments = read(&saved, &[]).expect(&saved);
            arguments.sort();
            assert_eq!(arguments, expected, "seed {seed}");
            for _ in 0..5 {
                let corrupt =
                    random.corrupt("state = 's'\n[tag]\né = 1\n[[handler]]\nrun = ['x']\n");
                if let Err(error) = read(&corrupt, &[]) {
                    assert!(error.starts_with(char::is_numeric), "seed {seed}: {error}");
                }
            }
        }
    }

    #[cfg(unix)]
    #[test]
    fn line_endings_do_not_change_a_handler() {
        let text = "[[handler]]\nrun = \"\"\"\ncat >members.tsv\nprintf '\\r'\n\"\"\"\n";
        let expected = [r#"--handler={"run":"cat >members.tsv\nprintf '\r'\n"}"#];
        for text in [text, &text.replace('\n', "\r\n")] {
            assert_eq!(read(text, &[]).expect("valid"), expected);
        }
    }
}
