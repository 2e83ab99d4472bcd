//! Handlers that keep something up to date with the members, such as a load balancer.

use std::time::Duration;

use foca_http::member_list;
use foca_runtime_tokio::Updates;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tracing::warn;

use crate::handlers::runner::Runner;
use crate::handlers::spec::{Handler, MEMBERS};

/// How long members must be quiet before the command runs.
const QUIET: Duration = Duration::from_secs(1);

/// Longest time that restless members can hold it up.
const RESTLESS_MAX: Duration = Duration::from_secs(10);

/// Time between a failure and the next run. It doubles with each further failure.
const RETRY_MIN: Duration = Duration::from_secs(5);
const RETRY_MAX: Duration = Duration::from_secs(300);

/// After an answer, the longest time until another member has the same list.
const AGREEMENT_WAIT: Duration = Duration::from_secs(60);

/// Gives the command the list of members at the start and after changes, again until it succeeds.
pub(crate) async fn follow(runner: &Runner) {
    // Until then, the list may lack everybody else.
    if runner.handle.ready().await.is_err() {
        return;
    }
    // An agent that is cut off counts as the first member, and would hand out a list without the others.
    if let Some(seeds) = runner.handle.unanswered() {
        warn!(
            "handler {} waits for an answer from {seeds}",
            runner.handler
        );
        while runner.handle.unanswered().is_some() {
            sleep(QUIET).await;
        }
        let agreed = async {
            while runner.handle.agreed().is_none() {
                sleep(QUIET).await;
            }
        };
        // Members can be set to compare nothing.
        let _ = timeout(AGREEMENT_WAIT, agreed).await;
    }
    let mut updates = runner.handle.watch();
    let mut failures = 0;
    let mut has_warned = false;
    loop {
        // The list has these changes.
        let _ = updates.try_next();
        let view = runner.handle.view();
        has_warned = has_warned || runner.handler.warn_about_filters(&view);
        let list = member_list(&view, runner.handler.filters.clone());
        failures = match runner.run(&[("FOCA_EVENT", MEMBERS)], list).await {
            true => 0,
            false => failures + 1,
        };
        let change = change(&runner.handler, &mut updates, RESTLESS_MAX);
        if let Ok(None) = timeout(retry_after(failures), change).await {
            return;
        }
    }
}

/// How long the next run waits for a change after so many failures in a row.
fn retry_after(failures: u32) -> Duration {
    match failures.checked_sub(1) {
        None => Duration::MAX,
        Some(more) => RETRY_MAX.min(RETRY_MIN * 2_u32.saturating_pow(more)),
    }
}

/// Waits until the list changes, and then for a quiet moment, but no longer than `restless_max`. Returns `None` once this agent has
/// left.
async fn change(handler: &Handler, updates: &mut Updates, restless_max: Duration) -> Option<()> {
    next(handler, updates).await?;
    let end = Instant::now() + restless_max;
    let quiet = || end.min(Instant::now() + QUIET);
    while let Ok(more) = timeout_at(quiet(), next(handler, updates)).await {
        more?;
    }
    Some(())
}

/// Waits for a change of members that the handler wants to know.
async fn next(handler: &Handler, updates: &mut Updates) -> Option<()> {
    loop {
        let update = updates.next().await?;
        update.view.me()?;
        // A list without filters also has the pending members, which no change reports.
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
    use std::net::UdpSocket;
    use std::{env, fs, process};

    use foca_runtime_tokio::Handle;

    use super::*;
    use crate::daemon::node::{alone, started};
    use crate::daemon::tasks::in_time;
    use crate::handlers::spec::parse_handler;

    #[test]
    fn failed_command_runs_again_after_longer_and_longer_times() {
        let seconds = (1..=9).map(|failures| retry_after(failures).as_secs());
        assert!(seconds.eq([5, 10, 20, 40, 80, 160, 300, 300, 300]));
        assert_eq!(retry_after(u32::MAX), RETRY_MAX);
        assert_eq!(retry_after(0), Duration::MAX, "only after a change");
    }

    /// A secret that differs has the same effect as a seed that never answers.
    #[tokio::test]
    async fn agent_without_an_answer_hands_out_no_list() {
        let nobody = UdpSocket::bind("127.0.0.1:0").expect("a free port");
        let silent = nobody.local_addr().expect("it is bound");
        let cut_off = started(|config| {
            config
                .cluster("list")
                .seeds([silent])
                .patience(Duration::ZERO)
                .keep_gone(Duration::from_secs(60))
        });
        let out = env::temp_dir().join(format!("foca-agent-list-{}", process::id()));
        let handler = parse_handler(&format!("members=cat >> {out:?}")).expect("valid");
        let runner = Runner::new(handler, &cut_off, None);
        let seed = cut_off.identity().socket_addr();
        let joined = async {
            cut_off.ready().await.expect("it runs");
            let other = started(|config| config.cluster("list").seeds([seed]));
            loop {
                let text = fs::read_to_string(&out).unwrap_or_default();
                if let Some((first, _)) = text.split_once('\n') {
                    let other = other.identity().socket_addr().to_string();
                    return assert!(first.contains(&other), "{first}");
                }
                sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::select! {
            () = follow(&runner) => panic!("it goes on"),
            done = timeout(Duration::from_secs(20), joined) => done.expect("the list arrives"),
        }
        fs::remove_file(&out).expect("it is ours");
    }

    #[tokio::test]
    async fn only_chosen_members_count_and_restless_ones_hold_nothing_up() {
        let handler = r#"{"on":"members","where":["drain="],"run":"true"}"#;
        let handler = parse_handler(handler).expect("valid");
        let handle = alone();
        let mut updates = handle.watch();
        let _ = in_time(updates.next()).await;
        let set = |handle: &Handle, tags: [(&str, String); 2]| handle.set_tags(tags).expect("few");

        let start = Instant::now();
        let restless = async {
            for n in 0.. {
                set(&handle, [("drain", String::new()), ("n", n.to_string())]);
                sleep(QUIET / 4).await;
            }
        };
        tokio::select! {
            _ = in_time(change(&handler, &mut updates, 2 * QUIET)) => {}
            () = restless => {}
        }
        let seconds = start.elapsed().as_secs();
        assert!((1..6).contains(&seconds), "{seconds} s");

        set(&handle, [("drain", "yes".to_owned()), ("n", String::new())]);
        assert_eq!(
            in_time(next(&handler, &mut updates)).await,
            Some(()),
            "it goes"
        );
        set(
            &handle,
            [("drain", "yes".to_owned()), ("n", "1".to_owned())],
        );
        let ignored = timeout(QUIET, next(&handler, &mut updates)).await;
        assert!(ignored.is_err());
    }
}
