//! The loop that watches the agent, the command and signals, and carries out the decisions.

use std::ffi::OsString;
use std::future::pending;
use std::io;
use std::pin::pin;
use std::process::ExitStatus;
use std::time::Duration;

use foca_agent_os::error::{BIND_FAILED, Failure};
use foca_agent_os::process::forwarder::{Forwarder, terminal_delivers};
use foca_agent_os::process::group::Stop as _;
use foca_agent_os::process::launch::{exit_code, report_failed_start};
use foca_agent_os::signals::Signals;
use foca_agent_os::time::uptime;
use nix::sys::signal::Signal;
use nix::unistd::Pid;
use tokio::process::Child;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::sleep;
use tracing::{error, info, warn};

use crate::activation::{Action, Activation, Report};
use crate::lease::LEASE;
use crate::options::OWN_CONFIG;
use crate::service::Service;
use crate::socket::Socket;

/// Interval between requests to the agent.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Time after which a planned stop logs what it is waiting for.
const SLOW_STOP_TIME: Duration = Duration::from_secs(10);

/// Interval at which it repeats that.
const SLOW_STOP_INTERVAL: Duration = Duration::from_secs(60);

pub(super) struct Supervisor<'a> {
    words: &'a [OsString],
    socket: &'a Socket,
    activation: Activation,
    service: Option<Service>,
    /// When to log next what a planned stop is waiting for.
    slow_stop_at: Option<Duration>,
    forwarder: Forwarder,
    stops: Signals,
}

impl<'a> Supervisor<'a> {
    /// Catches the signals, so call this before starting any process.
    pub(super) fn new(words: &'a [OsString], socket: &'a Socket) -> io::Result<Self> {
        let mut stops = Signals::catch()?;
        stops.enable_reload(false)?;
        // Ctrl-Z would stop only this process, and leave the command unwatched. The handler stays.
        drop(signal(SignalKind::from_raw(Signal::SIGTSTP as i32))?);
        Ok(Self {
            words,
            socket,
            activation: Activation::new(uptime()),
            service: None,
            slow_stop_at: None,
            forwarder: Forwarder::catch()?,
            stops,
        })
    }

    /// Runs until the command or the agent exits, or a signal stops a host that stands by. Returns
    /// the code to exit with.
    pub(super) async fn run(&mut self, agent: &mut Child) -> Result<u8, Failure> {
        info!("standing by: the command starts once this host has a lease, or led for {LEASE:?}");
        let socket = self.socket;
        let mut request = pin!(poll(socket));
        let mut latest = Ok(Report::NoLeader);
        let mut is_stopping = false;
        let failure = |error| Failure::Running(format!("cannot wait for a process: {error}"));

        // A service that was told to stop may drain for as long as this host leads.
        while !is_stopping || self.service.is_some() {
            let deadline = self.activation.poll_timeout().unwrap_or(Duration::MAX);
            let action = tokio::select! {
                biased;
                _ = self.stops.next() => {
                    is_stopping = true;
                    None
                }
                code = wait(&mut self.service, is_stopping) => {
                    let code = code.map_err(failure)?;
                    return if is_stopping { Ok(code) } else { self.on_crashed(code).await };
                }
                status = agent.wait() => return Ok(report_agent_exit(status.map_err(failure)?)),
                () = sleep(deadline.saturating_sub(uptime())) => {
                    self.activation.handle_timeout(uptime())
                }
                (sent_at, outcome) = &mut request => {
                    request.set(poll(socket));
                    if let Ok((_, Some(confirmed_at))) = outcome {
                        self.activation.inherit(confirmed_at);
                    }
                    latest = outcome.map(|(report, _)| report);
                    let report = *latest.as_ref().unwrap_or(&Report::Unresponsive);
                    self.activation.handle_report(uptime(), sent_at, report)
                }
                Some(number) = self.forwarder.caught.recv() => {
                    is_stopping |= number == Signal::SIGQUIT && self.service.is_none();
                    self.forward(number);
                    None
                }
            };

            if let Some(action) = action
                && let Some(code) = self.act(action, &self.reason(&latest)).await?
            {
                return Ok(code);
            }
            if let Some(service) = &self.service {
                service.set_deadline(self.activation.deadline());
            }
            if is_stopping {
                self.log_slow_stop();
            }
        }
        Ok(0)
    }

    /// Needs no timer, because each request to the agent calls it. It is no warning, because a
    /// healthy service may drain for long.
    fn log_slow_stop(&mut self) {
        let now = uptime();
        if now >= *self.slow_stop_at.get_or_insert(now + SLOW_STOP_TIME)
            && let Some(service) = &mut self.service
        {
            info!("still stopping: waiting for {}", service.describe_wait());
            self.slow_stop_at = Some(now + SLOW_STOP_INTERVAL);
        }
    }

    /// Handles an exit of the command that was not requested. Returns the code to exit with.
    async fn on_crashed(&mut self, mut code: u8) -> Result<u8, Failure> {
        if code == 0 && self.service.as_mut().is_some_and(Service::is_running) {
            error!(
                "the command exited with code 0 but left processes behind, which are stopped now: \
                 it must stay in the foreground"
            );
            code = 1;
        } else {
            warn!("the command exited with code {code}, so this host leaves");
        }

        let is_crash_loop = self.activation.is_crash_loop(uptime());
        self.stop_service().await?;
        if is_crash_loop && self.activation.take_lease().is_some() {
            info!("no handover: the command exited right after the previous one");
        }
        Ok(code)
    }

    /// Explains why the leadership is not confirmed, given the outcome of the latest request.
    fn reason(&self, latest: &io::Result<Report>) -> String {
        match latest {
            Ok(Report::Leading | Report::Unresponsive) => "this host or its agent stalled".into(),
            Ok(Report::Following) => "another host leads".into(),
            Ok(Report::NoLeader) => {
                "there is no leader here: the leader stalls, or too few hosts are connected".into()
            }
            Err(error) => format!("a request to {:?} failed: {error}", self.socket.path),
        }
    }

    /// Returns a code if the wrapper must exit.
    async fn act(&mut self, action: Action, reason: &str) -> Result<Option<u8>, Failure> {
        match action {
            Action::Start => {
                info!("active: this host has led for {LEASE:?}, so it starts the command");
                return Ok(self.start_service().err());
            }
            Action::TakeOver => {
                info!("active: this host has a lease, so it starts the command at once");
                return Ok(self.start_service().err());
            }
            Action::PassLease => self.pass_lease().await,
            Action::LeaseLost(cause) => info!("no handover: {cause}"),
            Action::Stop => {
                warn!("standing by: stopping the command, because {reason}");
                self.stop_service().await?;
            }
            Action::StepDown => {
                warn!("stepping down, because stalls or outages keep interrupting this leader");
                // If this fails, the next interruptions repeat it.
                if let Err(error) = self.socket.step_down().await {
                    warn!("cannot step down: {error}");
                }
            }
            // The agent could not restore its socket, and might lead forever without a command.
            Action::Warn if self.socket.has_lost_directory() => {
                error!("stopping the agent, because the directory of its socket is gone");
                return Ok(Some(1));
            }
            Action::Warn => warn!("the command may be running nowhere, because {reason}"),
        }
        Ok(None)
    }

    /// Fails with the code to exit with.
    fn start_service(&mut self) -> Result<(), u8> {
        let service = Service::spawn(self.words, self.activation.deadline());
        self.service = Some(service.map_err(|error| report_failed_start(self.words, &error))?);
        Ok(())
    }

    /// Stops what is left of the service. Fails if a process survives.
    pub(super) async fn stop_service(&mut self) -> Result<(), Failure> {
        let Some(mut service) = self.service.take() else {
            return Ok(());
        };
        let kill_at = self.activation.kill_at(uptime());
        service.set_deadline(kill_at);
        if service.stop(|| uptime() >= kill_at).await {
            if service.has_wholly_ended() {
                self.activation.on_ended();
            } else {
                info!("no handover: this host cannot tell whether all descendants have ended");
            }
            return Ok(());
        }

        warn!("sent SIGKILL to the service, which outlasted SIGTERM, so there is no handover");
        service.kill_rest().await.map_err(|survivor| {
            Failure::Running(format!(
                "cannot stop {survivor}; exiting, so that the service manager cleans up"
            ))
        })
    }

    /// Lets the next host start without waiting, if this one knows that no copy runs.
    pub(super) async fn pass_lease(&mut self) {
        let Some(confirmed_at) = self.activation.take_lease() else {
            return;
        };
        match self.socket.pass_lease(confirmed_at).await {
            Ok(heir) => info!("passed the lease to {heir}, which may start the command"),
            Err(error) => info!("no handover: the agent cannot pass the lease: {error}"),
        }
    }

    fn forward(&mut self, number: Signal) {
        let Some(service) = &mut self.service else {
            return;
        };
        // A key such as Ctrl-C is meant for the whole job: a shell waits for its child's reaction.
        match service.forward(number, terminal_delivers(number, Pid::this())) {
            Ok(()) => info!("passed {number} on to the command"),
            Err(error) => warn!("cannot send {number} to the command: {error}"),
        }
    }
}

/// Sends the next request, and returns when that was, with the outcome.
async fn poll(socket: &Socket) -> (Duration, io::Result<(Report, Option<Duration>)>) {
    sleep(POLL_INTERVAL).await;
    (uptime(), socket.report().await)
}

async fn wait(service: &mut Option<Service>, is_stopping: bool) -> io::Result<u8> {
    match service {
        Some(service) if is_stopping => service.drain().await,
        Some(service) => service.wait().await,
        None => pending().await,
    }
}

fn report_agent_exit(status: ExitStatus) -> u8 {
    let code = exit_code(status);
    match code {
        0 => info!("stopping, because the agent has left"),
        BIND_FAILED => error!("the agent cannot listen; if its address is in use: {OWN_CONFIG}"),
        _ => error!("stopping, because the agent exited with code {code}"),
    }
    code
}
