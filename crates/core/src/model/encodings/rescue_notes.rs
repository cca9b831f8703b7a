//! Encodes a node's [`RescueNotes`] as [metadata](super::metadata) entries of the cluster state that it saves.
//! Unlike the other entries, they belong only on that node's disk.
//!
//! An earlier release may be started on the disk. It reads a summary of the notes, which makes it rescue more
//! rather than less. It may also update that summary, and gossip the entries that it does not know.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::metadata::ANY_NODE;
use crate::model::id::{NodeId, StoreId};
use crate::model::membership::boots::{Doubt, Imports, LateWrites, RescueNotes, UnreplicatedBoots};
use crate::model::membership::{Cluster, MetadataValue, Register};
use crate::model::time::WallTime;

type Entry = Register<Option<MetadataValue>>;

/// The count is the first boot, and a value means that the writes were heard. The writer is [`NO_W1`], the
/// first boot with W = 1 if that is a later one, or else [`ANY_NODE`].
const UNREPLICATED_BOOTS_ENTRY: &[u8] = b"cluster-lone-boots";
/// The count is the last boot with an import, and the value is the Bloom filter of all boots.
const IMPORTS_ENTRY: &[u8] = b"cluster-imports";
/// The count is the same, the writer is the store's ID, and the value lists each boot with its bits.
const IMPORTS_BY_BOOT_ENTRY: &[u8] = b"cluster-imports-by-boot";
/// The count is the first boot, the writer is the store's ID, and the value is the timestamp. 0.1.5 takes names with
/// this prefix for protocol state.
const DOUBT_ENTRY: &[u8] = b"cluster#doubt";
/// The count is the lowest fence, and the value is the one that covers the writes. It names no store, because it must
/// outlive the new ID of a damaged one.
const LATE_WRITES_ENTRY: &[u8] = b"cluster#late-writes";

pub(super) const ENTRIES: [&[u8]; 5] = [
    UNREPLICATED_BOOTS_ENTRY,
    IMPORTS_ENTRY,
    IMPORTS_BY_BOOT_ENTRY,
    DOUBT_ENTRY,
    LATE_WRITES_ENTRY,
];

const NO_W1: NodeId = NodeId(1);
const BOOT_BYTES: usize = size_of::<u64>();
const BITS_BYTES: usize = size_of::<u128>();

impl Cluster {
    /// Removes and returns the notes that a node has saved with this state in `store`.
    pub(crate) fn take_rescue_notes(self: &mut Arc<Self>, store: StoreId) -> RescueNotes {
        let [boots, imports, imports_by_boot, doubt, late_writes] = ENTRIES.map(|name| self.take_entry(name));
        RescueNotes {
            boots: boots.map(|entry| decode_boots(&entry)),
            imports: imports
                .and_then(|summary| decode_imports(summary, imports_by_boot, store))
                .unwrap_or_default(),
            doubt: doubt.and_then(|entry| decode_doubt(entry, store)),
            late_writes: late_writes.and_then(decode_late_writes),
        }
    }

    /// Returns the state to save in `store`, which has `notes` in place of any earlier ones.
    pub(crate) fn with_rescue_notes(mut self: Arc<Self>, notes: &RescueNotes, store: StoreId) -> Arc<Self> {
        // The state may already have such entries, even another node's.
        self.take_rescue_notes(store);

        if let Some(boots) = notes.boots {
            self.put_entry(UNREPLICATED_BOOTS_ENTRY, encode_boots(boots));
        }
        if let Some(doubt) = notes.doubt {
            self.put_entry(DOUBT_ENTRY, encode_doubt(doubt, store));
        }
        if let Some(late) = notes.late_writes {
            self.put_entry(LATE_WRITES_ENTRY, encode_late_writes(late));
        }

        let bits_by_boot = &notes.imports.bits_by_boot;
        if let Some((&last_boot, _)) = bits_by_boot.last_key_value() {
            let summary = Register {
                count: last_boot,
                by: ANY_NODE,
                value: Some(MetadataValue(notes.imports.bits_since(0).to_be_bytes().into())),
            };
            self.put_entry(IMPORTS_ENTRY, summary);

            let by_boot = Register {
                count: last_boot,
                by: NodeId(store.0),
                value: Some(encode_bits_by_boot(bits_by_boot)),
            };
            self.put_entry(IMPORTS_BY_BOOT_ENTRY, by_boot);
        }
        self
    }

    fn take_entry(self: &mut Arc<Self>, name: &[u8]) -> Option<Entry> {
        // A shared state is copied only if it has the entry.
        if !self.metadata.contains_key(name) {
            return None;
        }
        Arc::make_mut(self).metadata.remove(name)
    }

    fn put_entry(self: &mut Arc<Self>, name: &[u8], entry: Entry) {
        Arc::make_mut(self).metadata.insert(name.into(), entry);
    }
}

fn encode_boots(boots: UnreplicatedBoots) -> Entry {
    let by = match boots.first_with_w1 {
        None => NO_W1,
        Some(boot) if boot > boots.first.max(NO_W1.0) => NodeId(boot),
        Some(_) => ANY_NODE,
    };
    Register {
        count: boots.first,
        by,
        value: boots.were_heard.then(|| MetadataValue(Vec::new())),
    }
}

fn decode_boots(entry: &Entry) -> UnreplicatedBoots {
    UnreplicatedBoots {
        first: entry.count,
        were_heard: entry.value.is_some(),
        first_with_w1: (entry.by != NO_W1).then_some(entry.by.0.max(entry.count)),
    }
}

fn encode_doubt(doubt: Doubt, store: StoreId) -> Entry {
    Register {
        count: doubt.first_boot,
        by: NodeId(store.0),
        value: Some(MetadataValue(doubt.written_since.0.to_be_bytes().into())),
    }
}

fn decode_doubt(entry: Entry, store: StoreId) -> Option<Doubt> {
    let written_since = WallTime(u64::from_be_bytes(entry.value?.0.try_into().ok()?));
    (entry.by == NodeId(store.0)).then_some(Doubt {
        first_boot: entry.count,
        written_since,
    })
}

fn encode_late_writes(late: LateWrites) -> Entry {
    Register {
        count: late.fence_min,
        by: ANY_NODE,
        value: Some(MetadataValue(late.covered_by.to_be_bytes().into())),
    }
}

fn decode_late_writes(entry: Entry) -> Option<LateWrites> {
    Some(LateWrites {
        fence_min: entry.count,
        covered_by: u64::from_be_bytes(entry.value?.0.try_into().ok()?),
    })
}

/// Attributes all buckets to the last boot, unless `store` saved `by_boot` together with `summary`.
fn decode_imports(summary: Entry, by_boot: Option<Entry>, store: StoreId) -> Option<Imports> {
    let all_bits = u128::from_be_bytes(summary.value?.0.try_into().ok()?);
    let bits_by_boot = by_boot
        .filter(|entry| entry.count == summary.count && entry.by == NodeId(store.0))
        .and_then(|entry| decode_bits_by_boot(&entry.value?))
        .unwrap_or_else(|| BTreeMap::from([(summary.count, all_bits)]));
    Some(Imports { bits_by_boot })
}

fn encode_bits_by_boot(bits_by_boot: &BTreeMap<u64, u128>) -> MetadataValue {
    let mut bytes = Vec::new();
    for (boot, bits) in bits_by_boot {
        bytes.extend(boot.to_be_bytes());
        bytes.extend(bits.to_be_bytes());
    }
    MetadataValue(bytes)
}

fn decode_bits_by_boot(value: &MetadataValue) -> Option<BTreeMap<u64, u128>> {
    let mut bits_by_boot = BTreeMap::new();
    for chunk in value.0.chunks(BOOT_BYTES + BITS_BYTES) {
        let (boot, bits) = chunk.split_first_chunk()?;
        bits_by_boot.insert(
            u64::from_be_bytes(*boot),
            u128::from_be_bytes(bits.try_into().ok()?),
        );
    }
    Some(bits_by_boot)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::key::Key;
    use crate::model::ring::Ring;

    const STORE: StoreId = StoreId(7);

    fn saved(notes: &RescueNotes) -> Arc<Cluster> {
        let members = [NodeId(1)];
        let ring = Ring::new(&members, 8, 1).unwrap();
        Arc::new(Cluster::founded(&members, ring, 1, &BTreeMap::new())).with_rescue_notes(notes, STORE)
    }

    fn carts() -> Key {
        Key::new(b"carts", b"alice")
    }

    /// Boot 1 has imported carts, and boot 2 users.
    fn two_imports() -> RescueNotes {
        let mut notes = RescueNotes::default();
        notes.imports.record(1, &carts());
        notes.imports.record(2, &Key::new(b"users", b"alice"));
        notes
    }

    #[test]
    fn notes_are_read_as_they_were_saved() {
        for first_with_w1 in [None, Some(1), Some(2)] {
            let mut notes = two_imports();
            notes.boots = Some(UnreplicatedBoots {
                first: 1,
                were_heard: first_with_w1.is_some(),
                first_with_w1,
            });
            notes.doubt = first_with_w1.map(|first_boot| Doubt {
                first_boot,
                written_since: WallTime(9),
            });

            let mut cluster = saved(&notes);
            assert_eq!(cluster.take_rescue_notes(STORE), notes);
            assert_eq!(cluster, saved(&RescueNotes::default()));
        }
    }

    #[test]
    fn all_imports_count_as_the_last_boots_unless_this_store_has_saved_the_list_with_the_summary() {
        let may_include_carts = |mut cluster: Arc<Cluster>, store| {
            cluster.take_rescue_notes(store).imports.may_include(&carts(), 2)
        };
        let current = saved(&two_imports());

        let mut without_list = Arc::clone(&current);
        without_list.take_entry(IMPORTS_BY_BOOT_ENTRY);

        let mut after_downgrade = Arc::clone(&current);
        let summary = after_downgrade.take_entry(IMPORTS_ENTRY).unwrap();
        after_downgrade.put_entry(IMPORTS_ENTRY, Register { count: 3, ..summary });

        assert!(may_include_carts(without_list, STORE));
        assert!(may_include_carts(after_downgrade, STORE));
        assert!(may_include_carts(Arc::clone(&current), StoreId(8)));
        assert!(!may_include_carts(current, STORE));
    }
}
