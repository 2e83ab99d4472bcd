//! Precedence of conflicting updates about one address.

use crate::{Config, Identity, Member, Rules, State};

/// The precedence order of updates about the same identity.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Order {
    /// As in the published `foca` crate: `Down` is final and overrides any incarnation.
    DownIsFinal,
    /// The greater `(incarnation, state)` wins, so the result is independent of arrival order.
    Greater,
}

impl Order {
    /// Returns the precedence order that applies to `id`.
    ///
    /// An identity that cannot be renewed could never return from a final `Down`, so it refutes by
    /// raising its incarnation even under `Rules::Foca2`. Nodes that run the published `foca` crate
    /// ignore such a refutation and keep the member down.
    pub(crate) fn for_identity<I: Identity>(config: &Config, id: &I) -> Self {
        match config.rules() {
            Rules::Native => Self::Greater,
            Rules::Foca2 if id.renew().is_none() => Self::Greater,
            Rules::Foca2 => Self::DownIsFinal,
        }
    }
}

/// The fields of a member record that determine its precedence.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) struct Claim {
    pub(crate) generation: u64,
    pub(crate) incarnation: u32,
    pub(crate) state: State,
}

impl Claim {
    pub(crate) fn from_member<I: Identity>(member: &Member<I>) -> Self {
        Self {
            generation: member.id.generation(),
            incarnation: member.incarnation,
            state: member.state,
        }
    }
}

/// Returns whether `update` overrides the `known` record of the same address.
pub(crate) fn overrides(order: Order, known: Claim, update: Claim) -> bool {
    if update.generation != known.generation {
        return update.generation > known.generation;
    }
    match order {
        Order::Greater => (update.incarnation, update.state) > (known.incarnation, known.state),
        Order::DownIsFinal => match (known.state, update.state) {
            (State::Down | State::Left, _) => false,
            (_, State::Down | State::Left) => true,
            (State::Alive, State::Suspect) => update.incarnation >= known.incarnation,
            (State::Alive | State::Suspect, State::Alive | State::Suspect) => {
                update.incarnation > known.incarnation
            }
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use State::{Alive, Down, Left, Suspect};

    fn claim(incarnation: u32, state: State) -> Claim {
        Claim {
            generation: 0,
            incarnation,
            state,
        }
    }

    /// The published crate's precedence table. Columns: known record, update, whether the update
    /// wins.
    #[test]
    fn down_is_final_as_in_the_published_crate() {
        let cases = [
            (claim(1, Alive), claim(1, Alive), false),
            (claim(1, Alive), claim(2, Alive), true),
            (claim(1, Alive), claim(0, Suspect), false),
            (claim(1, Alive), claim(1, Suspect), true),
            (claim(1, Suspect), claim(1, Suspect), false),
            (claim(1, Suspect), claim(2, Suspect), true),
            (claim(1, Suspect), claim(1, Alive), false),
            (claim(1, Suspect), claim(2, Alive), true),
            (claim(5, Alive), claim(0, Down), true),
            (claim(5, Suspect), claim(0, Down), true),
            (claim(0, Down), claim(9, Alive), false),
            (claim(0, Down), claim(9, Down), false),
        ];
        for (known, update, stands) in cases {
            assert_eq!(
                overrides(Order::DownIsFinal, known, update),
                stands,
                "{known:?} {update:?}"
            );
        }
    }

    #[test]
    fn greater_incarnation_and_state_overrides() {
        let ascending = [
            claim(0, Alive),
            claim(0, Suspect),
            claim(0, Down),
            claim(0, Left),
            claim(1, Alive),
            claim(1, Down),
            claim(2, Alive),
        ];
        for (low, known) in ascending.iter().enumerate() {
            for (high, update) in ascending.iter().enumerate() {
                assert_eq!(overrides(Order::Greater, *known, *update), high > low);
            }
        }
    }

    #[test]
    fn later_generation_overrides_any_state() {
        for order in [Order::DownIsFinal, Order::Greater] {
            let known = claim(9, Down);
            let later = Claim {
                generation: 1,
                ..claim(0, Alive)
            };
            assert!(overrides(order, known, later));
            assert!(!overrides(order, later, claim(99, Left)));
        }
    }
}
