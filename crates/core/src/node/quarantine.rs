//! Quarantines a stale disk, once the other members no longer need it and have the writes that were made on
//! it. The *rescue* sends them those writes, and the driver then restarts the node on an empty disk. A disk
//! is *stale* if it is behind what peers remember of it, like a restored snapshot.

use alloc::vec::Vec;

use super::Machines;
use crate::env::cx::Cx;
use crate::env::startup::Verdict;
use crate::io::boundary::output::Output;
use crate::io::storage::{Page, StorageError};
use crate::machines::rescue::Age;
use crate::model::id::OpId;
use crate::model::key::Key;
use crate::model::version::Siblings;

impl Machines {
    /// The next round of gossip takes the other steps that this allows.
    pub(super) fn force_start(&mut self, cx: &mut Cx) {
        cx.startup.force(cx.env, cx.now.monotonic);
        self.gossip.serve_if_cleared(cx, None);
        self.quarantine_when_safe(cx);
    }

    /// Call this after each answer from a peer, and after each step of the rescue.
    pub(super) fn quarantine_when_safe(&mut self, cx: &mut Cx) {
        cx.startup.note_if_data_is_needed(cx.env, cx.now.monotonic);
        if cx.startup.verdict_on_stale_disk(cx.env, cx.time()) != Verdict::Quarantine {
            return;
        }

        if let Some(order) = cx.startup.rescue_order(cx.env, cx.now) {
            // A put that has responded may still store a hint.
            let is_writing = cx.env.pending_storage.busy_since().is_some() || self.puts.has_responded_puts();
            if is_writing {
                return;
            }
            let is_complete = self.rescue.advance(cx, &order);
            if !is_complete {
                return;
            }
            self.rescue.assert_complete(cx);
        }

        cx.startup
            .assert_justified(cx.env, cx.time(), Verdict::Quarantine);
        let seen = cx.startup.stop();
        cx.out.push(Output::StartOver {
            seen,
            number: cx.env.boot.number,
        });
    }

    pub(super) fn on_rescue_page(&mut self, cx: &mut Cx, result: Result<Page, StorageError>) {
        let order = cx.startup.rescue_order(cx.env, cx.now);
        if self.rescue.on_page(cx, order.as_ref(), result) {
            self.quarantine_when_safe(cx);
        }
    }

    pub(super) fn on_rescue_hints(
        &mut self,
        cx: &mut Cx,
        result: Result<Vec<(Key, Siblings)>, StorageError>,
    ) {
        let page = result.map(|records| Page {
            next: records.last().map(|(key, _)| key.clone()),
            records,
        });
        self.on_rescue_page(cx, page);
    }

    pub(super) fn on_rescue_check(&mut self, cx: &mut Cx, op: OpId, age: Age) {
        if let Some(order) = cx.startup.rescue_order(cx.env, cx.now)
            && self.rescue.on_age_checked(cx, &order, op, age)
        {
            self.quarantine_when_safe(cx);
        }
    }

    pub(super) fn on_write_rescued(&mut self, cx: &mut Cx, op: OpId) {
        if self.rescue.on_acknowledged(cx, op) {
            self.quarantine_when_safe(cx);
        }
    }
}
