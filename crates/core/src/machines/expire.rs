//! Frees the space of expired values, by replacing them with [their
//! tombstones](crate::model::version::Siblings::expired).
//!
//! Each node does this for its own records, without any messages. Reads do not depend on it, because they
//! check the expiry themselves. The tombstones are then [reaped](super::reap) like any others. The same scan
//! releases tombstones whose retention is over.

use super::reap::PAGE_BATCHES_MAX;
use crate::env::background::surcharge;
use crate::env::cx::Cx;
use crate::env::deadlines::Timer;
use crate::env::invariants::Inspection;
use crate::env::waiters::{UpdateWaiter, Waiter};
use crate::io::storage::request::StorageOp;
use crate::io::storage::{Page, StorageError};
use crate::model::flaw::Flaw;
use crate::model::record::Update;
use crate::model::time::WallTime;

/// The sweeper is always waiting for one of three things: its timer, a page, or the updates for that page.
#[derive(Debug, Default)]
pub(crate) struct Sweeper {
    updates_waiting: usize,
    /// Whether more records are due and the store works, so that the next step follows without a pause.
    has_more: bool,
}

impl Sweeper {
    pub fn schedule(cx: &mut Cx) {
        if let Some(interval) = cx.env.config.expiry_interval {
            cx.arm(cx.time() + interval, Timer::Expiry);
        }
    }

    pub fn on_timer(&self, cx: &mut Cx) {
        if !cx.storage_has_room() {
            Self::schedule(cx);
            return;
        }

        let now = cx.cluster_time().for_deletes();
        let retention = cx.env.config.tombstone_retention.unwrap_or_default();
        let stamped_by = WallTime(now.0.saturating_sub(retention.as_micros() as u64));

        let room = cx.room_for_cleanup(0);
        // Only one page is in progress at a time. To work off a backlog, a page must therefore expire more
        // records than clients write during one commit of the store.
        let batches = if self.has_more { PAGE_BATCHES_MAX } else { 1 };
        let limit = room.clamp(1, (batches * cx.env.config.reap_limits.batch_max) as usize) as u32;

        cx.storage(
            StorageOp::ScanExpired {
                now,
                stamped_by,
                limit,
            },
            Waiter::ExpiryScan,
        );
    }

    pub fn on_page(&mut self, cx: &mut Cx, result: Result<Page, StorageError>) {
        let Ok(Page { records, next }) = result else {
            Self::schedule(cx);
            return;
        };
        self.has_more = next.is_some();

        let now = if cx.has(Flaw::ExpiryTakesSiblings) {
            WallTime(u64::MAX)
        } else {
            cx.cluster_time().for_deletes()
        };
        for (key, siblings) in records {
            if cx.storage_has_room() {
                cx.cleanup_done(1 + surcharge(siblings.value_bytes()) as usize);
                let policy = cx.policy(&key);
                cx.apply(key, Update::Expire { now, policy }, UpdateWaiter::Expiry);
                self.updates_waiting += 1;
            }
        }

        if self.updates_waiting == 0 {
            Self::schedule(cx);
        }
    }

    /// An update need not be durable: after a crash, the record is due again.
    pub fn on_applied(&mut self, cx: &mut Cx, has_succeeded: bool) {
        self.updates_waiting -= 1;
        self.has_more &= has_succeeded;
        if self.updates_waiting > 0 {
            return;
        }

        if self.has_more {
            let start = cx.cleanup_start();
            cx.arm(start, Timer::Expiry);
        } else {
            Self::schedule(cx);
        }
    }

    pub fn check_invariants(&self, node: &Inspection) {
        if self.updates_waiting > 0 {
            assert!(
                node.may_await_update(|waiter| matches!(waiter, UpdateWaiter::Expiry)),
                "the sweeper waits for an update that is not running"
            );
        } else if node.env.config.expiry_interval.is_some() && !node.may_have_timer(Timer::Expiry) {
            assert!(
                node.may_await_store(|waiter| matches!(waiter, Waiter::ExpiryScan)),
                "the sweeper has neither a timer nor a storage request"
            );
        }
    }
}
