//! The `bounds` rule: traffic, queues and tables stay within the configured limits for any input.
//!
//! - A node stores at most `members_max` members. It queues at most `events_max` events (plus the
//!   overflow event) and `outbox_max` datagrams (plus the `Ping` of its probe).
//! - No datagram is longer than `datagram_bytes_max`.
//! - In any interval a node sends at most what its periodic tasks cost in that interval plus one
//!   second, and two datagrams per datagram received: a response and an update.
//! - With a rate limit, datagrams that carry more than a header stay within the limit over any
//!   interval plus two seconds, because the token bucket holds one second and can owe another.

use std::collections::BTreeMap;
use std::time::Duration;

use foca_core::{Config, Instant, Periodic};

use crate::check::checker::{Checker, Rule, Violation};
use crate::check::cluster::Cluster;
use crate::check::plan::Plan;
use crate::check::trace::{Process, TraceEvent};

/// Maximum size in bytes of a probe datagram without gossiped updates. It is the sum of the
/// datagram framing, the message kind, the sender's and receiver's identities, an incarnation, a
/// probe number, the third identity that an indirect probe names, and one record of a suspected
/// member.
const HEADER_ONLY_BYTES_MAX: usize = 11 + 1 + 2 * 8 + 5 + 4 + 8 + 2 + 14;

/// A leaky bucket for checking a rate limit: sent bytes fill it, and it drains at the allowed rate.
#[derive(Clone, Copy, Debug, Default)]
struct LeakyBucket {
    bytes: f64,
    at: Instant,
}

impl LeakyBucket {
    fn add(&mut self, now: Instant, bytes: usize, bytes_per_second: f64) -> f64 {
        let passed = now.duration_since(self.at).as_secs_f64();
        self.bytes = (self.bytes - passed * bytes_per_second).max(0.0) + bytes as f64;
        self.at = now;
        self.bytes
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct Account {
    all: LeakyBucket,
    with_payload: LeakyBucket,
}

pub(crate) struct Bounds {
    config: Config,
    own_bytes_per_second: f64,
    accounts: BTreeMap<Process, Account>,
}

impl Bounds {
    pub(crate) fn new(plan: &Plan) -> Self {
        Self {
            own_bytes_per_second: own_bytes_per_second(&plan.config),
            config: plan.config.clone(),
            accounts: BTreeMap::new(),
        }
    }

    fn sent(&mut self, at: Instant, process: Process, bytes: usize) -> Result<(), Violation> {
        let violation = |expected: String, seen: String| Violation {
            rule: Rule::Bounds,
            at,
            expected: format!("{} sends {expected}", process.addr),
            seen,
        };

        let longest = self.config.datagram_bytes_max;
        if bytes > longest {
            let expected = format!("no datagram longer than {longest} bytes");
            return Err(violation(expected, format!("one of {bytes} bytes")));
        }

        let account = self.accounts.entry(process).or_default();
        let rate = self.own_bytes_per_second;
        let spent = account.all.add(at, bytes, rate);
        if spent > rate {
            let expected =
                format!("at most {rate:.0} bytes/s plus two datagrams per datagram received");
            return Err(violation(expected, format!("a burst of {spent:.0} bytes")));
        }

        // The token bucket holds one second's worth, and can go into debt by another (SCALE-6).
        if let Some(rate_limit) = self.config.bytes_per_second_max
            && bytes > HEADER_ONLY_BYTES_MAX
        {
            let rate_limit = f64::from(rate_limit.get());
            let spent = account.with_payload.add(at, bytes, rate_limit);
            if spent > 2.0 * rate_limit + longest as f64 {
                let expected =
                    format!("at most {rate_limit} bytes/s, excluding header-only datagrams");
                return Err(violation(expected, format!("a burst of {spent:.0} bytes")));
            }
        }
        Ok(())
    }

    fn allow(&mut self, process: Process, datagrams: usize) {
        let allowed = (datagrams * self.config.datagram_bytes_max) as f64;
        let account = self.accounts.entry(process).or_default();
        account.all.bytes -= allowed;
        // Cap the credit, so that a process cannot save up permitted responses for a later burst.
        account.all.bytes = account.all.bytes.max(-allowed);
    }
}

impl Checker for Bounds {
    fn handle_event(&mut self, at: Instant, entry: &TraceEvent) -> Result<(), Violation> {
        match *entry {
            TraceEvent::Sent { process, bytes, .. } => return self.sent(at, process, bytes),
            TraceEvent::Received { process } => self.allow(process, 2),
            TraceEvent::Commanded { process } => {
                self.allow(process, 2 * self.config.indirect_probes + 2);
            }
            // A clock jump refills the node's rate limiter, so restart the accounting of its
            // traffic.
            TraceEvent::ClockJumped { process } => {
                self.accounts.remove(&process);
            }
            TraceEvent::Drained {
                process,
                events,
                datagrams,
            } => {
                let events_max = self.config.events_max;
                let outbox_max = self.config.outbox_max;
                if events > events_max + 1 || datagrams > outbox_max + 1 {
                    return Err(Violation {
                        rule: Rule::Bounds,
                        at,
                        expected: format!(
                            "{} queues {events_max} events and {outbox_max} datagrams at most",
                            process.addr
                        ),
                        seen: format!("{events} events, {datagrams} datagrams"),
                    });
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn check_state(&mut self, cluster: &Cluster<'_>) -> Result<(), Violation> {
        let members_max = self.config.members_max;
        for node in cluster.active_nodes() {
            let remembered = node.foca().all_members().count();
            if remembered > members_max {
                return Err(Violation {
                    rule: Rule::Bounds,
                    at: cluster.network.now(),
                    expected: format!(
                        "{} stores at most {members_max} members",
                        node.process().addr
                    ),
                    seen: format!("{remembered}"),
                });
            }
        }
        Ok(())
    }
}

/// Returns an upper bound on the bytes per second that a node sends on its own initiative, that is,
/// excluding responses.
fn own_bytes_per_second(config: &Config) -> f64 {
    let datagram = config.datagram_bytes_max as f64;
    let per_second = |every: Duration| 1.0 / every.as_secs_f64();
    let task = |task: Option<Periodic>| {
        task.map_or(0.0, |task| task.members as f64 * per_second(task.every))
    };
    // Each probe period costs a `Ping`, its indirect probes and four rounds of refutation. The
    // factor 2.5 allows for `Fault::Change`, which may shorten the period.
    let relays = config.indirect_probes as f64;
    let probes = (1.0 + 5.0 * relays) * 2.5 * per_second(config.probe_period);
    // The announce backoff starts at a fifth of a probe period.
    let announces = 5.0 * per_second(config.probe_period) + per_second(config.lonely_retry_min);
    let gossip = task(config.periodic_gossip) + probes;
    let down =
        task(config.periodic_announce_to_down) + relays * per_second(config.lonely_retry_min);
    let burst = config
        .gossip_burst_bytes_per_second
        .map_or(0, |rate| rate.get());
    let anti_entropy = config.reconciliation_bytes_per_second.get();
    let tasks = (probes + announces + gossip + down) * datagram;
    2.0 * (tasks + f64::from(burst) + 2.0 * f64::from(anti_entropy)) + 20.0 * datagram
}
