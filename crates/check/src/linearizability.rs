//! Checks whether the history of one register is linearizable.
//!
//! Every write has its own id, so each read names the write that it has seen. That makes an exact check possible in O(n log n), however
//! many operations overlap (Gibbons and Korach, "Testing shared memories", 1997).
//!
//! A *block* is a write with its reads, followed by the compare-and-set that has replaced it with its reads, and so on. In every
//! linearization, the operations of a block stand together and in this order. So a history is linearizable unless the times contradict
//! the order within a block, or two blocks must each come before the other.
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

/// The value of a register is the id of its last write, or `None` before the first one.
pub type Value = Option<WriteId>;

/// What an operation does with the register.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Access {
    /// Returns this value. A compare-and-set that has failed is a read of the value that it has found.
    Read(Value),
    /// Replaces any value.
    Write(WriteId),
    /// Replaces only the value `expected`.
    CompareAndSet {
        /// The value before the operation.
        expected: Value,
        /// The value after it.
        write: WriteId,
    },
}

/// One operation, from its request to its response. Leave out those that have certainly done nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Operation {
    /// No two operations of a history may write the same id.
    pub access: Access,
    /// The time of the request, in any unit. Operations whose times touch are concurrent.
    pub began: u64,
    /// The time of the response. Without one, a write may take effect at any later time, or never.
    pub ended: Option<u64>,
}

/// The reason why a history is not linearizable. The numbers are indexes of its operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Anomaly {
    /// This operation has seen a value that no write can have made by then.
    Unwritten(usize),
    /// Both operations have replaced the same value by a compare-and-set.
    ReplacedTwice(usize, usize),
    /// An operation has an older value than another one that had ended before it began.
    Stale {
        /// The operation that began later.
        stale: usize,
        /// The operation that has the newer value.
        newer: usize,
        /// The value of `newer` is newer, because the first of these operations had ended before the second one began. This is `None` if
        /// `stale` has found no value, or if a chain of compare-and-sets gives the order.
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

/// The operations that have one value.
#[derive(Default)]
struct Cluster {
    write: Option<usize>,
    reads: Vec<usize>,
    /// The compare-and-set that has replaced the value.
    successor: Option<usize>,
    is_in_block: bool,
}

/// The operation of a block that ends first, and the one that begins last, each after its time.
#[derive(Clone, Copy)]
struct Block {
    first_end: (u64, usize),
    last_begin: (u64, usize),
}

/// Returns one anomaly if `history` is not linearizable.
pub fn check(history: &[Operation]) -> Result<(), Anomaly> {
    let mut clusters = clusters(history)?;
    let initial = block(history, &mut clusters, None)?;
    let is_write = |index: &usize| matches!(history[*index].access, Access::Write(_));
    let heads: Vec<usize> = clusters.values().filter_map(|cluster| cluster.write).filter(is_write).collect();
    let mut blocks = Vec::new();
    for head in heads {
        blocks.extend(block(history, &mut clusters, history[head].access.value())?);
    }
    // What remains are compare-and-sets that expect each other's values.
    if let Some(index) = clusters.values().filter(|it| !it.is_in_block).find_map(|it| it.write) {
        return Err(Anomaly::Unwritten(index));
    }
    blocks.sort_by_key(|block| block.first_end);
    if let Some((initial, first)) = initial.zip(blocks.first())
        && first.first_end.0 < initial.last_begin.0
    {
        return Err(Anomaly::Stale { stale: initial.last_begin.1, newer: first.first_end.1, proof: None });
    }
    check_order(&blocks)
}

/// Leaves out the writes without a response that nobody has seen.
fn clusters(history: &[Operation]) -> Result<BTreeMap<Value, Cluster>, Anomaly> {
    let is_write = |index: &usize| !matches!(history[*index].access, Access::Read(_));
    let writes: BTreeMap<Value, usize> =
        (0..history.len()).filter(is_write).map(|index| (history[index].access.value(), index)).collect();
    let mut clusters = BTreeMap::<Value, Cluster>::new();
    let mut effective: Vec<usize> =
        (0..history.len()).rev().filter(|index| history[*index].ended.is_some()).collect();
    while let Some(index) = effective.pop() {
        let access = history[index].access;
        let cluster = clusters.entry(access.value()).or_default();
        let seen = match access {
            Access::Read(value) => {
                cluster.reads.push(index);
                value
            }
            _ if cluster.write.replace(index).is_some() => continue,
            Access::Write(_) => continue,
            Access::CompareAndSet { expected, .. } => {
                if let Some(rival) = clusters.entry(expected).or_default().successor.replace(index) {
                    return Err(Anomaly::ReplacedTwice(rival, index));
                }
                expected
            }
        };
        if seen.is_some() {
            effective.push(*writes.get(&seen).ok_or(Anomaly::Unwritten(index))?);
        }
    }
    Ok(clusters)
}

/// Checks the order within the block that begins with the value `head`. Returns `None` if it has no operations.
fn block(
    history: &[Operation],
    clusters: &mut BTreeMap<Value, Cluster>,
    head: Value,
) -> Result<Option<Block>, Anomaly> {
    let mut block: Option<Block> = None;
    let mut value = Some(head);
    while let Some(cluster) = value.and_then(|value| clusters.get_mut(&value)) {
        cluster.is_in_block = true;
        for group in [cluster.write.as_slice(), &cluster.reads] {
            let first_end =
                group.iter().map(|index| (history[*index].ended.unwrap_or(u64::MAX), *index)).min();
            let last_begin = group.iter().map(|index| (history[*index].began, *index)).max();
            let Some((first_end, last_begin)) = first_end.zip(last_begin) else { continue };
            if let Some((began, stale)) = block.map(|earlier| earlier.last_begin)
                && first_end.0 < began
            {
                return Err(match history[stale].access {
                    Access::Read(_) => Anomaly::Stale { stale, newer: first_end.1, proof: None },
                    _ => Anomaly::Unwritten(first_end.1),
                });
            }
            let whole = block.get_or_insert(Block { first_end, last_begin });
            whole.first_end = whole.first_end.min(first_end);
            whole.last_begin = whole.last_begin.max(last_begin);
        }
        value = cluster.successor.map(|index| history[index].access.value());
    }
    Ok(block)
}

/// Looks for two blocks that must each come before the other. `blocks` are sorted by their first ends.
fn check_order(blocks: &[Block]) -> Result<(), Anomaly> {
    // For each prefix of `blocks`, this has the one that begins last.
    let mut latest: Vec<Block> = Vec::with_capacity(blocks.len());
    for (count, &block) in blocks.iter().enumerate() {
        let predecessors = blocks[..count].partition_point(|other| other.first_end.0 < block.last_begin.0);
        if let Some(&other) = latest[..predecessors].last()
            && block.first_end.0 < other.last_begin.0
        {
            let [new, old] =
                if block.last_begin < other.last_begin { [block, other] } else { [other, block] };
            let proof = Some((old.first_end.1, new.last_begin.1));
            return Err(Anomaly::Stale { stale: old.last_begin.1, newer: new.first_end.1, proof });
        }
        latest.push(latest.last().copied().filter(|it| it.last_begin > block.last_begin).unwrap_or(block));
    }
    Ok(())
}

#[cfg(test)]
mod tests;
