//! A comparison of two clusters, A and B, that were measured in alternating bursts.

use std::fmt;

use serde::Serialize;

use crate::bench::{Bench, Burst};
use crate::report::{Report, counted};

#[derive(Clone, Debug, Serialize)]
pub struct Comparison {
    pub a: Report,
    pub b: Report,
    pub rounds: usize,
    pub ratios: Vec<Ratio>,
}

/// The ratio of one of A's results to B's, summarized over all rounds.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Ratio {
    pub of: &'static str,
    pub median: f64,
    pub lowest: f64,
    pub highest: f64,
}

type Measure = fn(&Burst) -> Option<f64>;

const MEASURES: [(&str, Measure); 4] = [
    ("server CPU", |burst| Some(burst.server_cpu()?.as_secs_f64())),
    ("operations/s", |burst| Some(burst.rate())),
    ("p50", |burst| {
        Some(burst.tally.all_latencies().value_at_quantile(0.5) as f64)
    }),
    ("p99", |burst| {
        Some(burst.tally.all_latencies().value_at_quantile(0.99) as f64)
    }),
];

impl Comparison {
    /// Returns the comparison and each cluster's totals. Both clusters must have the same, nonzero number of
    /// bursts.
    pub(crate) fn new(benches: &[Bench<'_>; 2], bursts: &[Vec<Burst>; 2]) -> (Self, [Burst; 2]) {
        let [a_bursts, b_bursts] = bursts;
        let ratios = MEASURES.iter().filter_map(|(of, measure)| {
            let rounds = a_bursts
                .iter()
                .zip(b_bursts)
                .map(|(a, b)| Some(measure(a)? / measure(b)?));
            Ratio::new(of, rounds.collect::<Option<_>>()?)
        });

        let totals = [total(a_bursts), total(b_bursts)];
        let comparison = Self {
            a: Report::new(&benches[0], &totals[0]),
            b: Report::new(&benches[1], &totals[1]),
            rounds: a_bursts.len(),
            ratios: ratios.collect(),
        };
        (comparison, totals)
    }
}

fn total(bursts: &[Burst]) -> Burst {
    let (first, rest) = bursts.split_first().expect("there is a round");
    let mut total = first.clone();
    for burst in rest {
        total.append(burst);
    }
    total
}

impl Ratio {
    /// Returns `None` if any round's ratio is not finite, which happens when a cluster has no result for it.
    fn new(of: &'static str, mut rounds: Vec<f64>) -> Option<Self> {
        if rounds.iter().any(|ratio| !ratio.is_finite()) {
            return None;
        }

        rounds.sort_by(f64::total_cmp);
        // If the number of rounds is odd, these two are the same round.
        let median = f64::midpoint(rounds[(rounds.len() - 1) / 2], rounds[rounds.len() / 2]);
        Some(Self {
            of,
            median,
            lowest: *rounds.first()?,
            highest: *rounds.last()?,
        })
    }
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "A\n{}\n\nB\n{}\n", self.a, self.b)?;

        let rounds = counted(self.rounds as u64, "round");
        write!(f, "A / B             median    lowest   highest   of {rounds}")?;
        for ratio in &self.ratios {
            let Ratio {
                of,
                median,
                lowest,
                highest,
            } = ratio;
            write!(f, "\n{of:13} {median:>10.3} {lowest:>9.3} {highest:>9.3}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ratio_is_the_median_of_its_rounds() {
        let of = |rounds: &[f64]| {
            Ratio::new("p50", rounds.to_vec()).map(|ratio| (ratio.median, ratio.lowest, ratio.highest))
        };
        assert_eq!(of(&[3.0, 1.0, 2.0]), Some((2.0, 1.0, 3.0)));
        assert_eq!(of(&[4.0, 1.0, 2.0, 3.0]), Some((2.5, 1.0, 4.0)));
        assert_eq!(of(&[1.0, f64::NAN]), None);
        assert_eq!(of(&[1.0, f64::INFINITY]), None);
    }
}
