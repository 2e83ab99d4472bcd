//! The demo scenario: join, crash, restart and graceful leave.

use std::time::Duration;

use foca_agent_os::error::Failure;
use foca_agent_os::signals::Signals;
use foca_agent_os::stdout::put;
use tokio::time::Instant;

use crate::event_loop::EventLoop;
use crate::layout::{action, outcome};
use crate::options::DemoOptions;
use crate::row::PeerState;
use crate::summary::summary;
use crate::terminal::Frame;
use crate::timeline::{LINES_PER_KIND_MAX, Step};

/// Timeout for all members to join. Without packet loss, joining takes less than a second.
const JOIN_TIMEOUT: Duration = Duration::from_secs(15);

/// Timeout for all members to detect the crash: a few probe periods plus the suspicion timeout.
const DETECTION_TIMEOUT: Duration = Duration::from_secs(15);

/// Timeout for all members to learn of a restart or a graceful leave.
const GOSSIP_TIMEOUT: Duration = Duration::from_secs(10);

/// How long the traffic of the idle cluster is measured.
const IDLE_TIME: Duration = Duration::from_secs(3);

/// How long the outcome of a step is shown.
const STEP_PAUSE: Duration = Duration::from_secs(3);

/// Runs the demo: a cluster forms, detects a crash, readmits the restarted member, and sees another
/// member leave.
///
/// # Errors
///
/// Fails if a signal interrupts the demo or a step times out.
pub async fn demo(options: &DemoOptions) -> Result<(), Failure> {
    let signals = Signals::catch().map_err(Failure::catching_signals)?;
    let members = usize::from(options.members);
    let mut demo = EventLoop::new(members, Frame::new(options), signals);
    demo.print_title()?;
    join(&mut demo).await?;
    let sent_per_s = measure_idle_traffic(&mut demo).await?;
    kill(&mut demo).await?;
    restart(&mut demo).await?;
    leave(&mut demo).await?;
    let lines = summary(&demo.timeline, sent_per_s);
    put(&format!("\n{}\n", lines.join("\n")))
}

async fn join(demo: &mut EventLoop) -> Result<(), Failure> {
    start_step(demo, Step::Join)?;
    for index in 0..demo.timeline.members {
        demo.cluster.add()?;
        let addr = demo.cluster.addr(index);
        if index < LINES_PER_KIND_MAX {
            demo.log(&format!("member {} listens on {addr}", index + 1))?;
        }
    }
    demo.timeline.action_is_done();
    let joined = demo.wait_until("all members join", JOIN_TIMEOUT, |cluster| {
        cluster.is_complete()
    });
    demo.timeline.times.joined = Some(joined.await?);
    finish_step(demo).await
}

/// Measures the datagrams per second that each member of the idle cluster sends.
async fn measure_idle_traffic(demo: &mut EventLoop) -> Result<f64, Failure> {
    let sent = |demo: &EventLoop| -> u64 {
        let traffic = demo.cluster.traffic();
        traffic.iter().map(|traffic| traffic.sent).sum()
    };
    let started = Instant::now();
    let before = sent(demo);
    demo.pause(IDLE_TIME).await?;
    let sent = sent(demo) - before;
    Ok(sent as f64 / started.elapsed().as_secs_f64() / demo.timeline.members as f64)
}

async fn kill(demo: &mut EventLoop) -> Result<(), Failure> {
    let victim = demo.timeline.victim;
    start_step(demo, Step::Kill)?;
    // The measurement includes the kill, because peers can notice it before this call returns.
    demo.cluster.kill(victim).await;
    let down = demo.wait_until("the crash is detected", DETECTION_TIMEOUT, |cluster| {
        cluster.all_list_as(victim, PeerState::Down)
    });
    demo.timeline.times.down = Some(down.await?);
    finish_step(demo).await
}

async fn restart(demo: &mut EventLoop) -> Result<(), Failure> {
    let victim = demo.timeline.victim;
    start_step(demo, Step::Restart)?;
    demo.cluster.restart(victim)?;
    demo.timeline.action_is_done();
    let back = demo.wait_until("the member rejoins", GOSSIP_TIMEOUT, |cluster| {
        cluster.is_complete()
    });
    demo.timeline.times.back = Some(back.await?);
    finish_step(demo).await
}

async fn leave(demo: &mut EventLoop) -> Result<(), Failure> {
    let leaver = demo.timeline.leaver;
    start_step(demo, Step::Leave)?;
    demo.cluster.leave(leaver);
    let left = demo.wait_until("all members see the leave", GOSSIP_TIMEOUT, |cluster| {
        cluster.all_list_as(leaver, PeerState::Left)
    });
    demo.timeline.times.left = Some(left.await?);
    finish_step(demo).await
}

fn start_step(demo: &mut EventLoop, step: Step) -> Result<(), Failure> {
    demo.timeline.start_step(step);
    let what = action(&demo.timeline, step);
    demo.log(&format!("step {}: {what}", step as usize + 1))
}

async fn finish_step(demo: &mut EventLoop) -> Result<(), Failure> {
    let step = demo.timeline.step;
    let what = outcome(&demo.timeline, step);
    demo.log(&format!("step {}: {what}", step as usize + 1))?;
    demo.print_table()?;
    demo.pause(STEP_PAUSE).await
}
