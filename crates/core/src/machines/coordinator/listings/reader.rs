//! Settles the entries on which homes disagree, and passes on the others in order.
//!
//! A get of the key shows which home is right, and repairs the other. The core cannot parse values, so the
//! store then says which index terms the result has. A disputed bucket is settled by listing its first
//! key. A home that is often wrong is replaced by another, which costs less than many gets.
//!
//! Say that n3 was down while `tea` was deleted and `rice` was written, and that n1 is down now:
//!
//! | key | n2 | n3 | result |
//! |---|---|---|---|
//! | `milk` | has it | has it | listed |
//! | `rice` | has it | | the get finds a value: listed |
//! | `tea` | | has it | the get finds a tombstone: not listed |
//!
//! If the get finds nothing, not even a tombstone, it waits for the remaining homes, for up to half of its time.
//! Without a reply from a home that listed the entry, the entry stays.
//!
//! A bucket is disputed if too few nodes name it, or if it has fewer homes than its type. Other buckets are not
//! checked, because that takes a round trip for each. So a bucket without keys stays in the list while a majority
//! of the nodes have each missed the delete of a different key.
//!
//! The number of gets in flight follows the size of the last values, because sizes are not known in advance. A
//! run of large values after small ones is therefore read `CHECKS_MAX` at a time, once.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;

use bytes::Bytes;

use super::cover::{Cover, Dispute};
use super::findings::{Finding, Findings};
use super::homes::MISTAKES_MAX;
use crate::env::cx::Cx;
use crate::env::waiters::Waiter;
use crate::io::boundary::Answer;
use crate::io::quorum::GetNeeds;
use crate::io::storage::request::{IndexMatch, StorageOp};
use crate::model::bucket::Bucket;
use crate::model::id::OpId;
use crate::model::key::Key;
use crate::model::listing::{ENTRIES_PER_PAGE_MAX, Entry, ListingError, Query, Span};
use crate::model::ring::Partition;

/// The most keys that one listing checks at a time.
const CHECKS_MAX: usize = 32;
/// How many keys a listing checks at first, when it knows nothing about their size.
const FIRST_CHECKS: usize = 4;
/// A listing checks only as many keys at a time as would have this size, if they are like the last ones.
const CHECKED_BYTES_MAX: u64 = 4 << 20;
/// The size of the entries that may wait behind a check.
const QUEUE_BYTES_MAX: usize = 1 << 20;

/// The get that a check needs.
#[derive(Debug)]
pub(crate) struct ListingGet {
    pub check: OpId,
    pub key: Key,
    pub needs: GetNeeds,
}

/// The check of one key, for all its entries in the queue.
#[derive(Debug)]
struct Check {
    /// The key's first disputed entry.
    entry: Entry,
    /// `None` until the get has ended.
    finding: Option<Finding>,
}

#[derive(Debug)]
pub(super) struct Reader {
    pub cover: Cover,
    /// The merged entries that have not been passed on. A disputed one waits for the check of its key.
    queue: VecDeque<(Entry, Option<(OpId, Dispute)>)>,
    queue_bytes: usize,
    checks: BTreeMap<OpId, Check>,
    /// How many checks may run at a time. It grows by one with each small value, and drops at a large one.
    window: usize,
    findings: Findings,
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
            queue_bytes: 0,
            checks: BTreeMap::new(),
            window: FIRST_CHECKS,
            findings: Findings::default(),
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
                self.queue_bytes -= entry.bytes();
                return Ok(Some(entry));
            }

            if let Some((_, keys)) = &mut self.probe {
                let has_key = keys.next(cx, 1, gets)?.is_some();
                if !has_key && !keys.is_done() {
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
                if let Some((bucket, _)) = self.probe.take()
                    && has_key
                {
                    self.enqueue(bucket, None);
                }
                continue;
            }

            let is_queue_full = self.queue.len() >= wanted || self.queue_bytes >= QUEUE_BYTES_MAX;
            if is_queue_full || self.checks.len() >= self.window || self.cover.is_done() {
                return Ok(None);
            }
            if core::mem::take(&mut self.must_reassign) {
                self.cover.reassign(cx)?;
            }
            match self.cover.pop(cx) {
                Some((entry, None)) => self.enqueue(entry, None),
                Some((entry, Some(dispute))) => self.check(cx, entry, dispute, gets)?,
                None => {
                    self.cover.request_pages(cx, wanted);
                    return Ok(None);
                }
            }
        }
    }

    fn enqueue(&mut self, entry: Entry, check: Option<(OpId, Dispute)>) {
        self.queue_bytes += entry.bytes();
        self.queue.push_back((entry, check));
    }

    fn check(
        &mut self,
        cx: &mut Cx,
        entry: Entry,
        dispute: Dispute,
        gets: &mut Vec<ListingGet>,
    ) -> Result<(), ListingError> {
        if let Some((finding, has_entry)) = self.findings.look_up(&entry) {
            let finding = finding.clone();
            self.settle(cx, entry, dispute, &finding, has_entry);
            return Ok(());
        }
        if let Some((&check, _)) = self.checks.iter().find(|(_, check)| check.entry.key == entry.key) {
            self.enqueue(entry, Some((check, dispute)));
            return Ok(());
        }
        if let Some(key) = self.cover.key_of(&entry) {
            let check = cx.next_op();
            let needs = self.cover.needs_of_check(&dispute);
            gets.push(ListingGet { check, key, needs });
            self.enqueue(entry.clone(), Some((check, dispute)));
            self.checks.insert(check, Check { entry, finding: None });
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
        self.enqueue(bucket, None);
        self.cover.uncovered = Some(uncovered);
    }

    /// Continues the check `op` with the result of its get, whose largest reply had `bytes`.
    pub fn on_read(&mut self, cx: &mut Cx, op: OpId, answer: Answer, bytes: u64) {
        let Some(check) = self.checks.get_mut(&op) else {
            return;
        };
        let fitting = (CHECKED_BYTES_MAX / bytes.max(1)) as usize;
        self.window = fitting.min(self.window + 1).clamp(1, CHECKS_MAX);

        let Answer { siblings, by, .. } = answer.expired(|| cx.cluster_time().for_reads);
        check.finding = Some(Finding {
            by,
            has_versions: !siblings.is_empty(),
        });

        if !siblings.is_found() {
            self.finish_check(cx, op, &[]);
        } else if let Query::Index { field, span, .. } = &self.cover.query {
            let request = StorageOp::MatchIndex(Box::new(IndexMatch {
                siblings,
                field: field.clone(),
                span: Span {
                    from: check.entry.term.clone(),
                    to: span.to.clone(),
                },
            }));
            cx.storage(request, Waiter::IndexMatch(op));
        } else {
            // The entry of a key itself has an empty term.
            self.finish_check(cx, op, &[Bytes::new()]);
        }
    }

    /// Settles the entries that wait for the check `op`. `terms` are those that its key has, in order.
    pub fn finish_check(&mut self, cx: &Cx, op: OpId, terms: &[Bytes]) {
        let Some(Check {
            entry: Entry { key, .. },
            finding: Some(finding),
        }) = self.checks.remove(&op)
        else {
            return;
        };

        self.queue_bytes = 0;
        for (entry, check) in core::mem::take(&mut self.queue) {
            match check {
                Some((check, dispute)) if check == op => {
                    let has_entry = terms.binary_search(&entry.term).is_ok();
                    self.settle(cx, entry, dispute, &finding, has_entry);
                }
                check => self.enqueue(entry, check),
            }
        }

        if matches!(self.cover.query, Query::Index { .. }) {
            self.findings.insert(&key, finding, terms);
        }
    }

    /// Appends a disputed entry to the queue, unless the get of its key has refuted it.
    fn settle(&mut self, cx: &Cx, entry: Entry, dispute: Dispute, finding: &Finding, has_entry: bool) {
        let Dispute { holders, others } = dispute;
        let has_heard_holder = holders.iter().any(|holder| finding.by.contains(holder));
        if finding.has_versions && !has_heard_holder {
            self.cover.note_check(cx, &entry, &finding.by);
        }

        // Homes that have nothing for the key, not even a tombstone, do not refute one that has not replied.
        let is_listed = has_entry || !(finding.has_versions || has_heard_holder);
        for node in if is_listed { others } else { holders } {
            self.must_reassign |= self.cover.homes.add_mistakes(node, 1);
        }
        if is_listed {
            self.enqueue(entry, None);
        } else {
            self.stale += 1;
        }
    }
}
