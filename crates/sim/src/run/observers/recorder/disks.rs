//! Detection of copies that change without an update, by comparing the disks with their last recorded state.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_core::Key;
use cartwheel_core::version::Siblings;

use super::Recorder;
use crate::trace::record_change::{DiskChange, Occasion, State};
use crate::util::index::NodeIndex;
use crate::world::cluster_snapshot::ClusterSnapshot;

/// The last recorded state of each copy.
pub(super) type KnownCopies = BTreeMap<NodeIndex, BTreeMap<Key, Siblings>>;

impl Recorder {
    /// Records the immediate effects of the fault passed to the last [`Self::record_fault`].
    pub fn record_effects(&mut self, snapshot: &ClusterSnapshot<'_>) {
        if self.is_in_fault {
            for node in NodeIndex::all(snapshot.processes.len()) {
                self.record_disk(snapshot, node, |_| Occasion::Fault);
            }
        }
        self.is_in_fault = false;
    }

    /// Records what a stopped node has lost. `synced` holds the keys that lost updates which the disk had
    /// confirmed.
    pub fn record_loss(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex, synced: &BTreeSet<Key>) {
        self.record_disk(snapshot, node, |key| Occasion::Stop {
            was_synced: synced.contains(key),
        });
    }

    /// Records each key whose state on the node's disk differs from the last recorded one.
    pub fn record_disk(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeIndex,
        occasion: impl Fn(&Key) -> Occasion,
    ) {
        let process = &snapshot.processes[node.position()];
        let mut stored = BTreeMap::new();
        if process.exists {
            for key in process.disk.keys() {
                stored.insert(key.clone(), process.disk.read(key).clone());
            }
        }

        let known = self.copies.entry(node).or_default();
        let nothing = Siblings::default();
        let new_keys = stored.keys().filter(|key| !known.contains_key(*key));
        for key in known.keys().chain(new_keys) {
            let before = known.get(key).unwrap_or(&nothing);
            let after = stored.get(key).unwrap_or(&nothing);
            if before != after {
                self.recording.disk_changes.push(DiskChange {
                    steps_before: self.recording.steps.len(),
                    at_ns: snapshot.at_ns,
                    node: node.index(),
                    key: key.clone(),
                    after: State::of(after, snapshot.truth),
                    occasion: if process.exists {
                        occasion(key)
                    } else {
                        Occasion::Destruction
                    },
                    is_in_fault: self.is_in_fault,
                });
            }
        }
        *known = stored;
    }
}
