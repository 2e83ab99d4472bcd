//! `Debug` output.

use foca_core::Instant;

use crate::support::Host;

#[test]
fn debug_shows_the_settings_and_counters() {
    let meta = Host::new(0, 1, Instant::ZERO).meta.expect("has metadata");
    let text = format!("{meta:?}");
    assert!(text.starts_with("Meta { settings: "), "{text}");
    assert!(
        text.ends_with(&format!("stats: {:?}, .. }}", meta.stats())),
        "{text}"
    );
}
