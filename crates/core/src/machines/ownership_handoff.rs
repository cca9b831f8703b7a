//! Ownership handoff: a node moves the records of keys of which it is not a home to their homes. For hinted
//! handoff, see `machines/hinted_handoff.rs`.
//!
//! A node can have such records because the ring has changed, another commit superseded a ring change, or a
//! coordinator used an old ring. The procedure is always the same:
//!
//! 1. Ask every home of the key, old or new, whether it has durably stored exactly this state.
//! 2. Send the state to those that have not.
//! 3. When all have confirmed it, delete the record, unless it has changed since.
//!
//! A deleted record is finished, so the store itself tracks the progress, even across a crash.
//!
//! New homes do not wait for handoff. They fetch the records that they need through
//! [`anti_entropy`](crate::machines::anti_entropy).

mod planted_bugs;
#[cfg(test)]
mod tests;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::time::Duration;

use crate::env::background::{Admission, LastStep, RejectionPause};
use crate::env::cx::Cx;
use crate::env::deadlines::Timer;
use crate::env::invariants::{Inspection, ends};
use crate::env::peer_requests::Requester;
use crate::env::waiters::{UpdateWaiter, Waiter};
use crate::io::boundary::event::Event;
use crate::io::message::envelope::Message;
use crate::io::message::{ReplicaError, ReplicaMessage};
use crate::io::storage::request::StorageOp;
use crate::io::storage::{Page, StorageError};
use crate::model::flaw::Flaw;
use crate::model::id::{NodeId, OpId};
use crate::model::key::Key;
use crate::model::record::Update;
use crate::model::ring::{Partition, RingVersion};
use crate::model::time::Instant;
use crate::model::version::Siblings;

#[derive(Debug, Default)]
pub(crate) struct OwnershipHandoff {
    partition_list: PartitionList,
    /// The partitions that may have records that belong to other nodes.
    unchecked: BTreeSet<Partition>,
    pass: Option<Pass>,
    timer: Option<Instant>,
    pause: RejectionPause,
    /// The number of records handed off since this node started.
    pub records_given: u64,
}

/// The progress of the request for the list of partitions that have records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum PartitionList {
    Outdated,
    Requested,
    /// The store has replied since the last ring change.
    #[default]
    Current,
}

/// The progress of the handoff of one partition.
#[derive(Debug)]
struct Pass {
    partition: Partition,
    ring: RingVersion,
    records: BTreeMap<Key, RecordTransfer>,
    /// The confirmation requests and writes that the homes have not answered.
    requests: BTreeMap<OpId, (Key, NodeId)>,
    deletions_in_flight: usize,
    /// Whether some record could not be moved, so that the partition needs another pass.
    is_incomplete: bool,
    /// The key after which the next page starts. `None` if the current page is the last.
    next: Option<Key>,
    /// The size of the next page, while it waits for the background budget.
    throttled: Option<u32>,
    last_step: Option<LastStep>,
}

#[derive(Debug)]
struct RecordTransfer {
    siblings: Siblings,
    unconfirmed: BTreeSet<NodeId>,
}

impl Pass {
    fn request_confirmations(&mut self, cx: &mut Cx, homes: &[NodeId], key: Key, siblings: Siblings) {
        let digest = siblings.digest();
        for &home in homes {
            if cx.env.is_unavailable(home) {
                continue;
            }
            let op = cx.next_request(Requester::Handoff);
            self.requests.insert(op, (key.clone(), home));
            let confirm = ReplicaMessage::Confirm {
                op,
                key: key.clone(),
                digest,
            };
            cx.send(home, Message::Replica(confirm));
        }

        // Unavailable homes are not asked, but the record must stay until they have confirmed it too.
        let transfer = RecordTransfer {
            siblings,
            unconfirmed: homes.iter().copied().collect(),
        };
        self.records.insert(key, transfer);
    }
}

impl OwnershipHandoff {
    /// Schedules a check of all partitions. After a start or a ring change, any record may belong to other
    /// nodes.
    pub fn check_all(&mut self, cx: &mut Cx) {
        self.partition_list = PartitionList::Outdated;
        self.schedule_pass(cx);
    }

    /// Handles the list of partitions that have records. If the store failed, all partitions are checked.
    pub fn on_occupied(&mut self, cx: &mut Cx, result: Result<Vec<Partition>, StorageError>) {
        let me = cx.me();
        let n = cx.n();
        let ring = &cx.env.cluster.ring;
        let occupied = result.unwrap_or_else(|_| (0..ring.partitions()).map(Partition).collect());
        self.unchecked.extend(
            occupied
                .into_iter()
                .filter(|partition| !ring.is_home_of(me, *partition, n)),
        );

        if self.partition_list == PartitionList::Requested {
            self.partition_list = PartitionList::Current;
        }
        self.schedule_pass(cx);
    }

    /// Schedules a check of `partition`, because this node has a record there without being one of its homes.
    pub fn schedule_check(&mut self, cx: &mut Cx, partition: Partition) {
        cx.env.may_lack_hints = true;
        self.unchecked.insert(partition);
        self.schedule_pass(cx);
    }

    pub fn is_idle(&self) -> bool {
        self.open() == 0
    }

    /// Returns the state of `key` that the current pass has read, and may still send.
    pub fn state_of(&self, key: &Key) -> Option<&Siblings> {
        Some(&self.pass.as_ref()?.records.get(key)?.siblings)
    }

    /// Returns the number of partitions that must be checked. An outdated list of partitions counts as one.
    pub fn open(&self) -> usize {
        self.unchecked.len()
            + usize::from(self.pass.is_some())
            + usize::from(self.partition_list != PartitionList::Current)
    }

    /// Starts the next pass, or continues a throttled one. If a pass is still waiting for replies, it has
    /// timed out and is repeated.
    pub fn on_timer(&mut self, cx: &mut Cx) {
        self.timer = None;
        if cx.env.cluster.is_gone(cx.me()) {
            // The other nodes ignore a former member, because its records may predate deletes that have since
            // been reaped. It still has records if it was removed as dead, or started on a stale disk.
            cx.env.peer_requests.end_all(Requester::Handoff);
            *self = Self {
                records_given: self.records_given,
                ..Self::default()
            };
            return;
        }

        if let Some(pass) = &mut self.pass
            && let Some(limit) = pass.throttled.take()
        {
            let after = pass.next.take();
            self.scan(cx, after, limit);
            return;
        }
        if let Some(pass) = self.abandon_pass(cx) {
            self.unchecked.insert(pass.partition);
            self.schedule_pass(cx);
            return;
        }

        if !cx.storage_has_room() {
            self.schedule_pass(cx);
            return;
        }
        if self.partition_list == PartitionList::Outdated {
            self.partition_list = PartitionList::Requested;
            self.unchecked.extend(Self::foreign_partitions_in_update(cx));
            cx.storage(StorageOp::Occupied, Waiter::HandoffSurvey);
            self.schedule_pass(cx);
            return;
        }

        if let Some(partition) = self.unchecked.pop_first() {
            self.start_pass(cx, partition);
        }
    }

    fn start_pass(&mut self, cx: &mut Cx, partition: Partition) {
        self.pass = Some(Pass {
            partition,
            ring: cx.env.cluster.ring.version(),
            records: BTreeMap::new(),
            requests: BTreeMap::new(),
            deletions_in_flight: 0,
            is_incomplete: false,
            next: None,
            throttled: None,
            last_step: None,
        });
        self.request_page(cx, None);
    }

    fn abandon_pass(&mut self, cx: &mut Cx) -> Option<Pass> {
        let pass = self.pass.take()?;
        for &op in pass.requests.keys() {
            cx.env.peer_requests.end(op);
        }
        Some(pass)
    }

    /// Returns the partitions of other nodes for which the store has pending updates. It may answer a scan
    /// before it applies them, and so overlook a new record.
    fn foreign_partitions_in_update(cx: &Cx) -> BTreeSet<Partition> {
        let me = cx.me();
        let n = cx.n();
        let ring = &cx.env.cluster.ring;
        let partitions = cx
            .env
            .pending_storage
            .keys_waiting()
            .map(|key| ring.partition(key.token()));
        partitions
            .filter(|partition| !ring.is_home_of(me, *partition, n))
            .collect()
    }

    fn request_page(&mut self, cx: &mut Cx, after: Option<Key>) {
        let Some(pass) = &mut self.pass else { return };
        let most = cx.step_records_max(cx.env.config.handoff_batch_max, pass.last_step);
        let Admission { records: limit, at } =
            cx.background_step(most, cx.longest_distance(), &mut pass.last_step);
        let at = at.max(self.pause.until);
        if at <= cx.time() {
            self.scan(cx, after, limit);
        } else {
            pass.throttled = Some(limit);
            pass.next = after;
            cx.rearm(&mut self.timer, at, Timer::Handoff);
        }
    }

    fn scan(&mut self, cx: &mut Cx, after: Option<Key>, limit: u32) {
        let Some(pass) = &mut self.pass else { return };
        let partition = pass.partition;
        pass.is_incomplete |= Self::foreign_partitions_in_update(cx).contains(&partition);

        cx.storage(
            StorageOp::ScanPartition {
                partition,
                after,
                limit,
            },
            Waiter::HandoffScan { partition },
        );
        self.rearm_after(cx, cx.env.config.request_timeout);
    }

    /// Asks every home about each record of the page. These records have no hints.
    pub fn on_page(&mut self, cx: &mut Cx, partition: Partition, result: Result<Page, StorageError>) {
        let Some(pass) = self.pass.as_mut().filter(|pass| pass.partition == partition) else {
            return;
        };
        let page = match result {
            Ok(page) if pass.ring == cx.env.cluster.ring.version() => page,
            _ => {
                self.abandon_pass(cx);
                self.schedule_check(cx, partition);
                return;
            }
        };
        pass.next = page.next;

        let homes = cx.env.cluster.ring.partition_placement(partition, cx.n()).homes();
        if homes.contains(&cx.me()) {
            // A ring change can make this true of most partitions in the list, so the next follows without a pause.
            pass.next = None;
            self.finish_page_if_done(cx);
            return;
        }

        for (key, siblings) in page.records {
            pass.request_confirmations(cx, &homes, key, siblings);
        }

        if cx.has(Flaw::HandoffToSelf) {
            self.drop_unconfirmed_records(cx);
        }
        self.finish_page_if_done(cx);
    }

    pub fn on_in_transit(&mut self, cx: &mut Cx) {
        if self.pass.as_ref().is_some_and(|pass| pass.throttled.is_none()) {
            self.rearm_after(cx, cx.env.config.request_timeout);
        }
    }

    /// Handles a home's reply to a confirmation request or a write.
    pub fn on_write_reply(&mut self, cx: &mut Cx, from: NodeId, op: OpId, result: Result<(), ReplicaError>) {
        let Some(pass) = &mut self.pass else { return };
        let Some((key, home)) = pass.requests.remove(&op) else {
            return;
        };
        let Some(transfer) = pass.records.get_mut(&key) else {
            return;
        };

        if home != from {
            self.finish_page_if_done(cx);
            return;
        }

        match result {
            Ok(()) => {
                transfer.unconfirmed.remove(&home);
                if transfer.unconfirmed.is_empty() {
                    self.drop_record(cx, &key);
                }
            }
            Err(ReplicaError::Differs) => {
                let op = cx.next_request(Requester::Handoff);
                let siblings = transfer.siblings.clone();
                cx.background_bytes(siblings.value_bytes());
                pass.requests.insert(op, (key.clone(), home));
                cx.send_repair(home, op, key, siblings);
            }
            Err(error) => {
                if let ReplicaError::Storage(_) = error {
                    self.pause.extend(cx.time(), transfer.siblings.value_bytes());
                }
                pass.is_incomplete = true;
            }
        }
        self.finish_page_if_done(cx);
    }

    /// Deletes a record whose state all homes have durably stored. If the ring has changed since they were
    /// asked, the key may have different homes, and the record stays.
    fn drop_record(&mut self, cx: &mut Cx, key: &Key) {
        let Some(pass) = &mut self.pass else { return };
        let Some(transfer) = pass.records.remove(key) else {
            return;
        };
        if pass.ring != cx.env.cluster.ring.version() {
            pass.is_incomplete = true;
            return;
        }

        assert!(
            transfer.unconfirmed.is_empty(),
            "handoff deletes a record that a home has not confirmed"
        );
        pass.deletions_in_flight += 1;
        let update = Update::Drop {
            held: transfer.siblings.digest(),
        };
        cx.apply(key.clone(), update, UpdateWaiter::HandoffDrop);
    }

    /// Records that the store has durably deleted the record.
    pub fn on_dropped(&mut self, cx: &mut Cx, key: Key) {
        self.records_given += 1;
        cx.event(Event::HandedOver { key });
        self.finish_deletion(cx, true);
    }

    /// Schedules another check of a record that the store did not delete, because it has changed or has
    /// hints.
    pub fn on_kept(&mut self, cx: &mut Cx, key: &Key) {
        let partition = cx.env.cluster.ring.partition(key.token());
        self.finish_deletion(cx, false);
        self.schedule_check(cx, partition);
    }

    /// Counts a finished deletion. `is_gone` is `false` if the record may still exist.
    pub fn finish_deletion(&mut self, cx: &mut Cx, is_gone: bool) {
        let Some(pass) = &mut self.pass else { return };
        pass.is_incomplete |= !is_gone;
        // The deletion may belong to an abandoned pass. It must not end the current one while that is waiting
        // for its next page.
        if pass.deletions_in_flight > 0 {
            pass.deletions_in_flight -= 1;
            self.finish_page_if_done(cx);
        }
    }

    fn finish_page_if_done(&mut self, cx: &mut Cx) {
        let Some(pass) = &mut self.pass else { return };
        if !pass.requests.is_empty() || pass.deletions_in_flight > 0 {
            return;
        }

        // The remaining records wait for a home that is not available.
        pass.is_incomplete |= !pass.records.is_empty();
        pass.records.clear();
        if let Some(after) = pass.next.take() {
            self.request_page(cx, Some(after));
            return;
        }

        let partition = pass.partition;
        let is_incomplete = pass.is_incomplete;
        self.pass = None;
        if is_incomplete {
            self.unchecked.insert(partition);
            self.rearm_after(cx, cx.env.config.handoff_interval);
        } else if self.needs_pass() {
            // There is no pause, because most passes need only one scan.
            cx.rearm(&mut self.timer, cx.time(), Timer::Handoff);
        }
    }

    fn schedule_pass(&mut self, cx: &mut Cx) {
        if self.timer.is_none() && self.needs_pass() {
            self.rearm_after(cx, cx.env.config.handoff_interval);
        }
    }

    fn needs_pass(&self) -> bool {
        self.partition_list == PartitionList::Outdated || !self.unchecked.is_empty()
    }

    fn rearm_after(&mut self, cx: &mut Cx, delay: Duration) {
        cx.rearm(&mut self.timer, cx.time() + delay, Timer::Handoff);
    }

    pub fn awaits_reply(&self, op: OpId) -> bool {
        self.pass
            .as_ref()
            .is_some_and(|pass| pass.requests.contains_key(&op))
    }

    pub fn check_invariants(&self, node: &Inspection) {
        if self.pass.is_some() || self.needs_pass() {
            assert!(
                node.has_timer(self.timer, Timer::Handoff),
                "handoff has work but no timer"
            );
        }
        if self.partition_list == PartitionList::Requested {
            assert!(
                node.may_await_store(|waiter| matches!(waiter, Waiter::HandoffSurvey)),
                "handoff waits for a list of partitions that is not requested"
            );
        }

        let Some(pass) = &self.pass else { return };
        for transfer in ends(pass.records.values()) {
            assert!(
                !transfer.unconfirmed.is_empty(),
                "handoff keeps a record that all homes have confirmed"
            );
            assert!(
                !transfer.unconfirmed.contains(&node.env.config.node),
                "a home hands off its own record"
            );
        }
    }
}
