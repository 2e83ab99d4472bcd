//! The files that follow the members.

use std::net::SocketAddr;
use std::path::{self, Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use foca_runtime_tokio::{Handle, NodeId, View};

use crate::Failure;
use crate::cli::args::MemberOptions;
use crate::persist::atomic_file::ReplacedFile;
use crate::persist::members_json;
use crate::persist::snapshot::{self as state, Owner, State};
use crate::persist::writer::{Keeper, Kind, Writer};
use crate::tags::overrides::OwnTags;

/// Shortest time between two writes of the list of addresses.
const INTERVAL: Duration = Duration::from_millis(100);

/// Files with their first version. An error in it is best found before others know of us.
pub(crate) struct Files {
    members: Option<ReplacedFile>,
    json: Option<ReplacedFile>,
    state: Option<ReplacedFile>,
    /// See [`State::unmet`].
    unmet: Vec<SocketAddr>,
    owner: Owner,
}

impl Files {
    pub(crate) fn begin(
        options: &MemberOptions,
        addr: SocketAddr,
        state: &State,
        owner: Owner,
    ) -> Result<Self, Failure> {
        let alone = format!("{addr}\n");
        let members = options.run.filename.as_deref();
        let members = members.map(|path| first_version(Kind::Members, path, &alone));
        let json = options.members_json.as_deref();
        let json = json.map(|path| first_version(Kind::Members, path, members_json::NOBODY));
        let (text, unmet) = (state.to_json(), state.unmet());
        let state = options.state.as_deref();
        let state = state.map(|path| first_version(Kind::State, path, &text));
        Ok(Self {
            members: members.transpose()?,
            json: json.transpose()?,
            state: state.transpose()?,
            unmet,
            owner,
        })
    }

    /// Keeps the files up to date, and gives `tags` the writer of the state file.
    pub(crate) fn follow(mut self, handle: &Handle, tags: &mut OwnTags) -> Vec<Keeper> {
        let members = self.members.map(|file| {
            let handle = handle.clone();
            Writer::new(Kind::Members, file, INTERVAL, move || list(&handle.view()))
        });
        let json = self.json.map(|file| {
            let handle = handle.clone();
            let contents = move || members_json::contents(&handle);
            Writer::new(Kind::Members, file, members_json::INTERVAL, contents)
        });
        let state = self.state.map(|file| {
            let handle = handle.clone();
            let tags = tags.clone();
            Writer::new(Kind::State, file, state::INTERVAL, move || {
                let layers = tags.layers();
                let owner = self.owner.with_tags(&layers.settings);
                State::of(&handle, owner, layers.by_hand, &mut self.unmet).to_json()
            })
        });
        tags.state.clone_from(&state);
        let writers = [members, json, state].into_iter().flatten();
        writers
            .map(|writer| Keeper::spawn(writer, handle))
            .collect()
    }

    /// Fails if [`begin`](Self::begin) would, but changes no file.
    pub(crate) fn probe(options: &MemberOptions, state: &State) -> Result<(), Failure> {
        let contents = state.to_json();
        for (kind, path) in [
            (Kind::Members, &options.run.filename),
            (Kind::Members, &options.members_json),
            (Kind::State, &options.state),
        ] {
            let Some(path) = path else { continue };
            open(kind, path)
                .and_then(|file| file.probe(&contents))
                .map_err(|error| unwritable(kind, path, error))?;
        }
        Ok(())
    }
}

/// The addresses of all active members, one a line: sorted by number, IPv4 first.
fn list(view: &View<NodeId>) -> String {
    let addrs = view.iter().map(|member| member.id.socket_addr());
    addrs.map(|addr| format!("{addr}\n")).collect()
}

fn open(kind: Kind, path: &Path) -> io::Result<ReplacedFile> {
    let file = ReplacedFile::at(path)?;
    Ok(match kind {
        Kind::Members => file,
        Kind::State => file.private().durable(),
    })
}

fn first_version(kind: Kind, path: &Path, contents: &str) -> Result<ReplacedFile, Failure> {
    let written = open(kind, path).and_then(|file| {
        file.remove_leftovers();
        file.replace(contents)?;
        Ok(file)
    });
    written.map_err(|error| unwritable(kind, path, error))
}

fn unwritable(kind: Kind, path: &Path, error: io::Error) -> Failure {
    let path = path.to_owned();
    match kind {
        Kind::Members => Failure::MemberFile { path, error },
        Kind::State => Failure::StateFile { path, error },
    }
}

/// Refuses to write a file that has another purpose as well.
pub(crate) fn check_apart(options: &MemberOptions) -> Result<(), Failure> {
    let written = [
        ("--members-json", Kind::Members, &options.members_json),
        ("--state", Kind::State, &options.state),
        ("-f/--filename", Kind::Members, &options.run.filename),
    ];
    let read = [&options.config, &options.tags, &options.secret_file];
    let all = written.iter().map(|(.., path)| *path).chain(read);
    let places: Vec<PathBuf> = all.flatten().map(|path| place(path)).collect();
    for (option, kind, path) in written {
        let Some(path) = path else { continue };
        // One of them is the file itself.
        if places.iter().filter(|it| **it == place(path)).count() > 1 {
            let problem = format!("{option} needs a file of its own");
            let error = io::Error::new(io::ErrorKind::InvalidInput, problem);
            return Err(unwritable(kind, path, error));
        }
    }
    Ok(())
}

/// The same for all names of a file.
fn place(path: &Path) -> PathBuf {
    match fs::canonicalize(path) {
        Ok(found) => return found,
        // It will be where its link leads.
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            if let Ok(target) = fs::read_link(path) {
                return place(&path.with_file_name("").join(target));
            }
        }
        Err(_) => {}
    }
    let whole = path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let folder = whole.parent().and_then(|it| fs::canonicalize(it).ok());
    match (folder, whole.file_name()) {
        (Some(folder), Some(name)) => folder.join(name),
        _ => whole,
    }
}

#[cfg(all(test, unix))]
mod tests {
    use std::{env, process};

    use clap::Parser as _;
    use tokio::time::{Instant, sleep};

    use super::*;
    use crate::cli::args::{Action, Arguments};
    use crate::daemon::node::alone;
    use crate::tags::overrides::Layers;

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
        let path = env::temp_dir().join(format!("foca-agent-state-{}", process::id()));
        let line = ["foca-agent", "run", "127.0.0.1:0", "--state"].map(Into::into);
        let line = line.into_iter().chain([path.clone().into_os_string()]);
        let Action::Run(options) = Arguments::try_parse_from(line).expect("valid").action else {
            panic!("not what was asked for");
        };
        let handle = alone();
        let addr = handle.identity().socket_addr();
        let files =
            Files::begin(&options, addr, &State::default(), Owner::default()).expect("a file");
        let mut tags = OwnTags::new(&handle, Layers::default());
        let _keepers = files.follow(&handle, &mut tags);
        let (start, mut last, mut seconds) = (Instant::now(), String::new(), Vec::new());
        for n in 0..250 {
            let changed = [("n".to_owned(), n.to_string())].into();
            tags.set_by_hand(changed).expect("short");
            sleep(Duration::from_millis(100)).await;
            let text = fs::read_to_string(&path).expect("the file");
            if text != last {
                seconds.push(start.elapsed().as_secs());
                last = text;
            }
        }
        assert_eq!(seconds, [0, 10, 20]);
        fs::remove_file(&path).expect("it is ours");
    }
}
