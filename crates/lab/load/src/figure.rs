//! Plots of a run: the latency distribution, and results over time.

use cartwheel_plot::{Figure, Panel, Scale, Series, Style};

use crate::tally::{Slice, Tally};

/// The number of points per "nine" on the percentile line, such as from 90% to 99%.
const POINTS: u32 = 20;
/// A percentile is plotted only if at least this many operations were slower.
const SLOWER_MIN: f64 = 2.0;
const FAILURE_COLOUR: usize = 5;

/// Plots the tallies, each paired with the name of its cluster.
pub(crate) fn draw(tallies: &[(&str, &Tally)]) -> Figure {
    let latency = Panel {
        title: "latency in ms".into(),
        x_label: "percentile".into(),
        x: Scale::Nines,
        y: Scale::Logarithmic,
        series: lines(tallies, percentiles),
    };
    let p99 = Panel {
        title: "p99 latency in ms".into(),
        x_label: "seconds".into(),
        x: Scale::Linear,
        y: Scale::Logarithmic,
        series: lines(tallies, |tally| over_time(tally, p99_ms)),
    };

    let mut rate = Panel {
        title: "operations per second".into(),
        x_label: "seconds".into(),
        x: Scale::Linear,
        y: Scale::Linear,
        series: lines(tallies, |tally| {
            over_time(tally, |slice| Some(per_second(tally, slice)))
        }),
    };
    let failures = Vec::from_iter(tallies.iter().flat_map(|(_, tally)| failures(tally)));
    if !failures.is_empty() {
        let rings = Series::new("some failed", FAILURE_COLOUR, Style::Rings, failures);
        rate.series.push(rings);
    }

    Figure {
        title: "cartwheel bench".into(),
        panels: vec![latency, rate, p99],
    }
}

fn lines(tallies: &[(&str, &Tally)], points: fn(&Tally) -> Vec<(f64, f64)>) -> Vec<Series> {
    tallies
        .iter()
        .enumerate()
        .map(|(index, (name, tally))| Series::new(name, index, Style::Line, points(tally)))
        .collect()
}

/// Returns the points of the throughput line at which some operations failed.
fn failures(tally: &Tally) -> Vec<(f64, f64)> {
    let mut points = over_time(tally, |slice| {
        (slice.failed > 0).then(|| per_second(tally, slice))
    });
    points.retain(|(_, rate)| !rate.is_nan());
    points
}

fn p99_ms(slice: &Slice) -> Option<f64> {
    if slice.latencies.is_empty() {
        return None;
    }
    Some(slice.latencies.value_at_quantile(0.99) as f64 / 1e6)
}

/// Returns latencies by percentile, up to the highest percentile for which there are enough operations.
fn percentiles(tally: &Tally) -> Vec<(f64, f64)> {
    let all = tally.all_latencies();
    let nines = (0..).map(|point| f64::from(point) / f64::from(POINTS));
    let points = nines.take_while(|nines| all.len() as f64 * 10_f64.powf(-nines) >= SLOWER_MIN);
    points
        .map(|nines| {
            let quantile = 1.0 - 10_f64.powf(-nines);
            (nines, all.value_at_quantile(quantile) as f64 / 1e6)
        })
        .collect()
}

/// Returns a point at the middle of each slice, which is NaN where `of` returns `None`.
fn over_time(tally: &Tally, of: impl Fn(&Slice) -> Option<f64>) -> Vec<(f64, f64)> {
    let point = |(index, slice)| {
        let seconds = (index as f64 + 0.5) * tally.slice.as_secs_f64();
        (seconds, of(slice).unwrap_or(f64::NAN))
    };
    tally.slices.iter().enumerate().map(point).collect()
}

fn per_second(tally: &Tally, slice: &Slice) -> f64 {
    slice.latencies.len() as f64 / tally.slice.as_secs_f64()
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
        (0..1_000).for_each(|ms| some.succeed(Kind::Read, ms * MS, (ms + 1) * MS));
        some.fail(350 * MS, "overload");
        for tallies in [
            &[("", &nothing)][..],
            &[("A", &some), ("B", &nothing)],
            &[("", &some)],
        ] {
            let svg = draw(tallies).to_string();
            assert!(svg.ends_with("</svg>\n"));
            assert!(!svg.contains("NaN") && !svg.contains("inf"), "{svg}");
        }
        let rate = &draw(&[("", &some)]).panels[1];
        assert_eq!(
            (rate.series[1].name.as_str(), rate.series[1].points.len()),
            ("some failed", 1)
        );
    }
}
