//! The second half of hinted handoff: delivers each stored hint to the home that missed the write (section
//! 4.6 of the Dynamo paper).
//!
//! The hints themselves are durable, as part of the store's records. This module only tracks their delivery.
//! Each home has at most one *pass* at a time, which repeats these steps:
//!
//! 1. Read a page of the keys that have a hint for the home.
//! 2. Send the home the state of each key.
//! 3. Delete each hint that the home has acknowledged.
//!
//! Step 3 succeeds only if the record still has the acknowledged state. If the record has changed, but the
//! hint has not been stored again since step 1, a second, unconditional deletion follows.
//!
//! Another pass follows if the home did not reply or returned an error, or if it missed more writes in the
//! meantime. After a restart, every home with hints gets a pass.
//!
//! If a node is no longer a home of a key, its hint is redirected to the current homes. If it has left the
//! cluster but has not been replaced yet, the hint waits for that ring change. This node may have one of the
//! W copies of an acknowledged write, and must not delete it while the key has too few homes.
//!
//! No client waits for hint delivery, so the [background budget](crate::env::background) limits the size and pace
//! of the pages.

#[cfg(test)]
mod tests;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use crate::env::background::{Admission, LastStep, RejectionPause};
use crate::env::cx::Cx;
use crate::env::deadlines::Timer;
use crate::env::invariants::{Inspection, ends};
use crate::env::peer_requests::Requester;
use crate::env::waiters::{UpdateWaiter, Waiter};
use crate::io::boundary::event::Event;
use crate::io::message::ReplicaError;
use crate::io::storage::request::StorageOp;
use crate::io::storage::{HINT_PAGE_BYTES_MAX, StorageError, Ticket};
use crate::model::flaw::Flaw;
use crate::model::id::{NodeId, OpId};
use crate::model::key::Key;
use crate::model::record::{Change, LastHintAction, Update};
use crate::model::time::Instant;
use crate::model::version::{Digest, Siblings};

/// The minimum rate at which a home is expected to receive a page, in bytes per second. Slower links need
/// several attempts.
const PAGE_BYTES_PER_SECOND: u64 = 256 << 10;

/// Returns how long a slow link may take for values of this size, in whole tenths of a second.
pub(crate) fn transfer_time(bytes: u64) -> Duration {
    Duration::from_millis(100 * (10 * bytes / PAGE_BYTES_PER_SECOND))
}

#[derive(Debug, Default)]
pub(crate) struct HintDelivery {
    homes: BTreeMap<NodeId, HomeDelivery>,
}

#[derive(Debug)]
struct HomeDelivery {
    home: NodeId,
    /// Whether there may be hints that the current pass does not see, so that another must follow.
    needs_pass: bool,
    /// Since when there have been hints without interruption.
    waiting_since: Instant,
    timer: Option<Instant>,
    pause: RejectionPause,
    pass: Pass,
    last_step: Option<LastStep>,
}

#[derive(Debug)]
enum Pass {
    /// The home has no hints, or its next pass waits for the timer.
    Idle,
    /// The next page, which starts after the key `after`, is waiting for the background budget.
    Throttled { after: Option<Key>, limit: u32 },
    /// The store is reading a page of at most `limit` keys. `is_first` marks the first page of a pass.
    Scanning { limit: u32, is_first: bool },
    /// The page has been sent. The home has to acknowledge its keys, and the store has to update their hints.
    Delivering(Page),
}

#[derive(Debug)]
struct Page {
    sent_at: Instant,
    expires_at: Instant,
    unacknowledged: BTreeMap<OpId, SentHint>,
    /// The number of hints that the store is deleting or redirecting.
    updates_in_flight: usize,
    /// The key after which the next page starts. `None` if this is the last page.
    next: Option<Key>,
}

#[derive(Debug)]
struct SentHint {
    key: Key,
    digest: Digest,
    bytes: u64,
}

impl HintDelivery {
    /// Schedules a pass for every home that had hints in the store when this node started.
    pub fn start(&mut self, cx: &mut Cx) {
        if !cx.has(Flaw::FallbackAsleepAfterRestart) {
            self.schedule_all(cx);
        }
        for delivery in self.homes.values_mut() {
            delivery.waiting_since = cx.time();
        }
    }

    /// Schedules a pass for every home with hints, because keys may have new homes, or hints may have been
    /// lost with their records.
    pub fn schedule_all(&mut self, cx: &mut Cx) {
        for (home, _) in cx.env.hint_totals.totals() {
            self.delivery_to(home).schedule_pass(cx);
        }
    }

    /// Counts a hint for `home` that has become durable. From now on this node will deliver it, even after a
    /// restart.
    pub fn on_stored(&mut self, cx: &mut Cx, home: NodeId, key: Key, bytes: u64) {
        cx.event(Event::HintStored { home, key });
        self.count_hint(cx, home, bytes);
    }

    fn count_hint(&mut self, cx: &mut Cx, home: NodeId, bytes: u64) {
        let delivery = self.delivery_to(home);
        if !cx.env.hint_totals.has_hints(home) {
            delivery.waiting_since = cx.time();
        }
        cx.env.hint_totals.add(home, bytes);
        delivery.schedule_pass(cx);
    }

    /// Returns the homes with hints, each with the time since which it has had some.
    pub fn waiting_since(&self, cx: &Cx) -> impl Iterator<Item = (NodeId, Instant)> {
        cx.env
            .hint_totals
            .homes()
            .filter_map(|home| Some((*home, self.homes.get(home)?.waiting_since)))
    }

    fn delivery_to(&mut self, home: NodeId) -> &mut HomeDelivery {
        let idle = HomeDelivery {
            home,
            needs_pass: false,
            waiting_since: Instant::default(),
            timer: None,
            pause: RejectionPause::default(),
            pass: Pass::Idle,
            last_step: None,
        };
        self.homes.entry(home).or_insert(idle)
    }

    pub fn is_idle(&self) -> bool {
        self.homes.values().all(HomeDelivery::is_idle)
    }

    /// Starts or resumes a pass for `home`, or abandons one that has timed out.
    pub fn on_timer(&mut self, cx: &mut Cx, home: NodeId) {
        let Some(delivery) = self.homes.get_mut(&home) else {
            return;
        };
        delivery.timer = None;

        let is_suspected = cx.env.liveness.is_suspected(home);
        match &mut delivery.pass {
            Pass::Scanning { .. } => {}
            Pass::Throttled { .. } if is_suspected => delivery.abandon_pass(cx),
            Pass::Throttled { after, limit } => {
                let after = after.take();
                let limit = *limit;
                delivery.scan(cx, after, limit);
            }
            Pass::Delivering(page) => {
                if page.unacknowledged.is_empty() {
                    // Only the local store is late, which must not make the home a suspect.
                    delivery.abandon_pass(cx);
                } else if cx.time() < page.expires_at && !is_suspected {
                    let at = page.expires_at.min(cx.time() + cx.env.config.request_timeout);
                    cx.rearm(&mut delivery.timer, at, Timer::Hints(home));
                } else {
                    cx.record_missed_reply(home, page.sent_at);
                    cx.env.peer_requests.end_all(Requester::Hints(home));
                    delivery.abandon_pass(cx);
                }
            }
            Pass::Idle => delivery.start_or_postpone_pass(cx),
        }
    }

    /// Extends the deadline of the page for `home`, because the link reports that it is still transferring.
    pub fn on_in_transit(&mut self, cx: &Cx, home: NodeId) {
        if let Pass::Delivering(page) = &mut self.delivery_to(home).pass {
            page.expires_at = page.expires_at.max(cx.time() + cx.env.config.request_timeout);
        }
    }

    /// Sends a page of hinted states to `home`, and redirects the hints for keys of which it is no longer a
    /// home.
    pub fn on_scanned(
        &mut self,
        cx: &mut Cx,
        home: NodeId,
        result: Result<Vec<(Key, Siblings)>, StorageError>,
    ) {
        let delivery = self.delivery_to(home);
        let Pass::Scanning { limit, is_first } = delivery.pass else {
            return;
        };
        let hints = match result {
            // The home may have left since the pass started.
            Ok(hints) if !cx.env.cluster.awaits_replacement(home) => hints,
            _ => {
                delivery.abandon_pass(cx);
                return;
            }
        };

        if hints.is_empty() && is_first && !delivery.needs_pass {
            // The store has no hints for `home`. The total can still be above zero if hints were lost with
            // their records. Reset it, because a node cannot leave the cluster while it counts hints.
            cx.env.hint_totals.reset(home);
        }

        let page = Self::send_page(cx, home, hints, limit);
        delivery.set_pass(cx, Pass::Delivering(page));
        delivery.finish_page_if_done(cx);
    }

    /// Sends as many `hints` as fit into a page. `limit` is the number that the scan asked for.
    fn send_page(cx: &mut Cx, home: NodeId, mut hints: Vec<(Key, Siblings)>, limit: u32) -> Page {
        let page_len = count_fitting(&hints, cx.env.config.step_bytes_max);
        let hit_key_limit = hints.len() >= limit as usize;
        let was_truncated = page_len < hints.len();
        hints.truncate(page_len);
        let bytes: u64 = hints.iter().map(|(_, siblings)| siblings.value_bytes()).sum();
        cx.background_bytes(bytes);

        // The store ends a page early if its values are large, so a short page need not be the last.
        let hit_byte_limit = bytes >= HINT_PAGE_BYTES_MAX;
        let has_more = hit_key_limit || was_truncated || hit_byte_limit;
        let next = if has_more {
            hints.last().map(|(key, _)| key.clone())
        } else {
            None
        };
        let mut page = Page {
            sent_at: cx.time(),
            // The deadline is long, so that a slow home can acknowledge the page. No client waits for it.
            expires_at: cx.time() + cx.env.config.request_timeout + transfer_time(bytes),
            unacknowledged: BTreeMap::new(),
            updates_in_flight: 0,
            next,
        };

        for (key, siblings) in hints {
            Self::send_or_redirect(cx, &mut page, home, key, siblings);
        }
        page
    }

    fn send_or_redirect(cx: &mut Cx, page: &mut Page, home: NodeId, key: Key, siblings: Siblings) {
        if let Some(to) = Self::new_homes(cx, home, &key) {
            page.updates_in_flight += 1;
            if cx.has(Flaw::HintsBoundToNode) {
                Self::request_deletion(cx, home, key, siblings.digest(), LastHintAction::DropRecord);
            } else {
                cx.apply(
                    key,
                    Update::Redirect { home, to },
                    UpdateWaiter::HintRedirect { home },
                );
            }
            return;
        }

        let op = cx.next_request(Requester::Hints(home));
        let sent = SentHint {
            key: key.clone(),
            digest: siblings.digest(),
            bytes: siblings.value_bytes(),
        };
        page.unacknowledged.insert(op, sent);
        cx.send_repair(home, op, key, siblings);
    }

    /// Returns the other nodes that must get the hint instead of `home`, or `None` if it is still a home of
    /// `key`. They include homes that are gone but have not been replaced yet, so that this node keeps its
    /// copy for their successors.
    fn new_homes(cx: &Cx, home: NodeId, key: &Key) -> Option<Vec<NodeId>> {
        let cluster = &cx.env.cluster;
        let homes = cx.placement(key, cx.n()).homes();
        // Earlier releases can leave a node with a hint for itself.
        if homes.contains(&home) && !cluster.is_gone(home) && home != cx.me() {
            return None;
        }

        let needs_hint = |node: NodeId| !cluster.is_gone(node) || cluster.awaits_replacement(node);
        Some(
            homes
                .into_iter()
                .filter(|node| *node != cx.me() && needs_hint(*node))
                .collect(),
        )
    }

    /// Records that the store has durably replaced the hint for `home` with hints for the new homes of `key`.
    /// `homes_added` lists the new homes that did not have a hint for `key` before.
    pub fn on_redirected(
        &mut self,
        cx: &mut Cx,
        home: NodeId,
        homes_added: Vec<NodeId>,
        key: Key,
        bytes: u64,
    ) {
        cx.env.hint_totals.remove(home, bytes);
        cx.event(Event::HintRedirected { home, key });
        for new_home in homes_added {
            self.count_hint(cx, new_home, bytes);
        }
        self.delivery_to(home).finish_update(cx);
    }

    /// Deletes the hint if `home` has stored the state, and otherwise schedules another pass.
    pub fn on_write_reply(&mut self, cx: &mut Cx, home: NodeId, op: OpId, result: Result<(), ReplicaError>) {
        let delivery = self.delivery_to(home);
        let Pass::Delivering(page) = &mut delivery.pass else {
            return;
        };
        let Some(SentHint { key, digest, bytes }) = page.unacknowledged.remove(&op) else {
            return;
        };

        if result.is_ok() {
            page.updates_in_flight += 1;
            // If other homes may lack writes in this record, keep it. Ownership handoff checks all homes
            // before it deletes a record.
            let is_needed = cx.is_home(&key) || cx.env.may_lack_hints;
            let after_last_hint = if is_needed {
                LastHintAction::KeepRecord
            } else {
                LastHintAction::DropRecord
            };
            Self::request_deletion(cx, home, key, digest, after_last_hint);
        } else {
            if let Err(ReplicaError::Storage(_)) = result {
                delivery.pause.extend(cx.time(), bytes);
            }
            delivery.schedule_pass(cx);
            delivery.finish_page_if_done(cx);
        }
    }

    /// Asks the store to delete the hint for `home`, which has durably stored the state `delivered`.
    fn request_deletion(
        cx: &mut Cx,
        home: NodeId,
        key: Key,
        delivered: Digest,
        after_last_hint: LastHintAction,
    ) {
        let update = Update::DeleteHint {
            home,
            delivered,
            settled: after_last_hint,
        };
        cx.apply(key, update, UpdateWaiter::HintDelete { home, delivered });
    }

    /// Handles the result of [`request_deletion`](Self::request_deletion). The store deletes the hint only if
    /// the record still has the state that `home` acknowledged.
    pub fn on_delete_result(
        &mut self,
        cx: &mut Cx,
        home: NodeId,
        key: Key,
        delivered: Digest,
        ticket: Ticket,
        change: Option<&Change>,
    ) {
        match change {
            Some(change) if change.siblings.digest() == delivered => {
                cx.env.hint_totals.remove(home, change.siblings.value_bytes());
                cx.event(Event::HintDelivered { home, key });
            }
            // The record has changed, but its hint has not been stored again since the scan. So the home has
            // every write that the hint stood for, and later ones reach it directly or get their own hint.
            Some(_) if cx.env.renewed_hints.is_unchanged(home, &key, ticket) => {
                Self::request_unconditional_deletion(cx, home, key);
                return;
            }
            // The hint stands for newer writes, or is gone: deleted by an abandoned pass, or lost with its
            // record. The next pass corrects the total if necessary.
            _ => self.delivery_to(home).schedule_pass(cx),
        }
        self.delivery_to(home).finish_update(cx);
    }

    /// Asks the store to delete the hint for `home`, whatever the state of the record.
    fn request_unconditional_deletion(cx: &mut Cx, home: NodeId, key: Key) {
        // The record stays, possibly without any hint, even if this node is not its home. While this
        // node-wide flag is set, `on_write_reply` drops no records, and leaves that to ownership handoff.
        cx.env.may_lack_hints |= !cx.is_home(&key);
        // A redirect to no node only deletes the hint.
        let update = Update::Redirect { home, to: Vec::new() };
        cx.apply(key, update, UpdateWaiter::HintRelease { home });
    }

    /// Records that an [unconditional deletion](Self::request_unconditional_deletion) has become durable.
    pub fn on_unconditional_deletion(&mut self, cx: &mut Cx, home: NodeId, key: Key, bytes: u64) {
        cx.env.hint_totals.remove(home, bytes);
        cx.event(Event::HintDelivered { home, key });
        self.delivery_to(home).finish_update(cx);
    }

    pub fn on_update_failed(&mut self, cx: &mut Cx, home: NodeId) {
        self.delivery_to(home).schedule_pass(cx);
        self.delivery_to(home).finish_update(cx);
    }

    pub fn awaits_reply(&self, home: NodeId, op: OpId) -> bool {
        let pass = self.homes.get(&home).map(|delivery| &delivery.pass);
        matches!(pass, Some(Pass::Delivering(page)) if page.unacknowledged.contains_key(&op))
    }

    pub fn check_invariants(&self, node: &Inspection) {
        for (&home, delivery) in ends(&self.homes) {
            if let Pass::Scanning { .. } = delivery.pass {
                assert!(
                    node.may_await_store(|waiter| *waiter == Waiter::HintScan { home }),
                    "hint delivery waits for a scan that is not running"
                );
            } else if !delivery.is_idle() {
                assert!(
                    node.has_timer(delivery.timer, Timer::Hints(home)),
                    "hint delivery has work but no timer"
                );
            }
            if let Pass::Delivering(page) = &delivery.pass {
                assert!(
                    page.unacknowledged.len() + page.updates_in_flight > 0,
                    "a finished page of hints is still open"
                );
            }
        }

        if !node.has(Flaw::FallbackAsleepAfterRestart) {
            for home in ends(node.env.hint_totals.homes()) {
                assert!(
                    self.homes.get(home).is_some_and(|delivery| !delivery.is_idle()),
                    "a home has hints but no delivery"
                );
            }
        }
    }
}

impl HomeDelivery {
    /// Call this when a new hint has been stored, or an earlier pass may have left one.
    fn schedule_pass(&mut self, cx: &mut Cx) {
        self.needs_pass = true;
        if matches!(self.pass, Pass::Idle) && self.timer.is_none() {
            cx.rearm(
                &mut self.timer,
                cx.time() + cx.env.config.hint_interval,
                Timer::Hints(self.home),
            );
        }
    }

    fn start_or_postpone_pass(&mut self, cx: &mut Cx) {
        // The members ignore a former member.
        let is_ignored = cx.env.cluster.is_gone(cx.me());
        let is_home_away =
            cx.env.liveness.is_suspected(self.home) || cx.env.cluster.awaits_replacement(self.home);
        if is_ignored || is_home_away || !cx.storage_has_room() {
            self.schedule_pass(cx);
            return;
        }

        self.needs_pass = false;
        self.last_step = None;
        self.request_page(cx, None);
    }

    fn abandon_pass(&mut self, cx: &mut Cx) {
        self.set_pass(cx, Pass::Idle);
        self.schedule_pass(cx);
    }

    fn request_page(&mut self, cx: &mut Cx, after: Option<Key>) {
        let Admission { records: limit, at } = cx.background_step(
            cx.step_records_max(cx.env.config.hint_batch_max, self.last_step),
            cx.distance_to(self.home),
            &mut self.last_step,
        );
        let at = at.max(self.pause.until);
        if at <= cx.time() {
            self.scan(cx, after, limit);
        } else {
            self.pass = Pass::Throttled { after, limit };
            cx.rearm(&mut self.timer, at, Timer::Hints(self.home));
        }
    }

    fn scan(&mut self, cx: &mut Cx, after: Option<Key>, limit: u32) {
        let is_first = after.is_none();
        self.set_pass(cx, Pass::Scanning { limit, is_first });

        let home = self.home;
        cx.env.renewed_hints.on_scan(home, &cx.env.pending_storage);
        cx.storage(
            StorageOp::ScanHints { home, after, limit },
            Waiter::HintScan { home },
        );
    }

    fn finish_update(&mut self, cx: &mut Cx) {
        if let Pass::Delivering(page) = &mut self.pass {
            // The update may belong to an abandoned pass, in which case this page never counted it.
            page.updates_in_flight = page.updates_in_flight.saturating_sub(1);
        }
        self.finish_page_if_done(cx);
    }

    fn finish_page_if_done(&mut self, cx: &mut Cx) {
        let Pass::Delivering(page) = &mut self.pass else {
            return;
        };
        if !page.unacknowledged.is_empty() || page.updates_in_flight > 0 {
            return;
        }

        if let Some(after) = page.next.take() {
            self.request_page(cx, Some(after));
            return;
        }

        self.set_pass(cx, Pass::Idle);
        // If the total is not zero, hints are still stored or were lost. Another pass finds out which.
        if self.needs_pass || cx.env.hint_totals.has_hints(self.home) {
            self.schedule_pass(cx);
        }
    }

    /// Enters the state `pass` and cancels the timer, which it arms again only for `Delivering`.
    /// [`Self::request_page`] enters `Throttled` directly, and sets the timer itself.
    fn set_pass(&mut self, cx: &mut Cx, pass: Pass) {
        if let Some(at) = self.timer.take() {
            cx.disarm(at, Timer::Hints(self.home));
        }
        if let Pass::Idle = pass {
            cx.env.renewed_hints.on_pass_ended(self.home);
        }
        if let Pass::Delivering(_) = pass {
            // This is only the first check. `on_timer` can keep waiting until the page's `expires_at`.
            cx.rearm(
                &mut self.timer,
                cx.time() + cx.env.config.request_timeout,
                Timer::Hints(self.home),
            );
        }
        self.pass = pass;
    }

    fn is_idle(&self) -> bool {
        !self.needs_pass && matches!(self.pass, Pass::Idle)
    }
}

/// Returns how many of the first `hints` fit into one page, which is sent in one burst. A page is full once
/// its values reach `bytes_max`.
fn count_fitting(hints: &[(Key, Siblings)], bytes_max: u64) -> usize {
    let mut bytes = 0;
    for (index, (_, siblings)) in hints.iter().enumerate() {
        if bytes >= bytes_max {
            return index;
        }
        bytes += siblings.value_bytes().max(1);
    }
    hints.len()
}
