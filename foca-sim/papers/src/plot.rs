//! SVG line charts of published and measured values.

use std::fmt;

use plotters::prelude::*;

/// A line chart of an experiment's results.
#[derive(Clone, Debug)]
pub struct Plot {
    /// Label of the horizontal axis.
    pub(super) x_label: &'static str,
    /// Label of the vertical axis.
    pub(super) y_label: &'static str,
    /// The data series, each with its legend label.
    pub(super) lines: Vec<(String, Vec<(f64, f64)>)>,
}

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
        let root = SVGBackend::with_string(svg, SIZE).into_drawing_area();
        root.fill(&WHITE).map_err(|error| error.to_string())?;
        let mut chart = ChartBuilder::on(&root)
            .margin(10)
            .x_label_area_size(40)
            .y_label_area_size(60)
            .build_cartesian_2d(width, height)
            .map_err(|error| error.to_string())?;
        let mut mesh = chart.configure_mesh();
        let mesh = mesh.x_desc(self.x_label).y_desc(self.y_label);
        mesh.draw().map_err(|error| error.to_string())?;
        for (index, (name, points)) in self.lines.iter().enumerate() {
            let style = Palette99::pick(index).stroke_width(2);
            let line = LineSeries::new(points.iter().copied(), style);
            let line = chart.draw_series(line).map_err(|error| error.to_string())?;
            line.label(name)
                .legend(move |(x, y)| PathElement::new([(x, y), (x + 18, y)], style));
        }
        let mut labels = chart.configure_series_labels();
        let labels = labels.background_style(WHITE.mix(0.8)).border_style(BLACK);
        labels.draw().map_err(|error| error.to_string())?;
        root.present().map_err(|error| error.to_string())?;
        Ok(())
    }

    /// Returns the axis range that covers one coordinate of all points, plus a margin.
    fn range(&self, coordinate: fn(&(f64, f64)) -> f64) -> std::ops::Range<f64> {
        let all = || {
            self.lines
                .iter()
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

const SIZE: (u32, u32) = (760, 320);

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
                x_label: "seconds",
                y_label: "members",
                lines: names.iter().map(|name| line(name)).collect(),
            };
            plot.svg().expect("a drawing")
        };
        let one = drawn(&["ours"]);
        let two = drawn(&["ours", "published"]);
        for name in ["seconds", "members", "published", "ours"] {
            assert!(two.contains(name), "{name}");
        }
        // The axes are unchanged, so only the new line and its legend entry are added.
        let lines = |svg: &str| svg.matches("<polyline").count();
        assert_eq!(lines(&two), lines(&one) + 2);
    }

    #[test]
    fn plot_without_lines_is_drawn() {
        let plot = Plot {
            x_label: "",
            y_label: "",
            lines: Vec::new(),
        };
        assert!(plot.svg().is_ok());
    }
}
