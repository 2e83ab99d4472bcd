//! The demo scenario: join, crash, restart and graceful leave.

use std::time::Duration;

use tokio::time::Instant;

use crate::commands::demo::event_loop::Stage;
use crate::commands::demo::layout::{action, outcome};
use crate::commands::demo::row::Belief;
use crate::commands::demo::summary::summary;
use crate::commands::demo::terminal::Screen;
use crate::commands::demo::timeline::{LINES_PER_KIND_MAX, Step};
use crate::daemon::signals::Signals;
use crate::{DemoOptions, Failure};

/// Timeout for all members to join. Without packet loss it takes less than a second.
const JOIN_TIME_MAX: Duration = Duration::from_secs(15);

/// Timeout for all members to detect the crash: a few probe periods plus the suspicion timeout.
const DOWN_TIME_MAX: Duration = Duration::from_secs(15);

/// Timeout for all members to learn of a restart or a graceful leave.
const NEWS_TIME_MAX: Duration = Duration::from_secs(10);

/// How long the traffic of the idle cluster is measured.
const QUIET_TIME: Duration = Duration::from_secs(3);

/// How long the outcome of a step is shown.
const LOOK_TIME: Duration = Duration::from_secs(3);

/// Runs the demo: a cluster forms, detects a crash, readmits the restarted member, and sees another
/// member leave.
///
/// # Errors
///
/// Fails if a signal interrupts the demo or a step times out.
pub async fn demo(options: &DemoOptions) -> Result<(), Failure> {
    let signals = Signals::catch()
        .map_err(|error| Failure::Running(format!("cannot catch signals: {error}")))?;
    let members = usize::from(options.members);
    let mut stage = Stage::new(members, Screen::new(options), signals);
    stage.introduce()?;
    join(&mut stage).await?;
    let sent_per_s = stay_quiet(&mut stage).await?;
    kill(&mut stage).await?;
    restart(&mut stage).await?;
    leave(&mut stage).await?;
    let mut lines = vec![String::new()];
    lines.extend(summary(&stage.story, sent_per_s));
    stage.print(&lines)
}

async fn join(stage: &mut Stage) -> Result<(), Failure> {
    begin(stage, Step::Join)?;
    for index in 0..stage.story.members {
        stage.cluster.add()?;
        let addr = stage.cluster.addr(index);
        if index < LINES_PER_KIND_MAX {
            stage.tell(&format!("member {} listens on {addr}", index + 1))?;
        }
    }
    stage.story.action_is_done();
    let joined = stage.until("all members join", JOIN_TIME_MAX, |cluster| {
        cluster.is_complete()
    });
    stage.story.times.joined = Some(joined.await?);
    end(stage).await
}

/// Measures the datagrams per second that each member of the idle cluster sends.
async fn stay_quiet(stage: &mut Stage) -> Result<f64, Failure> {
    let sent = |stage: &Stage| -> u64 {
        let traffic = stage.cluster.traffic();
        traffic.iter().map(|traffic| traffic.sent).sum()
    };
    let (began, before) = (Instant::now(), sent(stage));
    stage.pause(QUIET_TIME).await?;
    let sent = sent(stage) - before;
    Ok(sent as f64 / began.elapsed().as_secs_f64() / stage.story.members as f64)
}

async fn kill(stage: &mut Stage) -> Result<(), Failure> {
    let victim = stage.story.victim;
    begin(stage, Step::Kill)?;
    stage.cluster.kill(victim).await;
    stage.story.action_is_done();
    let down = stage.until("the crash is noticed", DOWN_TIME_MAX, |cluster| {
        cluster.all_believe(victim, Belief::Down)
    });
    stage.story.times.down = Some(down.await?);
    end(stage).await
}

async fn restart(stage: &mut Stage) -> Result<(), Failure> {
    let victim = stage.story.victim;
    begin(stage, Step::Restart)?;
    stage.cluster.restart(victim)?;
    stage.story.action_is_done();
    let back = stage.until("the member is taken back", NEWS_TIME_MAX, |cluster| {
        cluster.is_complete()
    });
    stage.story.times.back = Some(back.await?);
    end(stage).await
}

async fn leave(stage: &mut Stage) -> Result<(), Failure> {
    let leaver = stage.story.leaver;
    begin(stage, Step::Leave)?;
    stage.cluster.leave(leaver);
    let left = stage.until("the goodbye is heard", NEWS_TIME_MAX, |cluster| {
        cluster.all_believe(leaver, Belief::Left)
    });
    stage.story.times.left = Some(left.await?);
    end(stage).await
}

fn begin(stage: &mut Stage, step: Step) -> Result<(), Failure> {
    stage.story.begin(step);
    let what = action(&stage.story, step);
    stage.tell(&format!("step {}: {what}", step as usize + 1))
}

async fn end(stage: &mut Stage) -> Result<(), Failure> {
    let step = stage.story.step;
    let what = outcome(&stage.story, step);
    stage.tell(&format!("step {}: {what}", step as usize + 1))?;
    stage.print_table()?;
    stage.pause(LOOK_TIME).await
}
