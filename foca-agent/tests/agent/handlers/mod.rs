//! Event handlers.

mod catch_up;
mod events;
mod serf;
#[cfg(target_os = "linux")]
mod serf_manual;
