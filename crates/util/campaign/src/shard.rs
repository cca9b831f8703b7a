//! Ranges of seeds, and their division among machines.

use std::ops::Range;

/// The subset of seeds that one of several machines runs: every `of`th seed, starting with the `shard`th.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shard {
    /// The number of this shard, starting at 1.
    pub shard: u64,
    /// The total number of shards.
    pub of: u64,
}

impl Shard {
    /// The single shard that contains all seeds.
    pub const WHOLE: Self = Self { shard: 1, of: 1 };

    /// Returns the seeds in `all` that belong to this shard.
    pub fn seeds(self, all: Range<u64>) -> impl Iterator<Item = u64> + Clone + Send {
        all.skip(usize::try_from(self.shard - 1).unwrap_or(usize::MAX))
            .step_by(usize::try_from(self.of).unwrap_or(usize::MAX))
    }

    /// Returns the number of seeds in `all` that belong to this shard.
    pub fn count(self, all: &Range<u64>) -> u64 {
        let from_first = all.end.saturating_sub(all.start).saturating_sub(self.shard - 1);
        from_first.div_ceil(self.of)
    }
}

/// Parses `I/N`.
pub fn parse_shard(text: &str) -> Option<Shard> {
    let (shard, of) = text.split_once('/')?;
    let shard = shard.parse().ok()?;
    let of = of.parse().ok()?;
    (1..=of).contains(&shard).then_some(Shard { shard, of })
}

/// Parses `FROM..TO`, or a count of seeds starting at 0. Returns `None` for an empty range.
pub fn parse_seeds(text: &str) -> Option<Range<u64>> {
    let (from, to) = text.split_once("..").unwrap_or(("0", text));
    Some(from.parse().ok()?..to.parse().ok()?).filter(|seeds| !seeds.is_empty())
}
