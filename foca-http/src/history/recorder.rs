//! Writes the history, without taking an event away from the program.

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::{Duration, Instant, SystemTime};

use foca_runtime::{
    AnyEvent, Broadcasts, ChangeKind, Codec, DriverStats, Handle, MemberView, Peer, Received,
    RosterChange, Silent, State, Updates, UserEvents,
};

use crate::history::user_event::Shown;
use crate::history::{Entry, History, Tags, What, Who, unix_seconds};

/// Longest time between two looks at counters, and between two signs of life for readers. Each look wakes the process.
const PERIOD: Duration = Duration::from_secs(15);

/// Time between two failed probes of a member that makes them two events.
const SILENCE_PAUSE: Duration = Duration::from_secs(60);

/// Longest name of a member in the history. Others choose it.
const NAME_CHARS_MAX: usize = 64;

const STACK_BYTES: usize = 262_144;

/// Begins a history, which goes on while somebody has it. A thread writes it, which needs no executor.
pub(crate) fn record<I, C, B>(node: &Handle<I, C, B>) -> Arc<History>
where
    I: Peer<Addr: Send + Sync> + Send + Sync + 'static,
    C: Codec<I> + Send + 'static,
    B: Broadcasts<I, Key: Send> + Send + 'static,
{
    let (history, mut recorder) = Recorder::begin(node);
    let write = move || {
        let waker = Waker::from(Arc::new(Unpark(thread::current())));
        while let Some(next) = recorder.write(&mut Context::from_waker(&waker)) {
            thread::park_timeout(next.saturating_duration_since(Instant::now()));
        }
    };
    let thread = thread::Builder::new()
        .name("foca-history".to_owned())
        .stack_size(STACK_BYTES);
    if thread.spawn(write).is_err() {
        // Readers of events are told that there are none.
        history.change(|log| log.is_over = true);
    }
    history
}

/// As [`record`], but the returned future writes.
#[cfg(feature = "server")]
pub(crate) fn record_in_task<I, C, B>(
    node: &Handle<I, C, B>,
) -> (Arc<History>, impl Future<Output = ()> + Send + use<I, C, B>)
where
    I: Peer<Addr: Send + Sync> + Send + Sync + 'static,
    C: Codec<I> + Send + 'static,
    B: Broadcasts<I, Key: Send> + Send + 'static,
{
    let (history, mut recorder) = Recorder::begin(node);
    let written = async move {
        let mut due = pin!(tokio::time::sleep(Duration::ZERO));
        std::future::poll_fn(|cx| {
            while let Some(next) = recorder.write(cx) {
                due.as_mut().reset(next.into());
                std::task::ready!(due.as_mut().poll(cx));
            }
            Poll::Ready(())
        })
        .await;
    };
    (history, written)
}

struct Recorder<I: Peer, C: Codec<I>, B: Broadcasts<I>> {
    node: Handle<I, C, B>,
    updates: Updates<I>,
    told: UserEvents<I, AnyEvent>,
    history: Weak<History>,
    /// Counters when we looked last.
    refutations: u64,
    driver: DriverStats,
    /// Who gave no answer until we looked last.
    silent: Vec<Silent<I>>,
    /// When readers get the next sign of life.
    due: Instant,
}

impl<I, C, B> Recorder<I, C, B>
where
    I: Peer<Addr: Send + Sync> + Send + Sync + 'static,
    C: Codec<I>,
    B: Broadcasts<I>,
{
    fn begin(node: &Handle<I, C, B>) -> (Arc<History>, Self) {
        let history = Arc::new(History::new());
        let recorder = Self {
            node: node.clone(),
            updates: node.watch(),
            told: node.user_events(),
            history: Arc::downgrade(&history),
            refutations: node.stats().refutations,
            driver: node.driver_stats(),
            silent: Vec::new(),
            due: Instant::now() + PERIOD,
        };
        (history, recorder)
    }

    /// Writes down what has happened. Returns when to do it again unless the task is woken before, or `None` if the history
    /// has ended.
    fn write(&mut self, cx: &mut Context<'_>) -> Option<Instant> {
        let history = self.history.upgrade()?;
        // One of each, because others can send them faster than they are written down.
        let mut news = Vec::new();
        // First, because it is why members are suspected.
        self.look_at_silence(&mut news);
        self.look_at_counters(&mut news);
        let update = pin!(self.updates.next()).poll(cx);
        let note = pin!(self.told.next()).poll(cx);
        let is_over = matches!(update, Poll::Ready(None));
        let mut is_idle = true;
        if let Poll::Ready(Some(update)) = update {
            for change in update.roster_changes(|_| true) {
                record_change(&change, &mut news);
            }
            is_idle = false;
        }
        if let Poll::Ready(Some(received)) = note {
            self.take(received, &mut news);
            is_idle = false;
        }
        let now = Instant::now();
        if now >= self.due {
            self.due = now + PERIOD;
            history.change(|log| log.beats += 1);
        }
        history.add(news);
        if is_over {
            history.change(|log| log.is_over = true);
            return None;
        }
        Some(if is_idle { self.due } else { now })
    }

    /// Probes that fail one after the other are one event.
    fn look_at_silence(&mut self, news: &mut Vec<Entry>) {
        let before = std::mem::replace(&mut self.silent, self.node.silent());
        let latest = before.first().map(|it| it.last);
        let view = self.node.view();
        for now in self.silent.iter().take_while(|it| Some(it.last) > latest) {
            let earlier = before.iter().find(|it| it.id == now.id);
            let pause = earlier.and_then(|it| now.last.duration_since(it.last).ok());
            if pause.is_some_and(|pause| pause < SILENCE_PAUSE) {
                continue;
            }
            let gone = || view.gone().find(|member| member.id == now.id);
            news.push(Entry {
                time: unix_seconds(SystemTime::now()),
                what: What::Silent,
                member: who(now.id.peer_addr(), view.get(now.id.addr()).or_else(gone)),
            });
        }
    }

    /// Takes what a member told, if it is a named event.
    fn take(&self, received: Received<I, AnyEvent>, news: &mut Vec<Entry>) {
        if let Some(event) = received.value.0 {
            let view = self.node.view();
            let sender = view.get(received.from.addr());
            news.push(Entry {
                time: unix_seconds(SystemTime::now()),
                what: What::User(Shown::new(event, received.time)),
                member: who(received.from.peer_addr(), sender),
            });
        }
    }

    fn look_at_counters(&mut self, news: &mut Vec<Entry>) {
        let refutations = self.node.stats().refutations;
        let times = refutations - std::mem::replace(&mut self.refutations, refutations);
        let accused = (times > 0).then_some(What::Accused { times });
        let driver = self.node.driver_stats();
        let before = std::mem::replace(&mut self.driver, driver);
        let seconds = driver.stalled_seconds - before.stalled_seconds;
        let stalled = (driver.stalls > before.stalls).then_some(What::Stalled { seconds });
        if let Some(me) = self.node.view().me() {
            news.extend(
                accused
                    .into_iter()
                    .chain(stalled)
                    .map(|what| entry(what, me)),
            );
        }
    }
}

fn entry<I: Peer>(what: What, member: &MemberView<I>) -> Entry {
    Entry {
        time: unix_seconds(SystemTime::now()),
        what,
        member: who(member.id.peer_addr(), Some(member)),
    }
}

fn record_change<I: Peer>(change: &RosterChange<I>, news: &mut Vec<Entry>) {
    let member = change.member();
    let before = change.before.as_deref();
    let mut add = |what, member| news.push(entry(what, member));
    match (change.kind, before) {
        (ChangeKind::Updated, Some(before)) => {
            match (before.state, member.state) {
                (State::Alive, State::Suspect) => add(What::Suspect, member),
                (State::Suspect, State::Alive) => add(What::Refuted, member),
                _ => {}
            }
            if before.tags() != member.tags() {
                add(
                    What::Tags {
                        tags: tags(Some(member)),
                    },
                    member,
                );
            }
            return;
        }
        _ if member.is_me => return,
        (ChangeKind::Joined, _) => add(What::Up, member),
        (ChangeKind::Restarted, _) => add(What::Restarted, member),
        (ChangeKind::Moved, Some(before)) => {
            add(What::Replaced, before);
            add(What::Up, member);
        }
        (ChangeKind::Replaced, _) => return add(What::Replaced, member),
        (ChangeKind::Failed, _) if change.was_active() => add(What::Down, member),
        (ChangeKind::Left, _) if change.was_active() => add(What::Left, member),
        _ => return,
    }
    // Peers may have suspected it before this node met it.
    if member.state == State::Suspect {
        add(What::Suspect, member);
    }
}

/// A member as the history keeps it. It may have left since, so that nothing but its address is known.
fn who<I>(addr: SocketAddr, member: Option<&MemberView<I>>) -> Who {
    let name = member.map_or("", |it| it.name());
    Who {
        addr,
        name: name.chars().take(NAME_CHARS_MAX).collect(),
        tags: tags(member),
    }
}

fn tags<I>(member: Option<&MemberView<I>>) -> Tags {
    let tags = member.into_iter().flat_map(|it| it.tags());
    Tags::new(tags.map(|(key, tag)| (&**key, &**tag)))
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

#[cfg(test)]
mod tests {
    use foca_runtime::{Member, NodeConfig, NodeId, PostcardCodec};
    use foca_runtime_tokio::{bind, spawn};

    use super::*;

    #[tokio::test]
    async fn member_that_is_suspected_from_the_start_is_up_and_suspected() {
        let sockets = [0, 0].map(|port| bind(([127, 0, 0, 1], port).into()).expect("a free port"));
        let [me, other] = sockets
            .each_ref()
            .map(|it| it.local_addr().expect("it is bound"));
        let mut other = Member::alive(NodeId::new(other, 1));
        other.state = State::Suspect;
        let config = NodeConfig::new(NodeId::starting_now(me), PostcardCodec).saved([other]);
        let [socket, _silent] = sockets;
        let (node, _) = spawn(socket, config).expect("valid");
        let mut updates = node.watch();
        let (history, mut recorder) = Recorder::begin(&node);
        let settled = async {
            while updates
                .next()
                .await
                .expect("it runs")
                .view
                .iter()
                .any(MemberView::is_pending)
            {}
        };
        tokio::time::timeout(Duration::from_secs(20), settled)
            .await
            .expect("timed out");
        recorder.write(&mut Context::from_waker(Waker::noop()));
        let log = history.lock();
        let entries = (1..=log.written).filter_map(|number| log.get(number));
        let events: Vec<&What> = entries
            .map(|entry| &entry.what)
            .filter(|what| !matches!(what, What::Silent))
            .collect();
        assert!(matches!(events[..], [What::Up, What::Suspect]));
    }
}
