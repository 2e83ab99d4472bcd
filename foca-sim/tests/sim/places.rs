//! Faults and access links select members by place.
#![cfg(feature = "scenario")]

use std::ops::Range;

use foca_sim::scenario::Scenario;

const REGIONS: &str = "\
nodes = 6
[network]
places = [{ name = 'us', share = 2 }, { name = 'eu' }]
access = [{ members = { place = 'eu' }, ttl = 9 }, { loss_in_percent = 1 }]
[[faults]]
kind = 'cut'
members = { place = 'eu' }
towards.place = 'us'
";

fn regions(changes: &[&str]) -> Scenario {
    let scenario = Scenario::from_toml(REGIONS).expect("a valid scenario");
    scenario.with_changes(changes).expect("valid changes")
}

/// Returns the lists of the fault's `members` and `towards`, and of both `access` entries.
fn lists(scenario: &Scenario) -> [Vec<usize>; 4] {
    let (fault, access) = (scenario.faults[0].clone(), &scenario.network.access);
    [
        fault.members.index.expect("members"),
        fault.towards.and_then(|to| to.index).expect("towards"),
        access[0].members.clone(),
        access[1].members.clone(),
    ]
}

fn indices(range: Range<usize>) -> Vec<usize> {
    range.collect()
}

#[test]
fn places_become_indices() {
    let expected = [4..6, 0..4, 4..6, 0..6].map(indices);
    assert_eq!(lists(&regions(&[])), expected);
}

#[test]
fn indices_follow_each_change() {
    let larger = regions(&["nodes=9"]);
    assert_eq!(lists(&larger), [6..9, 0..6, 6..9, 0..9].map(indices));
    let even = larger.with_changes(&["nodes=4", "network.places.0.share=1"]);
    assert_eq!(lists(&even.unwrap()), [2..4, 0..2, 2..4, 0..4].map(indices));
    let moved = regions(&[
        "faults.cut.members.place=us",
        "network.access.1.members=[5]",
    ]);
    assert_eq!(lists(&moved), [0..4, 0..4, 4..6, 5..6].map(indices));
}

#[test]
fn typed_indices_stay() {
    let typed = regions(&["faults.cut.members={ index = [4, 5] }"]);
    assert_eq!(lists(&typed.with_changes(&["nodes=9"]).unwrap())[0], [4, 5]);
}

#[cfg(feature = "cli")]
#[test]
fn report_shows_places_as_written() {
    let page = foca_sim::report::page(&regions(&[]), &[], &[], "").unwrap();
    let text = page
        .rsplit("<pre>")
        .next()
        .unwrap()
        .split("</pre>")
        .next()
        .unwrap();
    assert!(!text.contains("index"), "{text}");
    assert_eq!(
        Scenario::from_toml(&text.replace("&quot;", "\"")),
        Ok(regions(&[]))
    );
}

#[test]
fn errors_name_the_key() {
    for (change, expected) in [
        (
            "faults.0.members.place=asia",
            "faults.0.members: unknown place \"asia\"",
        ),
        ("nodes=2", "place \"eu\" gets none of the 2 members"),
        ("nodes=9000000000000", "must be between 2 and"),
        ("faults.0.members.count=1", "`count` cannot be used here"),
        ("faults.0.members.pick=next", "`pick` cannot be used here"),
        (
            "network.access.1.members.plac=eu",
            "`plac` cannot be used here",
        ),
        (
            "faults.0.members={ plac = 'eu' }",
            "one of `index`, `place`, `count`",
        ),
        (
            "network.places.0.share=x",
            "network.places.0.share=x: invalid type",
        ),
    ] {
        let error = regions(&[])
            .with_changes(&[change])
            .unwrap_err()
            .to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn errors_in_a_file_name_their_line() {
    for (right, wrong, line) in [
        ("nodes = 6", "nodes = 'six'", 1),
        ("share = 2", "share = -2", 3),
        ("ttl = 9", "tll = 9", 4),
        ("'eu' }, ttl", "'asia' }, ttl", 4),
        ("kind = 'cut'", "kind = 'cut'\nat = 5", 7),
        ("'eu' }\ntowards", "'eu', count = 1 }\ntowards", 7),
        ("towards.place = 'us'", "towards.place = 5", 8),
    ] {
        let error = Scenario::from_toml(&REGIONS.replace(right, wrong)).unwrap_err();
        assert!(
            error.to_string().contains(&format!("line {line}")),
            "{error}"
        );
    }
}

/// The indices of these entries would take gigabytes.
#[test]
fn entries_are_validated_before_they_are_expanded() {
    let entries = "[[network.access]]\nttl = 9\n".repeat(20_000);
    let error = |last_key: &str| {
        let text = format!("nodes = 20000\n{entries}{last_key}");
        Scenario::from_toml(&text)
            .err()
            .map(|it| it.to_string())
            .unwrap_or_default()
    };
    assert!(error("loss_in_percent = 101").contains("access.19999.loss_in_percent = 101"));
    assert!(error("").contains("the limit for 20000 nodes is 500"));
}
