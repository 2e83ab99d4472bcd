//! The `foca-agent` binary.

use std::process::ExitCode;

fn main() -> ExitCode {
    #[cfg(all(target_os = "linux", target_env = "gnu", target_feature = "crt-static"))]
    use_built_in_resolver();
    foca_agent::program()
}

/// Makes a static glibc ignore `nsswitch.conf` for host names. It would load the NSS modules that
/// the file lists, and those crash unless they were built for the same glibc.
///
/// This cannot be in the library, because the `Dockerfile` compiles only this file with
/// `crt-static`.
#[cfg(all(target_os = "linux", target_env = "gnu", target_feature = "crt-static"))]
#[expect(unsafe_code, reason = "glibc offers this only as a C function")]
fn use_built_in_resolver() {
    use std::ffi::{c_char, c_int};

    unsafe extern "C" {
        /// Declared in `<nss.h>`.
        fn __nss_configure_lookup(database: *const c_char, services: *const c_char) -> c_int;
    }
    // SAFETY: Both arguments are static C strings, and no other thread has started yet.
    let status = unsafe { __nss_configure_lookup(c"hosts".as_ptr(), c"files dns".as_ptr()) };
    assert_eq!(status, 0, "glibc has the services `files` and `dns`");
}
