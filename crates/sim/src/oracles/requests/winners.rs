//! The `OneWinner` invariant: two racing conditional writes are never both told that they have won.
//!
//! Two writes race if they require the same context, or if nothing has replaced either when both have succeeded. This
//! goes by the clients' history alone. It applies to writes that need a majority of the same homes.

use cartwheel_check::{Skip, ViolationKind, WriteId};
use cartwheel_core::id::{CallId, NodeId, RequestId};
use cartwheel_core::version::{Context, Expiry, Value};
use cartwheel_core::{ClientOp, ClientRequest, Condition, Key};

use crate::oracles::facts::{Reply, Scene, Subscriber};
use crate::oracles::findings::found;
use crate::oracles::requested_needs;
use crate::oracles::requests::may_have_props;
use crate::scenario::invariant::Invariant;
use crate::util::lookup::Lookup;
use crate::util::words::seconds;

/// How many of a key's latest winners a new one is compared with.
const WINNERS_MAX: usize = 16;

#[derive(Debug, Default)]
pub struct WinnerOracle {
    pending: Lookup<(NodeId, CallId), (Key, Contender)>,
    winners: Lookup<Key, Vec<Contender>>,
}

#[derive(Clone, Debug)]
struct Contender {
    write: WriteId,
    began_ns: u64,
    n: u8,
    /// `None` if the key must not exist.
    required: Option<Context>,
    /// `None` for a delete.
    expiry: Option<Expiry>,
}

impl Subscriber for WinnerOracle {
    fn requested(
        &mut self,
        Scene { snapshot, .. }: Scene<'_>,
        node: NodeId,
        id: RequestId,
        request: &ClientRequest,
    ) {
        let ClientOp::Put {
            context,
            value,
            options,
        } = &request.op
        else {
            return;
        };
        let required = match &options.condition {
            Some(Condition::NoneMatch) => None,
            // With another context, the write would not replace what it requires.
            Some(Condition::NotModified(seen)) if context.0.covers(&seen.0) => Some(seen.clone()),
            _ => return,
        };
        let needs = snapshot
            .status(node)
            .and_then(|status| requested_needs(&status, &request.key, &request.op));
        let Some(needs) = needs.filter(|needs| needs.homes > needs.n / 2) else {
            return;
        };
        let Some(write) = snapshot.truth.of_request(id) else {
            return;
        };

        let contender = Contender {
            write,
            began_ns: snapshot.at_ns,
            n: needs.n,
            required,
            expiry: (*value != Value::Tombstone).then_some(Expiry::NEVER),
        };
        self.pending
            .insert((node, request.call), (request.key.clone(), contender));
    }

    fn replied(
        &mut self,
        Scene {
            snapshot,
            evidence,
            findings,
        }: Scene<'_>,
        node: NodeId,
        reply: &Reply<'_>,
    ) {
        let (Some((key, mut new)), Some(answer)) = (self.pending.remove(&(node, reply.call)), reply.answer())
        else {
            return;
        };
        let own = answer
            .siblings
            .versions()
            .iter()
            .find(|version| Some(version.dot) == answer.dot);
        new.expiry = new.expiry.and(own.map(|version| version.expiry));
        findings.count(Invariant::OneWinner, 1);

        let keeps_one_value = findings.one_value.contains(&key);
        let is_current = |winner: &Contender| {
            winner.expiry.is_some_and(|expiry| !expiry.is_due(evidence.clocks.latest_wall))
                && !snapshot.truth.is_seen_by_a_writer(winner.write)
                && snapshot.truth.key_of(winner.write).is_some()
                // There, a write also replaces what its client has not seen.
                && !keeps_one_value
        };
        let winners = self.winners.get_or_default(key.clone());
        winners.retain(|winner| winner.write != new.write);
        let races = |old: &&Contender| {
            (old.required.is_some() && old.required == new.required) || (is_current(old) && is_current(&new))
        };

        if let Some(old) = winners.iter().rfind(races) {
            let since_ns = old.began_ns.min(new.began_ns);
            let nodes = snapshot.processes.iter().map(|process| process.config.node);
            // A disk that was restored before both writes can still have an old ring.
            let losses = &evidence.losses;
            let is_lost = |node: &NodeId| {
                losses.is_hit_since(since_ns, *node, &key) || losses.disk_lost_ns(*node).is_some()
            };
            let lost = nodes.filter(is_lost).count();
            // A key with one home has no other disk, and a home that does not know of its loss votes twice.
            if lost >= usize::from(old.n.min(2)) || (lost > 0 && losses.wiped.contains(&key)) {
                findings.skip(Skip::DataLost);
            } else if old.n != new.n
                && snapshot
                    .statuses()
                    .any(|status| may_have_props(status.cluster(), &key))
            {
                findings.skip(Skip::ClusterChanged);
            } else {
                let facts = found(ViolationKind::Other, node, snapshot.at_ns)
                    .key(&key)
                    .write(new.write);
                findings.add(Invariant::OneWinner, facts, || {
                    let at = seconds(snapshot.at_ns);
                    format!(
                        "{node} told {} at {at} that it had won {key}, as {} was told before",
                        new.write, old.write
                    )
                });
            }
        }

        if winners.len() == WINNERS_MAX {
            winners.remove(0);
        }
        winners.push(new);
    }
}
