//! Selection of members by place: `members = { place = "eu" }`.
//!
//! [`Selection`](super::Selection) and [`AccessSpec`](super::AccessSpec) are public and exhaustive,
//! so they cannot gain a field. Loading therefore turns a place into indices, and keeps what was
//! written in `settings`, so that the indices can follow a later change of size.

use serde::Deserialize as _;
use toml::de::{DeTable, DeValue, Error, ValueDeserializer};
use toml::{Spanned, Table, Value};

use super::error::ScenarioError;
use super::network::NetworkSpec;
use super::schema::Scenario;

/// The entry of `settings` that holds the result of [`selections`].
pub(super) const SELECTIONS: &str = "selections";
const PLACE: &str = "place";

/// Limit on the number of selections times the cluster size, because each becomes a list of indices.
const INDICES_MAX: usize = 10_000_000;

/// Returns the selections that depend on the cluster's size, by keys such as `faults.0.members`. An
/// empty one stands for all members.
pub(super) fn selections(root: &Value) -> Table {
    let mut selections = Table::new();
    for (n, fault) in entries(root.get("faults")) {
        for field in ["members", "towards"] {
            if let Some(selection) = fault.get(field).filter(|it| it.get(PLACE).is_some()) {
                selections.insert(format!("faults.{n}.{field}"), selection.clone());
            }
        }
    }
    for (n, access) in entries(root.get("network").and_then(|it| it.get("access"))) {
        let selection = access.get("members").cloned();
        let selection = selection.unwrap_or_else(|| Table::new().into());
        if access.is_table() && selection.is_table() {
            selections.insert(format!("network.access.{n}.members"), selection);
        }
    }
    selections
}

/// Returns the TOML value that stands in for the selection at `key` until [`expand`] replaces it.
pub(super) fn placeholder(key: &str) -> &'static str {
    if key.starts_with("faults") {
        "{ index = [0] }"
    } else {
        "[0]"
    }
}

/// Parses a scenario with a placeholder for each selection. Errors name their line, which they
/// would not if the scenario were deserialized from a [`Value`].
pub(super) fn parse_with_placeholders(text: &str, selections: &Table) -> Result<Scenario, Error> {
    let mut root = document(text)?;
    for key in selections.keys() {
        if let Some((path, field)) = key.rsplit_once('.')
            && let Some(DeValue::Table(entry)) = find(&mut root, path).map(Spanned::get_mut)
        {
            let field = Spanned::new(0..0, field.into());
            entry.insert(field, DeValue::parse(placeholder(key))?);
        }
    }
    Scenario::deserialize(ValueDeserializer::from(root)).map_err(|mut error| {
        error.set_input(Some(text));
        error
    })
}

/// Replaces the placeholders with indices. Validates the scenario first, because the lists can be
/// far larger than its `text`.
pub(super) fn expand(
    scenario: &mut Scenario,
    selections: Table,
    text: Option<&str>,
) -> Result<(), ScenarioError> {
    if selections.is_empty() {
        return Ok(());
    }
    scenario.validate()?;
    let (network, nodes) = (scenario.network.clone(), scenario.nodes);
    if selections.len() > INDICES_MAX / nodes {
        return Err(ScenarioError::Invalid(format!(
            "{} faults and `access` entries select a place or all members; the limit for {nodes} \
             nodes is {}",
            selections.len(),
            INDICES_MAX / nodes
        )));
    }

    let fill = |key: String, indices: Option<&mut Vec<usize>>| {
        if let (Some(selection), Some(indices)) = (selections.get(&key), indices) {
            *indices = resolve(selection, &network, nodes).map_err(|what| {
                let line = text.and_then(|text| line_of(text, &key));
                let line = line.map_or_else(String::new, |line| format!("line {line}: "));
                ScenarioError::Invalid(format!("{line}{key}: {what}"))
            })?;
        }
        Ok(())
    };
    for (n, fault) in scenario.faults.iter_mut().enumerate() {
        let towards = fault.towards.as_mut().and_then(|it| it.index.as_mut());
        fill(format!("faults.{n}.members"), fault.members.index.as_mut())?;
        fill(format!("faults.{n}.towards"), towards)?;
    }
    for (n, access) in scenario.network.access.iter_mut().enumerate() {
        let key = format!("network.access.{n}.members");
        fill(key, Some(&mut access.members))?;
    }

    let settings = &mut scenario.settings;
    settings.insert(SELECTIONS.into(), selections.into());
    Ok(())
}

/// Returns the indices of the initial members in the selected place, or of all.
fn resolve(selection: &Value, network: &NetworkSpec, nodes: usize) -> Result<Vec<usize>, String> {
    let mut rest = selection.as_table().cloned().unwrap_or_default();
    let place = rest.remove(PLACE);
    // An override of a fault's place finds this default beside it.
    rest.retain(|key, value| (key, value.as_str()) != ("pick", Some("once")));
    if let Some(other) = rest.keys().next() {
        return Err(format!(
            "`{other}` cannot be used here; write `place` alone"
        ));
    }
    let mut members: Vec<usize> = (0..nodes).collect();
    let Some(place) = place else {
        return Ok(members);
    };
    let number = place.as_str().and_then(|name| network.place(name));
    let number = number.ok_or_else(|| format!("unknown place {place}"))?;
    members.retain(|member| network.place_of(*member, nodes) == number);
    if members.is_empty() {
        return Err(format!("place {place} gets none of the {nodes} members"));
    }
    Ok(members)
}

fn document(text: &str) -> Result<Spanned<DeValue<'_>>, Error> {
    let root = DeTable::parse(text)?;
    Ok(Spanned::new(root.span(), DeValue::Table(root.into_inner())))
}

/// Returns the value at a dotted path.
fn find<'a, 'i>(
    root: &'a mut Spanned<DeValue<'i>>,
    path: &str,
) -> Option<&'a mut Spanned<DeValue<'i>>> {
    path.split('.')
        .try_fold(root, |value, part| match (value.get_mut(), part.parse()) {
            (DeValue::Table(table), _) => table.get_mut(part),
            (DeValue::Array(array), Ok::<usize, _>(n)) => array.get_mut(n),
            _ => None,
        })
}

fn line_of(text: &str, key: &str) -> Option<usize> {
    let start = find(&mut document(text).ok()?, key)?.span().start;
    Some(text.get(..start)?.split('\n').count())
}

fn entries(array: Option<&Value>) -> impl Iterator<Item = (usize, &Value)> {
    let entries = array.and_then(Value::as_array);
    entries.into_iter().flatten().enumerate()
}
