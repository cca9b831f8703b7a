//! The `Deadline` invariant: no node starts a write after its deadline, or gives a coordinator more time than
//! is left.
//!
//! By then, the client may have retried the write and overwritten it. Each node measures the time on its own
//! monotonic clock, from when the request or the offer to coordinate arrived. If the client has set no timeout, the
//! default one starts again whenever a link reports that a message with the key is moving.

use std::time::Duration;

use cartwheel_check::{Skip, ViolationKind};
use cartwheel_core::id::{NodeId, RequestId};
use cartwheel_core::message::{ForwardMessage, LinkMessage, Message};
use cartwheel_core::storage::StorageOp;
use cartwheel_core::time::Instant;
use cartwheel_core::{ClientOp, Input, Key, Output};

use crate::oracles::Findings;
use crate::oracles::facts::{Scene, Subscriber};
use crate::oracles::findings::found;
use crate::scenario::invariant::Invariant;
use crate::util::index::NodeIndex;
use crate::util::lookup::Lookup;
use crate::util::words::seconds;
use crate::world::cluster_snapshot::ClusterSnapshot;

/// How long a deadline is remembered after it has passed.
const REMEMBERED_NS: u64 = 60_000_000_000;

#[derive(Debug, Default)]
pub struct DeadlineOracle {
    /// The last report to each node that a large message with a key was moving.
    transfers: Lookup<(NodeId, Key), Transfer>,
    /// The latest deadline of any attempt that has reached the node.
    deadlines: Lookup<(NodeId, RequestId), Deadline>,
    /// When old deadlines were last removed.
    forgotten_ns: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Deadline {
    /// The deadline on the node's monotonic clock.
    on_node: Instant,
    /// The deadline in true time, which only decides when it is forgotten.
    true_ns: u64,
    /// When the node first got the request from a client that set no timeout.
    extensible_since_ns: Option<u64>,
}

#[derive(Clone, Copy, Debug)]
struct Transfer {
    reported_ns: u64,
    /// The deadline that the report grants, on the node's monotonic clock.
    deadline: Instant,
}

impl Subscriber for DeadlineOracle {
    fn received(
        &mut self,
        Scene {
            snapshot, evidence, ..
        }: Scene<'_>,
        node: NodeId,
        input: &Input,
    ) {
        match input {
            Input::Client(request)
                if matches!(request.op, ClientOp::Put { .. } | ClientOp::Update { .. }) =>
            {
                let timeout = request
                    .timeout
                    .unwrap_or(snapshot.process(node).config.request_timeout);
                self.on_request(snapshot, node, request.request, timeout);
                if request.timeout.is_none() {
                    self.allow_extension(snapshot.at_ns, node, request.request);
                }
            }
            Input::Peer {
                message:
                    Message::Forward(
                        ForwardMessage::Offer {
                            request, time_left, ..
                        }
                        | ForwardMessage::Request {
                            request, time_left, ..
                        },
                    ),
                ..
            } => {
                self.on_request(snapshot, node, *request, *time_left);
            }
            Input::Peer {
                message: Message::Link(LinkMessage::InTransit { ops }),
                ..
            } => {
                for &op in ops {
                    let of_replica = evidence
                        .replica_requests
                        .get(node, op)
                        .map(|request| &request.key);
                    if let Some(key) =
                        of_replica.or_else(|| evidence.excuses.forwards.key_of(NodeIndex::from_id(node), op))
                    {
                        self.on_in_transit(snapshot, node, key);
                    }
                }
            }
            _ => {}
        }
    }

    fn emitted(
        &mut self,
        Scene {
            snapshot, findings, ..
        }: Scene<'_>,
        node: NodeId,
        output: &Output,
    ) {
        match output {
            Output::Storage(request)
                if let StorageOp::Apply { key, update } = &request.op
                    && let Some(write) = update.write() =>
            {
                self.on_begun(snapshot, node, write.request, key, Duration::ZERO, findings);
            }
            Output::Send {
                message:
                    Message::Forward(ForwardMessage::Offer {
                        request,
                        key,
                        time_left,
                        ..
                    }),
                ..
            } if !time_left.is_zero() => {
                self.on_begun(snapshot, node, *request, key, *time_left, findings);
            }
            _ => {}
        }
    }

    fn inspected(&mut self, Scene { snapshot, .. }: Scene<'_>, _: NodeId) {
        self.forget_old(snapshot.at_ns);
    }
}

impl DeadlineOracle {
    pub fn on_in_transit(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, key: &Key) {
        let transfer = Transfer {
            reported_ns: snapshot.at_ns,
            deadline: snapshot.monotonic_time(node) + snapshot.process(node).config.request_timeout,
        };
        self.transfers.insert((node, key.clone()), transfer);
    }

    /// Called when a client or peer asks `node` to complete a write within `time_left`.
    pub fn on_request(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        request: RequestId,
        time_left: Duration,
    ) {
        let deadline = Deadline {
            extensible_since_ns: None,
            on_node: snapshot.monotonic_time(node) + time_left,
            true_ns: snapshot.at_ns.saturating_add(time_left.as_nanos() as u64),
        };

        // An earlier attempt may have been extended beyond this one.
        let latest = self.deadlines.get_or_insert_with((node, request), || deadline);
        *latest = Deadline {
            extensible_since_ns: latest.extensible_since_ns,
            ..deadline.max(*latest)
        };
    }

    /// Called after [`Self::on_request`] if a client has set no timeout.
    pub fn allow_extension(&mut self, at_ns: u64, node: NodeId, request: RequestId) {
        if let Some(deadline) = self.deadlines.get_mut(&(node, request)) {
            deadline.extensible_since_ns.get_or_insert(at_ns);
        }
    }

    /// Called when `node` starts the write on its store, or lets a peer start it within `time_given`.
    pub fn on_begun(
        &self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        request: RequestId,
        key: &Key,
        time_given: Duration,
        findings: &mut Findings,
    ) {
        let Some(deadline) = self.deadlines.get(&(node, request)) else {
            return;
        };
        findings.count(Invariant::Deadline, 1);

        let begins_by = snapshot.monotonic_time(node) + time_given;
        let late = begins_by.since(deadline.on_node);
        if late.is_zero() {
            return;
        }
        if let Some(since_ns) = deadline.extensible_since_ns
            && let Some(transfer) = self.transfers.get(&(node, key.clone()))
            && transfer.reported_ns >= since_ns
            && begins_by <= transfer.deadline
        {
            findings.skip(Skip::SlowTransfer);
            return;
        }

        let facts = found(ViolationKind::Other, node, snapshot.at_ns).key(key);
        findings.add(Invariant::Deadline, facts, || {
            let at = seconds(snapshot.at_ns);
            let late = seconds(late.as_nanos() as u64);
            if time_given.is_zero() {
                format!("{node} began a write of {key} at {at}, {late} after its deadline")
            } else {
                format!("{node} offered a write of {key} at {at}, with {late} more time than was left")
            }
        });
    }

    pub fn forget_old(&mut self, now_ns: u64) {
        if now_ns >= self.forgotten_ns + REMEMBERED_NS {
            self.forgotten_ns = now_ns;
            self.deadlines
                .retain(|_, deadline| deadline.true_ns.saturating_add(REMEMBERED_NS) > now_ns);
            self.transfers
                .retain(|_, transfer| transfer.reported_ns + REMEMBERED_NS > now_ns);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracles::test_history::{key, with_running_cluster};

    #[test]
    fn a_write_may_begin_until_the_deadline_of_its_latest_attempt() {
        with_running_cluster(|snapshot| {
            let at = |ms: u64| ClusterSnapshot {
                at_ns: ms * 1_000_000,
                ..*snapshot
            };
            let mut oracle = DeadlineOracle::default();
            oracle.on_request(&at(0), NodeId(1), RequestId(1), Duration::from_millis(900));
            oracle.on_request(&at(100), NodeId(1), RequestId(1), Duration::from_millis(10));
            let is_late = |ms, given_ms| {
                let mut findings = Findings::default();
                let given = Duration::from_millis(given_ms);
                oracle.on_begun(&at(ms), NodeId(1), RequestId(1), &key(), given, &mut findings);
                findings.violations(Invariant::Deadline).count > 0
            };
            assert!(!is_late(900, 0) && !is_late(400, 500));
            assert!(is_late(901, 0) && is_late(400, 501));
        });
    }

    #[test]
    fn only_a_transfer_after_the_first_attempt_without_a_timeout_excuses_a_late_write() {
        with_running_cluster(|snapshot| {
            let at = |ms: u64| ClusterSnapshot {
                at_ns: ms * 1_000_000,
                ..*snapshot
            };
            for (transfer_ms, has_timeout, violations) in [(50, false, 1), (150, false, 0), (150, true, 1)] {
                let mut oracle = DeadlineOracle::default();
                oracle.on_in_transit(&at(transfer_ms), NodeId(1), &key());
                for ms in [100, 200] {
                    oracle.on_request(&at(ms), NodeId(1), RequestId(1), Duration::from_millis(100));
                    if !has_timeout {
                        oracle.allow_extension(at(ms).at_ns, NodeId(1), RequestId(1));
                    }
                }
                let mut findings = Findings::default();
                oracle.on_begun(
                    &at(400),
                    NodeId(1),
                    RequestId(1),
                    &key(),
                    Duration::ZERO,
                    &mut findings,
                );
                assert_eq!(findings.violations(Invariant::Deadline).count, violations);
            }
        });
    }

    #[test]
    fn a_transfer_grants_one_more_timeout_and_only_to_its_own_key() {
        with_running_cluster(|snapshot| {
            let node = NodeId(1);
            let timeout = snapshot.process(node).config.request_timeout;
            let is_late = |moving: &Key, given| {
                let mut oracle = DeadlineOracle::default();
                oracle.on_request(snapshot, node, RequestId(1), Duration::ZERO);
                oracle.allow_extension(snapshot.at_ns, node, RequestId(1));
                oracle.on_in_transit(snapshot, node, moving);
                let mut findings = Findings::default();
                oracle.on_begun(snapshot, node, RequestId(1), &key(), given, &mut findings);
                findings.violations(Invariant::Deadline).count > 0
            };
            assert!(!is_late(&key(), timeout));
            assert!(is_late(&key(), timeout + Duration::from_millis(1)));
            assert!(is_late(&Key::new(b"b", b"other"), timeout));
        });
    }
}
