//! Records in a data type's causal history that an undo has added content to it, so that no other undo adds that again.
//!
//! A *mark* is the dot of an actor that never writes. Later updates and deletes inherit it like any other.

use cartwheel_core::id::{NodeId, StoreId};
use cartwheel_core::version::{Actor, Dot, Siblings, Value, Version};
use xxhash_rust::xxh3::xxh3_128;

/// Returns the mark for the undo that `numbers` identify. It is stored, so it must never change.
pub fn mark(numbers: &[u64]) -> Dot {
    let hash = xxh3_128(&Vec::from_iter(
        numbers.iter().flat_map(|number| number.to_le_bytes()),
    ));
    let actor = Actor {
        node: NodeId((hash >> 64) as u64),
        store: StoreId(hash as u64),
        boot: 1,
        sequence: 0,
    };
    Dot { actor, counter: 1 }
}

/// Returns a mark for each delete in `held`. The tombstone of a data type stays beside later updates.
fn marks_of_deletes(held: &Siblings) -> impl Iterator<Item = Dot> {
    let is_delete = |version: &&Version| version.value == Value::Tombstone && !version.has_expired();
    held.versions().iter().filter(is_delete).map(|version| {
        let Dot { actor, counter } = version.dot;
        mark(&[actor.node.0, actor.store.0, actor.boot, actor.sequence, counter])
    })
}

/// Returns whether a data type has been brought back since one of the deletes in `held`, from whichever file.
pub fn is_revived(held: &Siblings) -> bool {
    let history = held.context().0;
    marks_of_deletes(held).any(|mark| history.contains(mark))
}

/// Marks the data types in `revived` as undoing the deletes in `held`.
pub fn marked(revived: &Siblings, held: &Siblings) -> Siblings {
    with_marks(revived, &Vec::from_iter(marks_of_deletes(held)))
}

pub fn with_marks(state: &Siblings, marks: &[Dot]) -> Siblings {
    let mut versions = state.versions().to_vec();
    for version in &mut versions {
        if matches!(version.value, Value::DataType(_)) {
            marks.iter().for_each(|mark| version.past.insert(*mark));
        }
    }
    Siblings::from_versions(versions)
}
