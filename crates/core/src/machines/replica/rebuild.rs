//! Rebuilds damaged records: a record that fails its checksum is replaced with the state of the other homes.
//!
//! Until then, the store neither reads nor changes the record, and this replica does not count towards
//! quorums for the key. The record may have contained an acknowledged write that only one other home has, so
//! this node asks *all* other homes, not just a quorum. There are two exceptions:
//!
//! - It does not wait for a home that has left the cluster or was removed.
//! - Once all others have replied, it does not wait for a home whose own record is damaged, or that has been
//!   recovering for a long time. Two such homes would otherwise wait for each other.
//!
//! If this node is not a home of the key, it was only a fallback, and deletes the damaged record. If the key
//! has no other home, the record is left for an operator to deal with.
//!
//! The hints and the actor of a damaged record are lost, because no other node stores them.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::env::cx::Cx;
use crate::env::deadlines::Timer;
use crate::env::invariants::{Inspection, ends};
use crate::env::peer_requests::Requester;
use crate::env::waiters::UpdateWaiter;
use crate::io::boundary::event::Event;
use crate::io::message::envelope::Message;
use crate::io::message::{ReplicaError, ReplicaMessage};
use crate::io::storage::StorageError;
use crate::model::id::{NodeId, OpId};
use crate::model::key::Key;
use crate::model::record::Update;
use crate::model::ring::RingVersion;
use crate::model::time::Instant;
use crate::model::version::Siblings;

/// The maximum number of records that are rebuilt at a time. Others are detected again at the next access.
const RECORDS_MAX: usize = 1_024;
/// After this many replies that a home is recovering, this node stops waiting for it.
const RECOVERING_REPLIES_MAX: u32 = 20;

#[derive(Debug, Default)]
pub(crate) struct RecordRebuilder {
    records: BTreeMap<Key, Rebuild>,
    reads: BTreeMap<OpId, (Key, NodeId)>,
    timer: Option<Instant>,
}

#[derive(Debug)]
struct Rebuild {
    /// The ring version that determined the homes.
    ring: RingVersion,
    merged: Siblings,
    /// The other homes that have not sent their state yet.
    missing: BTreeSet<NodeId>,
    /// The homes in `missing` that this node does not wait for, because their own record is damaged, or they
    /// have been recovering for a long time.
    excused: BTreeSet<NodeId>,
    recovering_replies: BTreeMap<NodeId, u32>,
    /// Whether at least one home has sent its state, even an empty one.
    has_state: bool,
}

impl Rebuild {
    /// Returns `None` if this node is a home of the key and there is no other home to ask.
    fn new(cx: &Cx, key: &Key) -> Option<Self> {
        let homes = cx.placement(key, cx.n()).homes();
        let is_home = homes.contains(&cx.me());
        let is_asked = |home: &NodeId| is_home && *home != cx.me() && !cx.env.cluster.is_gone(*home);
        let missing: BTreeSet<NodeId> = homes.into_iter().filter(is_asked).collect();
        if is_home && missing.is_empty() {
            return None;
        }

        Some(Self {
            ring: cx.env.cluster.ring.version(),
            merged: Siblings::default(),
            missing,
            excused: BTreeSet::new(),
            recovering_replies: BTreeMap::new(),
            has_state: false,
        })
    }

    /// Records the reply of `home`, and returns whether it has newly sent its state or been excused. A home
    /// that could not send its state is asked again at the next timer.
    fn add_reply(
        &mut self,
        cx: &mut Cx,
        key: &Key,
        home: NodeId,
        result: Result<Siblings, ReplicaError>,
    ) -> bool {
        match result {
            Ok(siblings) => {
                let was_missing = self.missing.remove(&home);
                if was_missing {
                    self.merged = self.merged.merge(&cx.received(siblings), cx.policy(key));
                    self.has_state = true;
                }
                was_missing
            }
            Err(ReplicaError::Storage(StorageError::Corrupt)) => self.excused.insert(home),
            Err(ReplicaError::Recovering) => {
                let replies = self.recovering_replies.entry(home).or_default();
                *replies += 1;
                if *replies < RECOVERING_REPLIES_MAX {
                    return false;
                }
                self.excused.insert(home)
            }
            Err(_) => false,
        }
    }

    /// Returns whether all homes that can reply have done so, and at least one has sent its state.
    fn is_complete(&self) -> bool {
        self.has_state && self.missing.is_subset(&self.excused)
    }
}

impl RecordRebuilder {
    /// Call this when the store cannot read the record of `key`.
    pub fn start(&mut self, cx: &mut Cx, key: &Key) {
        if self.records.contains_key(key) || self.records.len() >= RECORDS_MAX {
            return;
        }

        cx.event(Event::RecordDamaged { key: key.clone() });
        self.end_finished_reads(cx);

        let Some(rebuild) = Rebuild::new(cx, key) else {
            return;
        };
        self.records.insert(key.clone(), rebuild);
        self.continue_rebuild(cx, key);
    }

    pub fn running(&self) -> usize {
        self.records.len()
    }

    /// Returns what the homes have sent so far, if the record of `key` is being rebuilt.
    pub fn state_of(&self, key: &Key) -> Option<&Siblings> {
        Some(&self.records.get(key)?.merged)
    }

    /// Asks the homes that have not replied. Once all have, replaces the record with their merged state.
    fn continue_rebuild(&mut self, cx: &mut Cx, key: &Key) {
        let Some(rebuild) = self.records.get_mut(key) else {
            return;
        };
        if rebuild.missing.is_empty() {
            let update = Update::Rebuild {
                siblings: rebuild.merged.clone(),
                policy: cx.policy(key),
                writer: Some(cx.writer()),
            };
            cx.apply(key.clone(), update, UpdateWaiter::Rebuild);
            return;
        }

        for home in rebuild.missing.iter().copied() {
            // A retried read keeps its ID, so that the reply counts however long a large record takes.
            let open = self
                .reads
                .iter()
                .find(|(_, (read_key, node))| read_key == key && *node == home);
            let op = match open {
                Some((&op, _)) => op,
                None => cx.next_request(Requester::Rebuilder),
            };
            self.reads.insert(op, (key.clone(), home));
            cx.send(
                home,
                Message::Replica(ReplicaMessage::Read { op, key: key.clone() }),
            );
        }

        if self.timer.is_none() {
            cx.rearm(
                &mut self.timer,
                cx.time() + cx.env.config.request_timeout,
                Timer::Rebuild,
            );
        }
    }

    /// Asks the homes that have not replied again. After a ring change, the key may have different homes.
    pub fn on_timer(&mut self, cx: &mut Cx) {
        self.timer = None;
        self.end_finished_reads(cx);

        let keys: Vec<Key> = self.records.keys().cloned().collect();
        for key in keys {
            self.update_homes(cx, &key);
            self.continue_rebuild(cx, &key);
        }
    }

    fn end_finished_reads(&mut self, cx: &mut Cx) {
        for (op, _) in self
            .reads
            .extract_if(.., |_, (key, _)| !self.records.contains_key(key))
        {
            cx.env.peer_requests.end(op);
        }
    }

    /// Restarts the rebuild if the ring has changed, and otherwise stops waiting for homes that have left the
    /// cluster.
    fn update_homes(&mut self, cx: &mut Cx, key: &Key) {
        let Some(rebuild) = self.records.get_mut(key) else {
            return;
        };
        if rebuild.ring == cx.env.cluster.ring.version() {
            rebuild.missing.retain(|home| !cx.env.cluster.is_gone(*home));
        } else if let Some(restarted) = Rebuild::new(cx, key) {
            *rebuild = restarted;
        } else {
            self.records.remove(key);
        }
    }

    pub fn on_read_reply(
        &mut self,
        cx: &mut Cx,
        from: NodeId,
        op: OpId,
        result: Result<Siblings, ReplicaError>,
    ) {
        let Some((key, home)) = self.reads.remove(&op) else {
            return;
        };
        if home != from {
            return;
        }
        let Some(rebuild) = self.records.get_mut(&key) else {
            return;
        };

        let has_progress = rebuild.add_reply(cx, &key, home, result);
        if has_progress && rebuild.is_complete() {
            rebuild.missing.clear();
            self.update_homes(cx, &key);
            self.continue_rebuild(cx, &key);
        }
    }

    pub fn on_rebuilt(&mut self, cx: &mut Cx, key: Key) {
        self.records.remove(&key);
        cx.event(Event::RecordMended { key });
    }

    /// Abandons a rebuild whose record the store did not write. The damage is detected again at the next
    /// access.
    pub fn on_failed(&mut self, key: &Key) {
        self.records.remove(key);
    }

    pub fn awaits_reply(&self, op: OpId) -> bool {
        self.reads.contains_key(&op)
    }

    pub fn check_invariants(&self, node: &Inspection) {
        assert!(self.records.len() <= RECORDS_MAX, "too many rebuilds are running");
        for rebuild in ends(self.records.values()).filter(|rebuild| !rebuild.missing.is_empty()) {
            assert!(
                node.has_timer(self.timer, Timer::Rebuild),
                "a rebuild waits for homes without a timer"
            );
            assert!(
                !rebuild.missing.contains(&node.env.config.node),
                "a rebuild waits for its own node"
            );
        }
    }
}
