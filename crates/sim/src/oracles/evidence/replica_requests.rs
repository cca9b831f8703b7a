//! Remembers the reads and writes between nodes, because a reply contains only its operation number.

use std::collections::VecDeque;

use cartwheel_core::Key;
use cartwheel_core::id::{NodeId, OpId};
use cartwheel_core::message::ReplicaMessage;
use cartwheel_core::version::{Policy, Siblings, Value, Version};

/// The number of operations remembered per node. Replies to older ones are not checked.
const OPERATIONS_MAX: usize = 1 << 14;

#[derive(Debug, Default)]
pub struct ReplicaRequests(Vec<NodeRequests>);

/// One node's requests since its last start. It numbers its operations consecutively, from an arbitrary
/// start.
#[derive(Debug, Default)]
struct NodeRequests {
    /// The operation number of the first entry in `requests`.
    first: u64,
    requests: VecDeque<Option<ReplicaRequest>>,
}

#[derive(Debug)]
pub struct ReplicaRequest {
    /// When the request was first sent.
    pub at_ns: u64,
    pub key: Key,
    /// The state to store, or `None` for a read or a confirmation.
    pub state: Option<Siblings>,
    pub acknowledged_by: Vec<NodeId>,
}

impl ReplicaRequests {
    pub fn on_message(&mut self, at_ns: u64, from: NodeId, message: &ReplicaMessage) {
        let (op, key, state) = match message {
            ReplicaMessage::Read { op, key } | ReplicaMessage::ReadDigest { op, key, .. } => (*op, key, None),
            ReplicaMessage::Write {
                op, key, siblings, ..
            } => (*op, key, Some(siblings)),
            // A confirmation has no state to check. The sender holds the state itself and checks the reply.
            ReplicaMessage::Confirm { op, key, .. } => (*op, key, None),
            ReplicaMessage::ReadReply { .. }
            | ReplicaMessage::DigestReply { .. }
            | ReplicaMessage::WriteReply { .. }
            | ReplicaMessage::Held { .. } => return,
        };

        if let Some(entry @ None) = self.node_requests(from).entry(op.0) {
            let key = key.clone();
            let state = state.cloned();
            *entry = Some(ReplicaRequest {
                at_ns,
                key,
                state,
                acknowledged_by: Vec::new(),
            });
        }
    }

    pub fn get(&self, by: NodeId, op: OpId) -> Option<&ReplicaRequest> {
        let node_requests = self.0.get(by.0 as usize)?;
        let index = usize::try_from(op.0.checked_sub(node_requests.first)?).ok()?;
        node_requests.requests.get(index)?.as_ref()
    }

    pub fn on_acknowledgement(&mut self, node: NodeId, op: OpId, from: NodeId) {
        let Some(node_requests) = self.0.get_mut(node.0 as usize) else {
            return;
        };
        let Some(index) = op.0.checked_sub(node_requests.first) else {
            return;
        };

        if let Some(Some(request)) = node_requests.requests.get_mut(index as usize)
            && !request.acknowledged_by.contains(&from)
        {
            request.acknowledged_by.push(from);
        }
    }

    /// Returns whether `from` acknowledged to `node` a state of `key` that is visible as exactly `state`
    /// under `policy`.
    pub fn has_acknowledged(
        &self,
        node: NodeId,
        from: NodeId,
        key: &Key,
        state: &Siblings,
        policy: Policy,
    ) -> bool {
        self.acknowledged(node, from, key)
            .filter_map(|request| request.state.as_ref())
            .any(|sent| is_shown_as(&sent.visible(policy), state))
    }

    /// Returns when `node` sent the last request for `state` of `key` that `from` acknowledged.
    pub fn last_acknowledged_ns(
        &self,
        node: NodeId,
        from: NodeId,
        key: &Key,
        state: &Siblings,
    ) -> Option<u64> {
        let last = self.acknowledged(node, from, key).next()?;
        let is_for_state = last.state.as_ref().is_none_or(|sent| sent.is_same_set(state));
        is_for_state.then_some(last.at_ns)
    }

    /// Returns `node`'s requests for `key` that `from` has acknowledged, newest first.
    fn acknowledged(&self, node: NodeId, from: NodeId, key: &Key) -> impl Iterator<Item = &ReplicaRequest> {
        let of_node = self.0.get(node.0 as usize).into_iter();
        of_node
            .flat_map(|node| node.requests.iter().rev())
            .flatten()
            .filter(move |request| request.acknowledged_by.contains(&from) && request.key == *key)
    }

    /// Forgets `node`'s requests, because it uses different operation numbers after a restart.
    pub fn on_crash(&mut self, node: NodeId) {
        *self.node_requests(node) = NodeRequests::default();
    }

    fn node_requests(&mut self, node: NodeId) -> &mut NodeRequests {
        let index = node.0 as usize;
        if self.0.len() <= index {
            self.0.resize_with(index + 1, NodeRequests::default);
        }
        &mut self.0[index]
    }
}

impl NodeRequests {
    /// Returns the entry of `op`, or `None` if it is too old. An operation may send its first message late.
    fn entry(&mut self, op: u64) -> Option<&mut Option<ReplicaRequest>> {
        // A node without clients may use many operation numbers between two requests.
        if self.requests.is_empty()
            || op.saturating_sub(self.first) >= (self.requests.len() + OPERATIONS_MAX) as u64
        {
            self.requests.clear();
            self.first = op;
        }

        let missing = usize::try_from(self.first.saturating_sub(op))
            .ok()
            .filter(|missing| *missing <= OPERATIONS_MAX)?;
        for _ in 0..missing {
            self.requests.push_front(None);
        }
        self.first -= missing as u64;

        let index = usize::try_from(op - self.first).ok()?;
        if self.requests.len() <= index {
            self.requests.resize_with(index + 1, || None);
        }

        // The entry of `op` must stay, even if that exceeds the limit.
        let excess = self.requests.len().saturating_sub(OPERATIONS_MAX).min(index);
        self.requests.drain(..excess);
        self.first += excess as u64;
        self.requests.get_mut(index - excess)
    }
}

/// Returns whether `shown` equals `sent`, apart from values that expired in between.
fn is_shown_as(sent: &Siblings, shown: &Siblings) -> bool {
    if sent == shown {
        return true;
    }

    let mut pairs = sent.versions().iter().zip(shown.versions());
    sent.versions().len() == shown.versions().len()
        && pairs.all(|(sent, shown)| sent == shown || is_expired_form(sent, shown))
}

/// Returns whether `shown` is the tombstone that `sent` leaves when it expires.
fn is_expired_form(sent: &Version, shown: &Version) -> bool {
    if !shown.has_expired() {
        return false;
    }
    let tombstone = Version {
        value: Value::Tombstone,
        ..sent.clone()
    };
    *shown == tombstone
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracles::test_history::{dot, key, siblings, version};

    fn write(op: u64, state: &Siblings) -> ReplicaMessage {
        ReplicaMessage::Write {
            op: OpId(op),
            key: key(),
            siblings: state.clone(),
            hint_home: None,
            fence: 0,
            is_conditional: false,
        }
    }

    #[test]
    fn acknowledgements_are_recorded_for_each_operation() {
        let node = NodeId(1);
        let peer = NodeId(2);
        let state = siblings(&[version(dot(1, 1), &[], 1)]);
        let mut requests = ReplicaRequests::default();
        requests.on_message(5, node, &write(100, &state));
        requests.on_message(6, node, &write(102, &state));
        assert!(!requests.has_acknowledged(node, peer, &key(), &state, Policy::KeepSiblings));
        requests.on_acknowledgement(node, OpId(100), peer);
        assert!(requests.has_acknowledged(node, peer, &key(), &state, Policy::KeepSiblings));
        assert!(!requests.has_acknowledged(node, peer, &key(), &Siblings::default(), Policy::KeepSiblings));
        assert!(requests.get(node, OpId(101)).is_none() && requests.get(node, OpId(99)).is_none());
    }

    #[test]
    fn old_operations_and_those_before_a_crash_are_forgotten() {
        let node = NodeId(1);
        let mut requests = ReplicaRequests::default();
        (0..3 * OPERATIONS_MAX as u64)
            .for_each(|op| requests.on_message(op, node, &write(op, &Siblings::default())));
        assert_eq!(requests.0[1].requests.len(), OPERATIONS_MAX);
        assert_eq!(
            requests
                .get(node, OpId(3 * OPERATIONS_MAX as u64 - 1))
                .unwrap()
                .at_ns,
            3 * OPERATIONS_MAX as u64 - 1
        );
        requests.on_crash(node);
        requests.on_message(7, node, &write(5, &Siblings::default()));
        requests.on_message(8, node, &write(3, &Siblings::default()));
        assert_eq!(
            requests.get(node, OpId(3)).unwrap().at_ns,
            8,
            "it started before the other one"
        );
        assert_eq!(requests.get(node, OpId(5)).unwrap().at_ns, 7);
    }
}
