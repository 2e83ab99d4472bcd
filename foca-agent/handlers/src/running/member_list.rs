//! The `members` handler, which receives the full member list, for example to configure a load
//! balancer.

use std::time::Duration;

use foca_agent_api::member_names::few;
use foca_agent_os::faults::raise;
use foca_http::member_list;
use foca_runtime_tokio::Updates;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tracing::warn;

use crate::running::runner::Runner;
use crate::spec::{Handler, MEMBERS};

/// How long the member list must be unchanged before the command runs.
const DEBOUNCE: Duration = Duration::from_secs(1);

/// Maximum time for which the `members` handler is postponed while the member list keeps changing.
const DEBOUNCE_MAX: Duration = Duration::from_secs(10);

/// Delay before the first retry of a failed `members` handler. It doubles with each consecutive
/// failure.
const RETRY_MIN: Duration = Duration::from_secs(5);
const RETRY_MAX: Duration = Duration::from_secs(300);

/// How long the handler's first run waits, once a seed has responded, for a peer to confirm that it
/// has the same member list.
const AGREEMENT_TIMEOUT: Duration = Duration::from_secs(60);

/// Runs the command with the member list at startup and after each change, retrying failed runs
/// with backoff.
pub(crate) async fn run(runner: &Runner) {
    // The list may be incomplete until the node is ready.
    if runner.handle.ready().await.is_err() {
        return;
    }

    // A node that reaches no seed becomes ready as the first member, and would report only itself.
    let seeds = runner.handle.unreachable_seeds();
    if !seeds.is_empty() {
        let seeds = few(seeds, ", ");
        warn!(
            "handler {} is waiting for a response from {seeds}",
            runner.handler
        );
        while !runner.handle.unreachable_seeds().is_empty() {
            sleep(DEBOUNCE).await;
        }
        let agreed = async {
            while runner.handle.agreed().is_none() {
                sleep(DEBOUNCE).await;
            }
        };
        // Agreement never comes if anti-entropy is disabled.
        let _ = timeout(AGREEMENT_TIMEOUT, agreed).await;
    }

    let mut updates = runner.handle.watch().with_departed();
    let mut failures = 0;
    let mut has_warned = false;
    let mut _fault = None;
    loop {
        // The view below already includes any pending update.
        let _ = updates.try_next();
        let view = runner.handle.view();
        has_warned = has_warned || runner.handler.warn_about_filters(&view);
        let list = member_list(&view, runner.handler.filters.clone());

        failures = if runner.run(MEMBERS, &[("FOCA_EVENT", MEMBERS)], list).await {
            0
        } else {
            failures + 1
        };
        _fault = (failures > 0).then(|| {
            let handler = &runner.handler;
            let message = format!("handler {handler} failed or timed out, so its output is stale");
            raise("members_handler", message)
        });

        let changed = debounced_change(&runner.handler, &mut updates, DEBOUNCE_MAX);
        if let Ok(None) = timeout(backoff(failures), changed).await {
            return;
        }
    }
}

/// Returns the delay before the handler is retried after this many consecutive failures. Returns
/// `Duration::MAX`, meaning no retry, if there were none.
fn backoff(failures: u32) -> Duration {
    match failures.checked_sub(1) {
        None => Duration::MAX,
        Some(exponent) => RETRY_MAX.min(RETRY_MIN * 2_u32.saturating_pow(exponent)),
    }
}

/// Waits until the member list changes, and then until it stops changing or `debounce_max` has
/// passed. Returns `None` once this agent has left the cluster.
async fn debounced_change(
    handler: &Handler,
    updates: &mut Updates,
    debounce_max: Duration,
) -> Option<()> {
    next_change(handler, updates).await?;
    let deadline = Instant::now() + debounce_max;
    let settle_at = || deadline.min(Instant::now() + DEBOUNCE);
    while let Ok(more) = timeout_at(settle_at(), next_change(handler, updates)).await {
        more?;
    }
    Some(())
}

/// Waits for a membership update that affects the members that the handler's filters select.
/// Returns `None` once this agent has left the cluster.
async fn next_change(handler: &Handler, updates: &mut Updates) -> Option<()> {
    loop {
        let update = updates.next().await?;
        update.view.me()?;
        // An unfiltered list includes pending members, which roster changes do not report.
        if handler.filters.is_empty()
            || !update
                .roster_changes(|member| handler.accepts(member))
                .is_empty()
        {
            return Some(());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::net::UdpSocket;
    use std::time::SystemTime;

    use foca_agent_support::{alone, started, with_timeout};
    use foca_runtime_tokio::{Handle, NodeId};

    use super::*;
    use crate::spec::parse_handler;

    #[test]
    fn backoff_doubles_up_to_the_limit() {
        let seconds = (1..=9).map(|failures| backoff(failures).as_secs());
        assert!(seconds.eq([5, 10, 20, 40, 80, 160, 300, 300, 300]));
        assert_eq!(backoff(u32::MAX), RETRY_MAX);
        assert_eq!(backoff(0), Duration::MAX, "only after a change");
    }

    /// Checks that an isolated agent does not pass the member list to its handler. A seed with a
    /// different secret would behave like the unresponsive seed used here.
    #[tokio::test]
    async fn isolated_agent_withholds_the_list() {
        let unresponsive = UdpSocket::bind("127.0.0.1:0").expect("a free port");
        let unresponsive_addr = unresponsive.local_addr().expect("it is bound");
        let isolated = started(|config| {
            config
                .cluster("list")
                .seeds([unresponsive_addr])
                .join_timeout(Duration::ZERO)
                .retain_departed(Duration::from_secs(60))
        });
        let temporary = tempfile::tempdir().expect("a directory");
        let out = temporary.path().join("out");
        let handler = parse_handler(&format!("members=cat >> {out:?}")).expect("valid");
        let runner = Runner::new(handler, &isolated, None);
        let seed = isolated.identity().socket_addr();
        let joined = async {
            isolated.ready().await.expect("it runs");
            let peer = started(|config| config.cluster("list").seeds([seed]));
            loop {
                let text = fs::read_to_string(&out).unwrap_or_default();
                if let Some((first, _)) = text.split_once('\n') {
                    let peer = peer.identity().socket_addr().to_string();
                    return assert!(first.contains(&peer), "{first}");
                }
                sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::select! {
            () = run(&runner) => panic!("the handler task exited"),
            done = timeout(Duration::from_secs(20), joined) => done.expect("the list arrives"),
        }
    }

    /// An election by majority lists a failed member beyond its retention in the same way.
    #[tokio::test]
    async fn list_follows_a_departed_member_that_is_only_listed() {
        let handle = started(|config| config.retain_failed(Duration::from_secs(600)));
        let failed = NodeId::starting_now(([127, 0, 0, 1], 1).into());
        assert!(handle.remember(&failed, SystemTime::now(), [("name", "db3")]));
        let temporary = tempfile::tempdir().expect("a directory");
        let out = temporary.path().join("out");
        let handler = parse_handler(&format!("members=cat >> {out:?}")).expect("valid");
        let runner = Runner::new(handler, &handle, None);

        let latest_lists_it = async |expected: bool| loop {
            let text = fs::read_to_string(&out).unwrap_or_default();
            let latest = text.strip_suffix('\n').and_then(|it| it.lines().last());
            if latest.is_some_and(|list| list.contains("db3") == expected) {
                return;
            }
            sleep(Duration::from_millis(10)).await;
        };
        let forgotten = async {
            latest_lists_it(true).await;
            assert!(handle.forget(&failed));
            latest_lists_it(false).await;
        };
        tokio::select! {
            () = run(&runner) => panic!("the handler task exited"),
            done = timeout(Duration::from_secs(20), forgotten) => done.expect("the list changes"),
        }
    }

    #[tokio::test]
    async fn debounce_is_bounded_and_ignores_filtered_members() {
        let handler = r#"{"on":"members","where":["drain="],"run":"true"}"#;
        let handler = parse_handler(handler).expect("valid");
        let handle = alone();
        let mut updates = handle.watch();
        let _ = with_timeout(updates.next()).await;
        let set = |handle: &Handle, tags: [(&str, String); 2]| {
            handle.set_tags(tags).expect("the tags fit")
        };

        let start = Instant::now();
        let churn = async {
            for n in 0.. {
                set(&handle, [("drain", String::new()), ("n", n.to_string())]);
                sleep(DEBOUNCE / 4).await;
            }
        };
        tokio::select! {
            _ = with_timeout(debounced_change(&handler, &mut updates, 2 * DEBOUNCE)) => {}
            () = churn => {}
        }
        let seconds = start.elapsed().as_secs();
        assert!((1..6).contains(&seconds), "{seconds} s");

        set(&handle, [("drain", "yes".to_owned()), ("n", String::new())]);
        assert_eq!(
            with_timeout(next_change(&handler, &mut updates)).await,
            Some(()),
            "the member leaves the list"
        );
        set(
            &handle,
            [("drain", "yes".to_owned()), ("n", "1".to_owned())],
        );
        let ignored = timeout(DEBOUNCE, next_change(&handler, &mut updates)).await;
        assert!(ignored.is_err());
    }
}
