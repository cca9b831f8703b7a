//! Remembers the puts that other nodes have coordinated, if they have sent the resulting versions to this node.
//!
//! A forwarded put may arrive after another coordinator has executed it, and even after its version was replaced or
//! deleted. If this node knows the dot of that version, it does not issue a second one. Otherwise readers would see the
//! same write again.

use alloc::collections::{BTreeMap, VecDeque};

use crate::id::RequestId;
use crate::key::Key;
use crate::version::{Dot, Siblings};

/// The dots of the latest puts that other nodes have coordinated.
#[derive(Debug, Default)]
pub(crate) struct RemotePuts {
    dots: BTreeMap<(RequestId, Key), Dot>,
    /// The oldest request comes first.
    order: VecDeque<(RequestId, Key)>,
}

impl RemotePuts {
    /// Records the requests that created the `siblings` of `key`, which another node has sent. At most `memory_max`
    /// requests are remembered.
    pub fn record(&mut self, key: &Key, siblings: &Siblings, memory_max: u32) {
        for version in siblings.versions() {
            let name = (version.request, key.clone());
            if self.dots.insert(name.clone(), version.dot).is_none() {
                self.order.push_back(name);
            }
        }
        while self.order.len() > memory_max as usize {
            if let Some(oldest) = self.order.pop_front() {
                self.dots.remove(&oldest);
            }
        }
    }

    pub fn dot(&self, request: RequestId, key: &Key) -> Option<Dot> {
        self.dots.get(&(request, key.clone())).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{NodeId, StoreId};
    use crate::time::WallTime;
    use crate::version::{Actor, Value, Version, VersionVector};
    use alloc::vec;

    fn siblings(request: u128) -> Siblings {
        let actor = Actor { node: NodeId(1), store: StoreId(1), boot: 1, sequence: 1 };
        let dot = Dot { actor, counter: request as u64 };
        let (past, written_at, value) = (VersionVector::EMPTY, WallTime(0), Value::Tombstone);
        Siblings::from_versions(vec![Version { dot, past, request: RequestId(request), written_at, value }])
    }

    #[test]
    fn remembers_the_latest_requests_with_their_keys() {
        let (mut remote_puts, key) = (RemotePuts::default(), Key::new(b"carts", b"alice"));
        for request in [1, 2, 2, 3] {
            remote_puts.record(&key, &siblings(request), 2);
        }
        let counter = |request, key: &Key| remote_puts.dot(RequestId(request), key).map(|dot| dot.counter);
        assert_eq!([1, 2, 3].map(|request| counter(request, &key)), [None, Some(2), Some(3)]);
        assert_eq!(counter(3, &Key::new(b"carts", b"bob")), None);
    }
}
