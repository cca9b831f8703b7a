//! Random numbers. One seed is split into a ChaCha stream per component.
//!
//! Each component uses only its own stream, so that adding a client does not change the numbers of the other
//! components. Messages and disk operations use no stream: their numbers depend on the event itself (see
//! `event_seeds.rs`).

use std::convert::Infallible;

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng, TryRng};

/// 2^53. An `f64` represents all integers up to this one exactly.
const FRACTION_SCALE: f64 = (1_u64 << f64::MANTISSA_DIGITS) as f64;

/// The byte of a seed that distinguishes the additional streams of a component. It lies after the label, and
/// is 0 for the component's main stream.
const SUBSTREAM_BYTE: usize = 31;

/// A component with its own random stream. Nodes and clients are numbered from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Component {
    /// Messages, client requests and disk operations.
    Luck,
    /// The IDs of a node's stores.
    Stores { node: u32 },
    /// The offset and the drift of a node's clocks.
    Clock { node: u32 },
    /// The seed of a node's core. It depends on the start time, so that removing earlier starts does not
    /// change it.
    Boot { node: u32, at_ns: u64 },
    /// All choices of a client except its crashes.
    Client { client: u32 },
    /// The faults and their times.
    Nemesis,
    /// The options of a swarm scenario.
    Swarm,
    /// The crashes of a client.
    Outages { client: u32 },
    /// The popularity ranking of the keys.
    Keys,
    /// The times to live in a swarm scenario.
    Expiry,
    /// The changes of users and properties that `settings_every` adds.
    Administrators,
}

impl Component {
    /// Returns the words that distinguish this component's seed. Changing them changes the runs of all seeds.
    fn label(self) -> [u32; 4] {
        match self {
            Self::Luck => [1, 0, 0, 0],
            Self::Stores { node } => [3, node, 0, 0],
            Self::Clock { node } => [4, node, 0, 0],
            Self::Boot { node, at_ns } => [5, node, (at_ns >> 32) as u32, at_ns as u32],
            Self::Client { client } => [6, client, 0, 0],
            Self::Nemesis => [7, 0, 0, 0],
            Self::Swarm => [8, 0, 0, 0],
            Self::Outages { client } => [9, client, 0, 0],
            Self::Keys => [10, 0, 0, 0],
            Self::Expiry => [20, 0, 0, 0],
            Self::Administrators => [31, 0, 0, 0],
        }
    }
}

/// The source of all random streams of one run.
#[derive(Clone, Copy, Debug)]
pub struct Streams {
    seed: u64,
}

impl Streams {
    /// Creates the streams for `seed`. Equal seeds give equal streams on every machine with the same build.
    pub const fn new(seed: u64) -> Self {
        Self { seed }
    }

    /// Returns the seed of `component`'s stream: the seed of the run, followed by the label of the component.
    pub fn seed(self, component: Component) -> [u8; 32] {
        let mut seed = [0; 32];
        seed[..8].copy_from_slice(&self.seed.to_le_bytes());
        for (index, word) in component.label().into_iter().enumerate() {
            seed[8 + 4 * index..12 + 4 * index].copy_from_slice(&word.to_le_bytes());
        }
        seed
    }

    /// Returns an additional stream for the options of a swarm scenario. Subjects are numbered from 1.
    pub(crate) fn of_swarm_subject(self, subject: u8) -> Stream {
        let mut seed = self.seed(Component::Swarm);
        seed[SUBSTREAM_BYTE] = subject;
        Stream(ChaCha8Rng::from_seed(seed))
    }

    /// Returns the stream for the visit of `client` that arrives at `at_ns`. The arrival times themselves use
    /// the stream for `u64::MAX`.
    pub(crate) fn of_arrival(self, client: u32, at_ns: u64) -> Stream {
        let mut seed = self.seed(Component::Client { client });
        // These bytes are the last two words of the label, which a client does not use.
        seed[16..24].copy_from_slice(&at_ns.to_le_bytes());
        seed[SUBSTREAM_BYTE] = 1;
        Stream(ChaCha8Rng::from_seed(seed))
    }

    /// Returns the stream for `cluster.shuffle_homes`.
    pub(crate) fn of_homes(self) -> Stream {
        let mut seed = self.seed(Component::Keys);
        seed[SUBSTREAM_BYTE] = 1;
        Stream(ChaCha8Rng::from_seed(seed))
    }

    /// Returns the stream of `component`. Each call starts it from the beginning.
    pub fn stream(self, component: Component) -> Stream {
        Stream(ChaCha8Rng::from_seed(self.seed(component)))
    }
}

/// The random numbers of one component or one event.
#[derive(Clone, Debug)]
pub struct Stream<R = ChaCha8Rng>(R);

/// The random numbers of one event.
pub type Draws = Stream<SplitMix64>;

impl<R: Rng> Stream<R> {
    /// Returns 64 random bits.
    pub fn bits(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// Returns a random number below `bound`, or 0 if `bound` is 0. Uses multiply and shift, so the bias is
    /// below 2^-32 for bounds below 2^32.
    pub fn below(&mut self, bound: u64) -> u64 {
        ((u128::from(self.bits()) * u128::from(bound)) >> 64) as u64
    }

    /// Returns a random index into a list of length `len`, or 0 if it is empty.
    pub fn index(&mut self, len: usize) -> usize {
        self.below(len as u64) as usize
    }

    /// Picks an index with probability proportional to its weight. Returns `None` if all weights are 0.
    pub(crate) fn weighted(&mut self, mut weights: impl Iterator<Item = u64> + Clone) -> Option<usize> {
        let drawn = self.below(weights.clone().sum());
        let mut sum = 0_u64;
        weights.position(|weight| {
            sum = sum.saturating_add(weight);
            drawn < sum
        })
    }

    /// Returns a random number between `low` and `high`, inclusive.
    pub fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.below(high.saturating_sub(low).saturating_add(1))
    }

    /// Returns `true` with a probability of 1 / `n`.
    pub(crate) fn one_in(&mut self, n: u64) -> bool {
        self.below(n) == 0
    }

    /// Returns `true` with the probability `chance`.
    pub(crate) fn happens(&mut self, chance: Chance) -> bool {
        chance != Chance::NEVER && self.fraction() < chance.0
    }

    /// Returns a random float in (0, 1] with 53 random bits.
    pub fn unit(&mut self) -> f64 {
        (self.fraction() + 1) as f64 / FRACTION_SCALE
    }

    /// Returns a random number in [0, 1), in units of 2^-53.
    fn fraction(&mut self) -> u64 {
        self.bits() >> (u64::BITS - f64::MANTISSA_DIGITS)
    }
}

impl From<u64> for Draws {
    fn from(seed: u64) -> Self {
        Self(SplitMix64(seed))
    }
}

/// The generator for single events. Unlike ChaCha it needs no setup, and most events use only one or two
/// numbers.
#[derive(Clone, Debug)]
pub struct SplitMix64(u64);

impl TryRng for SplitMix64 {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        Ok((self.try_next_u64()? >> 32) as u32)
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        self.0 = self.0.wrapping_add(GOLDEN);
        Ok(scatter(self.0))
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        for part in bytes.chunks_mut(8) {
            let word = self.try_next_u64()?.to_le_bytes();
            part.copy_from_slice(&word[..part.len()]);
        }
        Ok(())
    }
}

/// 2^64 divided by the golden ratio.
const GOLDEN: u64 = 0x9E37_79B9_7F4A_7C15;

/// Derives a new seed from `seed` and `word`.
pub fn mix(seed: u64, word: u64) -> u64 {
    scatter(seed.wrapping_add(GOLDEN) ^ word.wrapping_mul(0xD6E8_FEB8_6659_FD93))
}

/// Mixes the bits so that each output bit depends on every input bit. This is Stafford's variant 13 of the
/// MurmurHash3 finalizer.
fn scatter(mut bits: u64) -> u64 {
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    bits ^ (bits >> 31)
}

/// A probability, in units of 2^-53. Comparing it with random bits needs no floating-point arithmetic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Chance(pub(crate) u64);

impl Chance {
    /// Probability 0, the default. Testing it consumes no random number.
    pub(crate) const NEVER: Self = Self(0);

    /// Converts `probability`, rounding down to a multiple of 2^-53. Returns `None` if it is not between 0
    /// and 1.
    pub(crate) fn from_probability(probability: f64) -> Option<Self> {
        if !(0.0..=1.0).contains(&probability) {
            return None;
        }
        // Multiplying by a power of two is exact.
        Some(Self((probability * FRACTION_SCALE) as u64))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_component_has_its_own_stream() {
        let streams = Streams::new(42);
        let boot = |node, at_ns| streams.stream(Component::Boot { node, at_ns }).bits();
        assert_eq!(boot(1, 2), boot(1, 2));
        assert_ne!(boot(1, 2), boot(2, 1));
        assert_ne!(
            boot(1, 2),
            Streams::new(43)
                .stream(Component::Boot { node: 1, at_ns: 2 })
                .bits()
        );
    }

    #[test]
    fn the_probabilities_0_and_1_are_exact() {
        let mut stream = Streams::new(1).stream(Component::Nemesis);
        let certain = Chance::from_probability(1.0).unwrap();
        assert!((0..1_000).all(|_| stream.happens(certain) && !stream.happens(Chance::NEVER)));
        assert_eq!(Chance::from_probability(-0.1), None);
        assert_eq!(Chance::from_probability(f64::NAN), None);
    }
}
