// SPDX-License-Identifier: CC0-1.0
//! The program's exit status.

#![cfg(unix)]

use std::error::Error;
use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use foca_runtime_tokio::{Addresses, join};
use tokio::task::block_in_place;

#[tokio::test(flavor = "multi_thread")]
async fn succeeds_if_a_peer_dies_just_before_the_leave() -> Result<(), Box<dyn Error>> {
    let secret = "0123456789abcdef".repeat(4);
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("guide");
    fs::create_dir_all(&directory)?;
    fs::write(directory.join("secret.txt"), &secret)?;

    let addrs = Addresses::new().bind("127.0.0.1:0")?;
    let (peer, _driver) = join(addrs, |config| config.cluster("guide").secret(secret)).await?;
    let seed = peer.identity().socket_addr().to_string();
    let mut program = Command::new(env!("CARGO_BIN_EXE_guide"))
        .args(["a", "127.0.0.1:0", &seed])
        .current_dir(directory)
        .stdout(Stdio::piped())
        .spawn()?;
    let mut lines = BufReader::new(program.stdout.take().ok_or("no stdout")?).lines();
    let mut wait_for = |word: &str| {
        let found =
            block_in_place(|| lines.find(|it| it.as_ref().is_ok_and(|it| it.contains(word))));
        assert!(found.is_some(), "the program exited before {word}");
    };

    // Each new word changes the program's tags, which the peer can no longer acknowledge.
    wait_for("apple: Ok");
    peer.stop();
    wait_for("pear: Ok");

    let kill = format!("kill -TERM {}", program.id());
    assert!(Command::new("sh").args(["-c", &kill]).status()?.success());
    assert_eq!(program.wait()?.code(), Some(0));
    Ok(())
}
