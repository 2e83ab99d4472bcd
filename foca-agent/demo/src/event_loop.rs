//! The demo's event loop, which collects cluster events and updates the screen.

use std::time::Duration;

use foca_agent_os::error::Failure;
use foca_agent_os::signals::Signals;
use foca_agent_os::stdout::put;
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, interval};

use crate::cluster::{Cluster, Observation, Traffic};
use crate::layout::{heading, render, table};
use crate::row::Row;
use crate::style::Colours;
use crate::terminal::Frame;
use crate::timeline::Timeline;

/// Time between two frames.
const FRAME_INTERVAL: Duration = Duration::from_millis(100);

/// Interval over which datagram rates are averaged.
const TRAFFIC_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum number of table rows in line-by-line output.
const PRINTED_ROWS_MAX: usize = 10;

pub(crate) struct EventLoop {
    pub(crate) cluster: Cluster,
    pub(crate) timeline: Timeline,
    observations: mpsc::Receiver<Observation>,
    /// `None` if output is line by line.
    frame: Option<Frame>,
    signals: Signals,
    meter: Meter,
}

/// A meter that derives per-second rates from each member's datagram counters.
struct Meter {
    read_at: Instant,
    read: Vec<Traffic>,
    /// Datagrams sent and received per second, by member index.
    per_s: Vec<(f64, f64)>,
}

impl EventLoop {
    pub(crate) fn new(members: usize, frame: Option<Frame>, signals: Signals) -> Self {
        let (cluster, observations) = Cluster::new();
        Self {
            cluster,
            timeline: Timeline::new(members),
            observations,
            frame,
            signals,
            meter: Meter::new(),
        }
    }

    /// Adds a line to the timeline and displays it.
    pub(crate) fn log(&mut self, what: &str) -> Result<(), Failure> {
        let line = self.timeline.log(what);
        self.show(&line)
    }

    /// Prints the title if output is line by line. The redrawn display already includes it.
    pub(crate) fn print_title(&self) -> Result<(), Failure> {
        self.show(&heading(&self.timeline))
    }

    /// Prints the member table if output is line by line. The redrawn display already includes it.
    pub(crate) fn print_table(&mut self) -> Result<(), Failure> {
        let rows = self.rows();
        for line in table(&self.timeline, &rows, PRINTED_ROWS_MAX) {
            self.show(&line.render(usize::MAX, Colours::Hidden))?;
        }
        Ok(())
    }

    /// Waits for `duration` while continuing to display events.
    pub(crate) async fn pause(&mut self, duration: Duration) -> Result<(), Failure> {
        let end = Instant::now() + duration;
        self.watch(end, |_| false).await?;
        Ok(())
    }

    /// Waits until the cluster satisfies a condition. Returns the time elapsed since the current
    /// demo step performed its action, such as killing a member.
    ///
    /// # Errors
    ///
    /// Fails after `timeout`, or if a signal arrives.
    pub(crate) async fn wait_until(
        &mut self,
        what: &str,
        timeout: Duration,
        is_reached: impl FnMut(&Cluster) -> bool,
    ) -> Result<Duration, Failure> {
        if self.watch(Instant::now() + timeout, is_reached).await? {
            return Ok(self.timeline.since_action());
        }
        Err(Failure::Running(format!(
            "timed out after {timeout:?} waiting until {what}"
        )))
    }

    /// Displays events until `is_reached` holds or `end` passes. Returns whether the condition was
    /// met.
    async fn watch(
        &mut self,
        end: Instant,
        mut is_reached: impl FnMut(&Cluster) -> bool,
    ) -> Result<bool, Failure> {
        let mut frames = interval(FRAME_INTERVAL);
        frames.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            if is_reached(&self.cluster) {
                // Record the queued events that led to this state.
                self.observe_all()?;
                self.draw()?;
                return Ok(true);
            }
            tokio::select! {
                Some(observation) = self.observations.recv() => {
                    self.observe(&observation)?;
                    self.observe_all()?;
                }
                _ = frames.tick() => {
                    if Instant::now() >= end {
                        return Ok(false);
                    }
                    self.draw()?;
                }
                caught = self.signals.next() => return Err(Failure::Interrupted(caught.signal)),
            }
        }
    }

    fn observe_all(&mut self) -> Result<(), Failure> {
        while let Ok(observation) = self.observations.try_recv() {
            self.observe(&observation)?;
        }
        Ok(())
    }

    fn observe(&mut self, observation: &Observation) -> Result<(), Failure> {
        match self.timeline.observe(observation, &self.cluster) {
            Some(line) => self.show(&line),
            None => Ok(()),
        }
    }

    fn show(&self, line: &str) -> Result<(), Failure> {
        match self.frame {
            None => put(&format!("{line}\n")),
            // The next frame includes the line.
            Some(_) => Ok(()),
        }
    }

    fn draw(&mut self) -> Result<(), Failure> {
        let rows = self.rows();
        match &mut self.frame {
            None => Ok(()),
            Some(frame) => frame.draw(&render(&self.timeline, &rows, Frame::height())),
        }
    }

    fn rows(&mut self) -> Vec<Row> {
        self.meter.read(self.cluster.traffic());
        let mut rows = self.cluster.rows();
        for (row, (sent_per_s, received_per_s)) in rows.iter_mut().zip(&self.meter.per_s) {
            row.sent_per_s = Some(*sent_per_s);
            row.received_per_s = Some(*received_per_s);
        }
        rows
    }
}

impl Meter {
    fn new() -> Self {
        Self {
            read_at: Instant::now(),
            read: Vec::new(),
            per_s: Vec::new(),
        }
    }

    fn read(&mut self, traffic: Vec<Traffic>) {
        let seconds = self.read_at.elapsed().as_secs_f64();
        if seconds < TRAFFIC_INTERVAL.as_secs_f64() {
            return;
        }
        self.read.resize(traffic.len(), Traffic::default());
        // A restarted member counts from zero.
        let rate = |then: u64, now: u64| now.saturating_sub(then) as f64 / seconds;
        let rates = |(then, now): (&Traffic, &Traffic)| {
            (rate(then.sent, now.sent), rate(then.received, now.received))
        };
        self.per_s = self.read.iter().zip(&traffic).map(rates).collect();
        self.read = traffic;
        self.read_at = Instant::now();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn traffic_is_averaged_since_the_last_reading() {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()
            .expect("a runtime");
        runtime.block_on(async {
            let traffic = |sent, received| vec![Traffic { sent, received }];
            let mut meter = Meter::new();
            meter.read(traffic(7, 7));
            assert!(meter.per_s.is_empty());
            tokio::time::advance(Duration::from_secs(2)).await;
            meter.read(traffic(20, 10));
            assert_eq!(meter.per_s, [(10.0, 5.0)]);
            tokio::time::advance(Duration::from_secs(1)).await;
            // The member has restarted, which resets its counters.
            meter.read(traffic(3, 30));
            assert_eq!(meter.per_s, [(0.0, 20.0)]);
        });
    }
}
