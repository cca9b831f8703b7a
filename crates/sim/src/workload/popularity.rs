//! Popularity ranks that follow Zipf's law exactly.
//!
//! YCSB's generator approximates the law with floating-point numbers. This table of cumulative integer
//! weights is exact, and the same on every platform. Its first m ranks follow the law for m keys, so keys can
//! be added later.

use crate::streams::Stream;

const FIRST_WEIGHT: f64 = (1_u64 << 32) as f64;

/// The weights of all ranks, which are proportional to 1 / rank^theta.
#[derive(Clone, Debug)]
pub struct Ranks {
    /// For each rank, the sum of its weight and those of all ranks before it.
    cumulative: Vec<u64>,
}

impl Ranks {
    pub fn new(count: u32, theta: f64) -> Self {
        let mut sum = 0;
        let mut cumulative = Vec::with_capacity(count as usize);
        for rank in 1..=count {
            let weight = (FIRST_WEIGHT * libm::pow(f64::from(rank), -theta)) as u64;
            sum += weight.max(1);
            cumulative.push(sum);
        }
        Self { cumulative }
    }

    /// Picks one of the first `count` ranks, numbered from 0.
    pub fn draw(&self, count: usize, stream: &mut Stream) -> usize {
        let among = &self.cumulative[..count];
        let drawn = stream.below(among.last().copied().unwrap_or(0));
        among.partition_point(|sum| *sum <= drawn)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::streams::{Component, Streams};

    const DRAWS: u32 = 100_000;

    fn shares(theta: f64, count: u32, seed: u64) -> Vec<f64> {
        let ranks = Ranks::new(1_000, theta);
        let mut stream = Streams::new(seed).stream(Component::Keys);
        let mut drawn = vec![0_u32; count as usize];
        (0..DRAWS).for_each(|_| drawn[ranks.draw(count as usize, &mut stream)] += 1);
        drawn
            .into_iter()
            .map(|times| f64::from(times) / f64::from(DRAWS))
            .collect()
    }

    fn follows_the_law(theta: f64, count: u32, seed: u64) -> bool {
        let zeta: f64 = (1..=count).map(|rank| libm::pow(f64::from(rank), -theta)).sum();
        let is_near = |(rank, share): (u32, &f64)| {
            let expected = libm::pow(f64::from(rank), -theta) / zeta;
            // Allow a difference of five standard deviations.
            let deviation = libm::sqrt(expected * (1.0 - expected) / f64::from(DRAWS));
            (share - expected).abs() <= 5.0 * deviation + 1e-9
        };
        (1..).zip(&shares(theta, count, seed)).take(20).all(is_near)
    }

    #[test]
    fn the_most_popular_ranks_follow_the_law() {
        for (theta, count) in [
            (0.99, 1_000),
            (0.99, 10),
            (0.5, 300),
            (1.5, 1_000),
            (0.0, 4),
            (3.0, 1),
        ] {
            assert!(follows_the_law(theta, count, 7), "theta {theta}, {count} ranks");
        }
        let head = shares(0.99, 1_000, 3)[0];
        // The first rank has a share of 1 / zeta(1000, 0.99) = 1 / 7.73.
        assert!((0.126..0.133).contains(&head), "{head}");
    }

    cartwheel_laws::laws! {
        fn only_existing_ranks_are_chosen(theta: u8, count: u16, seed: u64) -> bool {
            let count = 1 + u32::from(count) % 500;
            let ranks = Ranks::new(count, f64::from(theta) / 25.0);
            let mut stream = Streams::new(seed).stream(Component::Keys);
            (0..200).all(|_| ranks.draw(count as usize, &mut stream) < count as usize)
        }
    }
}
