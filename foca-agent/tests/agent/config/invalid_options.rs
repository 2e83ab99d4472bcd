//! Invalid options, each rejected with a one-line error and a specific exit code.

use std::fs;
use std::net::UdpSocket;

use crate::support::harness::{
    HANG_TIMEOUT, TIMEOUT, command, directory, reserved_addr, run_to_completion,
};

/// Asserts that `foca-agent run` with these arguments exits with `code` and prints only the error
/// `line`.
fn assert_rejected(arguments: &[&str], code: i32, line: &str) {
    let output = run_to_completion(TIMEOUT, command(&[&["run"], arguments].concat()));
    let stderr = String::from_utf8(output.stderr).expect("UTF-8");
    assert_eq!(output.status.code(), Some(code), "{arguments:?}: {stderr}");
    assert_eq!(stderr, format!("error: {line}\n"), "{arguments:?}");
    assert!(output.stdout.is_empty(), "{arguments:?}");
}

#[test]
fn invalid_addresses_are_rejected() {
    assert_rejected(
        &["localhost:8000"],
        3,
        "bad address \"localhost:8000\" for BIND_ADDR: \
         expected IP:PORT or IP, such as 127.0.0.1:8000, [::1]:8000 or 0.0.0.0",
    );
    assert_rejected(
        &["127.0.0.1:0", "-i", "here:8000"],
        3,
        "bad address \"here:8000\" for -i/--identity: \
         expected IP:PORT, IP, an interface such as eth0, or a subnet such as 10.0.0.0/8",
    );
    assert_rejected(
        &["127.0.0.1:0", "-a", "8000"],
        3,
        "bad address \"8000\" for -a/--announce: \
         expected HOST:PORT, such as seed.example.org:8000 or [::1]:8000",
    );
    for extra_args in [&[][..], &["--check"]] {
        assert_rejected(
            &[&["127.0.0.1:0", "--http", "localhost:7999"], extra_args].concat(),
            3,
            "bad address \"localhost:7999\" for --http: \
             expected IP:PORT, such as 127.0.0.1:8000 or [::1]:8000",
        );
    }
    assert_rejected(
        &["[::1]:80100"],
        3,
        "bad address \"[::1]:80100\" for BIND_ADDR: the port must be a number up to 65535",
    );
    assert_rejected(
        &["127.0.0.1:0", "-a", "0177.0.0.01:8000"],
        3,
        "bad address \"0177.0.0.01:8000\" for -a/--announce: \
         numbers with a leading 0 are octal for the system; if they are decimal, write 177.0.0.1:8000",
    );
    assert_rejected(
        &["127.0.0.1:0", "-a", "224.0.0.1:8000"],
        3,
        "bad address \"224.0.0.1:8000\" for -a/--announce: \
         a seed is a single host, and that is a multicast address",
    );
}

#[test]
fn port_in_use_is_rejected() {
    let taken = UdpSocket::bind("127.0.0.1:0").expect("a port");
    let addr = taken.local_addr().expect("bound").to_string();
    assert_rejected(
        &[&addr],
        4,
        &format!("cannot bind to {addr}: the port is already in use"),
    );
}

#[test]
fn non_local_address_is_rejected() {
    // This range is reserved for documentation, so no host has the address.
    let arguments = ["run", "192.0.2.1:8000"];
    let output = run_to_completion(TIMEOUT, command(&arguments));
    let stderr = String::from_utf8(output.stderr).expect("UTF-8");
    assert_eq!(output.status.code(), Some(4), "{stderr}");
    assert!(
        stderr.starts_with("error: cannot bind to 192.0.2.1:8000: "),
        "{stderr}"
    );
    assert_eq!(stderr.lines().count(), 1, "{stderr}");
}

#[test]
fn unusable_seeds_are_rejected() {
    assert_rejected(
        &["127.0.0.1:0", "-a", "127.0.0.1:1", "-a", "no host:8000"],
        5,
        "cannot announce to no host:8000: no host can have the name \"no host\"",
    );
    let output = run_to_completion(
        TIMEOUT,
        command(&["run", "127.0.0.1:0", "-a", "[::1]:8000"]),
    );
    let stderr = String::from_utf8(output.stderr).expect("UTF-8");
    assert_eq!(output.status.code(), Some(5), "{stderr}");
    assert!(
        stderr.ends_with("and that is no IPv4 address; to use IPv6, bind \"::\"\n"),
        "{stderr}"
    );
    assert_rejected(
        &["127.0.0.1:0", "-a", "0:8000"],
        3,
        "bad address \"0:8000\" for -a/--announce: that address is not reachable",
    );
}

#[test]
fn unreachable_identity_is_rejected() {
    let port = reserved_addr().port();
    assert_rejected(
        &[&format!("127.0.0.1:{port}"), "-i", "0.0.0.0"],
        6,
        &format!(
            "other members cannot send to 0.0.0.0:{port}, which stands for every address of a \
             host: set -i/--identity to a reachable address of this host"
        ),
    );
    assert_rejected(
        &[&format!("127.0.0.1:{port}"), "-i", "[2001:db8::1]:8000"],
        6,
        &format!(
            "a socket bound to 127.0.0.1:{port} does not receive what is sent to \
             [2001:db8::1]:8000: BIND_ADDR and -i/--identity must both be IPv4 or both IPv6"
        ),
    );
}

#[test]
fn unwritable_file_is_rejected() {
    let directory = directory("unwritable");
    let missing = directory.join("missing/members");
    assert_rejected(
        &["127.0.0.1:0", "-f", missing.to_str().expect("UTF-8")],
        7,
        &format!(
            "cannot write the member file {missing:?}: No such file or directory (os error 2)"
        ),
    );
    assert_rejected(
        &["127.0.0.1:0", "--state", missing.to_str().expect("UTF-8")],
        7,
        &format!("cannot write the state file {missing:?}: No such file or directory (os error 2)"),
    );
    assert_rejected(
        &["127.0.0.1:0", "-f", directory.to_str().expect("UTF-8")],
        7,
        &format!("cannot write the member file {directory:?}: not a regular file"),
    );
}

#[test]
fn file_with_two_purposes_is_rejected_and_kept() {
    let directory = directory("two-purposes");
    let (file, link) = (directory.join("file"), directory.join("link"));
    std::os::unix::fs::symlink(&file, &link).expect("a link");
    let [file_path, link_path] = [&file, &link].map(|path| path.to_str().expect("UTF-8"));
    let (tags, secret, config) = ("zone=a\n", &*"1".repeat(64), "cluster = 'c'\n");
    for (read, text, written) in [
        ("--tags", tags, "--state"),
        ("--tags", tags, "-f"),
        ("--secret-file", secret, "--state"),
        ("--secret-file", secret, "-f"),
        ("--config", config, "--state"),
        ("--config", config, "--members-json"),
        ("--members-json", "", "-f"),
    ] {
        fs::write(&file, text).expect("a file");
        let options = [read, file_path, written, link_path];
        for extra_args in [&["--check"][..], &[]] {
            let arguments = [&["run", "127.0.0.1:0"], &options[..], extra_args].concat();
            let output = run_to_completion(HANG_TIMEOUT, command(&arguments));
            let error = String::from_utf8(output.stderr).expect("UTF-8");
            assert_eq!(output.status.code(), Some(7), "{arguments:?}: {error}");
            assert!(error.contains("needs a file of its own"), "{error}");
        }
        assert_eq!(fs::read_to_string(&link).expect("still there"), text);
    }
    fs::remove_file(&file).expect("it was there");
    let run = ["run", "127.0.0.1:0", "--state", file_path, "-f", link_path];
    let output = run_to_completion(TIMEOUT, command(&run));
    assert_eq!(output.status.code(), Some(7), "the file does not exist yet");
}
