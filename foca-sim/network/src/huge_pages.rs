//! Transparent huge pages (2 MiB) for large simulations.

/// Re-executes the current process with the allocator configured to use huge pages.
///
/// A large cluster does not fit in the CPU caches. With 4 KiB pages its page table does not fit
/// either, so each memory access causes two cache misses. Idle clusters of 1,000 members run a
/// tenth to a third faster with huge pages.
///
/// Call this first in `main`. It sets `GLIBC_TUNABLES=glibc.malloc.hugetlb=1`, which glibc reads
/// only at startup. It does nothing if that variable is already set, if the target is not Linux
/// with glibc, or if `exec` fails.
pub fn use_huge_pages() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    reexec();
}

#[cfg(all(target_os = "linux", target_env = "gnu"))]
fn reexec() {
    use std::env;
    use std::os::unix::process::CommandExt as _;
    use std::process::Command;

    const VARIABLE: &str = "GLIBC_TUNABLES";
    if env::var_os(VARIABLE).is_some() {
        return;
    }
    let Ok(executable) = env::current_exe() else {
        return;
    };
    let mut args = env::args_os();
    let mut command = Command::new(executable);
    if let Some(name) = args.next() {
        command.arg0(name);
    }
    // `exec` returns only on failure, in which case we continue with normal pages.
    let _ = command
        .args(args)
        .env(VARIABLE, "glibc.malloc.hugetlb=1")
        .exec();
}
