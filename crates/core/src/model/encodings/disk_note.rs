//! Encodes a node's [`DiskNote`] as a [metadata](super::metadata) entry of the cluster state that it saves. Unlike
//! the other entries, it belongs only on that node's disk. After a downgrade, 0.2.0 gossips it like any other, so it
//! names its node.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use super::metadata::{decode_boots, encode_boots};
use crate::model::id::NodeId;
use crate::model::membership::boots::{DiskNote, Lease};
use crate::model::membership::{Cluster, MetadataValue, Register};
use crate::model::time::WallTime;

type Entry = Register<Option<MetadataValue>>;

/// The count is the confirmed boot. The value has the lease's start and length in microseconds, and the later boots.
const NOTE_ENTRY: &[u8] = b"cluster#disk";
/// In 0.2.0, the count is the first boot with a write that only this store may have. A value means that all members
/// have accepted the disk since.
const LONE_BOOTS_ENTRY: &[u8] = b"cluster-lone-boots";
/// In 0.2.0, the count is the first boot that served without hearing from all members.
const DOUBT_ENTRY: &[u8] = b"cluster#doubt";

pub(super) const ENTRIES: [&[u8]; 6] = [
    NOTE_ENTRY,
    LONE_BOOTS_ENTRY,
    DOUBT_ENTRY,
    b"cluster-imports",
    b"cluster-imports-by-boot",
    b"cluster#late-writes",
];

impl Cluster {
    /// Removes and returns the note that `node` has saved with this state, before the boot with this `number`.
    pub(crate) fn take_disk_note(self: &mut Arc<Self>, node: NodeId, number: u64) -> DiskNote {
        let [own, lone_boots, doubt, ..] = ENTRIES.map(|name| self.take_entry(name));
        let mut note = own
            .filter(|entry| entry.by == node)
            .and_then(decode)
            .unwrap_or(DiskNote {
                confirmed_boot: u64::MAX,
                ..DiskNote::default()
            });

        let in_doubt = lone_boots
            .filter(|entry| entry.value.is_none())
            .into_iter()
            .chain(doubt);
        let first_unconfirmed = in_doubt.map(|entry| entry.count).fold(number, u64::min);
        note.confirmed_boot = note.confirmed_boot.min(first_unconfirmed.saturating_sub(1));
        note
    }

    /// Returns the state that `node` saves.
    pub(crate) fn with_disk_note(mut self: Arc<Self>, node: NodeId, note: &DiskNote) -> Arc<Self> {
        let metadata = &mut Arc::make_mut(&mut self).metadata;
        metadata.insert(NOTE_ENTRY.into(), encode(node, note));
        self
    }

    fn take_entry(self: &mut Arc<Self>, name: &[u8]) -> Option<Entry> {
        // A shared state is copied only if it has the entry.
        if !self.metadata.contains_key(name) {
            return None;
        }
        Arc::make_mut(self).metadata.remove(name)
    }
}

fn encode(node: NodeId, note: &DiskNote) -> Entry {
    let lease = note.lease.map_or([0; 2], |lease| {
        [lease.confirmed_at.0, lease.lasts.as_micros() as u64]
    });
    let mut value = Vec::from(lease.map(u64::to_be_bytes).as_flattened());
    value.extend(encode_boots(&note.later_boots));
    Register {
        count: note.confirmed_boot,
        by: node,
        value: Some(MetadataValue(value)),
    }
}

fn decode(entry: Entry) -> Option<DiskNote> {
    let value = entry.value?.0;
    let (confirmed_at, rest) = value.split_first_chunk()?;
    let (lasts_us, boots) = rest.split_first_chunk()?;
    let lease = Lease {
        confirmed_at: WallTime(u64::from_be_bytes(*confirmed_at)),
        lasts: Duration::from_micros(u64::from_be_bytes(*lasts_us)),
    };
    Some(DiskNote {
        lease: (!lease.lasts.is_zero()).then_some(lease),
        confirmed_boot: entry.count,
        later_boots: decode_boots(boots),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::membership::boots::LoggedBoot;
    use crate::model::ring::Ring;

    const NODE: NodeId = NodeId(1);

    fn cluster() -> Arc<Cluster> {
        Arc::new(Cluster::new_node(&Ring::new(&[NODE], 8, 1).unwrap(), 1))
    }

    #[test]
    fn a_note_is_read_back_only_by_its_node() {
        let note = DiskNote {
            lease: Some(Lease {
                confirmed_at: WallTime(7),
                lasts: Duration::from_secs(9),
            }),
            confirmed_boot: 3,
            later_boots: Vec::from([LoggedBoot {
                number: 4,
                nonce: 5,
                fence: 6,
            }]),
        };
        let mut saved = cluster().with_disk_note(NODE, &note);

        assert_eq!(Arc::clone(&saved).take_disk_note(NodeId(2), 5).lease, None);
        assert_eq!(saved.take_disk_note(NODE, 5), note);
        assert_eq!(saved, cluster());
    }

    #[test]
    fn a_disk_of_release_0_2_has_no_lease_and_keeps_its_unconfirmed_boots() {
        let accepted = Some(MetadataValue(Vec::new()));
        for (name, value, confirmed_boot) in [
            (DOUBT_ENTRY, None, 2),
            (LONE_BOOTS_ENTRY, None, 2),
            (LONE_BOOTS_ENTRY, accepted, 8),
        ] {
            let mut saved = cluster();
            let entry = Register {
                count: 3,
                by: NODE,
                value,
            };
            Arc::make_mut(&mut saved).metadata.insert(name.into(), entry);

            let note = saved.take_disk_note(NODE, 9);
            assert_eq!((note.lease, note.confirmed_boot), (None, confirmed_boot));
            assert_eq!(saved, cluster());
        }
    }
}
