//! One node with its disk, its clock and its current faults.

use std::collections::BTreeMap;
use std::sync::Arc;

use cartwheel_core::id::StoreId;
use cartwheel_core::membership::Cluster;
use cartwheel_core::storage::{StorageCompletion, StorageOp, StorageRequest, Ticket};
use cartwheel_core::time::{Instant, Now, WallTime};
use cartwheel_core::{Boot, Key, Node, Record};

use super::world::Step;
use crate::lab::store;

/// The minimum, so that anti-entropy reaches the key as soon as possible.
pub const PARTITIONS: u32 = 8;
pub const DAY_US: i64 = 86_400_000_000;

#[derive(Default)]
pub struct Machine {
    pub node: Option<Box<Node>>,
    pub disk: Disk,
    pub clock_offset_us: i64,
    /// When the driver next reads each peer's clock. Without an entry, it does so immediately.
    pub next_readings: BTreeMap<u64, Instant>,
    pub is_cut_off: bool,
    /// A machine without power does not even refuse connections.
    pub is_without_power: bool,
    /// The steps queued while the node is paused.
    pub pause: Option<Vec<Step>>,
    /// The steps queued while the disk hangs. The first of them has already started.
    pub hang: Option<Vec<Step>>,
}

impl Machine {
    pub fn clock(&self, now: Instant) -> Now {
        let wall = (now.0 / 1_000).saturating_add_signed(20_000 * DAY_US + self.clock_offset_us);
        Now {
            monotonic: now,
            wall: WallTime(wall),
        }
    }

    pub fn is_running(&self) -> bool {
        self.node.is_some() && self.pause.is_none()
    }

    pub fn is_reachable(&self) -> bool {
        self.is_running() && !self.is_cut_off
    }

    pub fn is_healthy(&self) -> bool {
        self.is_reachable() && self.hang.is_none()
    }

    pub fn next_timeout(&self) -> Option<Instant> {
        self.node.as_ref().filter(|_| self.is_running())?.next_timeout()
    }

    /// Cancels the update unless the disk has started it. Returns `true` if it was cancelled.
    pub fn cancel(&mut self, ticket: Ticket) -> bool {
        let is_meant = |step: &mut Step| matches!(step, Step::Store(request) if request.ticket == ticket);
        self.hang
            .as_mut()
            .is_some_and(|steps| steps.extract_if(1.., is_meant).count() > 0)
    }
}

#[derive(Clone, Default)]
pub struct Disk {
    pub records: BTreeMap<Key, Record>,
    durable: BTreeMap<Key, Record>,
    /// The last update that no sync has covered.
    unsynced: Option<Ticket>,
    pub commits: u64,
    cluster: Option<Arc<Cluster>>,
    boots: u64,
}

impl Disk {
    pub fn open(&mut self, node: u64) -> Boot {
        self.sync();
        self.boots += 1;
        Boot {
            store: StoreId(node),
            number: self.boots,
            continuous_since: self.boots,
            hint_totals: store::hint_totals(&self.records),
            cluster: self.cluster.clone(),
            seed: [(16 * node + self.boots) as u8; 32],
        }
    }

    pub fn execute(&mut self, request: StorageRequest) -> StorageCompletion {
        if let StorageOp::SaveCluster { cluster } = &request.op {
            self.cluster = Some(Arc::clone(cluster));
        }
        let completion = store::execute(&mut self.records, PARTITIONS, request);
        if let StorageCompletion::Applied {
            ticket,
            result: Ok(Ok(_)),
        } = completion
        {
            self.unsynced = Some(ticket);
        }
        completion
    }

    pub fn sync(&mut self) -> Option<Ticket> {
        let through = self.unsynced.take()?;
        self.durable = self.records.clone();
        self.commits += 1;
        Some(through)
    }

    pub fn lose_power(&mut self) {
        self.records = self.durable.clone();
        self.unsynced = None;
    }
}
