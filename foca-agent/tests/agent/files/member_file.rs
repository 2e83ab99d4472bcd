//! Recovery of the member file from deletion, write errors and bind mounts, and backups of the
//! files that it replaces.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use crate::support::harness::{
    Agent, KillOnDrop, TIMEOUT, command, directory, run_to_completion, wait_until,
};

#[test]
fn file_is_written_when_its_directory_returns() {
    let directory = directory("file");
    let inner = directory.join("inner");
    fs::create_dir(&inner).expect("a directory");
    let a = Agent::start(&inner, "a", "127.0.0.1:0", &["--cluster", "file"]);
    // Retry, because the agent may be creating a file in the directory.
    wait_until(TIMEOUT, "the directory is removed", || {
        fs::remove_dir_all(&inner).ok()
    });

    let seed = a.addr.to_string();
    let b = Agent::start(
        &directory,
        "b",
        "127.0.0.1:0",
        &["--cluster", "file", "-a", &seed],
    );
    b.wait_for_file(&[a.addr, b.addr]);
    a.wait_until(TIMEOUT, "the problem is logged", || {
        let log = a.log();
        log.iter()
            .any(|line| line.contains("ERROR") && line.contains("out of date"))
            .then_some(())
    });

    fs::create_dir(&inner).expect("it was removed");
    a.wait_for_line("the member file is up to date again");
    a.wait_for_file(&[a.addr, b.addr]);
    let problems = a.log().iter().filter(|line| line.contains("ERROR")).count();
    assert_eq!(problems, 1, "{:?}", a.log());
    let names: Vec<_> = fs::read_dir(&inner)
        .expect("the path exists")
        .map(|entry| entry.expect("readable").file_name())
        .collect();
    assert_eq!(names, ["a"]);
}

#[test]
fn removed_or_emptied_file_is_restored() {
    let directory = directory("removed");
    let path = directory.join("a");
    let a = Agent::start(&directory, "a", "127.0.0.1:0", &["--cluster", "removed"]);
    let list = format!("{}\n", a.addr);
    fs::remove_file(&path).expect("the path exists");
    a.wait_until(TIMEOUT, "it is back", || {
        fs::read_to_string(&path).ok().filter(|file| *file == list)
    });
    File::create(&path).expect("a writable file");
    a.wait_for_file(&[a.addr]);
}

#[cfg(target_os = "linux")]
#[test]
fn idle_agent_has_one_thread() {
    let directory = directory("threads");
    let json = directory.join("json");
    let json_path = json.to_str().expect("UTF-8");
    // The control socket and its history are enabled by default, so they are covered too.
    let extra_args = ["--cluster", "threads", "--members-json", json_path];
    let a = Agent::start(&directory, "a", "127.0.0.1:0", &extra_args);
    fs::remove_file(&json).expect("the path exists");
    a.wait_until(TIMEOUT, "the writer thread restores the file", || {
        json.exists().then_some(())
    });
    a.wait_until(TIMEOUT, "only the member's thread is left", || {
        (a.threads() == 1).then_some(())
    });
}

#[test]
fn stdout_is_rejected_as_member_file() {
    let directory = directory("stdout");
    let path = directory.join("output");
    fs::write(&path, "").expect("a file");
    for name in ["/dev/stdout", "/dev/fd/1"] {
        let output = File::options()
            .append(true)
            .open(&path)
            .expect("a writable file");
        let mut command = command(&["run", "127.0.0.1:0", "-f", name]);
        let child = command
            .stdout(output)
            .stderr(std::process::Stdio::piped())
            .spawn()
            .expect("the agent starts");
        let mut child = KillOnDrop(child);
        let status = wait_until(TIMEOUT, "the process exits", || {
            child.0.try_wait().expect("a child")
        });
        assert_eq!(status.code(), Some(7), "{name}");
    }
    assert_eq!(fs::read_to_string(&path).expect("the path exists"), "");
    let output = run_to_completion(
        TIMEOUT,
        command(&["run", "127.0.0.1:0", "-f", "/dev/stdout"]),
    );
    let stderr = String::from_utf8(output.stderr).expect("UTF-8");
    assert_eq!(
        stderr,
        "error: cannot write the member file \"/dev/stdout\": not a regular file\n"
    );
}

#[cfg(target_os = "linux")]
#[test]
fn mounted_file_is_written_in_place() {
    use crate::support::namespace::{bind_mount, is_isolated};
    if !is_isolated() {
        return;
    }
    let directory = directory("mounted");
    let (inside, outside) = (directory.join("a"), directory.join("outside"));
    fs::write(&inside, "").expect("a file");
    fs::write(
        &outside,
        "what was there before is longer than a list of two\n".repeat(9),
    )
    .expect("a file");
    bind_mount(&outside, inside.to_str().expect("UTF-8"));
    let a = Agent::start(&directory, "a", "127.0.0.1:0", &["--cluster", "mounted"]);
    let extra_args = ["--cluster", "mounted", "-a", &a.addr.to_string()];
    let b = Agent::start(&directory, "b", "127.0.0.1:0", &extra_args);
    for agent in [&a, &b] {
        agent.wait_for_file(&[a.addr, b.addr]);
    }
    assert_eq!(
        fs::read_to_string(&outside).expect("the path exists"),
        a.file()
    );
    assert_eq!(names(&directory), ["a", "a.backup-1", "b", "outside"]);
}

#[test]
fn mistyped_path_changes_no_other_file() {
    let directory = directory("mistyped-path");
    let options = ["--filename", "--members-json", "--state"];
    for mistyped in options {
        let mut run = command(&["run", "127.0.0.1:0", "--control", "none"]);
        run.current_dir(&directory);
        for option in options {
            let name = option.trim_start_matches('-');
            run.args([
                option,
                if option == mistyped {
                    "missing/file"
                } else {
                    name
                },
            ]);
        }
        let lists = ["filename", "members-json"].map(|name| directory.join(name));
        for path in &lists {
            fs::write(path, "the last list").expect("a file");
        }
        let output = run_to_completion(TIMEOUT, run);
        assert_eq!(output.status.code(), Some(7), "{output:?}");
        for path in &lists {
            let text = fs::read_to_string(path).expect("the file");
            assert_eq!(text, "the last list", "{path:?} with a mistyped {mistyped}");
        }
        assert!(!directory.join("state").exists(), "{mistyped}");
    }
}

fn names(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).expect("a directory");
    let mut names: Vec<_> = entries
        .map(|entry| entry.expect("readable").file_name())
        .map(|name| name.into_string().expect("UTF-8"))
        .collect();
    names.sort();
    names
}

/// Runs an agent with `-f members` until it listens, and returns its warnings about member lists.
fn warnings_at_start(directory: &Path, extra_args: &[&str]) -> Vec<String> {
    let mut run = command(&["run", "127.0.0.1:0", "--control", "none"]);
    run.args(extra_args).current_dir(directory);
    let agent = Agent::spawn(run, directory.join("members"));
    agent.wait_for_file(&[agent.addr]);
    agent.signal("TERM");
    let (code, log) = agent.wait_for_exit(TIMEOUT);
    assert_eq!(code, Some(0), "{log}");
    let warnings = log
        .lines()
        .filter(|line| line.contains("not a member list"));
    warnings.map(str::to_owned).collect()
}

#[test]
fn foreign_file_gets_one_backup_per_content() {
    let directory = directory("foreign");
    let path = directory.join("members");
    let replace = |contents: &[u8], backup: &str| {
        fs::write(&path, contents).expect("a file");
        fs::set_permissions(&path, Permissions::from_mode(0o640)).expect("our file");
        let warnings = warnings_at_start(&directory, &[]);
        assert!(
            warnings.len() == 1 && warnings[0].contains(backup),
            "{warnings:?}"
        );
        let backup = directory.join(backup);
        assert_eq!(fs::read(&backup).expect("a backup"), contents);
        let mode = fs::metadata(backup).expect("a backup").permissions().mode();
        assert_eq!(mode & 0o7777, 0o640);
    };
    replace(b"cluster = 'prod'\n", "members.backup-1");
    replace(b"127.0.0.1:1\n\xff", "members.backup-2");
    replace(b"cluster = 'prod'\n", "members.backup-1");
    fs::remove_file(directory.join("members.backup-1")).expect("a backup");
    replace(b"127.0.0.1:1\n\xff", "members.backup-2");
    assert_eq!(warnings_at_start(&directory, &[]), [""; 0]);
    assert_eq!(names(&directory), ["members", "members.backup-2"]);

    // This link would seem to have the same contents.
    std::os::unix::fs::symlink(&path, directory.join("members.backup-1")).expect("a link");
    replace(b"new", "members.backup-3");
}

#[test]
fn members_json_backs_up_other_json() {
    let directory = directory("foreign-json");
    let state = r#"{"members":[],"down":[],"tags":{"drain":"yes"}}"#;
    for (number, text) in (1..).zip([state, r#"{"members":[{"name":"a"}]}"#]) {
        fs::write(directory.join("json"), text).expect("a file");
        let warnings = warnings_at_start(&directory, &["--members-json", "json"]);
        assert_eq!(warnings.len(), 1, "{warnings:?}");
        let backup = fs::read_to_string(directory.join(format!("json.backup-{number}")));
        assert_eq!(backup.expect("a backup"), text);
    }
    let warnings = warnings_at_start(&directory, &["--members-json", "json"]);
    assert_eq!(warnings, [""; 0]);
}

#[test]
fn check_warns_about_foreign_files_and_changes_nothing() {
    let directory = directory("foreign-check");
    let leftover = ".file.0123456789abcdef.tmp";
    fs::write(directory.join(leftover), "").expect("a file");
    let warns = |contents: &[u8]| {
        fs::write(directory.join("file"), contents).expect("a file");
        let mut check = command(&["run", "127.0.0.1:0", "--check", "-f", "file"]);
        check.current_dir(&directory);
        let output = run_to_completion(TIMEOUT, check);
        assert!(output.status.success(), "{output:?}");
        assert_eq!(names(&directory), [leftover, "file"]);
        assert_eq!(fs::read(directory.join("file")).expect("a file"), contents);
        String::from_utf8_lossy(&output.stderr).contains("not a member list")
    };
    assert!(warns(b"cluster = 'prod'\n"));
    for empty_or_list in ["", "\r\n", "{\"members\":[]}\n", "[fe80::1%2]:7946\n"] {
        assert!(!warns(empty_or_list.as_bytes()), "{empty_or_list:?}");
    }
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("../ci/compat/files");
    for release in names(&stored) {
        let release = stored.join(release);
        for name in names(&release) {
            let contents = fs::read(release.join(&name)).expect("a file");
            let is_list = name.starts_with("members");
            assert_eq!(warns(&contents), !is_list, "{name} of {release:?}");
        }
    }
}

#[cfg(target_os = "linux")]
#[test]
fn file_too_large_to_copy_is_renamed() {
    use crate::support::namespace::{is_isolated, run};
    if !is_isolated() {
        return;
    }
    let directory = directory("full-disk");
    // Pages have up to 64 KiB. The leftover fills the disk. Its space is too little for the first
    // copy, and just enough for the second, which would leave none for the member list.
    for kib in [128, 64] {
        run(&format!(
            "mount -t tmpfs -o size={}k tmpfs {directory:?} && cd {directory:?} &&
            head -c {kib}k /dev/zero >members &&
            head -c 64k /dev/zero >.members.0123456789abcdef.tmp",
            kib + 64
        ));
        let warnings = warnings_at_start(&directory, &[]).concat();
        assert!(warnings.contains("members.backup-1"), "{warnings}");
        assert_eq!(names(&directory), ["members", "members.backup-1"]);
        let backup = fs::read(directory.join("members.backup-1")).expect("a backup");
        assert!(backup == vec![0; kib * 1_024], "{} bytes", backup.len());
    }
}

#[cfg(target_os = "linux")]
#[test]
fn unreadable_file_is_renamed() {
    if !crate::support::namespace::is_isolated() {
        return;
    }
    let directory = directory("unreadable");
    let path = directory.join("members");
    fs::write(&path, "a secret").expect("a file");
    fs::set_permissions(&path, Permissions::from_mode(0o000)).expect("our file");

    // Without its capabilities, even root cannot read the file.
    let mut run = crate::support::harness::launcher("setpriv");
    run.args(["--bounding-set=-all", env!("CARGO_BIN_EXE_foca-agent")]);
    run.args(["run", "127.0.0.1:0", "--control", "none"]);
    let agent = Agent::spawn(run, path);
    agent.wait_for_file(&[agent.addr]);

    let backup = directory.join("members.backup-1");
    assert_eq!(fs::read_to_string(&backup).expect("a backup"), "a secret");
    let mode = fs::metadata(backup).expect("a backup").permissions().mode();
    assert_eq!(mode & 0o7777, 0o000);
}
