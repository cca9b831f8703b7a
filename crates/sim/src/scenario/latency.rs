//! Latency distributions for networks, disks and clients.
//!
//! Variants are selected by key instead of a `kind` field, so that errors can report the exact key and line.

#![allow(missing_docs, reason = "the undocumented fields are self-explanatory")]

mod sampling;

use serde::{Deserialize, Serialize};

use super::key_error::{KeyError, invalid};
use super::{Span, millis};

/// A distribution of durations, sampled for each message, disk operation or client pause.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Latency {
    /// A constant. Sampling it consumes no random number.
    Fixed { value: Span },
    /// Uniform between `min` and `max`. `max` must not be below `min`.
    Uniform { min: Span, max: Span },
    /// A minimum plus an exponentially distributed (memoryless) part with this mean.
    Exponential {
        #[serde(default)]
        min: Span,
        mean: Span,
    },
    /// The logarithm of the duration is normally distributed, with the standard deviation `sigma`. This gives
    /// a long tail, like that of real networks and disks. With a `sigma` of 0.5, the 99th percentile is 3.2
    /// times the median.
    LogNormal { median: Span, sigma: f64 },
    /// A heavy tail: doubling a duration makes it 2^-alpha times as likely to be exceeded. Samples are capped
    /// at `max`, since the distribution would otherwise have no mean for an `alpha` of 1 or less.
    Pareto {
        min: Span,
        alpha: f64,
        #[serde(default = "millis::<10_000>")]
        max: Span,
    },
    /// Each sample comes from one of several distributions, for example the hits and misses of a cache.
    Mixture { of: Vec<Share> },
    /// A recorded histogram, with buckets in ascending order. Within a bucket, all durations are equally
    /// likely.
    Histogram { buckets: Vec<Bucket> },
}

/// One component of a [`Latency::Mixture`], sampled in proportion to its weight.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Share {
    pub weight: u32,
    pub latency: Latency,
}

/// One bucket of a [`Latency::Histogram`], sampled in proportion to its count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Bucket {
    /// The longest duration in this bucket. The bucket starts just above the previous one's limit.
    pub up_to: Span,
    pub count: u64,
}

impl Latency {
    /// Validates the parameters. `key` is the setting's name in the error.
    pub(super) fn check(&self, key: &str) -> Result<(), KeyError> {
        match self.problem() {
            Some((name, message)) => invalid(format!("{key}.{name}"), message),
            None => Ok(()),
        }
    }

    /// Returns the name of an invalid parameter, and a message with the allowed values.
    fn problem(&self) -> Option<(&'static str, String)> {
        match self {
            Self::LogNormal { sigma, .. } if !(0.0..=3.0).contains(sigma) => {
                Some(("sigma", format!("{sigma}; allowed: 0 to 3")))
            }
            Self::Pareto { alpha, .. } if !(0.1..=100.0).contains(alpha) => {
                Some(("alpha", format!("{alpha}; allowed: 0.1 to 100")))
            }
            Self::Uniform { min, max } | Self::Pareto { min, max, .. } if min > max => {
                Some(("min", format!("{min} is above max; allowed: at most {max}")))
            }
            Self::Mixture { of } if of.iter().all(|share| share.weight == 0) => {
                Some(("of", "no weight; allowed: at least one above 0".into()))
            }
            Self::Mixture { of } => of.iter().find_map(|share| share.latency.problem()),
            Self::Histogram { buckets } if buckets.iter().all(|bucket| bucket.count == 0) => {
                Some(("buckets", "no count; allowed: at least one above 0".into()))
            }
            Self::Histogram { buckets } => {
                let unordered = buckets.windows(2).find(|pair| pair[1].up_to <= pair[0].up_to)?;
                let previous = unordered[0].up_to;
                let next = unordered[1].up_to;
                let message = format!("{next} after {previous}; allowed: ascending order");
                Some(("buckets", message))
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(value: u64) -> Span {
        Span::from_ns(value * 1_000_000)
    }

    #[test]
    fn wrong_parameters_are_reported() {
        let problem = |latency: Latency| {
            latency
                .problem()
                .map(|(key, message)| format!("{key}: {message}"))
        };
        let empty = Latency::Mixture {
            of: vec![Share {
                weight: 0,
                latency: Latency::Fixed { value: ms(1) },
            }],
        };
        assert_eq!(
            problem(empty).unwrap(),
            "of: no weight; allowed: at least one above 0"
        );
        let bucket = |up_to| Bucket {
            up_to: ms(up_to),
            count: 1,
        };
        let falling = Latency::Histogram {
            buckets: vec![bucket(2), bucket(1)],
        };
        assert_eq!(
            problem(falling).unwrap(),
            "buckets: 1ms after 2ms; allowed: ascending order"
        );
        assert!(
            problem(Latency::Pareto {
                min: ms(1),
                alpha: 0.0,
                max: ms(2)
            })
            .is_some()
        );
    }
}
