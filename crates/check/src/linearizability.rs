//! A linearizability checker for a single register.
//!
//! Every write has a unique ID, so each read identifies the write it observed. That allows an exact check in
//! O(n log n), however many operations overlap (Gibbons and Korach, "Testing shared memories", 1997).
//!
//! A *block* is a write and its reads, followed by the compare-and-set that replaced it and its reads, and so
//! on. In any linearization, a block's operations are contiguous and in this order. A history is therefore
//! linearizable unless real time contradicts the order within a block, or two blocks must each precede the
//! other.
//!
//! ```
//! use cartwheel_check::WriteId;
//! use cartwheel_check::linearizability::{Access, Anomaly, Operation, check};
//!
//! let history = [
//!     Operation::new(Access::Write(WriteId(1)), 0, Some(100)),
//!     Operation::new(Access::Read(Some(WriteId(1))), 10, Some(20)),
//!     Operation::new(Access::Read(None), 30, Some(40)),
//! ];
//! assert_eq!(check(&history[..2]), Ok(()));
//! assert_eq!(check(&history), Err(Anomaly::Stale { stale: 2, newer: 1, proof: None }));
//! ```

use std::collections::BTreeMap;

use crate::history::WriteId;

/// The value of a register: the ID of its last write, or `None` before the first one.
pub type Value = Option<WriteId>;

/// What an operation does to the register.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Access {
    /// Reads this value. Record a failed compare-and-set as a read of the value it found.
    Read(Value),
    /// Writes unconditionally.
    Write(WriteId),
    /// Writes only if the register holds `expected`.
    CompareAndSet {
        /// The value before the operation.
        expected: Value,
        /// The value after it.
        write: WriteId,
    },
}

/// One operation, from request to response. Omit operations that definitely had no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Operation {
    /// What the operation did. No two operations in a history may write the same ID.
    pub access: Access,
    /// The time of the request, in any unit. Operations whose intervals touch are concurrent.
    pub began: u64,
    /// The time of the response. Without one, a write may take effect at any later time, or never.
    pub ended: Option<u64>,
}

/// Why a history is not linearizable. The numbers are indices into the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Anomaly {
    /// This operation observed a value that no write can have produced by then.
    Unwritten(usize),
    /// Two compare-and-sets replaced the same value.
    ReplacedTwice(usize, usize),
    /// An operation has an older value than one that ended before it started.
    Stale {
        /// The operation that started later.
        stale: usize,
        /// The operation that has the newer value.
        newer: usize,
        /// Two operations that prove `newer`'s value is the newer one, because the first ended before the
        /// second started. `None` if `stale` found no value, or if a chain of compare-and-sets establishes
        /// the order.
        proof: Option<(usize, usize)>,
    },
}

impl Access {
    /// Returns the value of the register just after the operation.
    pub fn value(self) -> Value {
        match self {
            Self::Read(value) => value,
            Self::Write(write) | Self::CompareAndSet { write, .. } => Some(write),
        }
    }
}

impl Operation {
    /// Creates an operation from its fields.
    pub fn new(access: Access, began: u64, ended: Option<u64>) -> Self {
        Self { access, began, ended }
    }
}

/// The operations that wrote or read one value.
#[derive(Default)]
struct Cluster {
    write: Option<usize>,
    reads: Vec<usize>,
    /// The compare-and-set that replaced the value.
    successor: Option<usize>,
    is_in_block: bool,
}

/// The start or the end of an operation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Event {
    time: u64,
    /// The operation's index in the history.
    operation: usize,
}

/// The earliest end and the latest start among the operations of a block, or of a part of one.
#[derive(Clone, Copy)]
struct Block {
    first_end: Event,
    last_begin: Event,
}

impl Block {
    fn of(history: &[Operation], operations: &[usize]) -> Option<Self> {
        let ends = operations.iter().map(|&operation| Event {
            time: history[operation].ended.unwrap_or(u64::MAX),
            operation,
        });
        let begins = operations.iter().map(|&operation| Event {
            time: history[operation].began,
            operation,
        });
        Some(Self {
            first_end: ends.min()?,
            last_begin: begins.max()?,
        })
    }

    /// Returns whether one of this block's operations ended before one of `other`'s began.
    fn must_precede(self, other: Self) -> bool {
        self.first_end.time < other.last_begin.time
    }

    /// Adds the operations of `later`, which must follow this block's in any linearization.
    fn append(&mut self, history: &[Operation], later: Self) -> Result<(), Anomaly> {
        if later.must_precede(*self) {
            let stale = self.last_begin.operation;
            let newer = later.first_end.operation;
            return Err(match history[stale].access {
                Access::Read(_) => Anomaly::Stale {
                    stale,
                    newer,
                    proof: None,
                },
                // A value was observed before the write that it comes from, or builds on, had begun.
                _ => Anomaly::Unwritten(newer),
            });
        }

        self.first_end = self.first_end.min(later.first_end);
        self.last_begin = self.last_begin.max(later.last_begin);
        Ok(())
    }
}

/// Checks that `history` is linearizable, and returns one anomaly if it is not.
pub fn check(history: &[Operation]) -> Result<(), Anomaly> {
    let mut clusters = clusters(history)?;

    // A block starts with the initial value, or with an unconditional write.
    let initial = check_block(history, &mut clusters, None)?;
    let heads: Vec<usize> = clusters
        .values()
        .filter_map(|cluster| cluster.write)
        .filter(|index| matches!(history[*index].access, Access::Write(_)))
        .collect();
    let mut blocks = Vec::new();
    for head in heads {
        if let Some(block) = check_block(history, &mut clusters, history[head].access.value())? {
            blocks.push(block);
        }
    }

    // Anything left is a cycle of compare-and-sets that expect each other's values.
    if let Some(index) = clusters
        .values()
        .filter(|cluster| !cluster.is_in_block)
        .find_map(|cluster| cluster.write)
    {
        return Err(Anomaly::Unwritten(index));
    }

    // Nothing can come before the initial value.
    blocks.sort_by_key(|block| block.first_end);
    if let Some(initial) = initial
        && let Some(first) = blocks.first()
        && first.must_precede(initial)
    {
        return Err(Anomaly::Stale {
            stale: initial.last_begin.operation,
            newer: first.first_end.operation,
            proof: None,
        });
    }

    check_order(&blocks)
}

/// Groups the operations by value, omitting unanswered writes that nobody observed.
fn clusters(history: &[Operation]) -> Result<BTreeMap<Value, Cluster>, Anomaly> {
    let writes: BTreeMap<Value, usize> = (0..history.len())
        .filter(|index| !matches!(history[*index].access, Access::Read(_)))
        .map(|index| (history[index].access.value(), index))
        .collect();

    let mut clusters = BTreeMap::<Value, Cluster>::new();
    let mut effective: Vec<usize> = (0..history.len())
        .rev()
        .filter(|index| history[*index].ended.is_some())
        .collect();
    while let Some(index) = effective.pop() {
        let access = history[index].access;
        let cluster = clusters.entry(access.value()).or_default();
        let seen = match access {
            Access::Read(value) => {
                cluster.reads.push(index);
                value
            }
            Access::Write(_) => {
                cluster.write = Some(index);
                continue;
            }
            Access::CompareAndSet { expected, .. } => {
                let was_visited = cluster.write.replace(index).is_some();
                if was_visited {
                    continue;
                }
                let replaced = clusters.entry(expected).or_default();
                if let Some(rival) = replaced.successor {
                    return Err(Anomaly::ReplacedTwice(rival, index));
                }
                replaced.successor = Some(index);
                expected
            }
        };

        // The write whose value was observed took effect, even if it got no response.
        if seen.is_some() {
            effective.push(*writes.get(&seen).ok_or(Anomaly::Unwritten(index))?);
        }
    }
    Ok(clusters)
}

/// Checks the order within the block that starts with the value `head`. Returns `None` if it has no
/// operations.
fn check_block(
    history: &[Operation],
    clusters: &mut BTreeMap<Value, Cluster>,
    head: Value,
) -> Result<Option<Block>, Anomaly> {
    let mut block: Option<Block> = None;
    let mut value = Some(head);
    while let Some(cluster) = value.and_then(|value| clusters.get_mut(&value)) {
        cluster.is_in_block = true;

        for group in [cluster.write.as_slice(), &cluster.reads] {
            let Some(later) = Block::of(history, group) else {
                continue;
            };
            match &mut block {
                Some(earlier) => earlier.append(history, later)?,
                None => block = Some(later),
            }
        }

        value = cluster.successor.map(|index| history[index].access.value());
    }
    Ok(block)
}

/// Looks for two blocks that must each precede the other. `blocks` must be sorted by `first_end`.
fn check_order(blocks: &[Block]) -> Result<(), Anomaly> {
    // For each prefix of `blocks`, the block with the latest start.
    let mut latest: Vec<Block> = Vec::with_capacity(blocks.len());
    for (count, &block) in blocks.iter().enumerate() {
        // If `block` must precede any of its predecessors, it must precede the one with the latest start.
        let predecessors = blocks[..count].partition_point(|other| other.must_precede(block));
        if let Some(&other) = latest[..predecessors].last()
            && block.must_precede(other)
        {
            // Either block could be called the stale one. Blame the operation that started last.
            let (new, old) = if block.last_begin < other.last_begin {
                (block, other)
            } else {
                (other, block)
            };
            return Err(Anomaly::Stale {
                stale: old.last_begin.operation,
                newer: new.first_end.operation,
                proof: Some((old.first_end.operation, new.last_begin.operation)),
            });
        }

        match latest.last() {
            Some(&previous) if previous.last_begin > block.last_begin => latest.push(previous),
            _ => latest.push(block),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
