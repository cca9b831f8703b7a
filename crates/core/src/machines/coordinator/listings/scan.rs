//! The replica's side of a listing: reads one page from the local store.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::env::cx::Cx;
use crate::env::waiters::{LocalScan, Waiter};
use crate::io::message::envelope::Message;
use crate::io::storage::request::StorageOp;
use crate::model::flaw::Flaw;
use crate::model::id::{NodeId, OpId};
use crate::model::listing::{EntryPage, ListingMessage, OneValueBuckets, Refusal, Scan};
use crate::model::ring::Partition;

impl LocalScan {
    /// Starts a scan for the coordinator `from`. `is_serving` is `false` if this node is not ready yet.
    pub fn on_ask(cx: &mut Cx, from: NodeId, op: OpId, n: u8, scan: Box<Scan>, is_serving: bool) {
        let local = Self {
            from,
            op,
            n,
            partitions: Arc::clone(&scan.partitions),
        };
        if !is_serving || !cx.storage_has_room() {
            local.reply(cx, Err(Refusal::Overloaded));
            return;
        }

        match local.check_partitions(cx) {
            Ok(()) => local.start(cx, scan),
            Err(refusal) => local.reply(cx, Err(refusal)),
        }
    }

    pub(super) fn start(self, cx: &mut Cx, mut scan: Box<Scan>) {
        if !cx.has(Flaw::ListingsFindHiddenVersions) {
            scan.one_value =
                OneValueBuckets::of(&scan.query, &cx.env.cluster, &cx.env.config.effective_props());
        }
        if !cx.has(Flaw::ListingsIgnoreExpiry) {
            scan.now = cx.cluster_time().for_reads;
        }
        cx.storage(StorageOp::Scan { scan }, Waiter::Listing(self));
    }

    pub(super) fn reply(&self, cx: &mut Cx, result: Result<EntryPage, Refusal>) {
        cx.send(
            self.from,
            Message::Listing(ListingMessage::Answer { op: self.op, result }),
        );
    }

    pub(super) fn check_partitions(&self, cx: &Cx) -> Result<(), Refusal> {
        let ring = &cx.env.cluster.ring;
        let me = cx.me();
        let n = self.n;
        let is_here = |partition: &Partition| {
            partition.0 < ring.partitions()
                && ring.is_home_of(me, *partition, n)
                && !cx.env.recovering.contains(partition)
        };

        let missing: Vec<Partition> = self
            .partitions
            .iter()
            .copied()
            .filter(|partition| !is_here(partition))
            .collect();
        if missing.is_empty() {
            Ok(())
        } else {
            Err(Refusal::NotHere(missing))
        }
    }
}
