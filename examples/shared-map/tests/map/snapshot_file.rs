// SPDX-License-Identifier: CC0-1.0
//! The service saves its snapshot, or does not start.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::time::{Duration, Instant};

use crate::service::{Service, assert_fails, command, new_path};

#[test]
fn snapshot_is_saved_periodically() {
    let path = new_path("periodic");
    let service = Service::start(&[], &path);
    let (empty, start) = (fs::read(&path).unwrap(), Instant::now());
    service.request("PUT", "/keys/key", "value");
    while fs::read(&path).unwrap() == empty {
        assert!(start.elapsed() < Duration::from_secs(60));
        std::thread::sleep(Duration::from_millis(100));
    }
    drop(service);
    let restarted = Service::start(&[], &path);
    assert_eq!(restarted.request("GET", "/keys/key", ""), "200 value");
}

#[test]
fn damaged_snapshot_is_an_error_and_is_kept() {
    let path = new_path("damaged");
    fs::write(&path, b"\x01damaged").unwrap();
    assert_fails(
        command(&[], &path),
        "shared-map-damaged: the data is damaged",
    );
    assert_eq!(fs::read(&path).unwrap(), b"\x01damaged");
    assert_fails(
        command(&[], &new_path("missing").join("file")),
        "cannot save",
    );
}

#[test]
fn path_of_another_member_stops_the_start() {
    let (path, link) = (new_path("shared"), new_path("shared-link"));
    symlink(&path, &link).unwrap();
    let first = Service::start(&[], &path);
    assert_fails(command(&[], &path), "another process uses it");
    assert_fails(command(&[], &link), "another process uses it");
    first.terminate();
}

#[test]
fn links_are_followed_even_before_their_target_exists() {
    let (outer, inner) = (new_path("outer-link"), new_path("inner-link"));
    symlink(&inner, &outer).unwrap();
    symlink("target", &inner).unwrap();
    let service = Service::start(&[], &outer);
    service.request("PUT", "/keys/key", "value");
    service.terminate();

    assert!(outer.is_symlink() && inner.is_symlink());
    let restarted = Service::start(&[], &inner.with_file_name("target"));
    assert_eq!(restarted.request("GET", "/keys/key", ""), "200 value");
}

#[test]
fn changed_links_do_not_move_the_saves_away_from_the_lock() {
    let (link, first, second) = (new_path("moved"), new_path("locked"), new_path("unlocked"));
    let directory = link.with_file_name("directory");
    symlink(first.parent().unwrap(), &directory).unwrap();
    symlink(directory.join(first.file_name().unwrap()), &link).unwrap();
    let service = Service::start(&[], &link);

    for (link, target) in [(&link, &*second), (&directory, second.parent().unwrap())] {
        fs::remove_file(link).unwrap();
        symlink(target, link).unwrap();
    }
    service.request("PUT", "/keys/key", "value");
    service.terminate();

    let restarted = Service::start(&[], &first);
    assert_eq!(restarted.request("GET", "/keys/key", ""), "200 value");
}

#[test]
fn deleted_snapshot_is_saved_again_at_exit() {
    let path = new_path("deleted");
    let service = Service::start(&[], &path);
    fs::remove_file(&path).unwrap();
    service.terminate();
    assert!(path.exists());
}

#[test]
fn path_that_leads_to_no_file_stops_the_start() {
    let path = new_path("cycle");
    symlink(&path, &path).unwrap();
    assert_fails(command(&[], &path), "cannot save");
    assert_fails(command(&[], path.parent().unwrap()), "not a regular file");
    assert_fails(command(&[], "".as_ref()), "must be the path of a file");
    assert_fails(
        command(&[], &path.with_file_name("missing/")),
        "cannot save",
    );
}

#[test]
fn mode_is_kept() {
    let path = new_path("mode");
    Service::start(&[], &path).terminate();
    for mode in [0o600, 0o664] {
        fs::set_permissions(&path, Permissions::from_mode(mode)).unwrap();
        Service::start(&[], &path).terminate();
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, mode);
    }
}

#[test]
fn start_deletes_only_its_own_partial_files() {
    let path = new_path("crashed").with_file_name("a");
    let partial = [".a.partial-x1Y2z3", ".ab.partial-x1Y2z3"].map(|it| path.with_file_name(it));
    partial.iter().for_each(|it| fs::write(it, "").unwrap());
    Service::start(&[], &path).terminate();
    assert_eq!(partial.map(|it| it.exists()), [false, true]);
}
