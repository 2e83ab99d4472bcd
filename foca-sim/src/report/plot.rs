//! SVG plots that follow the colour scheme of the embedding page.

use std::fmt;
use std::time::Duration;

use plotters::prelude::*;

use super::number::number;
use crate::scenario::FaultSpan;

/// An error while drawing a plot.
#[derive(Debug)]
pub struct PlotError(String);

impl fmt::Display for PlotError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "failed to draw plot: {}", self.0)
    }
}

impl std::error::Error for PlotError {}

/// A named series of points.
pub(super) struct Line<'a> {
    pub(super) name: &'a str,
    pub(super) points: Vec<(f64, f64)>,
}

/// Renders a line plot with time in seconds on the x axis, and a mark where each fault starts and
/// ends.
pub(super) fn lines(
    unit: &str,
    lines: &[Line<'_>],
    faults: &[FaultSpan],
) -> Result<String, PlotError> {
    if lines.iter().all(|line| line.points.len() < 2) {
        return Ok("<p>Cannot plot fewer than two samples.</p>".to_owned());
    }
    let points = || lines.iter().flat_map(|line| &line.points);
    let end = points().map(|point| point.0).fold(1.0, f64::max);
    let top = points().map(|point| point.1).fold(0.0, f64::max);
    let alternative = lines.iter().map(describe).collect::<Vec<_>>().join("; ");
    let alternative = format!("Plot of {unit} over time. {alternative}");
    let plot = draw(
        &alternative,
        (TIME, unit),
        (0.0..end, top, LABELS_MAX),
        |chart| {
            mark(chart, faults.iter().map(|span| span.start), FAULT_START)?;
            mark(chart, faults.iter().filter_map(|span| span.end), FAULT_END)?;
            // Later lines are wider and drawn first, so equal lines are all visible.
            for (n, (line, colour)) in lines.iter().zip(COLOURS).enumerate().rev() {
                let style = match n {
                    0 => colour.stroke_width(2),
                    _ => colour.mix(0.5).stroke_width(6),
                };
                let series = LineSeries::new(line.points.iter().copied(), style);
                chart.draw_series(series).map_err(failed)?;
            }
            Ok(())
        },
    )?;
    let caption = if faults.is_empty() { "" } else { CAPTION };
    Ok(legend(lines) + &plot + caption)
}

/// Summarizes a line for readers who cannot see it.
fn describe(line: &Line<'_>) -> String {
    let values = || line.points.iter().map(|point| point.1);
    let [least, most, last] = [
        values().reduce(f64::min),
        values().reduce(f64::max),
        values().next_back(),
    ]
    .map(|value| number(value.unwrap_or_default()));
    format!(
        "{}: from {least} to {most}, and {last} at the end",
        line.name
    )
}

/// Draws a vertical line at each of `times` that the plot shows.
fn mark(
    chart: &mut Chart<'_>,
    times: impl Iterator<Item = Duration>,
    colour: RGBColor,
) -> Result<(), PlotError> {
    let (end, top) = (chart.x_range().end, chart.y_range().end);
    let mut times: Vec<f64> = times.map(|time| time.as_secs_f64()).collect();
    times.retain(|at| *at <= end);
    times.sort_unstable_by(f64::total_cmp);
    // One line per pixel is enough, and a fault may repeat thousands of times.
    times.dedup_by_key(|at| (*at / end * f64::from(SIZE.0)) as u32);
    let vertical = |at: &f64| PathElement::new([(*at, 0.0), (*at, top)], colour);
    let drawn = chart.draw_series(times.iter().map(vertical));
    drawn.map(drop).map_err(failed)
}

/// Renders a legend above the plot, where no line can cover it. A plot with a single line gets no
/// legend.
fn legend(lines: &[Line<'_>]) -> String {
    if lines.len() < 2 {
        return String::new();
    }
    let entries = lines
        .iter()
        .zip(COLOURS)
        .map(|(line, RGBColor(red, green, blue))| {
            let name = line.name;
            format!("<span style=\"color:rgb({red},{green},{blue})\">&#9632;</span> {name}")
        });
    format!("<p>{}</p>\n", entries.collect::<Vec<_>>().join(" &ensp; "))
}

/// Renders a histogram of `values`.
pub(super) fn histogram(unit: &str, values: &[f64]) -> Result<String, PlotError> {
    let end = values.iter().copied().fold(0.0, f64::max).max(0.001) * 1.05;
    let width = end / BINS as f64;
    let mut counts = [0_u32; BINS];
    for value in values {
        counts[((value / width) as usize).min(BINS - 1)] += 1;
    }
    let top = counts.iter().copied().max().unwrap_or(0);
    // Avoid fractional labels on a count axis.
    let labels = LABELS_MAX.min(top as usize + 1);
    let [least, most] = [f64::min, f64::max]
        .map(|pick| number(values.iter().copied().reduce(pick).unwrap_or_default()));
    draw(
        &format!("Histogram of {unit}, from {least} to {most}"),
        (unit, "crashes"),
        (0.0..end, f64::from(top), labels),
        |chart| {
            let bars = counts.iter().enumerate().map(|(bin, count)| {
                let corners = [
                    (bin as f64 * width, 0.0),
                    ((bin as f64 + 0.9) * width, f64::from(*count)),
                ];
                Rectangle::new(corners, COLOURS[0].filled())
            });
            chart.draw_series(bars).map_err(failed).map(|_| ())
        },
    )
}

type Chart<'a> = ChartContext<
    'a,
    SVGBackend<'a>,
    Cartesian2d<plotters::coord::types::RangedCoordf64, plotters::coord::types::RangedCoordf64>,
>;

/// Renders a chart. `alternative` is its text for screen readers, and is not escaped.
fn draw(
    alternative: &str,
    (across, up): (&str, &str),
    (width, top, labels): (std::ops::Range<f64>, f64, usize),
    content: impl FnOnce(&mut Chart<'_>) -> Result<(), PlotError>,
) -> Result<String, PlotError> {
    let mut svg = String::new();
    {
        let root = SVGBackend::with_string(&mut svg, SIZE).into_drawing_area();
        let mut chart = ChartBuilder::on(&root)
            .margin(10)
            .x_label_area_size(40)
            .y_label_area_size(64)
            .build_cartesian_2d(width, 0.0..if top > 0.0 { top * 1.08 } else { 1.0 })
            .map_err(failed)?;
        let mut mesh = chart.configure_mesh();
        mesh.axis_style(INK)
            .bold_line_style(GRID)
            .light_line_style(TRANSPARENT);
        mesh.label_style(font()).axis_desc_style(font());
        mesh.x_label_formatter(&short).y_label_formatter(&short);
        mesh.y_labels(labels);
        mesh.x_desc(across).y_desc(up).draw().map_err(failed)?;
        content(&mut chart)?;
        root.present().map_err(failed)?;
    }
    // The plot scales with the page and uses the text colour of the page, dark or light.
    let svg = svg.replacen(
        "<svg width=\"760\" height=\"300\"",
        &format!("<svg role=\"img\" aria-label=\"{alternative}\""),
        1,
    );
    Ok(svg.replace("\"#010203\"", "\"currentColor\""))
}

/// Formats an axis label without trailing zeros.
#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "plotters passes label values by reference"
)]
fn short(value: &f64) -> String {
    let text = format!("{value:.3}");
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

fn font() -> TextStyle<'static> {
    ("sans-serif", 13).into_font().color(&INK)
}

fn failed(error: impl fmt::Display) -> PlotError {
    PlotError(error.to_string())
}

const TIME: &str = "seconds since the warm-up";
const SIZE: (u32, u32) = (760, 300);
const BINS: usize = 30;
/// Maximum number of labels on the y axis.
const LABELS_MAX: usize = 11;
/// A placeholder colour that is replaced with `currentColor` in the SVG.
const INK: RGBColor = RGBColor(1, 2, 3);
/// Grid colour, visible on both light and dark backgrounds.
const GRID: RGBAColor = RGBAColor(128, 128, 128, 0.35);
const FAULT_START: RGBColor = RGBColor(0xd0, 0x3a, 0x3a);
const FAULT_END: RGBColor = RGBColor(0x2f, 0x9e, 0x62);
const CAPTION: &str = "<p>A red line marks the start of a fault, and a green one its end.</p>";
const COLOURS: [RGBColor; 3] = [
    RGBColor(0x2a, 0x7f, 0xd4),
    RGBColor(0xe0, 0x7b, 0x1a),
    RGBColor(0x2f, 0x9e, 0x62),
];
