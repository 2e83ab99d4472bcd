//! Self-contained HTML reports of scenario runs, with a results table and inline SVG plots.

mod duration;
mod number;
mod page;
mod plot;
mod series;

pub use duration::watched;
pub use number::number;
pub use page::{page, page_with_faults};
pub use plot::PlotError;
