//! Part of `QuorumTruth`: a home that lost its disk must not reply "not found" until it has fetched the
//! partition again. The requesting node would conclude that the key does not exist. A read may see the disk at any
//! moment until it completes, so it must not even have begun before then.

use cartwheel_check::ViolationKind;
use cartwheel_core::Output;
use cartwheel_core::id::NodeId;
use cartwheel_core::message::{Message, ReplicaMessage};

use crate::oracles::evidence::replica_requests::ReplicaRequest;
use crate::oracles::facts::{Scene, Subscriber};
use crate::oracles::findings::{found, number};
use crate::scenario::invariant::Invariant;
use crate::util::words::seconds;

#[derive(Debug, Default)]
pub struct RecoveryOracle;

impl Subscriber for RecoveryOracle {
    /// Checks that `ok-to-stop` did not approve while another member was down or still missing lost data.
    fn stop_allowed(
        &mut self,
        Scene {
            snapshot,
            evidence,
            findings,
        }: Scene<'_>,
        node: NodeId,
    ) {
        let Some(status) = snapshot.status(node) else {
            return;
        };
        let mut members = status.cluster().active();
        let is_missing = |other| snapshot.status(other).is_none() || evidence.recoveries.lacks_any(other);

        if let Some(other) = members.find(|other| *other != node && is_missing(*other)) {
            let facts = found(ViolationKind::Other, node, snapshot.at_ns);
            findings.add(Invariant::QuorumTruth, facts, || {
                let at = seconds(snapshot.at_ns);
                format!("{node} was allowed to stop at {at}, although {other} was down or lacked data")
            });
        }
    }

    fn emitted(
        &mut self,
        Scene {
            snapshot,
            evidence,
            findings,
        }: Scene<'_>,
        node: NodeId,
        output: &Output,
    ) {
        if let Output::Send {
            to,
            message:
                Message::Replica(ReplicaMessage::ReadReply {
                    op, result: Ok(held), ..
                }),
        } = output
            && held.is_empty()
            && let Some(ReplicaRequest { key, .. }) = evidence.replica_requests.get(*to, *op)
            && evidence.recoveries.lacked_during_read(snapshot, node, key)
        {
            let facts = found(ViolationKind::EmptyAfterLoss, node, snapshot.at_ns)
                .key(key)
                .peer(number(*to));
            findings.add(Invariant::QuorumTruth, facts, || {
                let at = seconds(snapshot.at_ns);
                format!(
                    "{node} told {to} at {at} that {key} does not exist, but its disk was lost and \
                     it had not fetched that partition again when it began to read"
                )
            });
        }
    }
}
