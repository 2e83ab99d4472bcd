//! Setup of the member files and the state file.

use std::net::SocketAddr;
use std::path::{self, Path, PathBuf};
use std::time::Duration;
use std::{fmt, fs, io};

use foca_agent_os::error::Failure;
use foca_agent_os::tasks::Tasks;
use foca_runtime_tokio::{Handle, NodeId, View};
use tokio::time::sleep;

use crate::options::run_args::AgentOptions;
use crate::persist::atomic_file::AtomicFile;
use crate::persist::backup::{back_up_foreign, read_addresses, report_foreign};
use crate::persist::local_tags::LocalTags;
use crate::persist::members_json;
use crate::persist::snapshot::{self as state, Owner, State};
use crate::persist::writer::{FirstWrite, Kind, Writer, WriterTask};

/// Minimum interval between writes of the `--filename` file, which lists the members' addresses.
const INTERVAL: Duration = Duration::from_millis(100);

/// The configured output files, with their initial contents written.
///
/// They are created before joining the cluster, so that peers never see an agent that then fails to
/// start.
pub struct Files {
    members: Option<(AtomicFile, FirstWrite)>,
    json: Option<(AtomicFile, FirstWrite)>,
    state: Option<AtomicFile>,
    /// Peers from the state file that the node has yet to rejoin. See [`State::pending_peers`].
    pending_peers: Vec<SocketAddr>,
    owner: Owner,
}

impl Files {
    /// Prepares the files that the options name, and fails if one cannot be written.
    pub fn create(
        options: &AgentOptions,
        addr: SocketAddr,
        state: &State,
        owner: Owner,
    ) -> Result<Self, Failure> {
        // Leftovers may take the space that the probes need.
        let paths = [&options.filename, &options.members_json, &options.state];
        let files = paths
            .into_iter()
            .flatten()
            .flat_map(|path| AtomicFile::new(path));
        files.for_each(|file| file.remove_leftovers());

        // A mistake in one path must not empty the files at the others.
        Self::probe(options, state)?;
        member_files(options).for_each(|file| back_up_foreign(&file));

        let [members, json, state_file] = paths.map(Option::as_deref);
        let members = members
            .map(|path| create_member_file(path, read_addresses(path), &format!("{addr}\n")))
            .transpose()?;
        let json = json
            .map(|path| create_member_file(path, members_json::read(path), members_json::EMPTY))
            .transpose()?;
        let state_file = state_file
            .map(|path| write_initial(Kind::State, path, &state.to_json()))
            .transpose()?;

        Ok(Self {
            members,
            json,
            state: state_file,
            pending_peers: state.pending_peers(),
            owner,
        })
    }

    /// Spawns and returns the tasks that keep the files up to date. Also stores the state file's
    /// writer in `tags`, so that a tag change can flush that file.
    pub(crate) fn spawn_writers(
        mut self,
        handle: &Handle,
        tags: &mut LocalTags,
        tasks: &mut Tasks,
    ) -> Vec<WriterTask> {
        let members = self.members.map(|(file, first)| {
            let handle = handle.clone();
            let contents = move || list(&handle.view());
            (Writer::new(Kind::Members, file, INTERVAL, contents), first)
        });
        let json = self.json.map(|(file, first)| {
            let handle = handle.clone();
            let contents = move || members_json::contents(&handle);
            let writer = Writer::new(Kind::Members, file, members_json::INTERVAL, contents);
            (writer, first)
        });
        let state = self.state.map(|file| {
            let handle = handle.clone();
            let tags = tags.clone();
            Writer::new(Kind::State, file, state::INTERVAL, move || {
                let layers = tags.layers();
                let owner = self.owner.with_tags(&layers.configured);
                State::capture(&handle, owner, layers, &mut self.pending_peers).to_json()
            })
        });
        if let Some(state) = &state {
            tasks.spawn(save_after_wait(state.clone(), handle.clone()));
        }
        tags.state.clone_from(&state);

        let state = state.map(|writer| (writer, FirstWrite::Now));
        let writers = [members, json, state].into_iter().flatten();
        writers
            .map(|(writer, first)| WriterTask::spawn(writer, first, handle, tasks))
            .collect()
    }

    /// Reports the errors and warnings of [`create`](Self::create), without changing any file.
    pub(crate) fn check(options: &AgentOptions, state: &State) -> Result<(), Failure> {
        Self::probe(options, state)?;
        member_files(options).for_each(|file| report_foreign(&file));
        Ok(())
    }

    fn probe(options: &AgentOptions, state: &State) -> Result<(), Failure> {
        for (kind, path, contents) in [
            (Kind::Members, &options.filename, members_json::EMPTY),
            (Kind::Members, &options.members_json, members_json::EMPTY),
            (Kind::State, &options.state, &state.to_json()),
        ] {
            let Some(path) = path else { continue };
            open(kind, path)
                .and_then(|file| file.probe(contents))
                .map_err(|error| unwritable(kind, path, error))?;
        }
        Ok(())
    }
}

/// Returns the files of `-f` and `--members-json`, except those that [`Files::probe`] rejects.
fn member_files(options: &AgentOptions) -> impl Iterator<Item = AtomicFile> {
    let paths = [&options.filename, &options.members_json];
    paths
        .into_iter()
        .flatten()
        .flat_map(|path| AtomicFile::new(path))
}

/// Saves the state once no member is expected, because the wait can end without a change of the
/// view.
async fn save_after_wait(state: Writer, handle: Handle) {
    while !handle.diagnostics().expected_members.is_empty() {
        sleep(state::INTERVAL).await;
    }
    // The error is logged, and the writer's task retries.
    let _ = state.flush().await;
}

/// Formats the addresses of all active members, one per line, in numeric order with IPv4 first.
fn list(view: &View<NodeId>) -> String {
    let addrs = view.iter().map(|member| member.id.socket_addr());
    addrs.map(|addr| format!("{addr}\n")).collect()
}

fn open(kind: Kind, path: &Path) -> io::Result<AtomicFile> {
    let file = AtomicFile::new(path)?;
    Ok(match kind {
        Kind::Members => file,
        Kind::State => file.private().durable(),
    })
}

/// Writes `initial` to a member file, unless it has the `previous` list of an earlier run.
fn create_member_file(
    path: &Path,
    previous: Option<String>,
    initial: &str,
) -> Result<(AtomicFile, FirstWrite), Failure> {
    let previous = previous.filter(|list| !list.trim().is_empty() && list != members_json::EMPTY);
    // Only writing the list again proves that the file can be replaced.
    if let Some(list) = previous
        && let Ok(file) = write_initial(Kind::Members, path, &list)
    {
        return Ok((file, FirstWrite::WhenReady));
    }
    let file = write_initial(Kind::Members, path, initial)?;
    Ok((file, FirstWrite::Now))
}

fn write_initial(kind: Kind, path: &Path, contents: &str) -> Result<AtomicFile, Failure> {
    let written = open(kind, path).and_then(|file| {
        file.replace(contents)?;
        Ok(file)
    });
    written.map_err(|error| unwritable(kind, path, error))
}

fn unwritable(kind: Kind, path: &Path, problem: impl fmt::Display) -> Failure {
    Failure::File(format!("cannot write the {kind} {path:?}: {problem}"))
}

/// Fails if the path of an output file is also given to another option.
pub(crate) fn check_distinct_paths(options: &AgentOptions) -> Result<(), Failure> {
    let written = [
        ("--members-json", Kind::Members, &options.members_json),
        ("--state", Kind::State, &options.state),
        ("-f/--filename", Kind::Members, &options.filename),
    ];
    let all = options
        .input_paths()
        .into_iter()
        .chain(options.output_paths());
    let paths: Vec<PathBuf> = all.flatten().map(|path| canonical_path(path)).collect();
    for (option, kind, path) in written {
        let Some(path) = path else { continue };
        // One match is the file itself.
        if paths
            .iter()
            .filter(|other| **other == canonical_path(path))
            .count()
            > 1
        {
            let problem = format!("{option} needs a file of its own");
            return Err(unwritable(kind, path, problem));
        }
    }
    Ok(())
}

/// Returns a canonical path, even if the file does not exist yet.
fn canonical_path(path: &Path) -> PathBuf {
    match fs::canonicalize(path) {
        Ok(found) => return found,
        // A dangling link: the file will be created at its target.
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            if let Ok(target) = fs::read_link(path) {
                return canonical_path(&path.with_file_name("").join(target));
            }
        }
        Err(_) => {}
    }
    let absolute = path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let directory = absolute
        .parent()
        .and_then(|parent| fs::canonicalize(parent).ok());
    match (directory, absolute.file_name()) {
        (Some(directory), Some(name)) => directory.join(name),
        _ => absolute,
    }
}

#[cfg(all(test, unix))]
mod tests {

    use foca_agent_support::alone;
    use tokio::time::{Instant, sleep};

    use super::*;
    use crate::persist::local_tags::Layers;

    #[test]
    fn addresses_are_sorted_by_number() {
        let addrs = ["[::1]:1", "10.0.0.10:80", "10.0.0.9:443", "10.0.0.9:80"];
        let members = addrs.map(|addr| NodeId::new(addr.parse().expect("an address"), 1));
        assert_eq!(
            list(&View::from_iter(members)),
            "10.0.0.9:80\n10.0.0.9:443\n10.0.0.10:80\n[::1]:1\n"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn state_is_written_every_ten_seconds_at_most() {
        let temporary = tempfile::tempdir().expect("a directory");
        let path = temporary.path().join("state");
        let line = ["foca-agent", "run", "127.0.0.1:0", "--state"].map(Into::into);
        let line = line.into_iter().chain([path.clone().into_os_string()]);
        let options = AgentOptions::parse(line.collect()).expect("valid");
        let handle = alone();
        let addr = handle.identity().socket_addr();
        let files =
            Files::create(&options, addr, &State::default(), Owner::default()).expect("a file");
        let mut tags = LocalTags::new(&handle, Layers::default());
        let mut tasks = Tasks::default();
        let _writers = files.spawn_writers(&handle, &mut tags, &mut tasks);
        let start = Instant::now();
        let mut last = String::new();
        let mut seconds = Vec::new();
        for n in 0..250 {
            let changed = [("n".to_owned(), n.to_string())].into();
            tags.set_overrides(changed).expect("within the size limit");
            sleep(Duration::from_millis(100)).await;
            let text = fs::read_to_string(&path).expect("the file");
            if text != last {
                seconds.push(start.elapsed().as_secs());
                last = text;
            }
        }
        assert_eq!(seconds, [0, 10, 20]);
    }
}
