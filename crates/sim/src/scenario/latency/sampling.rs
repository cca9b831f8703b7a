//! Sampling of durations. Uses only `libm` and basic IEEE 754 operations, so the results are the same on
//! every platform.

use std::f64::consts::TAU;

use rand_core::Rng;

use crate::scenario::latency::{Bucket, Latency};
use crate::streams::Stream;

impl<R: Rng> Stream<R> {
    pub(crate) fn log_normal(&mut self, median: u64, sigma: f64) -> u64 {
        // The Box-Muller transform turns two uniform samples into a standard normal one.
        let normal = libm::sqrt(-2.0 * libm::log(self.unit())) * libm::cos(TAU * self.unit());
        (libm::exp(sigma * normal) * median as f64) as u64
    }
}

impl Latency {
    /// Samples a duration, and adds a sample from `more`.
    pub(crate) fn sample_with<R: Rng>(&self, more: Option<&Self>, stream: &mut Stream<R>) -> u64 {
        let own = self.sample(stream);
        match more {
            Some(more) => own.saturating_add(more.sample(stream)),
            None => own,
        }
    }

    /// Returns the fixed part of each duration, or the median if the distribution is defined by one.
    pub(crate) fn usual_ns(&self) -> u64 {
        match self {
            Self::Fixed { value: usual }
            | Self::LogNormal { median: usual, .. }
            | Self::Uniform { min: usual, .. }
            | Self::Exponential { min: usual, .. }
            | Self::Pareto { min: usual, .. } => usual.ns(),
            Self::Mixture { of } => of.iter().map(|share| share.latency.usual_ns()).min().unwrap_or(0),
            Self::Histogram { .. } => 0,
        }
    }

    /// Samples a duration, in nanoseconds.
    pub fn sample<R: Rng>(&self, stream: &mut Stream<R>) -> u64 {
        match self {
            Self::Fixed { value } => value.ns(),
            Self::Uniform { min, max } => stream.between(min.ns(), max.ns()),
            Self::Exponential { min, mean } => {
                let extra_ns = -libm::log(stream.unit()) * mean.ns() as f64;
                min.ns().saturating_add(extra_ns as u64)
            }
            Self::LogNormal { median, sigma } => stream.log_normal(median.ns(), *sigma),
            Self::Pareto { min, alpha, max } => {
                let times = libm::exp(-libm::log(stream.unit()) / alpha);
                ((times * min.ns() as f64) as u64).min(max.ns())
            }
            Self::Mixture { of } => match stream.weighted(of.iter().map(|share| share.weight.into())) {
                Some(index) => of[index].latency.sample(stream),
                None => 0,
            },
            Self::Histogram { buckets } => {
                let end_of = |before: &[Bucket]| before.last().map_or(0, |bucket| bucket.up_to.ns());
                let Some(index) = stream.weighted(buckets.iter().map(|bucket| bucket.count)) else {
                    return end_of(buckets);
                };
                let up_to = buckets[index].up_to.ns();
                stream.between((end_of(&buckets[..index]) + 1).min(up_to), up_to)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::Span;
    use crate::scenario::latency::Share;
    use crate::streams::{Component, Streams};

    fn quantiles(latency: &Latency) -> (u64, u64) {
        let mut stream = Streams::new(7).stream(Component::Nemesis);
        let mut drawn: Vec<u64> = (0..20_000).map(|_| latency.sample(&mut stream)).collect();
        drawn.sort_unstable();
        (drawn[10_000] / 1_000, drawn[19_800] / 1_000)
    }

    fn ms(value: u64) -> Span {
        Span::from_ns(value * 1_000_000)
    }

    #[test]
    fn samples_have_the_expected_quantiles() {
        assert_eq!(quantiles(&Latency::Fixed { value: ms(3) }), (3_000, 3_000));
        // The median is ln 2 times the mean, and the 99th percentile ln 100 times.
        let (p50, p99) = quantiles(&Latency::Exponential {
            min: ms(0),
            mean: ms(10),
        });
        assert!(
            (6_700..7_200).contains(&p50) && (43_500..49_000).contains(&p99),
            "{p50} {p99}"
        );
        // The 99th percentile is exp(0.5 * 2.326) = 3.2 times the median.
        let (p50, p99) = quantiles(&Latency::LogNormal {
            median: ms(10),
            sigma: 0.5,
        });
        assert!(
            (9_800..10_200).contains(&p50) && (30_500..33_500).contains(&p99),
            "{p50} {p99}"
        );
        let (p50, p99) = quantiles(&Latency::Uniform {
            min: ms(0),
            max: ms(10),
        });
        assert!(
            (4_850..5_150).contains(&p50) && (9_850..9_950).contains(&p99),
            "{p50} {p99}"
        );
        // The median is 2^(1/2) times the minimum, and the 99th percentile 100^(1/2) times.
        let pareto = Latency::Pareto {
            min: ms(10),
            alpha: 2.0,
            max: ms(1_000),
        };
        let (p50, p99) = quantiles(&pareto);
        assert!(
            (14_000..14_300).contains(&p50) && (95_000..106_000).contains(&p99),
            "{p50} {p99}"
        );
        // Nine of ten samples come from the body, so the 99th percentile is the 90th percentile of the tail.
        let share = |weight, latency| Share { weight, latency };
        let tail = Latency::Uniform {
            min: ms(100),
            max: ms(200),
        };
        let of = vec![share(9, Latency::Fixed { value: ms(1) }), share(1, tail)];
        let (p50, p99) = quantiles(&Latency::Mixture { of });
        assert!(p50 == 1_000 && (185_000..195_000).contains(&p99), "{p50} {p99}");
        let bucket = |up_to, count| Bucket {
            up_to: ms(up_to),
            count,
        };
        let buckets = vec![bucket(1, 0), bucket(2, 75), bucket(4, 20), bucket(100, 5)];
        let (p50, p99) = quantiles(&Latency::Histogram { buckets });
        assert!(
            (1_640..1_700).contains(&p50) && (78_000..83_500).contains(&p99),
            "{p50} {p99}"
        );
    }
}
