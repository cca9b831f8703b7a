//! Dispatches the updates in which a coordinator applies a client's write, and gives it a dot.

use cartwheel_check::WriteId;
use cartwheel_core::id::RequestId;
use cartwheel_core::replica::{Write, WriteContent};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Dot, Expiry, Siblings, Value, Version};
use cartwheel_core::{Change, Key};

use super::coordinator_time;
use crate::oracles::Oracle;
use crate::oracles::versions::dots::IssuedDot;
use crate::oracles::versions::once_per_request::is_renewal;
use crate::oracles::versions::siblings::{has_stray_copy, pruned_dots};
use crate::oracles::versions::version_with;
use crate::util::index::NodeIndex;
use crate::workload::Truth;
use crate::world::cluster_snapshot::ClusterSnapshot;

impl Oracle {
    pub(super) fn on_coordinated(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeIndex,
        key: &Key,
        write: &Write,
        before: &Siblings,
        change: &Change,
    ) {
        let ClusterSnapshot { at_ns, truth, .. } = *snapshot;
        let after = &change.siblings;

        if let Some(dot) = change.dot
            && is_new(dot, before, after)
        {
            let request = truth.own_request_of(write.request, &write.value);
            let id = truth.of_request(request);
            let issued = IssuedDot {
                at_ns,
                node,
                key,
                dot,
                request,
            };
            self.check_dot(truth, issued, id, write);
            self.check_once_per_request(truth, issued, id, write, before);
            self.note_version(snapshot, issued, id, write, before, after);
        }

        if let Some(spent) = self.contexts.on_replaced(truth, key, before, after) {
            self.known.reaped_tombstones.on_replaced_unread(key, &spent);
            self.known.losses.spent.get_or_default(key.clone()).join(&spent);
        }

        let pruned = pruned_dots(snapshot, node, key, &write.context.0, before, change);
        let has_stray_copy =
            |actor| self.quorums.is_reading(key) || has_stray_copy(snapshot, node, key, actor);
        self.siblings
            .on_pruned(&self.contexts, key, &pruned, has_stray_copy);
    }

    fn check_dot(&mut self, truth: &Truth, issued: IssuedDot<'_>, id: Option<WriteId>, write: &Write) {
        let IssuedDot { at_ns, key, dot, .. } = issued;

        // An assignment raises the counter to its timestamp.
        let may_skip = matches!(write.value, WriteContent::Changed(_)) && dot.counter == write.written_at.0;
        self.dots.on_dot_issued(issued, may_skip, &mut self.findings);

        if let Some(id) = id {
            self.contexts.on_dot_issued(truth, key, dot, id);
        }
        self.expiry
            .on_dot_issued(at_ns, key, id, write, &mut self.findings);
    }

    fn check_once_per_request(
        &mut self,
        truth: &Truth,
        issued: IssuedDot<'_>,
        id: Option<WriteId>,
        write: &Write,
        before: &Siblings,
    ) {
        let IssuedDot { key, request, .. } = issued;
        let node = issued.node.id();
        let attempt = write.context.0.attempt_of(write.request);
        if attempt > 0 && matches!(write.value, WriteContent::Value(_)) {
            self.once_per_request
                .on_numbered_attempt(request, issued.dot, attempt);
        }

        // An expired version no longer reveals whether a request with the same ID has the same value.
        let held = before
            .versions()
            .iter()
            .filter(|held| !held.has_expired() && truth.own_request(held.request, &held.value) == request)
            .max_by_key(|held| held.past.attempt_of(write.request));
        let is_renewal = held.is_some_and(|held| is_renewal(held.past.attempt_of(write.request), attempt));
        let held = if is_renewal {
            None
        } else {
            held.map(|version| version.dot)
        };

        let has_overtaken = self
            .once_per_request
            .overtakes_an_attempt(issued.at_ns, node, request, attempt);
        let is_pruned =
            self.once_per_request
                .may_have_pruned_previous_attempt(before, write.request, attempt);
        let keeps_one_value = self.findings.one_value.contains(key);
        let is_forgotten = |since_ns| {
            self.known.losses.is_lost_since(since_ns, node, key)
                || self.known.losses.is_dropped_since(since_ns, node, key)
                || id.is_some_and(|id| self.siblings.may_be_unknown(id))
                || keeps_one_value
                || is_renewal
                || has_overtaken
                || is_pruned
                || renews_logged_attempt(write, before)
        };

        let is_retried = truth.is_repeated(request);
        self.once_per_request
            .on_dot_issued(issued, held, is_retried, is_forgotten, &mut self.findings);
    }

    /// Records the version that `write` created, and those that it replaced.
    fn note_version(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        issued: IssuedDot<'_>,
        id: Option<WriteId>,
        write: &Write,
        before: &Siblings,
        after: &Siblings,
    ) {
        let IssuedDot {
            at_ns,
            node,
            key,
            dot,
            request,
        } = issued;

        let stored = version_with(after, dot);
        let created = match (&write.value, stored) {
            (WriteContent::Value(_), Some(version))
                if write.keeps_expiry && version.expiry > write.expiry =>
            {
                self.expiry
                    .on_inherited(snapshot, key, before, version, &mut self.findings);
                Version {
                    past: write.context.0.clone(),
                    ..version.clone()
                }
            }
            (WriteContent::Value(value), _) => Version {
                dot,
                past: write.context.0.clone(),
                request,
                written_at: write.written_at,
                value: value.clone(),
                expiry: write.expiry,
                removed: Default::default(),
            },
            // A data type update replaces the value that the coordinator holds, even if the client had not
            // seen it.
            (WriteContent::Changed(_), Some(version)) => {
                self.data_types.on_dot_issued(request, write, before, version);
                self.expiry
                    .on_changed(snapshot, node.id(), key, before, version, &mut self.findings);
                if write.keeps_expiry {
                    let live = before.expired(write.expiry_cutoff.unwrap_or(write.written_at));
                    self.expiry.on_kept(key, &live, version, &mut self.findings);
                }
                if let Some(lineage) = &mut self.data_types.lineage {
                    lineage.on_version(before, version, coordinator_time(write));
                }
                version.clone()
            }
            (WriteContent::Changed(_), None) => return,
        };

        self.log_version(at_ns, key, write, before, &created);
        let written_at = stored.unwrap_or(&created).written_at;
        self.findings.one_value.on_version(key, id, dot, written_at);
        if let Value::Data(_) = created.value {
            self.note_put(key, request, write, written_at);
        }
        if let Some(id) = id {
            self.applied.insert(id, request);
        }
        self.version_drops
            .record(snapshot.truth, at_ns, node, before, &[created], after);
    }

    fn note_put(&mut self, key: &Key, request: RequestId, write: &Write, written_at: WallTime) {
        // A read of an expired value gets no receipt.
        if !self.once_per_request.is_applied_twice(request) && write.expiry == Expiry::NEVER {
            self.once_per_request.remembered.insert(request);
        }

        let remembered = &mut self.once_per_request.remembered;
        remembered.on_attempt(key, request, written_at);
        if self.findings.one_value.contains(key) {
            remembered.forget(key);
        }
    }
}

/// Returns whether a data type in `state` has logged an attempt of `write`, but does not know the previous one.
/// The update is then applied again, in place of the logged one.
fn renews_logged_attempt(write: &Write, state: &Siblings) -> bool {
    let attempt = write.context.0.attempt_of(write.request);
    let is_logged = |version: &Version| match &version.value {
        Value::DataType(value) => value.request_log().contains(write.request),
        _ => false,
    };
    let versions = state.versions();
    versions
        .iter()
        .all(|version| is_renewal(version.past.attempt_of(write.request), attempt))
        && versions.iter().any(is_logged)
}

/// Returns whether the update from `before` to `after` issued `dot`, instead of recognizing a retry.
fn is_new(dot: Dot, before: &Siblings, after: &Siblings) -> bool {
    // A state has the complete history of each actor: if it has seen a dot, it has seen all the actor's
    // earlier dots.
    let was_known = before.counter(dot.actor) >= dot.counter;
    !was_known || (version_with(after, dot).is_some() && version_with(before, dot).is_none())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use cartwheel_core::datatype::{DataType, Kind, LoggedRequest, RequestLog};
    use cartwheel_core::version::Context;
    use xxhash_rust::xxh3::xxh3_64;

    use super::*;
    use crate::oracles::test_history::{dot, siblings, version};

    #[test]
    fn only_a_logged_request_whose_previous_attempt_is_unknown_may_get_another_dot() {
        let logged = RequestId(7);
        let log = RequestLog::new(vec![Arc::new(LoggedRequest {
            dot: dot(1, 1),
            request: xxh3_64(&logged.0.to_le_bytes()),
            second: 0,
            effect: Arc::default(),
        })]);
        let state = siblings(&[Version {
            value: Value::DataType(DataType::new(Kind::Set).with_request_log(log).into()),
            ..version(dot(1, 2), &[dot(1, 1)], 8)
        }]);
        let retry = |request, earlier_attempts| Write {
            request,
            context: Context::default().with_attempt(request, earlier_attempts),
            value: WriteContent::Value(Value::Tombstone),
            written_at: WallTime(0),
            expiry: Expiry::NEVER,
            was_forwarded: false,
            expiry_cutoff: None,
            read_counts: None,
            is_exact: false,
            condition: None,
            keeps_expiry: false,
        };

        assert!(renews_logged_attempt(&retry(logged, 2), &state));
        assert!(!renews_logged_attempt(&retry(logged, 1), &state));
        assert!(!renews_logged_attempt(&retry(RequestId(9), 2), &state));
    }
}
