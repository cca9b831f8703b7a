//! Treats the updates of large sets and maps as the real journal does, which has only their differences.

use std::collections::{BTreeSet, VecDeque};

use cartwheel_core::internal::Record;
use cartwheel_wire::{decode_amended_record, encode_record_amendment};

use super::log::LoggedUpdate;

/// Checks whether `after` has an amendment to `before`, and that it can be read.
pub fn amends(before: &Record, after: &Record) -> bool {
    let Some(amendment) = encode_record_amendment(before, after) else { return false };
    let read = decode_amended_record(before, &amendment.into());
    assert!(read.is_ok_and(|read| read == *after), "an amendment has changed a record");
    true
}

/// Removes from `readable` the amendments that follow a lost update of their key. It returns whether there were any. A real
/// journal loses them only if the damage also takes its repetitions.
pub fn drop_amendments_without_base(recent: &VecDeque<LoggedUpdate>, readable: &mut BTreeSet<u64>) -> bool {
    let mut keys_without_base = BTreeSet::new();
    let count = readable.len();
    if !recent.iter().any(|update| update.is_amendment) {
        return false;
    }
    for update in recent {
        if update.is_amendment && keys_without_base.contains(&update.key) {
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
    fn a_lost_update_takes_the_amendments_of_its_key_up_to_the_next_whole_record() {
        let updates = [
            (b"a", false),
            (b"b", false),
            (b"a", true),
            (b"b", true),
            (b"a", true),
            (b"a", false),
            (b"a", true),
        ];
        let update = |(number, (name, is_amendment)): (u64, (&[u8; 1], bool))| LoggedUpdate {
            number,
            ticket: Ticket(number),
            key: Key::new(b"sets", name),
            before: None,
            after: Some(Record::default()),
            was_damaged: false,
            is_amendment,
        };
        let recent = (1..).zip(updates).map(update).collect();
        let mut readable = (2..=7).collect();
        assert!(drop_amendments_without_base(&recent, &mut readable));
        assert_eq!(readable, [2, 4, 6, 7].into());
        assert!(!drop_amendments_without_base(&recent, &mut (1..=6).collect()));
    }
}
