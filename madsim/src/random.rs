//! Randomness for a run's plan and its clients' decisions. It depends only on the seed, not on madsim's
//! generator, so changing the node's code does not change the plan.

use std::ops::Range;
use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

pub struct RandomSource(ChaCha8Rng);

impl RandomSource {
    pub fn new(seed: u64, component: u64) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(component);
        Self(rng)
    }

    pub fn below(&mut self, bound: usize) -> usize {
        let bound = bound as u64;
        usize::try_from(self.0.next_u64() % bound).unwrap_or_default()
    }

    pub fn within(&mut self, range: Range<usize>) -> usize {
        range.start + self.below(range.end - range.start)
    }

    /// Returns a duration of whole milliseconds within `ms`.
    pub fn time(&mut self, ms: Range<usize>) -> Duration {
        Duration::from_millis(self.within(ms) as u64)
    }
}
