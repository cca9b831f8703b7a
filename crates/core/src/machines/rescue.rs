//! Sends the homes the writes that only a stale or damaged disk may have, before it is quarantined. The
//! [`RescueOrder`] says which those are.
//!
//! A rescue changes nothing on the disk. After a crash, the next boot repeats it.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::env::cx::Cx;
use crate::env::invariants::Inspection;
use crate::env::peer_requests::Requester;
use crate::env::startup::rescue_order::{RescueOrder, Selection};
use crate::env::waiters::{UpdateWaiter, Waiter};
use crate::io::message::envelope::Message;
use crate::io::message::{ReplicaMessage, rescued_write};
use crate::io::storage::request::StorageOp;
use crate::io::storage::{Page, StorageError};
use crate::machines::hinted_handoff::transfer_time;
use crate::model::id::{NodeId, OpId};
use crate::model::key::Key;
use crate::model::record::{Cutoff, Update};
use crate::model::ring::Partition;
use crate::model::time::Instant;
use crate::model::version::{Siblings, Version};

#[derive(Debug, Default)]
pub(crate) struct Rescue {
    pass: Option<Pass>,
    /// The parts of the store that remain to be scanned, in reverse order.
    parts: Vec<Part>,
    /// The next page of the current part starts after this key.
    after: Option<Key>,
    step: Step,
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
    selection: Selection,
}

impl Pass {
    fn of(cx: &Cx, order: &RescueOrder) -> Self {
        Self {
            updates: cx.env.pending_storage.updates_issued(),
            selection: order.selection.clone(),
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
            let is_hinted = matches!(self.parts.last(), Some(Part::Hints(_)));
            if (is_hinted && order.selection.has_new_hints) || is_needed_whole(cx, order, &key, &siblings) {
                send_to_receivers(cx, order, op, &key, &siblings);
            } else if let Some(cutoff) = cutoff(&order.selection) {
                cx.apply(
                    key.clone(),
                    Update::CheckAge(cutoff),
                    UpdateWaiter::RescueCheck(op),
                );
                self.age_checks.insert(op, (key, siblings));
            } else {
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
        !send_own_writes(cx, order, op, &key, &siblings) && self.on_acknowledged(cx, op)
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
            pass.selection.first_boot.is_none() || self.parts.is_empty(),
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
            is_conditional: false,
        };
        cx.send(to, Message::Replica(write));
    }
}

/// Returns `None` if no record is sent whole because of its age.
fn cutoff(
    &Selection {
        fence, first_boot, ..
    }: &Selection,
) -> Option<Cutoff> {
    fence.or(first_boot).map(|_| Cutoff {
        fence,
        import_boot: first_boot,
    })
}

/// Sends the versions that this store has created since its disk was copied. Returns `false` if there are none.
fn send_own_writes(cx: &mut Cx, order: &RescueOrder, op: OpId, key: &Key, siblings: &Siblings) -> bool {
    let Some(first_boot) = order.selection.first_boot else {
        return false;
    };
    let boots = first_boot..=cx.env.boot.number;
    let own = new_versions(siblings, |version| {
        version.dot.actor.store == cx.env.boot.store && boots.contains(&version.dot.actor.boot)
    });
    if !own.is_empty() {
        send_to_receivers(cx, order, op, key, &own);
    }
    !own.is_empty()
}

fn is_needed_whole(cx: &Cx, order: &RescueOrder, key: &Key, siblings: &Siblings) -> bool {
    has_recent_own_write(cx, order, siblings) || may_be_last_copy(cx, order, key)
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
    match &order.selection.replacement {
        Some(others) if others.complete.contains(&partition) => false,
        Some(others) if others.is_rest_needed => true,
        _ => has_single_home(cx, order, key),
    }
}

/// Returns whether `key` is rescued because its `n_val` is 1, now or on the stale disk. If the bucket has
/// gained homes since the disk was copied, they may not have fetched its keys.
fn has_single_home(cx: &Cx, order: &RescueOrder, key: &Key) -> bool {
    order.selection.has_single_homes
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
    use crate::model::version::{Actor, Dot};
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
