//! The values that clients write: incompressible random bytes of random sizes.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

use bytes::Bytes;
use rand::distr::Distribution;
use rand::distr::weighted::WeightedIndex;
use rand::{Rng, RngExt};

const BYTES_MAX: usize = 64 << 20;
/// The range of start offsets in the pool, large enough that values differ.
const POOL_BYTES: usize = 1 << 20;

#[derive(Clone, Debug, PartialEq)]
pub struct Sizes {
    text: String,
    ranges: Vec<RangeInclusive<usize>>,
    weights: WeightedIndex<f64>,
}

impl FromStr for Sizes {
    type Err = String;

    /// Parses a fixed size (`1024`), a uniform range (`100..=2000`), or a weighted list: with
    /// `100:9,100000:1`, nine out of ten values have 100 bytes.
    fn from_str(text: &str) -> Result<Self, String> {
        let mut ranges = Vec::new();
        let mut weights = Vec::new();
        for part in text.split(',') {
            let Some((range, weight)) = parse_part(part) else {
                return Err(format!(
                    "{part:?} is not a size; use at most {BYTES_MAX} bytes, such as 1024, 100..=2000 or \
                     100:9,100000:1"
                ));
            };
            ranges.push(range);
            weights.push(weight);
        }

        let weights = WeightedIndex::new(weights).map_err(|error| format!("sizes {text:?}: {error}"))?;
        Ok(Self {
            text: text.to_owned(),
            ranges,
            weights,
        })
    }
}

impl Sizes {
    pub fn mean(&self) -> f64 {
        let middles = self
            .ranges
            .iter()
            .map(|range| range.start().midpoint(*range.end()) as f64);
        let sum: f64 = middles
            .zip(self.weights.weights())
            .map(|(size, weight)| size * weight)
            .sum();
        sum / self.weights.total_weight()
    }
}

fn parse_part(part: &str) -> Option<(RangeInclusive<usize>, f64)> {
    let (size, weight) = part.split_once(':').unwrap_or((part, "1"));
    let (from, to) = size.split_once("..=").unwrap_or((size, size));

    let from: usize = from.trim().parse().ok()?;
    let to: usize = to.trim().parse().ok()?;
    let weight = weight.trim().parse().ok()?;
    (from <= to && to <= BYTES_MAX).then_some((from..=to, weight))
}

impl fmt::Display for Sizes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Values {
    sizes: Sizes,
    pool: Bytes,
}

impl Values {
    pub fn new(sizes: &Sizes, rng: &mut impl Rng) -> Self {
        let size_max = sizes.ranges.iter().map(|range| *range.end()).max().unwrap_or(0);
        let mut pool = vec![0; POOL_BYTES + size_max];
        rng.fill_bytes(&mut pool);
        Self {
            sizes: sizes.clone(),
            pool: pool.into(),
        }
    }

    /// Returns a random slice of the pool, without copying.
    pub fn make(&self, rng: &mut impl Rng) -> Bytes {
        let start = rng.random_range(0..POOL_BYTES);
        let sizes = self.sizes.ranges[self.sizes.weights.sample(rng)].clone();
        self.pool.slice(start..start + rng.random_range(sizes))
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand::rngs::SmallRng;

    use super::*;

    fn lengths(sizes: &str) -> Vec<usize> {
        let mut rng = SmallRng::seed_from_u64(1);
        let values = Values::new(&sizes.parse().expect("sizes"), &mut rng);
        (0..10_000).map(|_| values.make(&mut rng).len()).collect()
    }

    #[test]
    fn values_have_the_requested_sizes() {
        assert!(lengths("1024").iter().all(|length| *length == 1_024));
        assert!(lengths("0").iter().all(|length| *length == 0));
        let spread = lengths("10..=20");
        assert!(
            (10..=20)
                .all(|size| (750..1_070).contains(&spread.iter().filter(|length| **length == size).count()))
        );
        let mixed = lengths("100:9,5000:1")
            .iter()
            .filter(|length| **length == 5_000)
            .count();
        assert!((900..1_100).contains(&mixed), "{mixed}");
    }

    #[test]
    fn values_differ() {
        let mut rng = SmallRng::seed_from_u64(1);
        let values = Values::new(&"64".parse().expect("a size"), &mut rng);
        assert_ne!(values.make(&mut rng), values.make(&mut rng));
    }

    #[test]
    fn invalid_sizes_are_refused() {
        for bad in [
            "",
            "x",
            "-1",
            "20..=10",
            "1:x",
            "1:0",
            "1:-1",
            "99999999999",
            "1,,2",
        ] {
            assert!(Sizes::from_str(bad).is_err(), "{bad}");
        }
    }
}
