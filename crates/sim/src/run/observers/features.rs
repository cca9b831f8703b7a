//! Tracking of the features that each key and each moment of a run exercises. A moment is the period between
//! two inspections of the cluster.

use std::collections::BTreeMap;

use cartwheel_core::datatype::Op;
use cartwheel_core::id::CallId;
use cartwheel_core::version::{Policy, Value};
use cartwheel_core::{ClientOp, ClientRequest, Key, Status};

use crate::report::{Feature, FeaturePairs};
use crate::scenario::faults::{Fault, FaultKind};
use crate::util::index::NodeIndex;
use crate::world::nodes::Nodes;

/// The features seen so far. Each set of features is a mask of [bits](Feature::bit).
#[derive(Debug, Default)]
pub(crate) struct Features {
    pub pairs: FeaturePairs,
    of_keys: BTreeMap<Key, u64>,
    /// The writes in flight. A write counts only once it is acknowledged.
    of_writes: BTreeMap<CallId, (Key, u64)>,
    /// The features that keys have exercised in this moment.
    of_recent_keys: u64,
    of_moment: u64,
    /// Features that last until a given time.
    ends_ns: BTreeMap<Feature, u64>,
    /// Features that last until their node has recovered all its data.
    of_disks: BTreeMap<NodeIndex, Feature>,
}

impl Features {
    pub fn note(&mut self, feature: Feature) {
        self.of_moment |= feature.bit();
    }

    pub fn note_until(&mut self, feature: Feature, end_ns: u64) {
        self.note(feature);
        let end = self.ends_ns.entry(feature).or_default();
        *end = end_ns.max(*end);
    }

    pub fn note_disk(&mut self, node: NodeIndex, feature: Feature) {
        self.of_disks.insert(node, feature);
    }

    pub fn note_key(&mut self, key: Key, features: u64) {
        self.of_recent_keys |= features;
        let known = self.of_keys.entry(key).or_default();
        if features & !*known != 0 {
            *known |= features;
            self.pairs.meet(features, *known);
        }
    }

    pub fn on_request(&mut self, status: Status<'_>, request: &ClientRequest) {
        let (kind, options) = match &request.op {
            ClientOp::Put {
                value: Value::Tombstone,
                options,
                ..
            } => (Feature::Delete, options),
            ClientOp::Put { options, .. } => (Feature::PlainValue, options),
            ClientOp::Update {
                op: Op::Counter(_),
                options,
                ..
            } => (Feature::Counter, options),
            ClientOp::Update {
                op: Op::Map(_),
                options,
                ..
            } => (Feature::Map, options),
            ClientOp::Update { options, .. } => (Feature::Set, options),
            ClientOp::Touch(_) => return,
            ClientOp::Merge { options, .. } => (Feature::Import, options),
            ClientOp::Get(_) => return,
        };

        let props = status.effective_props_of_key(&request.key);
        let writes_value = !matches!(kind, Feature::Delete | Feature::Import);
        let mut features = kind.bit();
        if options.condition.is_some() {
            features |= Feature::Condition.bit();
        }
        if writes_value && options.ttl.unwrap_or(props.ttl()) > 0 {
            features |= Feature::Expiry.bit();
        }
        if props.policy != Policy::KeepSiblings {
            features |= Feature::OneValue.bit();
        }
        if props.n < status.cluster().homes_per_get() {
            features |= Feature::FewerHomes.bit();
        }

        self.of_writes
            .insert(request.call, (request.key.clone(), features));
    }

    pub fn on_response(&mut self, call: CallId, has_succeeded: bool) {
        let Some((key, features)) = self.of_writes.remove(&call) else {
            return;
        };
        if has_succeeded {
            self.note_key(key, features);
        }
    }

    /// Records a fault that has taken effect.
    pub fn on_fault(&mut self, now_ns: u64, fault: &Fault) {
        match fault.kind {
            FaultKind::Pause | FaultKind::Suspend => {
                self.note_until(Feature::Pause, now_ns.saturating_add(fault.lasts.ns()));
            }
            FaultKind::Partition { .. }
            | FaultKind::PartialPartition { .. }
            | FaultKind::OneWay { .. }
            | FaultKind::DropAcks { .. }
            | FaultKind::LateLink { .. }
            | FaultKind::NarrowLink { .. } => {
                self.note_until(Feature::BadLink, now_ns.saturating_add(fault.lasts.ns()));
            }
            FaultKind::ReadErrors { .. }
            | FaultKind::WriteErrors { .. }
            | FaultKind::SyncErrors { .. }
            | FaultKind::DiskFull => {
                self.note_until(Feature::DiskErrors, now_ns.saturating_add(fault.lasts.ns()));
            }
            FaultKind::ClockJump { .. } => self.note_until(Feature::WrongClock, u64::MAX),
            FaultKind::CorruptRecord { .. } => self.note(Feature::Damage),
            FaultKind::DamageDisk { .. } => {
                self.note_disk(NodeIndex::from_number(fault.target()), Feature::Damage);
            }
            FaultKind::WipeDisk => self.note_disk(NodeIndex::from_number(fault.target()), Feature::LostDisk),
            _ => {}
        }
    }

    /// Records the pairs of features that have coincided in this moment, and starts the next.
    pub fn end_moment(&mut self, now_ns: u64, nodes: &Nodes) {
        for process in nodes.remaining() {
            match process.status().map(|status| status.cluster()) {
                None => self.note(Feature::NodeDown),
                Some(cluster) if cluster.wanted_n() > cluster.homes_per_get() => {
                    self.of_moment |= Feature::HigherN.bit() | Feature::RingChange.bit();
                }
                Some(cluster) if cluster.ring.phase().is_some() => self.note(Feature::RingChange),
                Some(_) => {}
            }
        }

        let old_copies = self
            .of_disks
            .values()
            .filter(|feature| **feature == Feature::OldCopy);
        if old_copies.count() > 1 {
            self.note(Feature::SeveralOldCopies);
        }

        let mut moment = std::mem::take(&mut self.of_moment);
        for feature in self.of_disks.values().chain(self.ends_ns.keys()) {
            moment |= feature.bit();
        }
        let of_keys = std::mem::take(&mut self.of_recent_keys);
        self.pairs.meet(moment, moment | of_keys);

        self.ends_ns.retain(|_, end_ns| *end_ns > now_ns);
        let is_caught_up = |status: Status<'_>| status.serves() && status.recovering() == 0;
        self.of_disks
            .retain(|node, _| !nodes[*node].is_gone() && !nodes[*node].status().is_some_and(is_caught_up));
    }
}
