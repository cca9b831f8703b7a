//! Follows each write with a time to live from its request to its end.

use cartwheel_check::{Violation, ViolationKind};
use cartwheel_core::id::{NodeId, RequestId};
use cartwheel_core::replica::{Write, WriteContent};
use cartwheel_core::storage::StorageOp;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Dot, Siblings, Value, Version};
use cartwheel_core::{ClientRequest, Key, Output, Update};

use super::{ExpiryOracle, TrackedWrite};
use crate::oracles::evidence::clocks::StepTime;
use crate::oracles::facts::{Applied, Forgotten, NewDot, Reply, Scene, Subscriber};
use crate::oracles::findings::found;
use crate::oracles::updates::coordinator_time;
use crate::scenario::invariant::Invariant;
use crate::util::words::seconds;

impl Subscriber for ExpiryOracle {
    fn requested(&mut self, scene: Scene<'_>, node: NodeId, _: RequestId, request: &ClientRequest) {
        self.on_request(scene.snapshot, &scene.evidence.clocks, node, request);
    }

    fn stepped(
        &mut self,
        Scene {
            snapshot, findings, ..
        }: Scene<'_>,
        node: NodeId,
        outputs: &[Output],
        time: StepTime,
    ) {
        self.note_changes(node, outputs, time.passed);
        if !time.has_majority && outputs.iter().any(deletes_expired) {
            let facts = found(ViolationKind::WrongExpiry, node, snapshot.at_ns);
            findings.add(Invariant::Expires, facts, || {
                let at = seconds(snapshot.at_ns);
                format!(
                    "{node} began to delete expired values at {at}, without having read most members' clocks"
                )
            });
        }
    }

    fn dot_issued(
        &mut self,
        Scene {
            snapshot,
            evidence,
            findings,
        }: Scene<'_>,
        new: &NewDot<'_>,
    ) {
        let NewDot {
            issued,
            id,
            write,
            before,
            stored,
        } = *new;
        let key = issued.key;
        self.on_dot_issued(&evidence.clocks, issued.at_ns, key, id, write, findings);

        let Some(version) = stored else { return };
        if let WriteContent::Changed(_) = write.value {
            self.on_changed(snapshot, issued.node.id(), key, before, version, findings);
            if write.keeps_expiry {
                let live = before.expired(write.expiry_cutoff.unwrap_or(write.written_at));
                self.on_kept(key, &live, version, findings);
            }
        } else if new.inherits_expiry() {
            self.on_inherited(snapshot, &evidence.clocks, key, before, version, findings);
        }
    }

    /// A coordinator that updates a data type first drops what has expired.
    fn version_created(
        &mut self,
        Scene {
            evidence, findings, ..
        }: Scene<'_>,
        key: &Key,
        write: &Write,
        before: &Siblings,
        _: &Version,
    ) {
        if !matches!(write.value, WriteContent::Changed(_)) || !evidence.needs_change_log(key) {
            return;
        }
        let expiry = before.next_expiry();
        if expiry.is_due(coordinator_time(write)) && !expiry.is_due(evidence.clocks.latest_wall) {
            let facts = Violation::of(ViolationKind::Other).key(key);
            findings.add(Invariant::Expires, facts, || {
                format!("a change emptied {key} before it had expired")
            });
        }
    }

    fn updated(&mut self, scene: Scene<'_>, node: NodeId, applied: &Applied<'_>) {
        if let Some(dot) = ended_renewal(applied) {
            let key = applied.key;
            let facts = found(ViolationKind::WrongExpiry, node, scene.snapshot.at_ns).key(key);
            scene.findings.add(Invariant::Expires, facts, || {
                format!("{dot} of {key} has expired on {node} because a copy had missed its renewal")
            });
        }
    }

    fn stored(
        &mut self,
        scene: Scene<'_>,
        node: NodeId,
        Applied {
            key, before, change, ..
        }: &Applied<'_>,
    ) {
        self.on_update(
            scene.snapshot,
            &scene.evidence.clocks,
            node,
            key,
            (before, &change.siblings),
            scene.findings,
        );
    }

    fn replied(&mut self, scene: Scene<'_>, node: NodeId, reply: &Reply<'_>) {
        if let Some(answer) = reply.answer() {
            self.on_response(
                scene.snapshot,
                &scene.evidence.clocks,
                node,
                &answer.siblings,
                scene.findings,
            );
        }
    }

    fn forgotten(&mut self, Scene { snapshot, .. }: Scene<'_>, _: &Forgotten<'_>) {
        let truth = snapshot.truth;
        self.lifetimes
            .retain(|write, _| !matches!(write, TrackedWrite::Put(write) if truth.is_forgotten(*write)));
        self.expired.retain(|write| !truth.is_forgotten(*write));
        self.changes.clear();
    }
}

/// Returns whether `output` looks for expired values to delete, or deletes those of a key.
/// Returns a version that has expired in a merge, with an expiry at which neither copy had expired.
fn ended_renewal(applied: &Applied<'_>) -> Option<Dot> {
    let Update::Merge { siblings, .. } = applied.update else {
        return None;
    };
    let copies = || applied.before.versions().iter().chain(siblings.versions());
    let had_ended = |version: &Version| {
        copies().any(|copy| {
            copy.dot == version.dot && copy.value == Value::Tombstone && copy.expiry >= version.expiry
        })
    };
    let after = applied.change.siblings.versions();
    let ended = after
        .iter()
        .find(|version| version.has_expired() && !version.is_withdrawn() && !had_ended(version))?;
    Some(ended.dot)
}

fn deletes_expired(output: &Output) -> bool {
    let Output::Storage(request) = output else {
        return false;
    };
    match request.op {
        StorageOp::ScanExpired { now, .. }
        | StorageOp::Apply {
            update: Update::Expire { now, .. },
            ..
        } => now > WallTime(0),
        _ => false,
    }
}
