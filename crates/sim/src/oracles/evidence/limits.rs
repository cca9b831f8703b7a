//! Verifies against the disks that a limit cited by a node was actually reached.

use cartwheel_core::datatype::DataType;
use cartwheel_core::id::NodeId;
use cartwheel_core::replica::{HintTotal, WriteContent};
use cartwheel_core::version::{SIBLINGS_MAX, Siblings, Value};
use cartwheel_core::{Change, Key, Update};

use crate::scenario::ClusterSpec;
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

/// Goes by the node's own total, which must be zero at the end of a run.
pub fn has_room_for_hint(snapshot: &ClusterSnapshot<'_>, node: NodeId, home: NodeId) -> bool {
    let config = &snapshot.process(node).config;
    let totals = snapshot
        .status(node)
        .map(|status| status.hints())
        .unwrap_or_default();
    let is_full = |(other, total): &(NodeId, HintTotal)| {
        *other == home && total.bytes.max(total.keys) >= config.hint_bytes_max
    };
    config.repair.hints && !totals.iter().any(is_full)
}
