//! Rescues the writes that a node has coordinated on a stale disk, before the disk is quarantined because it
//! is too old to be merged, or the node is no longer a member.
//!
//! A node can serve for a while before it learns that its disk is stale. With `w = 1`, or with only former
//! members as peers, it then has the only copy of writes that it has acknowledged. It finds them by their
//! dots, and sends them to their homes. The other versions may have been deleted and reaped since the disk
//! was copied, so it sends them only if this disk may have their last copy and no complete one
//! [replaces](crate::env::startup::replacement) it, or if it has imported the key and forgotten the dots.
//!
//! A damaged store has a different ID than the one in its dots, and may have forgotten which of its writes
//! had `w = 1`. It sends every record with a write from its node that is too recent to have been reaped. If other
//! members lack data, it also sends those whose [provenance](crate::model::record::Provenance) has a recent fence.
//!
//! A rescue changes nothing on the disk, except to delete what the cluster has reaped of a data type. After a crash, the
//! next boot repeats it.

mod home_reads;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use self::home_reads::HomeRead;
use crate::env::cx::Cx;
use crate::env::invariants::Inspection;
use crate::env::peer_requests::Requester;
use crate::env::startup::replacement::Replacement;
use crate::env::startup::rescue_order::RescueOrder;
use crate::env::waiters::{UpdateWaiter, Waiter};
use crate::io::message::envelope::Message;
use crate::io::message::{ReplicaMessage, rescued_write};
use crate::io::storage::request::StorageOp;
use crate::io::storage::{Page, StorageError};
use crate::machines::hinted_handoff::transfer_time;
use crate::model::id::{NodeId, OpId};
use crate::model::key::Key;
use crate::model::membership::boots::Doubt;
use crate::model::record::{Cutoff, Update};
use crate::model::ring::{Partition, Token};
use crate::model::time::Instant;
use crate::model::version::{Actor, Dot, Siblings, Version};

#[derive(Debug, Default)]
pub(crate) struct Rescue {
    pass: Option<Pass>,
    /// The parts of the store that remain to be scanned, in reverse order.
    parts: Vec<Part>,
    /// The next page of the current part starts after this key.
    after: Option<Key>,
    step: Step,
    /// The versions that this boot had imported or inherited when the pass started.
    foreign_dots: BTreeSet<(Token, Dot)>,
    imported_actors: BTreeSet<(Token, Actor)>,
    /// The data types of the current page that have not been sent yet.
    home_reads: BTreeMap<OpId, HomeRead>,
    /// The records of the current page whose age the store is checking.
    age_checks: BTreeMap<OpId, (Key, Siblings)>,
}

/// The result of [`Update::CheckAge`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Age {
    Old,
    PossiblyNew,
}

/// What a pass over the store covers. If this changes, a new pass is needed.
#[derive(Debug, PartialEq, Eq)]
struct Pass {
    /// The number of updates issued to the store when the pass started.
    updates: u64,
    first_boot: Option<u64>,
    doubt: Option<Doubt>,
    replacement: Option<Replacement>,
}

impl Pass {
    fn of(cx: &Cx, order: &RescueOrder) -> Self {
        Self {
            updates: cx.env.pending_storage.updates_issued(),
            first_boot: order.first_boot,
            doubt: order.doubt,
            replacement: order.replacement.clone(),
        }
    }
}

#[derive(Clone, Copy, Debug)]
enum Part {
    /// The records without hints.
    Partition(Partition),
    Hints(NodeId),
}

#[derive(Debug, Default)]
enum Step {
    #[default]
    Idle,
    Scanning,
    /// Each record must be acknowledged by one receiver.
    Sending {
        unacknowledged: BTreeSet<OpId>,
        next: Option<Key>,
        expires_at: Instant,
    },
}

impl Rescue {
    /// Takes the next step, if one is due. Returns `true` once other nodes have all the writes. The store
    /// must have no pending updates.
    pub fn advance(&mut self, cx: &mut Cx, order: &RescueOrder) -> bool {
        match &self.step {
            Step::Scanning => return false,
            Step::Sending { expires_at, .. } if cx.time() < *expires_at => return false,
            Step::Sending { .. } | Step::Idle => cx.env.peer_requests.end_all(Requester::Rescue),
        }

        self.home_reads.clear();
        self.age_checks.clear();

        let pass = Pass::of(cx, order);
        if self.pass.as_ref() != Some(&pass) {
            self.start_pass(cx, order, pass);
        }

        let after = self.after.clone();
        let limit = cx.env.config.handoff_batch_max;
        let scan = match self.parts.last().copied() {
            Some(Part::Hints(home)) => StorageOp::ScanHints { home, after, limit },
            Some(Part::Partition(partition)) if order.needs_partitions() => StorageOp::ScanPartition {
                partition,
                after,
                limit,
            },
            Some(Part::Partition(_)) | None => return true,
        };
        cx.storage(scan, Waiter::RescueScan);
        self.step = Step::Scanning;
        false
    }

    fn start_pass(&mut self, cx: &Cx, order: &RescueOrder, pass: Pass) {
        self.pass = Some(pass);
        let partitions = (0..order.cluster.ring.partitions())
            .map(Partition)
            .map(Part::Partition);
        let hints = cx
            .env
            .hint_totals
            .totals()
            .into_iter()
            .map(|(home, _)| Part::Hints(home));
        // The hints are scanned first, so a rescue that needs no partitions can stop at the first one.
        self.parts = partitions.chain(hints).collect();
        self.foreign_dots = cx.startup.foreign_dots(cx.env, order);
        self.imported_actors = cx.startup.imported_actors();
        self.after = None;
    }

    /// Sends the new writes in a page, and returns whether the next step is due. `order` is `None` if the
    /// node has since decided to keep its data.
    pub fn on_page(
        &mut self,
        cx: &mut Cx,
        order: Option<&RescueOrder>,
        result: Result<Page, StorageError>,
    ) -> bool {
        self.step = Step::Idle;
        // The order can change while the page is read, and change back before the next step.
        let Some(order) = order.filter(|order| self.pass == Some(Pass::of(cx, order))) else {
            return false;
        };
        let Ok(Page { records, next }) = result else {
            return false;
        };

        let mut unacknowledged = BTreeSet::new();
        let mut bytes = 0;
        for (key, siblings) in records {
            let op = cx.next_request(Requester::Rescue);
            let record_bytes = siblings.value_bytes();
            if let Some(cutoff) = self.cutoff(order, &key) {
                cx.apply(
                    key.clone(),
                    Update::CheckAge(cutoff),
                    UpdateWaiter::RescueCheck(op),
                );
                self.age_checks.insert(op, (key, siblings));
            } else if !self.send_versions(cx, order, op, &key, siblings) {
                cx.env.peer_requests.end(op);
                continue;
            }
            bytes += record_bytes;
            unacknowledged.insert(op);
        }
        // The checks change nothing that the rest of the pass could miss.
        self.pass = Some(Pass::of(cx, order));

        let expires_at = cx.time() + cx.env.config.request_timeout + transfer_time(bytes);
        self.step = Step::Sending {
            unacknowledged,
            next,
            expires_at,
        };
        self.finish_page_if_done()
    }

    /// Returns `None` if the record of `key` need not be sent whole, however new it is.
    fn cutoff(&self, order: &RescueOrder, key: &Key) -> Option<Cutoff> {
        let fence = order.replacement.as_ref().and_then(|others| others.covered_fence);
        let import_boot = self
            .first_boot(order)
            .filter(|boot| order.imports.may_include(key, *boot));
        fence.or(import_boot).map(|_| Cutoff { fence, import_boot })
    }

    /// Returns the first boot to rescue from the current part of the store.
    fn first_boot(&self, order: &RescueOrder) -> Option<u64> {
        match self.parts.last() {
            Some(Part::Hints(_)) => order.first_hinted_boot,
            _ => order.first_boot,
        }
    }

    /// Returns whether the next step is due. A record that the store could not check counts as new.
    pub fn on_age_checked(&mut self, cx: &mut Cx, order: &RescueOrder, op: OpId, age: Age) -> bool {
        let is_current = self.pass == Some(Pass::of(cx, order));
        let Some((key, siblings)) = self.age_checks.remove(&op).filter(|_| is_current) else {
            return false;
        };
        if age == Age::PossiblyNew {
            send_to_receivers(cx, order, op, &key, &siblings);
            return false;
        }
        !self.send_versions(cx, order, op, &key, siblings) && self.on_acknowledged(cx, op)
    }

    /// Starts to send the versions of a record that need a rescue. Returns `false` if there are none.
    fn send_versions(
        &mut self,
        cx: &mut Cx,
        order: &RescueOrder,
        op: OpId,
        key: &Key,
        siblings: Siblings,
    ) -> bool {
        let rescued = self.versions_to_rescue(cx, order, key, siblings);
        let Some(siblings) = rescued.filter(|siblings| !siblings.is_empty()) else {
            return false;
        };

        if let Some(read) = HomeRead::start(cx, order, op, key, &siblings, &self.imported_actors) {
            self.home_reads.insert(op, read);
        } else {
            send_to_receivers(cx, order, op, key, &siblings);
        }
        true
    }

    /// Returns the versions of a record that must be sent, or `None` if no boot has to be rescued from the
    /// current part of the store.
    fn versions_to_rescue(
        &self,
        cx: &Cx,
        order: &RescueOrder,
        key: &Key,
        siblings: Siblings,
    ) -> Option<Siblings> {
        if has_recent_own_write(cx, order, &siblings) || may_be_last_copy(cx, order, key) {
            return Some(siblings);
        }

        let boots = self.first_boot(order)?..=cx.env.boot.number;
        let accepted_since = order.replacement.as_ref().and_then(|others| others.written_since);
        Some(new_versions(&siblings, |version| {
            let actor = version.dot.actor;
            let is_own = actor.store == cx.env.boot.store
                && boots.contains(&actor.boot)
                && !order.doubt.is_some_and(|doubt| doubt.is_from_original(version));
            let is_recent = accepted_since.is_some_and(|since| version.written_at >= since);
            is_own || is_recent || self.foreign_dots.contains(&(key.token(), version.dot))
        }))
    }

    pub fn on_read_reply(
        &mut self,
        cx: &mut Cx,
        order: &RescueOrder,
        from: NodeId,
        op: OpId,
        state: &Siblings,
    ) {
        if self.pass == Some(Pass::of(cx, order))
            && let Some(read) = self.home_reads.get_mut(&op)
            && read.on_reply(cx, order, from, op, state)
        {
            // This update adds nothing that the rest of the pass could miss.
            self.pass = Some(Pass::of(cx, order));
        }
    }

    /// Sends a data type, whose record now has the versions `siblings`.
    pub fn on_reaped_content_deleted(
        &mut self,
        cx: &mut Cx,
        order: &RescueOrder,
        op: OpId,
        siblings: Siblings,
    ) {
        if self.pass == Some(Pass::of(cx, order))
            && let Some(HomeRead { key, .. }) = self.home_reads.remove(&op)
            && let Some(siblings) = self.versions_to_rescue(cx, order, &key, siblings)
        {
            send_to_receivers(cx, order, op, &key, &siblings);
        }
    }

    /// Returns whether the next step is due.
    pub fn on_acknowledged(&mut self, cx: &mut Cx, op: OpId) -> bool {
        cx.env.peer_requests.end(op);
        let Step::Sending { unacknowledged, .. } = &mut self.step else {
            return false;
        };
        unacknowledged.remove(&op);
        self.finish_page_if_done()
    }

    pub fn on_in_transit(&mut self, cx: &Cx) {
        if let Step::Sending { expires_at, .. } = &mut self.step {
            *expires_at = (*expires_at).max(cx.time() + cx.env.config.request_timeout);
        }
    }

    fn finish_page_if_done(&mut self) -> bool {
        let Step::Sending {
            unacknowledged, next, ..
        } = &mut self.step
        else {
            return false;
        };
        if !unacknowledged.is_empty() {
            return false;
        }

        self.after = next.take();
        if self.after.is_none() {
            self.parts.pop();
        }
        self.step = Step::Idle;
        true
    }

    /// Asserts that the last pass has seen all updates, and has nothing left to send.
    pub fn assert_complete(&self, cx: &Cx) {
        let storage = &cx.env.pending_storage;
        let pass = self
            .pass
            .as_ref()
            .expect("a node quarantines its writes without a rescue");
        assert_eq!(
            pass.updates,
            storage.updates_issued(),
            "a rescue has missed an update"
        );
        assert!(
            storage.busy_since().is_none(),
            "a rescue ends while the store is writing"
        );
        assert!(
            pass.first_boot.is_none() || self.parts.is_empty(),
            "a rescue skips a part of the store"
        );
    }

    pub fn awaits_reply(&self, op: OpId) -> bool {
        matches!(&self.step, Step::Sending { unacknowledged, .. } if unacknowledged.contains(&op))
    }

    pub fn check_invariants(&self, node: &Inspection) {
        match &self.step {
            Step::Idle => {}
            Step::Scanning => {
                assert!(
                    node.may_await_store(|waiter| matches!(waiter, Waiter::RescueScan)),
                    "a rescue waits for a scan that is not running"
                );
            }
            Step::Sending { unacknowledged, .. } => {
                assert!(
                    !unacknowledged.is_empty(),
                    "a finished page of a rescue is still open"
                );
            }
        }
    }
}

fn send_to_receivers(cx: &mut Cx, order: &RescueOrder, op: OpId, key: &Key, siblings: &Siblings) {
    let hint_home = rescued_write::mark(&order.cluster, cx.me());
    let fence = order.cluster.fence;
    for to in order.receivers_of(key) {
        let write = ReplicaMessage::Write {
            op,
            key: key.clone(),
            siblings: siblings.clone(),
            hint_home,
            fence,
            put_at: None,
            is_conditional: false,
        };
        cx.send(to, Message::Replica(write));
    }
}

fn has_recent_own_write(cx: &Cx, order: &RescueOrder, siblings: &Siblings) -> bool {
    let Some(since) = order.written_since else {
        return false;
    };
    siblings
        .versions()
        .iter()
        .any(|version| version.dot.actor.node == cx.me() && version.written_at >= since)
}

/// Returns whether the other homes may lack `key` for another reason than a delete.
fn may_be_last_copy(cx: &Cx, order: &RescueOrder, key: &Key) -> bool {
    let partition = order.cluster.ring.partition(key.token());
    match &order.replacement {
        Some(others) if others.complete.contains_key(&partition) => false,
        Some(others) if others.is_rest_needed => true,
        _ => has_single_home(cx, order, key),
    }
}

/// Returns whether `key` is rescued because its `n_val` is 1, now or on the stale disk. If the bucket has
/// gained homes since the disk was copied, they may not have fetched its keys.
fn has_single_home(cx: &Cx, order: &RescueOrder, key: &Key) -> bool {
    order.has_single_homes
        && (order.cluster.n_val_of(key) == Some(1) || cx.env.cluster.n_val_of(key) == Some(1))
}

/// Returns the versions that satisfy `is_new`, or all versions if those alone would not be
/// [closed](Siblings): another version has replaced an earlier write of one of their actors, which none of
/// them has seen.
fn new_versions(siblings: &Siblings, is_new: impl Fn(&Version) -> bool) -> Siblings {
    let (new, others): (Vec<&Version>, Vec<&Version>) =
        siblings.versions().iter().partition(|version| is_new(version));

    for version in &new {
        let actor = version.dot.actor;
        let last_seen_by = |versions: &[&Version]| {
            let counters = versions.iter().map(|version| version.past.counter(actor));
            counters.max().unwrap_or(0)
        };
        if last_seen_by(&others) > last_seen_by(&new) {
            return siblings.clone();
        }
    }
    Siblings::from_versions(new.into_iter().cloned().collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::id::{RequestId, StoreId};
    use crate::model::time::WallTime;
    use crate::model::version::{Expiry, Policy, Value};

    const ME: NodeId = NodeId(1);

    /// Returns `state` after a write that `node` coordinates in `boot`, and whose client has read `read`.
    fn write(state: &Siblings, node: NodeId, boot: u64, read: &Siblings) -> Siblings {
        let actor = Actor {
            node,
            store: StoreId(node.0),
            boot,
            sequence: 0,
        };
        let counter = state.counter(actor) + 1;
        let version = Version {
            dot: Dot { actor, counter },
            past: read.context().0,
            value: Value::Data("value".into()),
            request: RequestId((100 * node.0 + 10 * boot + counter).into()),
            written_at: WallTime(0),
            expiry: Expiry::NEVER,
            removed: Default::default(),
        };
        state.with(version, Policy::KeepSiblings)
    }

    #[test]
    fn a_peers_version_is_rescued_only_if_the_state_would_have_a_gap_without_it() {
        let empty = Siblings::default();
        let own = write(&empty, ME, 1, &empty);
        let replaced = write(&own, NodeId(2), 1, &own);
        let rescued_after_write = |boot, read| {
            let state = write(&replaced, ME, boot, read);
            new_versions(&state, |version| version.dot.actor.node == ME)
                .versions()
                .len()
        };

        assert_eq!(rescued_after_write(1, &empty), 2);
        assert_eq!(rescued_after_write(1, &own), 1);
        assert_eq!(rescued_after_write(2, &empty), 1);
    }
}
