//! Build script that passes the memory layout to the linker, so that a plain `cargo build` works.

fn main() {
    let root = std::env::var("CARGO_MANIFEST_DIR").expect("cargo sets it");
    // cortex-m-rt's `link.x` includes the board's `memory.x`.
    println!("cargo:rustc-link-search={root}/src/board");
    println!("cargo:rustc-link-arg-bins=-Tlink.x");
    // Disable page alignment of sections, because a microcontroller has no pages.
    println!("cargo:rustc-link-arg-bins=--nmagic");
    println!("cargo:rerun-if-changed=src/board/memory.x");
}
