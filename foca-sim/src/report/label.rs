//! Display labels for metrics. A metric's name is its key in JSON output, so it cannot be reworded.

/// Pairs of a phrase that occurs in metric names and the term that tables show in its place.
const TERMS: [(&str, &str); 15] = [
    ("somebody wrongly held down", "any false Down in effect"),
    ("all informed of a goodbye", "all informed of a leave"),
    ("members that said goodbye", "members that left"),
    ("whoever said goodbye", "members that left"),
    (
        "goodbyes heard after the return",
        "leaves reported after the restart",
    ),
    ("goodbyes of earlier lives", "leaves of old generations"),
    ("earlier lives", "old generations"),
    (
        "earlier life after the return",
        "old generation after restart",
    ),
    ("present life", "current generation"),
    ("members outside for good", "members unable to rejoin"),
    ("all views right", "generations converged"),
    ("views wrong", "views diverged"),
    ("heal until all know all", "convergence after healing"),
    ("all know all again", "convergence after the join"),
    ("all know all", "convergence"),
];

/// Returns the label under which tables show the metric `name`.
#[must_use]
pub fn label(name: &str) -> String {
    TERMS
        .iter()
        .find(|(phrase, _)| name.contains(phrase))
        .map_or_else(
            || name.to_owned(),
            |(phrase, term)| name.replace(phrase, term),
        )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn longest_phrase_is_replaced_and_the_unit_is_kept() {
        assert_eq!(
            label("heal until all know all, median, s"),
            "convergence after healing, median, s"
        );
        assert_eq!(label("identity changes"), "identity changes");
        for (phrase, term) in TERMS {
            assert_eq!(label(phrase), term, "shadowed by a shorter phrase");
        }
    }
}
