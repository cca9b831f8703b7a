//! Records which node forwarded which put, and whom it told to coordinate it.

use cartwheel_core::Key;
use cartwheel_core::id::{OpId, RequestId};
use cartwheel_core::message::ForwardMessage;

use crate::util::index::NodeIndex;
use crate::util::lookup::Lookup;

/// A forwarder, and a node to which it has sent a put.
type Ends = (NodeIndex, NodeIndex);

#[derive(Debug, Default)]
pub struct Forwards {
    /// By forwarder and operation, which is all that later messages name.
    offers: Lookup<(NodeIndex, OpId), Offer>,
    /// When a node was last told to coordinate a request.
    delegated_ns: Lookup<(RequestId, Ends), u64>,
}

#[derive(Debug)]
struct Offer {
    request: RequestId,
    key: Key,
    last_sent_ns: u64,
}

impl Forwards {
    pub fn on_sent(&mut self, now_ns: u64, (from, to): Ends, message: &ForwardMessage) {
        if let ForwardMessage::Offer { op, request, key, .. }
        | ForwardMessage::Request { op, request, key, .. } = message
        {
            let offer = Offer {
                request: *request,
                key: key.clone(),
                last_sent_ns: now_ns,
            };
            self.offers.insert((from, *op), offer);
        }

        if let ForwardMessage::Proceed { op, .. } | ForwardMessage::Request { op, .. } = message
            && let Some(offer) = self.offers.get_mut(&(from, *op))
        {
            offer.last_sent_ns = now_ns;
            self.delegated_ns.insert((offer.request, (from, to)), now_ns);
        }
    }

    /// Returns whether the first node has told the second to coordinate `request` since `since_ns`.
    pub fn has_delegated(&self, since_ns: u64, request: RequestId, ends: Ends) -> bool {
        self.delegated_ns.get(&(request, ends)) >= Some(&since_ns)
    }

    pub fn key_of(&self, forwarder: NodeIndex, op: OpId) -> Option<&Key> {
        self.offers.get(&(forwarder, op)).map(|offer| &offer.key)
    }

    pub fn forget_before(&mut self, at_ns: u64) {
        self.offers.retain(|_, offer| offer.last_sent_ns >= at_ns);
        self.delegated_ns.retain(|_, ns| *ns >= at_ns);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use cartwheel_core::Needs;
    use cartwheel_core::time::WallTime;
    use cartwheel_core::version::{Context, Expiry, Value};

    use super::*;
    use crate::oracles::test_history::key;

    #[test]
    fn a_node_coordinates_only_the_request_that_it_was_told_to_proceed_with() {
        let ends = (NodeIndex::from_number(1), NodeIndex::from_number(2));
        let mut forwards = Forwards::default();
        for number in [1, 2] {
            let offer = ForwardMessage::Offer {
                op: OpId(number),
                request: RequestId(number.into()),
                key: key(),
                context: Context::EMPTY,
                written_at: WallTime(1),
                value: Value::Tombstone.into(),
                needs: Needs {
                    n: 3,
                    total: 2,
                    homes: 0,
                    sloppy: true,
                },
                time_left: Duration::from_secs(1),
                expiry: Expiry::NEVER,
                read_counts: None,
                condition: None,
                keeps_expiry: false,
            };
            forwards.on_sent(10, ends, &offer);
        }
        let proceed = ForwardMessage::Proceed {
            op: OpId(1),
            ticket: OpId(9),
            key: key(),
        };
        forwards.on_sent(20, ends, &proceed);

        assert!(forwards.has_delegated(20, RequestId(1), ends));
        assert!(!forwards.has_delegated(21, RequestId(1), ends));
        assert!(!forwards.has_delegated(0, RequestId(2), ends));
    }
}
