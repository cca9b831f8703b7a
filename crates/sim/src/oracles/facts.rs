//! The facts to which an oracle can subscribe.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::time::Duration;

use cartwheel_check::WriteId;
use cartwheel_core::id::{CallId, NodeId, RequestId};
use cartwheel_core::replica::Write;
use cartwheel_core::ring::Ring;
use cartwheel_core::version::{Siblings, Version};
use cartwheel_core::{Answer, Change, ClientError, ClientRequest, Input, Key, Output, Update};

use crate::oracles::Findings;
use crate::oracles::evidence::Evidence;
use crate::oracles::evidence::clocks::StepTime;
use crate::oracles::evidence::destroyed_writes::HitKeys;
use crate::oracles::evidence::losses::Losses;
use crate::oracles::evidence::running_requests::PendingPut;
use crate::oracles::repair::handoff::Removal;
use crate::oracles::requests::quorum::gets::PendingGet;
use crate::oracles::versions::dots::{IssuedDot, NodeStart};
use crate::world::cluster_snapshot::ClusterSnapshot;

/// The state of the run when a fact is published.
pub struct Scene<'a> {
    pub snapshot: &'a ClusterSnapshot<'a>,
    pub evidence: &'a Evidence,
    pub findings: &'a mut Findings,
}

/// An oracle, with a method for each fact. It overrides those that it needs.
///
/// The facts about requests and versions cover only the workload's keys, for which there is a ground truth.
#[expect(unused_variables, reason = "the names document the facts")]
pub trait Subscriber {
    fn started(&mut self, scene: Scene<'_>, node: NodeId, start: NodeStart) {}

    /// The disk is already as the crash has left it.
    fn crashed(&mut self, scene: Scene<'_>, node: NodeId) {}

    /// The node has an empty disk, or an old one.
    fn disk_lost(&mut self, scene: Scene<'_>, node: NodeId) {}

    /// Follows [`Self::disk_lost`] if the disk is an old one.
    fn disk_restored(&mut self, scene: Scene<'_>, node: NodeId) {}

    /// A fault has removed a synced record, or its latest state.
    fn key_lost(&mut self, scene: Scene<'_>, node: NodeId, key: &Key) {}

    /// A fault has destroyed a saved cluster state, alone or with its disk.
    fn cluster_state_lost(&mut self, scene: Scene<'_>) {}

    fn node_destroyed(&mut self, scene: Scene<'_>, node: NodeId) {}

    /// All nodes have got old or empty disks at once.
    fn rolled_back(&mut self, scene: Scene<'_>) {}

    /// The faults of the last event have destroyed copies of these keys.
    fn copies_lost(&mut self, scene: Scene<'_>, hit: &HitKeys) {}

    /// No copy of an acknowledged write is left.
    fn write_destroyed(&mut self, scene: Scene<'_>, key: &Key) {}

    /// The record on a stale disk may spread, although it may have been deleted since.
    fn stale_record_kept(&mut self, scene: Scene<'_>, node: NodeId, key: &Key) {}

    /// `ok-to-stop` has approved.
    fn stop_allowed(&mut self, scene: Scene<'_>, node: NodeId) {}

    /// The node is about to handle `input`.
    fn received(&mut self, scene: Scene<'_>, node: NodeId, input: &Input) {}

    /// A node that compares clocks has handled an input. None of its `outputs` has been executed.
    fn stepped(&mut self, scene: Scene<'_>, node: NodeId, outputs: &[Output], time: StepTime) {}

    fn emitted(&mut self, scene: Scene<'_>, node: NodeId, output: &Output) {}

    fn ring_changed(&mut self, scene: Scene<'_>, node: NodeId) {}

    fn members_changed(&mut self, scene: Scene<'_>, node: NodeId) {}

    /// A client's request has arrived. `id` is unique to it, even if the client has reused one.
    fn requested(&mut self, scene: Scene<'_>, node: NodeId, id: RequestId, request: &ClientRequest) {}

    /// The node is about to store a preloaded key, as if a client had sent it.
    fn preloading(&mut self, scene: Scene<'_>, node: NodeId, id: RequestId) {}

    /// A peer asks the node to coordinate a put.
    fn put_offered(&mut self, scene: Scene<'_>, node: NodeId, id: RequestId, key: &Key, time_left: Duration) {
    }

    fn replied(&mut self, scene: Scene<'_>, node: NodeId, reply: &Reply<'_>) {}

    /// The node tells a client or a forwarder that a write has succeeded, and not for the second time.
    fn put_answered(&mut self, scene: Scene<'_>, node: NodeId, put: &PendingPut, answer: &Answer) {}

    /// A put or a delete has been answered or preloaded.
    fn write_acknowledged(&mut self, scene: Scene<'_>, node: NodeId, acknowledged: &Acknowledgement<'_>) {}

    /// A disk has applied an update to any key. The facts that follow from it come next.
    fn updated(&mut self, scene: Scene<'_>, node: NodeId, applied: &Applied<'_>) {}

    /// A coordinator has given a write a new dot.
    fn dot_issued(&mut self, scene: Scene<'_>, new: &NewDot<'_>) {}

    /// A coordinator that held `before` has created `version`, also of a key of the ledger.
    fn version_created(
        &mut self,
        scene: Scene<'_>,
        key: &Key,
        write: &Write,
        before: &Siblings,
        version: &Version,
    ) {
    }

    /// The evidence does not know of this removal yet.
    fn removing(&mut self, scene: Scene<'_>, removal: Removal<'_>, cause: RemovalCause<'_>) {}

    /// The node has dropped its record in favour of other nodes' copies.
    fn handed_over(&mut self, scene: Scene<'_>, node: NodeId, key: &Key) {}

    /// The last fact of an update that can have changed the versions of a record.
    fn stored(&mut self, scene: Scene<'_>, node: NodeId, applied: &Applied<'_>) {}

    fn event_ended(&mut self, scene: Scene<'_>) {}

    /// A periodic check is due. The expensive ones look only at the node `in_turn`.
    fn inspected(&mut self, scene: Scene<'_>, in_turn: NodeId) {}

    /// A checkpoint has decided the fate of old writes.
    fn forgotten(&mut self, scene: Scene<'_>, old: &Forgotten<'_>) {}

    /// All nodes are up, no request is in flight, and no hint is left.
    fn drained(&mut self, scene: Scene<'_>, ring: &Ring) {}

    fn ended(&mut self, scene: Scene<'_>, ring: &Ring) {}
}

/// A node's response to a client.
pub struct Reply<'a> {
    pub call: CallId,
    pub result: &'a Result<Answer, ClientError>,
    /// The request, if it was a write.
    pub put: Option<&'a PendingPut>,
    /// The request, if it was a get or a conditional put.
    pub get: Option<&'a PendingGet>,
}

impl Reply<'_> {
    pub fn answer(&self) -> Option<&Answer> {
        self.result.as_ref().ok()
    }

    /// Returns the answer without the homes that have lost data, and so count only as fallbacks.
    pub fn answer_of_voters(&self, losses: &Losses) -> Option<Cow<'_, Answer>> {
        let mut answer = Cow::Borrowed(self.answer()?);
        if let Some(get) = self.get.filter(|get| !get.recovering.is_empty()) {
            answer
                .to_mut()
                .by
                .retain(|node| !get.has_abstained(*node, losses));
        }
        Some(answer)
    }
}

pub struct Acknowledgement<'a> {
    pub request: RequestId,
    pub key: &'a Key,
    pub write: WriteId,
    /// The nodes of the quorum, except those whose copy a fault has destroyed since.
    pub by: &'a [NodeId],
}

/// An update of a record, and its effect.
pub struct Applied<'a> {
    pub key: &'a Key,
    pub update: &'a Update,
    pub before: &'a Siblings,
    pub change: &'a Change,
}

pub struct NewDot<'a> {
    pub issued: IssuedDot<'a>,
    /// `None` for an update of a data type.
    pub id: Option<WriteId>,
    pub write: &'a Write,
    pub before: &'a Siblings,
    /// The version with the dot, unless it has lost at once to one that the record had.
    pub stored: Option<&'a Version>,
}

impl NewDot<'_> {
    /// Returns whether a put has got a later expiry than it named, from a value that it replaces.
    pub fn inherits_expiry(&self) -> bool {
        self.write.keeps_expiry
            && self
                .stored
                .is_some_and(|version| version.expiry > self.write.expiry)
    }
}

#[derive(Clone, Copy)]
pub enum RemovalCause<'a> {
    /// `home` has confirmed the state of a hint.
    HintDelivered {
        home: NodeId,
        is_record_gone: bool,
    },
    /// The node relies on all homes in one of these lists.
    Handoff {
        receivers: &'a [Vec<NodeId>],
    },
    Reaping,
}

/// What a run forgets at a checkpoint. The ground truth has already forgotten it.
pub struct Forgotten<'a> {
    /// For some keys, the place of the first write that remains.
    pub floors: Vec<(&'a Key, usize)>,
    pub changes: &'a BTreeSet<RequestId>,
    /// Returns whether all nodes have finished with a request.
    pub is_old: &'a dyn Fn(RequestId) -> bool,
}
