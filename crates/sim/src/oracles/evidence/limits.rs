//! Verifies against the disks that a limit cited by a node was actually reached.

use std::collections::BTreeMap;

use cartwheel_core::datatype::DataType;
use cartwheel_core::id::NodeId;
use cartwheel_core::replica::WriteContent;
use cartwheel_core::version::{SIBLINGS_MAX, Siblings, Value};
use cartwheel_core::{Change, Config, Key, Update};

use crate::scenario::ClusterSpec;
use crate::util::index::NodeIndex;
use crate::world::cluster_snapshot::ClusterSnapshot;
use crate::world::disk::Disk;

/// Returns whether `update`, applied without its limit, would exceed the scenario's size limits.
pub fn is_too_large(cluster: &ClusterSpec, disk: &Disk, key: &Key, update: &Update) -> bool {
    let mut unlimited = disk.limits.of_records;
    let deferred_max = std::mem::replace(&mut unlimited.deferred_max, usize::MAX);
    let trial = without_size_limit(update).apply_within(disk.record(key), &unlimited);
    let Some(write) = update.write() else {
        return false;
    };
    let Ok((_, Change { siblings: after, .. })) = trial else {
        return false;
    };

    if matches!(write.value, WriteContent::Changed(_)) {
        let exceeds = |value: &DataType| {
            value.deferred().len() > deferred_max
                || cluster
                    .data_type_bytes_max
                    .is_some_and(|max| value.size_bytes() > max)
        };
        return after
            .versions()
            .iter()
            .any(|version| matches!(&version.value, Value::DataType(value) if exceeds(value)));
    }

    // A record that already exceeds a limit may stay as large as it is.
    let before = disk.read(key);
    let values_max = SIBLINGS_MAX.max(count_values(before));
    let bytes_max = cluster
        .siblings_bytes_max
        .unwrap_or(u64::MAX)
        .max(before.value_bytes());
    let values = count_values(&after);
    values > values_max || (values > 1 && after.value_bytes() > bytes_max)
}

fn count_values(state: &Siblings) -> usize {
    state
        .versions()
        .iter()
        .filter(|version| version.value != Value::Tombstone)
        .count()
}

fn without_size_limit(update: &Update) -> Update {
    let mut update = update.clone();
    if let Update::Coordinate { bytes_max, .. } = &mut update {
        *bytes_max = None;
    }
    update
}

/// For each disk and home, the total size of the hints that the disk has accepted since it last had none for
/// that home. A node counts a hint with the size that it had when it was stored, so adding up the current
/// sizes of the records would not give the node's total.
#[derive(Debug, Default)]
pub struct HintRoom(BTreeMap<(NodeIndex, NodeId), u64>);

impl HintRoom {
    pub fn on_start(&mut self, node: NodeIndex, disk: &Disk) {
        self.0.retain(|(holder, _), _| *holder != node);
        for (home, total) in disk.hint_totals() {
            self.0.insert((node, home), total.bytes.max(total.keys));
        }
    }

    pub fn on_update(&mut self, node: NodeIndex, change: &Change) {
        for home in &change.new_hints {
            *self.0.entry((node, *home)).or_default() += change.siblings.value_bytes().max(1);
        }
    }

    /// Resets the total for each home whose hints are gone. The node itself notices that only during hint
    /// delivery.
    pub fn inspect(&mut self, snapshot: &ClusterSnapshot<'_>) {
        self.0
            .retain(|(node, home), _| may_count_hints(snapshot, node.id(), *home));
    }

    pub fn is_full(&self, config: &Config, home: NodeId) -> bool {
        let bytes = self.0.get(&(NodeIndex::from_id(config.node), home));
        !config.repair.hints || bytes.is_some_and(|bytes| *bytes >= config.hint_bytes_max)
    }
}

fn may_count_hints(snapshot: &ClusterSnapshot<'_>, node: NodeId, home: NodeId) -> bool {
    let on_disk = snapshot.disk(node).hint_index.get(&home);
    if on_disk.is_some_and(|keys| !keys.is_empty()) {
        return true;
    }

    let Some(status) = snapshot.status(node) else {
        return false;
    };
    !status.hints_idle() && status.hints().iter().any(|(other, _)| *other == home)
}
