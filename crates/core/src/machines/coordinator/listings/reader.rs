//! Settles the entries on which homes disagree, and passes on the others in order.
//!
//! A get of the key shows which home is right, and repairs the other. The core cannot parse values, so the
//! store then says whether the result has an index entry. A disputed bucket is settled by listing its first
//! key.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;

use super::cover::{Candidate, Cover};
use crate::env::cx::Cx;
use crate::env::pending_storage::Waiter;
use crate::io::boundary::Answer;
use crate::io::quorum::GetNeeds;
use crate::io::storage::request::{IndexMatch, StorageOp};
use crate::model::bucket::Bucket;
use crate::model::id::{NodeId, OpId};
use crate::model::key::Key;
use crate::model::listing::{ENTRIES_PER_PAGE_MAX, Entry, Query, Span};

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
    /// The running checks, each with the homes that have listed its entry.
    checks: BTreeMap<OpId, Vec<NodeId>>,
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
    pub fn next(&mut self, cx: &mut Cx, wanted: usize, gets: &mut Vec<ListingGet>) -> Option<Entry> {
        let wanted = wanted.max(self.stale).min(ENTRIES_PER_PAGE_MAX);
        loop {
            if let Some((entry, _)) = self.queue.pop_front_if(|(_, check)| check.is_none()) {
                return Some(entry);
            }

            if let Some((bucket, keys)) = &mut self.probe {
                if keys.next(cx, 1, gets).is_some() {
                    self.queue.push_back((bucket.clone(), None));
                } else if !keys.is_done() {
                    return None;
                }
                keys.close(cx);
                self.probe = None;
                continue;
            }

            if self.queue.len() >= wanted || self.checks.len() >= CHECKS_MAX {
                return None;
            }
            match self.cover.pop(cx) {
                Some(Candidate::Agreed(entry)) => self.queue.push_back((entry, None)),
                Some(Candidate::Disputed { entry, holders }) => self.check(cx, entry, holders, gets),
                None => {
                    self.cover.request_pages(cx, wanted);
                    return None;
                }
            }
        }
    }

    fn check(&mut self, cx: &mut Cx, entry: Entry, holders: Vec<NodeId>, gets: &mut Vec<ListingGet>) {
        if let Some(key) = self.cover.key_of(&entry) {
            let op = cx.next_op();
            gets.push(ListingGet {
                check: op,
                key,
                needs: self.cover.needs_of_check(cx, &entry),
            });
            self.checks.insert(op, holders);
            self.queue.push_back((entry, Some(op)));
            return;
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
        match Cover::new(cx, query, homes, None) {
            Ok(cover) => self.probe = Some((entry, Box::new(Self::new(cover)))),
            Err(_) => self.queue.push_back((entry, None)),
        }
    }

    /// Lists the disputed bucket unchecked, if it is its probe that has failed at `op`. One bucket with few
    /// homes must not make the list of buckets depend on every node. Returns `false` if `op` belongs to no
    /// probe.
    pub fn abandon_probe(&mut self, cx: &mut Cx, op: OpId) -> bool {
        let Some((bucket, mut keys)) = self.probe.take_if(|(_, keys)| keys.waiting_for(op).is_some()) else {
            return false;
        };
        keys.close(cx);
        self.queue.push_back((bucket, None));
        true
    }

    /// Continues the check `op` with the result of its get.
    pub fn on_read(&mut self, cx: &mut Cx, op: OpId, answer: Answer) {
        // Homes that have nothing for the key, not even a tombstone, do not refute one that has not replied.
        let has_heard_holder = self
            .checks
            .get(&op)
            .is_some_and(|holders| holders.iter().any(|holder| answer.by.contains(holder)));
        if answer.siblings.is_empty() && !has_heard_holder {
            self.settle(op, true);
            return;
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
        self.checks.remove(&op);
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
