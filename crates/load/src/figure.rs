//! Draws the results of a run: the distribution of latencies, and the results over time. The figure is an SVG that is readable on light and
//! dark pages.

mod axis;

use std::fmt::{self, Write};

use crate::figure::axis::Axis;
use crate::tally::Tally;

const WIDTH: f64 = 880.0;
const HEIGHT: f64 = 790.0;
const LEFT: f64 = 74.0;
const RIGHT: f64 = 24.0;
/// The number of points in the percentile line from one nine to the next, such as from 90 % to 99 %.
const POINTS: u32 = 20;
/// A percentile is drawn only if at least this number of operations took longer.
const SLOWER_MIN: f64 = 2.0;

#[derive(Clone, Debug)]
pub struct Figure {
    clusters: Vec<ClusterResults>,
}

#[derive(Clone, Debug)]
struct ClusterResults {
    name: String,
    /// The points of the line. Each has the percentile as a number of nines, and the latency in milliseconds.
    percentiles: Vec<(f64, f64)>,
    time_points: Vec<TimePoint>,
}

#[derive(Clone, Copy, Debug)]
struct TimePoint {
    seconds: f64,
    per_second: f64,
    /// `None`: no operation succeeded in this period.
    p99_ms: Option<f64>,
    has_failures: bool,
}

struct Panel {
    title: &'static str,
    top: f64,
    height: f64,
    x: Axis,
    y: Axis,
}

impl Figure {
    pub(crate) fn new(tallies: &[(&str, &Tally)]) -> Self {
        let results = |(name, tally): &(&str, &Tally)| ClusterResults {
            name: (*name).to_owned(),
            percentiles: percentiles(tally),
            time_points: time_points(tally),
        };
        Self { clusters: tallies.iter().map(results).collect() }
    }

    fn panels(&self) -> [Panel; 3] {
        let time_points = || self.clusters.iter().flat_map(|cluster| &cluster.time_points);
        let percentiles = || self.clusters.iter().flat_map(|cluster| &cluster.percentiles);
        let time = Axis::linear(time_points().map(|it| it.seconds));
        let nines = Axis::nines(percentiles().map(|(nines, _)| *nines));
        let latency = Axis::logarithmic(percentiles().map(|(_, ms)| *ms));
        let rate = Axis::linear(time_points().map(|it| it.per_second));
        let p99 = Axis::logarithmic(time_points().filter_map(|it| it.p99_ms));
        let panel = |title, top, height, x, y| Panel { title, top, height, x, y };
        [
            panel("Latency in ms, by percentile (both scales are logarithmic)", 92.0, 230.0, nines, latency),
            panel(
                "Operations a second, over time in seconds; red: some failed",
                402.0,
                130.0,
                time.clone(),
                rate,
            ),
            panel("99th percentile of the latency in ms, over time in seconds", 602.0, 130.0, time, p99),
        ]
    }
}

/// Returns the latencies from the median on, up to the highest percentile for which there are enough operations.
fn percentiles(tally: &Tally) -> Vec<(f64, f64)> {
    let all = tally.all_latencies();
    let nines = (0..).map(|point| f64::from(point) / f64::from(POINTS));
    let points = nines.take_while(|nines| all.len() as f64 * 10_f64.powf(-nines) >= SLOWER_MIN);
    points.map(|nines| (nines, all.value_at_quantile(1.0 - 10_f64.powf(-nines)) as f64 / 1e6)).collect()
}

fn time_points(tally: &Tally) -> Vec<TimePoint> {
    let length = tally.slice.as_secs_f64();
    let time_point = |(index, slice): (usize, &crate::tally::Slice)| TimePoint {
        seconds: (index as f64 + 0.5) * length,
        per_second: slice.latencies.len() as f64 / length,
        p99_ms: (!slice.latencies.is_empty()).then(|| slice.latencies.value_at_quantile(0.99) as f64 / 1e6),
        has_failures: slice.failed > 0,
    };
    tally.slices.iter().enumerate().map(time_point).collect()
}

impl fmt::Display for Figure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH} {HEIGHT}\" role=\"img\" \
             aria-label=\"Latencies by percentile, and operations a second and p99 over time\">\n{STYLE}\n\
             <rect class=\"page\" width=\"{WIDTH}\" height=\"{HEIGHT}\" rx=\"6\"/>"
        )?;
        text(f, "title", (LEFT, 30.0), "start", "cartwheel bench")?;
        let panels = self.panels();
        panels.iter().try_for_each(|panel| panel.write(f))?;
        let [percentiles, rate, p99] = &panels;
        for (index, cluster) in self.clusters.iter().enumerate() {
            let class = ["first", "second"][index % 2];
            if !cluster.name.is_empty() {
                let at = WIDTH - RIGHT - 60.0 * (self.clusters.len() - index) as f64;
                writeln!(f, "<path class=\"{class}\" d=\"M{at} 26h24\"/>")?;
                text(f, "", (at + 32.0, 30.5), "start", &cluster.name)?;
            }
            percentiles.draw_line(f, class, cluster.percentiles.iter().copied().map(Some))?;
            rate.draw_line(f, class, cluster.time_points.iter().map(|it| Some((it.seconds, it.per_second))))?;
            p99.draw_line(f, class, cluster.time_points.iter().map(|it| Some((it.seconds, it.p99_ms?))))?;
            for time_point in cluster.time_points.iter().filter(|it| it.has_failures) {
                let (x, y) = rate.position(time_point.seconds, time_point.per_second);
                writeln!(f, "<circle class=\"failed\" cx=\"{x:.1}\" cy=\"{y:.1}\" r=\"3.5\"/>")?;
            }
        }
        f.write_str("</svg>\n")
    }
}

impl Panel {
    fn position(&self, x: f64, y: f64) -> (f64, f64) {
        let across = LEFT + self.x.fraction(x) * (WIDTH - LEFT - RIGHT);
        (across, self.top + self.height * (1.0 - self.y.fraction(y)))
    }

    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        text(f, "panel", (LEFT, self.top - 12.0), "start", self.title)?;
        for (value, label) in &self.y.ticks {
            let (_, y) = self.position(0.0, *value);
            writeln!(f, "<path class=\"grid\" d=\"M{LEFT} {y:.1}H{:.1}\"/>", WIDTH - RIGHT)?;
            text(f, "axis", (LEFT - 8.0, y + 4.5), "end", label)?;
        }
        let bottom = self.top + self.height;
        for (value, label) in &self.x.ticks {
            let (x, _) = self.position(*value, 0.0);
            writeln!(f, "<path class=\"grid\" d=\"M{x:.1} {bottom:.1}v5\"/>")?;
            text(f, "axis", (x, bottom + 19.0), "middle", label)?;
        }
        Ok(())
    }

    /// The line has a gap where a point is `None`.
    fn draw_line(
        &self,
        f: &mut fmt::Formatter<'_>,
        class: &str,
        points: impl Iterator<Item = Option<(f64, f64)>>,
    ) -> fmt::Result {
        let (mut path, mut pen) = (String::new(), 'M');
        for point in points {
            let Some((x, y)) = point.map(|(x, y)| self.position(x, y)) else {
                pen = 'M';
                continue;
            };
            write!(path, "{pen}{x:.1} {y:.1}")?;
            pen = 'L';
        }
        writeln!(f, "<path class=\"{class}\" stroke-linejoin=\"round\" d=\"{path}\"/>")
    }
}

const STYLE: &str = "<style>\n\
    text { font: 13px system-ui, sans-serif; fill: #24292f }\n\
    .title { font-weight: 600; font-size: 17px } .panel { font-weight: 600 } .axis { fill: #57606a }\n\
    .page { fill: #ffffff } .grid { stroke: #d8dee4; stroke-width: 1 } .failed { fill: #d1242f }\n\
    .first { stroke: #0b63c5; fill: none; stroke-width: 2.2 } .second { stroke: #c4410c; fill: none; stroke-width: 2.2 }\n\
    @media (prefers-color-scheme: dark) {\n\
    text { fill: #e6edf3 } .axis { fill: #9da7b3 } .page { fill: #0d1117 } .grid { stroke: #30363d }\n\
    .first { stroke: #58a6ff } .second { stroke: #ff8a4c } .failed { fill: #ff7b72 }\n\
    }\n</style>";

fn text(
    f: &mut fmt::Formatter<'_>,
    class: &str,
    (x, y): (f64, f64),
    anchor: &str,
    words: &str,
) -> fmt::Result {
    writeln!(f, "<text class=\"{class}\" x=\"{x:.1}\" y=\"{y:.1}\" text-anchor=\"{anchor}\">{words}</text>")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::workload::Kind;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn a_figure_is_valid_even_without_results() {
        let nothing = Tally::new(100 * MS, 10);
        let mut some = nothing.clone();
        (0..1_000).for_each(|at| some.succeed(Kind::Read, at * MS, (at + 1) * MS));
        some.fail(350 * MS, "overload");
        for tallies in [&[("", &nothing)][..], &[("A", &some), ("B", &nothing)], &[("", &some)]] {
            let svg = Figure::new(tallies).to_string();
            assert!(svg.ends_with("</svg>\n"));
            assert!(!svg.contains("NaN") && !svg.contains("inf"), "{svg}");
        }
        let svg = Figure::new(&[("", &some)]).to_string();
        assert_eq!(svg.matches("class=\"failed\"").count(), 1);
        assert_eq!(svg.matches("<path class=\"first\"").count(), 3);
    }
}
