//! The `/v1/members` route, which lists active and departed members.

use std::sync::Arc;

use foca_runtime::{Addressable, MemberView, State, View};
use http::Response;

use crate::body::{Body, build_response};
use crate::filter_check::typo_warning;
use crate::json::to_json;
use crate::params::Params;
use crate::{Filter, Problem};

const STATES: [(&str, State); 4] = [
    ("alive", State::Alive),
    ("suspect", State::Suspect),
    ("down", State::Down),
    ("left", State::Left),
];

pub(crate) fn members<I>(view: &View<I>, mut params: Params) -> Result<Response<Body>, Problem>
where
    I: Addressable<Addr: Send + Sync> + Send + Sync + 'static,
{
    let text = params.take("state");
    let states = text.as_deref().map(parse_states).transpose()?;
    let filters = params.finish()?;
    let warning = typo_warning(&filters, view);
    let list = list(view, states, filters, warning);
    Ok(build_response("application/json", list))
}

/// Returns the members that match all `filters`, in the JSON format of `/v1/members`. The body is
/// serialized lazily as it is read.
///
/// ```
/// use foca_http::{Body, member_list};
/// use foca_runtime::Handle;
///
/// fn web_servers(node: &Handle) -> Result<Body, foca_http::FilterError> {
///     Ok(member_list(&node.view(), vec!["role=web".parse()?]))
/// }
/// ```
pub fn member_list<I>(view: &View<I>, filters: Vec<Filter>) -> Body
where
    I: Addressable<Addr: Send + Sync> + Send + Sync + 'static,
{
    list(&view.with_departed(), None, filters, None)
}

/// Lists the members that match all `filters` and, if `states` is given, are in one of them.
fn list<I>(
    view: &View<I>,
    states: Option<Vec<State>>,
    filters: Vec<Filter>,
    warning: Option<String>,
) -> Body
where
    I: Addressable<Addr: Send + Sync> + Send + Sync + 'static,
{
    let is_selected = move |member: &Arc<MemberView<I>>| {
        let has_state = states.as_ref().is_none_or(|it| it.contains(&member.state));
        has_state && Filter::all_match(&filters, member)
    };
    let selected = view.roster().filter(is_selected);
    let members = selected.map(|member| to_json(&*member));
    let end = match warning {
        Some(text) => format!(
            "],\"warning\":{}}}\n",
            String::from_utf8_lossy(&to_json(&text))
        ),
        None => "]}\n".to_owned(),
    };
    Body::list("{\"members\":[", members, &end)
}

pub(crate) fn state_name(state: State) -> &'static str {
    let known = STATES.iter().find(|(_, other)| *other == state);
    known.map_or("", |(name, _)| name)
}

fn parse_states(text: &str) -> Result<Vec<State>, Problem> {
    let state = |word: &str| {
        let known = STATES.iter().find(|(name, _)| *name == word);
        known.map(|(_, state)| *state).ok_or_else(|| {
            let names = STATES.map(|(name, _)| name).join(", ");
            Problem::bad_filter(format!("unknown state {word:?}: expected one of {names}"))
        })
    };
    text.split(',').map(state).collect()
}
