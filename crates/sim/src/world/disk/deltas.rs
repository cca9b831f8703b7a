//! Updates of large sets and maps, which the real journal stores only as deltas.

use std::collections::{BTreeSet, VecDeque};

use cartwheel_core::Record;
use cartwheel_wire::{decode_record_with_delta, encode_record_delta};

use super::log::LoggedUpdate;

/// Returns whether `after` can be encoded as a delta against `before`, and asserts that the delta decodes
/// correctly.
pub fn has_delta_encoding(before: &Record, after: &Record) -> bool {
    let Some(delta) = encode_record_delta(before, after) else {
        return false;
    };

    let read = decode_record_with_delta(before, &delta.into());
    assert!(
        read.is_ok_and(|read| read == *after),
        "delta encoding changed a record"
    );
    true
}

/// Removes from `readable` the deltas that follow a lost update of their key, and returns whether there were
/// any. A real journal loses them only if the damage also destroys its redundant copies.
pub fn drop_deltas_without_base(recent: &VecDeque<LoggedUpdate>, readable: &mut BTreeSet<u64>) -> bool {
    if !recent.iter().any(|update| update.is_delta) {
        return false;
    }

    let count = readable.len();
    let mut keys_without_base = BTreeSet::new();
    for update in recent {
        if update.is_delta && keys_without_base.contains(&update.key) {
            readable.remove(&update.number);
        } else if readable.contains(&update.number) {
            keys_without_base.remove(&update.key);
        } else if update.before != update.after {
            keys_without_base.insert(&update.key);
        }
    }
    readable.len() < count
}

#[cfg(test)]
mod tests {
    use cartwheel_core::Key;
    use cartwheel_core::storage::Ticket;

    use super::*;

    #[test]
    fn a_lost_update_invalidates_the_deltas_of_its_key_up_to_the_next_full_record() {
        let updates = [
            (b"a", false),
            (b"b", false),
            (b"a", true),
            (b"b", true),
            (b"a", true),
            (b"a", false),
            (b"a", true),
        ];
        let update = |(number, (name, is_delta)): (u64, (&[u8; 1], bool))| LoggedUpdate {
            number,
            ticket: Ticket(number),
            key: Key::new(b"sets", name),
            before: None,
            after: Some(Record::default()),
            was_damaged: false,
            is_delta,
        };
        let recent = (1..).zip(updates).map(update).collect();
        let mut readable = (2..=7).collect();
        assert!(drop_deltas_without_base(&recent, &mut readable));
        assert_eq!(readable, [2, 4, 6, 7].into());
        assert!(!drop_deltas_without_base(&recent, &mut (1..=6).collect()));
    }
}
