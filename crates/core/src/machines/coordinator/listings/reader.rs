//! Settles the entries on which homes disagree, and passes on the others in order.
//!
//! A get of the key shows which home is right, and repairs the other. The core cannot parse values, so the
//! store then says whether the result has an index entry. A disputed bucket is settled by listing its first
//! key. A home that is often wrong is replaced by another, which costs less than many gets.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;

use super::cover::{Cover, Dispute};
use super::homes::MISTAKES_MAX;
use crate::env::cx::Cx;
use crate::env::pending_storage::Waiter;
use crate::io::boundary::Answer;
use crate::io::quorum::GetNeeds;
use crate::io::storage::request::{IndexMatch, StorageOp};
use crate::model::bucket::Bucket;
use crate::model::id::OpId;
use crate::model::key::Key;
use crate::model::listing::{ENTRIES_PER_PAGE_MAX, Entry, ListingError, Query, Span};
use crate::model::ring::Partition;

/// The most entries that one listing checks at a time.
const CHECKS_MAX: usize = 32;

/// The get that a check needs.
#[derive(Debug)]
pub(crate) struct ListingGet {
    pub check: OpId,
    pub key: Key,
    pub needs: GetNeeds,
}

#[derive(Debug)]
pub(super) struct Reader {
    pub cover: Cover,
    /// The merged entries that have not been passed on, each with its check if that is running.
    queue: VecDeque<(Entry, Option<OpId>)>,
    checks: BTreeMap<OpId, Dispute>,
    /// Whether the checks have changed the ranks of the homes.
    must_reassign: bool,
    /// The number of entries that have proved stale. Pages grow with it, or a short listing would crawl
    /// through a long run of them.
    stale: usize,
    /// A disputed bucket that follows the queue, with the listing of its keys.
    probe: Option<(Entry, Box<Self>)>,
}

impl Reader {
    pub fn new(cover: Cover) -> Self {
        Self {
            cover,
            queue: VecDeque::new(),
            checks: BTreeMap::new(),
            must_reassign: false,
            stale: 0,
            probe: None,
        }
    }

    pub fn close(&mut self, cx: &mut Cx) {
        self.cover.close(cx);
        if let Some((_, keys)) = &mut self.probe {
            keys.close(cx);
        }
    }

    pub fn is_done(&self) -> bool {
        self.queue.is_empty() && self.probe.is_none() && self.cover.is_done()
    }

    /// Returns the reader that waits for the page or check `op`: this one, or its probe.
    pub fn waiting_for(&mut self, op: OpId) -> Option<&mut Self> {
        if self.checks.contains_key(&op) || self.cover.awaits(op) {
            return Some(self);
        }
        self.probe.as_mut()?.1.waiting_for(op)
    }

    /// Takes the next entry if it is known, and otherwise requests what is needed for `wanted` more.
    pub fn next(
        &mut self,
        cx: &mut Cx,
        wanted: usize,
        gets: &mut Vec<ListingGet>,
    ) -> Result<Option<Entry>, ListingError> {
        let wanted = wanted.max(self.stale).min(ENTRIES_PER_PAGE_MAX);
        loop {
            if let Some((entry, _)) = self.queue.pop_front_if(|(_, check)| check.is_none()) {
                return Ok(Some(entry));
            }

            if let Some((bucket, keys)) = &mut self.probe {
                let has_key = keys.next(cx, 1, gets)?.is_some();
                if has_key {
                    self.queue.push_back((bucket.clone(), None));
                } else if !keys.is_done() {
                    return Ok(None);
                }
                keys.close(cx);
                // A majority of two homes is both, so a key that one of them has is not deleted.
                if !has_key || keys.cover.homes.n > 2 {
                    self.cover.uncovered = self.cover.uncovered.or(keys.cover.uncovered);
                }
                if !has_key {
                    self.cover.lacks_former_homes =
                        self.cover.lacks_former_homes.or(keys.cover.lacks_former_homes);
                }
                // Probes run one at a time, so each takes as long as many gets.
                for &node in keys.cover.homes.mistakes.keys() {
                    self.must_reassign |= self.cover.homes.add_mistakes(node, MISTAKES_MAX);
                }
                self.probe = None;
                continue;
            }

            if self.queue.len() >= wanted || self.checks.len() >= CHECKS_MAX || self.cover.is_done() {
                return Ok(None);
            }
            if core::mem::take(&mut self.must_reassign) {
                self.cover.reassign(cx)?;
            }
            match self.cover.pop(cx) {
                Some((entry, None)) => self.queue.push_back((entry, None)),
                Some((entry, Some(dispute))) => self.check(cx, entry, dispute, gets)?,
                None => {
                    self.cover.request_pages(cx, wanted);
                    return Ok(None);
                }
            }
        }
    }

    fn check(
        &mut self,
        cx: &mut Cx,
        entry: Entry,
        dispute: Dispute,
        gets: &mut Vec<ListingGet>,
    ) -> Result<(), ListingError> {
        if let Some(key) = self.cover.key_of(&entry) {
            let check = cx.next_op();
            let needs = self.cover.needs_of_check(&dispute);
            gets.push(ListingGet { check, key, needs });
            self.checks.insert(check, dispute);
            self.queue.push_back((entry, Some(check)));
            return Ok(());
        }

        let bucket = Bucket {
            bucket_type: self.cover.query.bucket_type().to_vec(),
            name: entry.key.to_vec(),
        };
        let query = Query::Keys {
            bucket,
            span: Span::default(),
        };
        let homes = self.cover.homes.for_query(cx, &query);
        let has_few_homes = homes.n < self.cover.homes.n;
        match Cover::new(cx, query, homes, None) {
            Err(ListingError::Uncovered { partition }) if has_few_homes => {
                self.list_unchecked(entry, partition);
            }
            cover => self.probe = Some((entry, Box::new(Self::new(cover?)))),
        }
        Ok(())
    }

    /// Gives up the probe of a bucket with few homes, if that is what has failed at `op` for lack of `partition`.
    /// Such a bucket must not make the list of buckets depend on every node. Returns `false` if the listing has
    /// to fail.
    pub fn abandon_probe(&mut self, cx: &mut Cx, op: OpId, partition: Partition) -> bool {
        let may_abandon = |(_, keys): &mut (_, Box<Self>)| {
            keys.cover.homes.n < self.cover.homes.n && keys.waiting_for(op).is_some()
        };
        let Some((bucket, mut keys)) = self.probe.take_if(may_abandon) else {
            return false;
        };
        keys.close(cx);
        self.list_unchecked(bucket, partition);
        true
    }

    fn list_unchecked(&mut self, bucket: Entry, uncovered: Partition) {
        self.queue.push_back((bucket, None));
        self.cover.uncovered = Some(uncovered);
    }

    /// Continues the check `op` with the result of its get.
    pub fn on_read(&mut self, cx: &mut Cx, op: OpId, answer: Answer) {
        // Homes that have nothing for the key, not even a tombstone, do not refute one that has not replied.
        let has_heard_holder = self
            .checks
            .get(&op)
            .is_some_and(|dispute| dispute.holders.iter().any(|holder| answer.by.contains(holder)));
        if answer.siblings.is_empty() && !has_heard_holder {
            self.settle(op, true);
            return;
        }
        if !has_heard_holder && let Some((entry, _)) = self.queue.iter().find(|(_, check)| *check == Some(op))
        {
            self.cover.note_check(cx, entry, &answer.by);
        }

        let siblings = answer.expired(|| cx.cluster_time().for_reads).siblings;
        if let Query::Index { field, .. } = &self.cover.query
            && siblings.is_found()
            && let Some((entry, _)) = self.queue.iter().find(|(_, check)| *check == Some(op))
        {
            let request = StorageOp::MatchIndex(Box::new(IndexMatch {
                siblings,
                field: field.clone(),
                entry: entry.clone(),
            }));
            cx.storage(request, Waiter::IndexMatch(op));
        } else {
            self.settle(op, siblings.is_found());
        }
    }

    pub fn settle(&mut self, op: OpId, is_listed: bool) {
        if let Some(Dispute { holders, others }) = self.checks.remove(&op) {
            for node in if is_listed { others } else { holders } {
                self.must_reassign |= self.cover.homes.add_mistakes(node, 1);
            }
        }

        let Some(index) = self.queue.iter().position(|(_, check)| *check == Some(op)) else {
            return;
        };

        if is_listed {
            self.queue[index].1 = None;
        } else {
            self.queue.remove(index);
            self.stale += 1;
        }
    }
}
