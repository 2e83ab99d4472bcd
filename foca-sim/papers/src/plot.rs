//! SVG line charts of published and measured values.

use std::fmt;

use plotters::element::DashedPathElement;
use plotters::prelude::*;

/// A line chart of an experiment's results.
#[derive(Clone, Debug)]
pub struct Plot {
    /// The heading, which says what the experiment does.
    pub(super) title: &'static str,
    /// Label of the horizontal axis.
    pub(super) x_label: &'static str,
    /// Label of the vertical axis.
    pub(super) y_label: &'static str,
    /// The solid lines, each in its own colour.
    pub(super) lines: Vec<Line>,
    /// The dashed lines. Each has the colour of its simulated twin, at the same index of `lines`.
    pub(super) published: Vec<Line>,
}

/// A legend label, and its points.
pub(super) type Line = (String, Vec<(f64, f64)>);

/// Error returned when a [`Plot`] cannot be rendered.
#[derive(Debug)]
#[doc(alias("PlotError"))]
pub struct PlotFailed(String);

impl fmt::Display for PlotFailed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "failed to render plot: {}", self.0)
    }
}

impl std::error::Error for PlotFailed {}

impl Plot {
    /// Renders the plot as an SVG document.
    ///
    /// # Errors
    ///
    /// Fails if the plotting library reports an error.
    pub fn svg(&self) -> Result<String, PlotFailed> {
        let mut svg = String::new();
        self.draw(&mut svg)
            .map_err(|error| PlotFailed(error.to_string()))?;
        Ok(svg)
    }

    fn draw(&self, svg: &mut String) -> Result<(), Box<dyn std::error::Error + '_>> {
        let width = self.range(|point| point.0);
        let height = self.range(|point| point.1);
        let legend_top = TITLE_HEIGHT + CHART_HEIGHT;
        let legend_rows = self.lines.len() + self.published.len();
        let legend_height = ROW_HEIGHT * legend_rows as u32;
        let size = (WIDTH, legend_top + legend_height);
        let root = SVGBackend::with_string(svg, size).into_drawing_area();
        root.fill(&WHITE)?;
        root.draw(&Text::new(self.title, (70, 12), TITLE_FONT))?;

        let (above, legend) = root.split_vertically(legend_top);
        let mut chart = ChartBuilder::on(&above)
            .margin(10)
            .margin_top(TITLE_HEIGHT + 10)
            .x_label_area_size(40)
            .y_label_area_size(60)
            .build_cartesian_2d(width, height)?;
        // Whole numbers have no decimals. Rounding to `f32` hides the error of adding up steps.
        let label = |value: &f64| (*value as f32).to_string();
        let mut mesh = chart.configure_mesh();
        let mesh = mesh.x_desc(self.x_label).y_desc(self.y_label);
        mesh.x_label_formatter(&label).y_label_formatter(&label);
        mesh.axis_desc_style(FONT).max_light_lines(0).draw()?;

        // The legend of plotters would cover the data, so each line gets a row below the chart.
        let rows = legend.split_evenly((legend_rows, 1));
        let (solid_rows, dashed_rows) = rows.split_at(self.lines.len());
        let styles = COLOURS.iter().cycle().map(|colour| colour.stroke_width(2));
        for (((name, points), row), style) in self.lines.iter().zip(solid_rows).zip(styles.clone())
        {
            chart.draw_series(LineSeries::new(points.clone(), style))?;
            row.draw(&PathElement::new(LEGEND_LINE, style.stroke_width(4)))?;
            row.draw(&Text::new(name.as_str(), LEGEND_TEXT, FONT))?;
        }
        for (((name, points), row), style) in self.published.iter().zip(dashed_rows).zip(styles) {
            chart.draw_series(DashedLineSeries::new(points.clone(), DASH, DASH, style))?;
            row.draw(&DashedPathElement::new(
                LEGEND_LINE,
                DASH,
                DASH,
                style.stroke_width(4),
            ))?;
            row.draw(&Text::new(name.as_str(), LEGEND_TEXT, FONT))?;
        }
        root.present()?;
        Ok(())
    }

    /// Returns the axis range that covers one coordinate of all points, plus a margin.
    fn range(&self, coordinate: fn(&(f64, f64)) -> f64) -> std::ops::Range<f64> {
        let all = || {
            self.lines
                .iter()
                .chain(&self.published)
                .flat_map(|(_, points)| points.iter().map(coordinate))
        };
        let min = all().fold(f64::INFINITY, f64::min);
        let max = all().fold(f64::NEG_INFINITY, f64::max);
        let margin = ((max - min) * MARGIN_FRACTION).max(f64::EPSILON);
        if min.is_finite() && max.is_finite() {
            min - margin..max + margin
        } else {
            0.0..1.0
        }
    }
}

const WIDTH: u32 = 760;
const TITLE_HEIGHT: u32 = 30;
const CHART_HEIGHT: u32 = 320;
const ROW_HEIGHT: u32 = 20;
const LEGEND_LINE: [(i32, i32); 2] = [(70, 5), (100, 5)];
const LEGEND_TEXT: (i32, i32) = (108, 0);
/// Length of a dash, and of the gap after it.
const DASH: u32 = 6;

const TITLE_FONT: (&str, u32) = ("sans-serif", 18);
const FONT: (&str, u32) = ("sans-serif", 15);

/// Six colours of the Okabe-Ito palette, which colour-blind readers can tell apart.
const COLOURS: [RGBColor; 6] = [
    RGBColor(0x00, 0x72, 0xB2),
    RGBColor(0xE6, 0x9F, 0x00),
    RGBColor(0x00, 0x00, 0x00),
    RGBColor(0x56, 0xB4, 0xE9),
    RGBColor(0xD5, 0x5E, 0x00),
    RGBColor(0x00, 0x9E, 0x73),
];

/// Margin around the data, as a fraction of its range.
const MARGIN_FRACTION: f64 = 0.04;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plot_shows_every_line_under_its_name() {
        let line = |name: &str| (name.to_owned(), vec![(0.0, 1.0), (1.0, 2.0)]);
        let drawn = |names: &[&str]| {
            let plot = Plot {
                title: "A crash",
                x_label: "seconds",
                y_label: "members",
                lines: names.iter().map(|name| line(name)).collect(),
                published: Vec::new(),
            };
            plot.svg().expect("a drawing")
        };
        let one = drawn(&["ours"]);
        let two = drawn(&["ours", "published"]);
        for name in ["A crash", "seconds", "members", "published", "ours"] {
            assert!(two.contains(name), "{name}");
        }
        // The axes are unchanged, so only the new line and its legend entry are added.
        let lines = |svg: &str| svg.matches("<polyline").count();
        assert_eq!(lines(&two), lines(&one) + 2);
    }

    #[test]
    fn each_line_has_its_own_colour_and_a_legend_entry_below_the_data() {
        let plot = Plot {
            title: "",
            x_label: "",
            y_label: "",
            lines: vec![(String::new(), vec![(0.0, 1.0), (1.0, 0.0)]); COLOURS.len()],
            published: Vec::new(),
        };
        let svg = plot.svg().expect("a drawing");
        let last_y = |element: &str| -> u32 {
            let (_, y) = element.rsplit_once(',').unwrap();
            y.split(' ').next().unwrap().parse().unwrap()
        };

        for RGBColor(red, green, blue) in COLOURS {
            let colour = format!("stroke=\"#{red:02X}{green:02X}{blue:02X}\"");
            // The axes and the grid are black too, but thin.
            let ends: Vec<u32> = svg
                .lines()
                .filter(|line| line.contains(&colour) && !line.contains("stroke-width=\"1\""))
                .map(last_y)
                .collect();
            assert!(
                matches!(ends[..], [data, legend] if data < legend),
                "{colour}: {ends:?}"
            );
        }
    }

    #[test]
    fn published_line_is_dashed_in_its_twins_colour_and_counts_have_no_decimals() {
        let plot = Plot {
            title: "",
            x_label: "",
            y_label: "",
            lines: vec![(String::new(), vec![(0.0, 990.0), (1.0, 995.0)])],
            published: vec![(String::new(), vec![(0.0, 990.0), (1.0, 1_000.0)])],
        };
        let svg = plot.svg().expect("a drawing");
        assert!(svg.matches("#0072B2").count() > 40 && !svg.contains("#E69F00"));
        for label in ["0", "0.3", "990", "1000"] {
            assert!(svg.lines().any(|line| line == label), "{label}");
        }
    }

    #[test]
    fn plot_without_lines_is_drawn() {
        let plot = Plot {
            title: "",
            x_label: "",
            y_label: "",
            lines: Vec::new(),
            published: Vec::new(),
        };
        assert!(plot.svg().is_ok());
    }
}
