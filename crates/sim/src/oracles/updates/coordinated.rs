//! Derives the facts about an update in which a coordinator applies a client's write, and gives it a dot.

use cartwheel_core::replica::{Write, WriteContent};
use cartwheel_core::version::{Dot, Siblings, Value, Version};

use crate::oracles::Oracle;
use crate::oracles::evidence::pruning::{has_stray_copy, pruned_dots};
use crate::oracles::facts::{Applied, NewDot};
use crate::oracles::versions::dots::IssuedDot;
use crate::oracles::versions::version_with;
use crate::util::index::NodeIndex;
use crate::world::cluster_snapshot::ClusterSnapshot;

impl Oracle {
    pub(super) fn on_coordinated(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeIndex,
        write: &Write,
        applied: &Applied<'_>,
    ) {
        let ClusterSnapshot { at_ns, truth, .. } = *snapshot;
        let Applied {
            key, before, change, ..
        } = *applied;
        let after = &change.siblings;

        if let Some(dot) = change.dot.filter(|dot| is_new(*dot, before, after)) {
            let request = truth.own_request_of(write.request, &write.value);
            let issued = IssuedDot {
                at_ns,
                node,
                key,
                dot,
                request,
            };
            let new = NewDot {
                issued,
                id: truth.of_request(request),
                write,
                before,
                stored: version_with(after, dot),
            };
            self.evidence.repeats.on_dot(request, truth.is_repeated(request));
            if let Some(id) = new.id {
                self.evidence.issued.on_dot_issued(truth, key, dot, id);
            }
            self.publish(snapshot, |oracle, scene| oracle.dot_issued(scene, &new));
            self.on_version(snapshot, &new, after);
        }

        let evidence = &mut self.evidence;
        if let Some(spent) = evidence.issued.replaced_unread(truth, key, before, after) {
            evidence.reaped_tombstones.on_replaced_unread(key, &spent);
            evidence.losses.spent.get_or_default(key.clone()).join(&spent);
        }

        let pruned = pruned_dots(snapshot, node, key, &write.context.0, before, change);
        let has_stray_copy =
            |actor| evidence.requests.is_reading(key) || has_stray_copy(snapshot, node, key, actor);
        evidence
            .pruning
            .on_pruned(&evidence.issued, key, &pruned, has_stray_copy);
    }

    /// Records the version that a write has created, and those that it has replaced.
    fn on_version(&mut self, snapshot: &ClusterSnapshot<'_>, new: &NewDot<'_>, after: &Siblings) {
        let NewDot {
            issued,
            id,
            write,
            before,
            stored,
        } = *new;
        let IssuedDot {
            at_ns,
            node,
            key,
            dot,
            request,
        } = issued;
        let past = || write.context.0.clone();
        let created = match (&write.value, stored) {
            (WriteContent::Value(_), Some(version)) if new.inherits_expiry() => Version {
                past: past(),
                ..version.clone()
            },
            (WriteContent::Value(value), _) => Version {
                dot,
                past: past(),
                request,
                written_at: write.written_at,
                value: value.clone(),
                expiry: write.expiry,
                removed: Default::default(),
            },
            // A data type update replaces the value that the coordinator holds, even if the client had not seen it.
            (WriteContent::Changed(_), Some(version)) => version.clone(),
            (WriteContent::Changed(_), None) => return,
        };
        self.publish(snapshot, |oracle, scene| {
            oracle.version_created(scene, key, write, before, &created);
        });

        let written_at = stored.unwrap_or(&created).written_at;
        let one_value = &mut self.findings.one_value;
        one_value.on_version(key, id, dot, written_at);
        let evidence = &mut self.evidence;
        if let Value::Data(_) = created.value {
            evidence.repeats.on_put(key, request, write, written_at);
            if one_value.contains(key) {
                evidence.repeats.remembered.forget(key);
            }
        }
        if let Some(id) = id {
            evidence.applied.insert(id, request);
        }
        evidence
            .version_drops
            .record(snapshot.truth, at_ns, node, before, &[created], after);
    }
}

/// Returns whether the update from `before` to `after` issued `dot`, instead of recognizing a retry.
fn is_new(dot: Dot, before: &Siblings, after: &Siblings) -> bool {
    // A state has the complete history of each actor: if it has seen a dot, it has seen all the actor's
    // earlier dots.
    let was_known = before.counter(dot.actor) >= dot.counter;
    !was_known || (version_with(after, dot).is_some() && version_with(before, dot).is_none())
}
