//! Measurements of a run, made by comparing the events that members report with the members' true
//! state.

mod detections;
mod false_positives;
mod join_time;
mod recorder;
mod views;

pub use detections::Detection;
pub use false_positives::Tallies;
pub use join_time::Newcomer;
pub(super) use recorder::Recorder;
