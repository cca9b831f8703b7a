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

/// Returns the mark that tells which `file` has brought a data type back.
pub fn mark_of_file(file: &Siblings) -> Dot {
    let numbers =
        |&Version {
             dot: Dot { actor, counter },
             ..
         }: &Version| [actor.node.0, actor.store.0, actor.boot, actor.sequence, counter];
    mark(&Vec::from_iter(
        file.versions().iter().flat_map(numbers).chain([0]),
    ))
}

/// Marks the data types in `revived`, which come from `file`, as undoing the deletes in `held`.
pub fn marked(revived: &Siblings, file: &Siblings, held: &Siblings) -> Siblings {
    with_marks(
        revived,
        &Vec::from_iter(marks_of_deletes(held).chain([mark_of_file(file)])),
    )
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
