//! Part of `RingConverge`: a node notices when its disk is missing an update that it acknowledged to a peer.
//! Once that peer has answered its greeting, the node must not serve without having noticed.
//!
//! Peers keep this evidence only in memory, and drop it when the node reports a loss. Only each node's first
//! loss is therefore checked, and only until either node stops.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_check::ViolationKind;
use cartwheel_core::id::NodeId;
use cartwheel_core::membership::StoreMark;
use cartwheel_core::message::{MembershipMessage, Message, ReplicaMessage};
use cartwheel_core::{Event, Input, Output};

use crate::oracles::Findings;
use crate::oracles::facts::{Scene, Subscriber};
use crate::oracles::findings::{found, number};
use crate::oracles::versions::dots::NodeStart;
use crate::scenario::invariant::Invariant;
use crate::util::lookup::Lookup;
use crate::util::words::seconds;

#[derive(Debug, Default)]
pub struct OldCopyOracle {
    /// The last acknowledgement that the first node received from the second.
    acknowledged: Lookup<(NodeId, NodeId), StoreMark>,
    /// The nodes that have been missing data before.
    judged: BTreeSet<NodeId>,
    /// The running nodes that are missing data and do not know it.
    unaware: BTreeMap<NodeId, Unaware>,
}

#[derive(Debug)]
struct Unaware {
    boot: u64,
    witnesses: BTreeMap<NodeId, Witness>,
}

impl Unaware {
    fn heard_witness(&self) -> Option<(NodeId, u64)> {
        self.witnesses.iter().find_map(|(peer, witness)| match witness {
            Witness::Heard(at_ns) => Some((*peer, *at_ns)),
            _ => None,
        })
    }
}

/// The progress of a peer that received an acknowledgement of the missing data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Witness {
    Silent,
    /// It received a greeting from the current boot.
    Greeted,
    /// It then sent a greeting with this mark.
    Answered(Option<StoreMark>),
    /// Its answer arrived at this time.
    Heard(u64),
}

impl Subscriber for OldCopyOracle {
    fn started(&mut self, Scene { snapshot, .. }: Scene<'_>, node: NodeId, start: NodeStart) {
        let commits = snapshot.disk(node).log.written();
        self.on_start(
            node,
            StoreMark {
                store: start.store,
                boot: start.boot,
                commits,
            },
        );
    }

    fn crashed(&mut self, _: Scene<'_>, node: NodeId) {
        self.on_stop(node);
    }

    fn received(&mut self, Scene { snapshot, .. }: Scene<'_>, node: NodeId, input: &Input) {
        let Input::Peer { from, message } = input else {
            return;
        };
        match *message {
            Message::Replica(ReplicaMessage::Held { mark, .. })
                if snapshot.status(node).is_some_and(|status| status.serves()) =>
            {
                self.on_acknowledged(node, *from, mark);
            }
            Message::Membership(MembershipMessage::Greeting { mine, yours, .. })
                if snapshot
                    .status(node)
                    .is_some_and(|status| !status.cluster().is_gone(*from)) =>
            {
                self.on_greeting_received(snapshot.at_ns, *from, node, mine, yours);
            }
            _ => {}
        }
    }

    fn emitted(&mut self, _: Scene<'_>, node: NodeId, output: &Output) {
        match output {
            Output::Send {
                to,
                message: Message::Membership(MembershipMessage::Greeting { yours, .. }),
            } => self.on_greeting_sent(node, *to, *yours),
            Output::Event(Event::OldCopy { .. } | Event::PartitionRecovered { .. }) => self.on_noticed(node),
            _ => {}
        }
    }

    fn inspected(
        &mut self,
        Scene {
            snapshot, findings, ..
        }: Scene<'_>,
        _: NodeId,
    ) {
        let is_recovering = |node| {
            snapshot
                .status(node)
                .is_some_and(|status| status.recovering() > 0)
        };
        let serves = |node| snapshot.status(node).is_some_and(|status| status.serves());
        self.inspect(is_recovering, serves, findings);
    }
}

impl OldCopyOracle {
    pub fn on_acknowledged(&mut self, peer: NodeId, node: NodeId, mark: StoreMark) {
        self.acknowledged.insert((peer, node), mark);
    }

    /// Called when `node` starts. `held` describes what its disk holds.
    pub fn on_start(&mut self, node: NodeId, held: StoreMark) {
        // `Lookup` has no iterator, so `retain` visits the entries.
        let mut witnesses = BTreeMap::new();
        let mut reuses_boot = false;
        self.acknowledged.retain(|(peer, sender), mark| {
            if *sender == node && mark.store == held.store && mark.commits > held.commits {
                witnesses.insert(*peer, Witness::Silent);
                reuses_boot |= mark.boot >= held.boot;
            }
            true
        });
        if witnesses.is_empty() {
            return;
        }

        // A copy that reuses a boot count is detected by that count instead.
        let is_first_loss = self.judged.insert(node);
        if is_first_loss && !reuses_boot {
            let boot = held.boot;
            self.unaware.insert(node, Unaware { boot, witnesses });
        }
    }

    pub fn on_stop(&mut self, node: NodeId) {
        self.acknowledged.retain(|(peer, _), _| *peer != node);
        self.unaware.remove(&node);
        for unaware in self.unaware.values_mut() {
            unaware.witnesses.remove(&node);
        }
    }

    /// Called when `node` reports a stale disk, or has recovered data.
    pub fn on_noticed(&mut self, node: NodeId) {
        self.judged.insert(node);
        self.unaware.remove(&node);
    }

    pub fn on_greeting_sent(&mut self, from: NodeId, to: NodeId, yours: Option<StoreMark>) {
        if let Some(witness @ Witness::Greeted) = self.witness(to, from) {
            *witness = Witness::Answered(yours);
        }
    }

    pub fn on_greeting_received(
        &mut self,
        at_ns: u64,
        from: NodeId,
        to: NodeId,
        mine: StoreMark,
        yours: Option<StoreMark>,
    ) {
        let is_current_boot = self
            .unaware
            .get(&from)
            .is_some_and(|unaware| unaware.boot == mine.boot);
        if is_current_boot && let Some(witness @ Witness::Silent) = self.witness(from, to) {
            *witness = Witness::Greeted;
        }

        if let Some(witness) = self.witness(to, from)
            && *witness == Witness::Answered(yours)
        {
            *witness = Witness::Heard(at_ns);
        }
    }

    fn witness(&mut self, node: NodeId, peer: NodeId) -> Option<&mut Witness> {
        self.unaware.get_mut(&node)?.witnesses.get_mut(&peer)
    }

    /// Reports each node that serves although a witness has answered it, once. Must be called between node
    /// inputs. A node that `is_recovering` has noticed the loss some other way.
    pub fn inspect(
        &mut self,
        is_recovering: impl Fn(NodeId) -> bool,
        serves: impl Fn(NodeId) -> bool,
        findings: &mut Findings,
    ) {
        self.unaware.retain(|node, _| !is_recovering(*node));
        self.unaware.retain(|node, unaware| {
            let Some((peer, at_ns)) = unaware.heard_witness() else {
                return true;
            };
            if !serves(*node) {
                return true;
            }

            let facts = found(ViolationKind::Other, *node, at_ns).peer(number(peer));
            findings.add(Invariant::RingConverge, facts, || {
                let at = seconds(at_ns);
                format!(
                    "{node} lacks updates that it had acknowledged to {peer}, and did not notice that \
                     when {peer} answered at {at}"
                )
            });
            false
        });
    }
}

#[cfg(test)]
mod tests {
    use cartwheel_core::id::StoreId;

    use super::*;

    const NODE: NodeId = NodeId(1);
    const PEER: NodeId = NodeId(2);

    /// The node has acknowledged ten commits, starts with `commits`, and exchanges greetings with the peer.
    fn is_reported(commits: u64, meanwhile: fn(&mut OldCopyOracle)) -> bool {
        let mark = |boot, commits| StoreMark {
            store: StoreId(1),
            boot,
            commits,
        };
        let mut oracle = OldCopyOracle::default();
        oracle.on_acknowledged(PEER, NODE, mark(1, 10));
        oracle.on_start(NODE, mark(2, commits));
        oracle.on_greeting_received(0, NODE, PEER, mark(2, commits), None);
        oracle.on_greeting_sent(PEER, NODE, None);
        oracle.on_greeting_received(0, PEER, NODE, mark(1, 0), None);
        meanwhile(&mut oracle);
        let mut findings = Findings::default();
        oracle.inspect(|_| false, |_| false, &mut findings);
        assert_eq!(
            findings.violations(Invariant::RingConverge).count,
            0,
            "a node that does not serve has time"
        );
        oracle.inspect(|_| false, |_| true, &mut findings);
        findings.violations(Invariant::RingConverge).count > 0
    }

    #[test]
    fn a_node_that_has_lost_an_acknowledged_update_must_notice_it() {
        assert!(is_reported(9, |_| {}));
        assert!(!is_reported(9, |oracle| oracle.on_noticed(NODE)));
        assert!(!is_reported(10, |_| {}));
    }
}
