//! The recent puts that other nodes have coordinated, and replicated to this one.
//!
//! A client may retry a put that another coordinator has applied, even after its version was replaced or
//! deleted. If this node knows the dot of that version, it does not issue a second one, which would make the
//! write reappear.

use super::recent_puts::{RecentPuts, Retention};
use crate::model::id::RequestId;
use crate::model::key::Key;
use crate::model::record::identity;
use crate::model::version::{Dot, Siblings};

#[derive(Debug, Default)]
pub(crate) struct RemotePuts(RecentPuts<Dot>);

impl RemotePuts {
    /// Records the requests that created the `siblings` of `key`, which another node has sent.
    pub fn record(&mut self, key: &Key, siblings: &Siblings, retention: Retention) {
        for version in siblings.versions() {
            if version.has_expired() {
                continue;
            }
            let identity = identity(version.request, Some(&version.value));
            self.insert(identity, key, version.dot, retention);
        }
    }

    pub fn insert(&mut self, identity: RequestId, key: &Key, dot: Dot, retention: Retention) {
        match self.0.get_mut(identity, key) {
            Some(known) => *known = dot,
            None => self.0.push(retention.now, identity, key, dot),
        }
        while self.0.exceeds(retention) {
            self.0.pop();
        }
    }

    pub fn dot(&self, identity: RequestId, key: &Key) -> Option<Dot> {
        self.0.get(identity, key).copied()
    }

    pub fn check_invariants(&self, memory_max: u32) {
        self.0.check_invariants(memory_max);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::id::{NodeId, StoreId};
    use crate::model::time::{Instant, WallTime};
    use crate::model::version::{Actor, Expiry, Value, Version, VersionVector};
    use alloc::vec;

    fn siblings(request: u128) -> Siblings {
        let actor = Actor {
            node: NodeId(1),
            store: StoreId(1),
            boot: 1,
            sequence: 1,
        };
        let dot = Dot {
            actor,
            counter: request as u64,
        };
        let past = VersionVector::EMPTY;
        let written_at = WallTime(0);
        let value = Value::Tombstone;
        Siblings::from_versions(vec![Version {
            dot,
            past,
            request: RequestId(request),
            written_at,
            value,
            expiry: Expiry::NEVER,
            removed: Default::default(),
        }])
    }

    #[test]
    fn remembers_the_latest_requests_with_their_keys() {
        let mut remote_puts = RemotePuts::default();
        let key = Key::new(b"carts", b"alice");
        for request in [1, 2, 2, 3] {
            remote_puts.record(
                &key,
                &siblings(request),
                Retention {
                    now: Instant(0),
                    puts_max: 2,
                },
            );
        }
        let delete = |request| identity(RequestId(request), Some(&Value::Tombstone));
        let counter = |request, key: &Key| remote_puts.dot(delete(request), key).map(|dot| dot.counter);
        assert_eq!(
            [1, 2, 3].map(|request| counter(request, &key)),
            [None, Some(2), Some(3)]
        );
        assert_eq!(counter(3, &Key::new(b"carts", b"bob")), None);
    }
}
