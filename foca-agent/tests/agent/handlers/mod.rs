//! Event handlers.

mod events;
mod serf;
#[cfg(target_os = "linux")]
mod serf_manual;
