//! Checks that the size of an empty key is bounded, whatever its history.

use cartwheel_core::Record;
use cartwheel_core::version::RECEIPTS_MAX;
use cartwheel_wire::{encode_plain_context, encode_record};

/// The maximum encoded size of a version vector entry.
const ENTRY_BYTES: usize = 48;
const RECEIPT_BYTES: usize = 16;
/// A node needs a few actors per start, because siblings that outlive each other cannot share one.
const ACTORS_PER_START: usize = 6;
/// A tombstone with its request, its times and its dot.
const TOMBSTONE_BYTES: usize = 160;
/// The tombstones of one expired value, and of the delete before it.
const TOMBSTONES_MAX: usize = 2;

/// `starts` counts how often a node has started without an actor. `unread_deletes` counts the deletes since
/// the last put or delete that had read all versions; like concurrent puts, each can leave a sibling.
pub fn check_empty_key(
    record: &Record,
    starts: usize,
    unread_deletes: usize,
    retries_max: usize,
) -> Result<(), String> {
    let context_max = ENTRY_BYTES * (ACTORS_PER_START * starts + retries_max) + RECEIPT_BYTES * RECEIPTS_MAX;
    let context_bytes = encode_plain_context(&record.siblings.context()).len();
    if context_bytes > context_max {
        return Err(format!(
            "after {starts} starts, the context has {context_bytes} bytes"
        ));
    }
    let tombstones = Record {
        siblings: record.siblings.expired(cartwheel_core::time::WallTime(u64::MAX)),
        ..record.clone()
    };
    let record_bytes = encode_record(&tombstones).unwrap().len();
    if record_bytes > (TOMBSTONES_MAX + unread_deletes) * (TOMBSTONE_BYTES + context_max) {
        let versions = tombstones.siblings.versions().iter();
        let dots: Vec<String> = versions
            .map(|version| format!("{} after {} actors", version.dot, version.past.entries().len()))
            .collect();
        return Err(format!(
            "after {starts} starts, the record has {record_bytes} bytes: {dots:?}"
        ));
    }
    Ok(())
}
