//! Follows each request from its client to the dots that it gets.

use cartwheel_check::ViolationKind;
use cartwheel_core::id::{NodeId, RequestId};
use cartwheel_core::message::{ForwardMessage, Message};
use cartwheel_core::replica::{Write, WriteContent};
use cartwheel_core::storage::StorageOp;
use cartwheel_core::version::{Siblings, Value, Version};
use cartwheel_core::{ClientOp, ClientRequest, Output};

use super::{OncePerRequestOracle, is_renewal};
use crate::oracles::facts::{Applied, Forgotten, NewDot, Scene, Subscriber};
use crate::oracles::findings::found;
use crate::oracles::versions::dots::{IssuedDot, NodeStart};
use crate::scenario::invariant::Invariant;
use crate::util::index::NodeIndex;
use crate::util::words::seconds;

impl Subscriber for OncePerRequestOracle {
    fn started(&mut self, _: Scene<'_>, node: NodeId, _: NodeStart) {
        self.on_start(NodeIndex::from_id(node));
    }

    fn requested(&mut self, _: Scene<'_>, node: NodeId, id: RequestId, request: &ClientRequest) {
        if !matches!(request.op, ClientOp::Get(_)) {
            self.on_client_request(node, id);
        }
    }

    fn preloading(&mut self, _: Scene<'_>, node: NodeId, id: RequestId) {
        self.on_client_request(node, id);
    }

    fn emitted(
        &mut self,
        Scene {
            snapshot, evidence, ..
        }: Scene<'_>,
        node: NodeId,
        output: &Output,
    ) {
        match output {
            Output::Send {
                to,
                message:
                    Message::Forward(
                        ForwardMessage::Request {
                            request, key, value, ..
                        }
                        | ForwardMessage::Offer {
                            request, key, value, ..
                        },
                    ),
            } if evidence.is_of_workload(key) => {
                self.on_forward(node, *to, snapshot.truth.own_request_of(*request, value));
            }
            Output::Storage(request)
                if let StorageOp::Apply { update, .. } = &request.op
                    && let Some(write) = update.write() =>
            {
                let id = snapshot.truth.own_request_of(write.request, &write.value);
                self.on_submitted(
                    snapshot.at_ns,
                    node,
                    id,
                    write.context.0.attempt_of(write.request),
                );
            }
            _ => {}
        }
    }

    /// Each put that a node applies can evict an older one from its memory.
    fn updated(&mut self, _: Scene<'_>, node: NodeId, applied: &Applied<'_>) {
        if applied.update.write().is_some() {
            *self.puts.entry(node).or_default() += 1;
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
            ..
        } = *new;
        let IssuedDot { key, request, .. } = issued;
        let node = issued.node.id();
        let attempt = write.context.0.attempt_of(write.request);
        if attempt > 0 && matches!(write.value, WriteContent::Value(_)) {
            self.on_numbered_attempt(request, issued.dot, attempt);
        }

        // An expired version no longer reveals whether a request with the same ID has the same value.
        let held = before
            .versions()
            .iter()
            .filter(|held| {
                !held.has_expired() && snapshot.truth.own_request(held.request, &held.value) == request
            })
            .max_by_key(|held| held.past.attempt_of(write.request));
        let is_renewal = held.is_some_and(|held| is_renewal(held.past.attempt_of(write.request), attempt));
        let held = if is_renewal {
            None
        } else {
            held.map(|version| version.dot)
        };

        let has_overtaken = self.overtakes_an_attempt(issued.at_ns, node, request, attempt);
        let is_pruned = self.may_have_pruned_previous_attempt(before, write.request, attempt);
        let keeps_one_value = findings.one_value.contains(key);
        let is_forgotten = |since_ns| {
            evidence.losses.is_lost_since(since_ns, node, key)
                || evidence.losses.is_dropped_since(since_ns, node, key)
                || id.is_some_and(|id| evidence.pruning.may_be_unknown(id))
                || keeps_one_value
                || is_renewal
                || has_overtaken
                || is_pruned
                || renews_logged_attempt(write, before)
        };

        let is_retried = snapshot.truth.is_repeated(request);
        self.on_dot_issued(issued, held, is_retried, is_forgotten, findings);
    }

    fn stored(
        &mut self,
        Scene {
            snapshot, findings, ..
        }: Scene<'_>,
        node: NodeId,
        applied: &Applied<'_>,
    ) {
        let key = applied.key;
        if let Some((earlier, later)) = self.find_earlier_attempt(key, &applied.change.siblings, findings) {
            let facts = found(ViolationKind::Other, node, snapshot.at_ns).key(key);
            findings.add(Invariant::OncePerRequest, facts, || {
                let at = seconds(snapshot.at_ns);
                format!("{node} holds {earlier} of {key} at {at}, although it has seen its retry {later}")
            });
        }
    }

    fn forgotten(
        &mut self,
        Scene {
            snapshot, evidence, ..
        }: Scene<'_>,
        Forgotten { is_old, .. }: &Forgotten<'_>,
    ) {
        self.dots.retain(|request, _| !is_old(*request));
        self.numbered
            .retain(|request, _| !is_old(*request) || snapshot.truth.of_request(*request).is_some());

        self.last_attempts.retain(|(request, _), _| !is_old(*request));
        self.submitted_ns.retain(|(request, ..), _| !is_old(*request));
        self.by_clients.retain(|(request, _), ()| !is_old(*request));
        self.times_asked.retain(|(request, _), _| !is_old(*request));

        self.duplicated
            .retain(|request| evidence.repeats.is_applied_twice(*request));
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

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use cartwheel_core::datatype::{DataType, Kind, LoggedRequest, RequestLog};
    use cartwheel_core::id::RequestId;
    use cartwheel_core::time::WallTime;
    use cartwheel_core::version::{Context, Expiry};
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
