//! Merges the sorted entries of a quorum of each partition's homes, and replaces the homes that fail.
//!
//! If a home is late by the replica timeout, another takes over from the last merged entry. If the majority needs
//! the late home, the listing waits for it:
//!
//! | the home | is given up |
//! |---|---|
//! | refuses connections | at once |
//! | runs, but refuses its pages | after `TIMEOUTS_MAX` replica timeouts |
//! | runs, but its pages do not arrive | after the request timeout, because this node's own link can be slow |
//! | is silent | once it is unreachable, unless a network partition has just begun to heal |
//!
//! Without a majority, the listing fails, because the other homes may have acknowledged any number of writes.
//! Only a request with a lower `pr` continues with the homes that are left. A bucket's properties cannot ask for
//! that: whoever set `r = 1` to make gets fast has not agreed to lists that lack keys.
//!
//! After a raise of `n_val`, an old key may be only on its first home. Until a copy round has ended, a listing of
//! that bucket therefore also fails if such a home falls silent before a get has decided about one of its keys.

use alloc::vec::Vec;
use core::ops::RangeInclusive;

use super::homes::{Homes, Trouble, is_healing};
use super::plan::plan;
use super::stream::{PendingPage, Stream};
use crate::env::cx::Cx;
use crate::io::message::LivenessMessage;
use crate::io::message::envelope::Message;
use crate::io::quorum::{GetNeeds, Needs, NotFoundRules};
use crate::model::id::{NodeId, OpId};
use crate::model::key::Key;
use crate::model::listing::{Entry, EntryPage, ListingError, Query, Refusal};
use crate::model::ring::Partition;

/// For how many replica timeouts a quorum waits for a home that is running.
const TIMEOUTS_MAX: u32 = 5;

#[derive(Debug)]
pub(super) struct Cover {
    pub query: Query,
    pub homes: Homes,
    /// One for each node that is read.
    pub streams: Vec<Stream>,
    /// A partition that has been read without a majority of its homes, which makes the listing partial.
    pub uncovered: Option<Partition>,
    /// A partition that has been read without its homes from before a raise of `n_val`, which also makes it partial.
    pub lacks_former_homes: Option<Partition>,
    /// The fewest and the most nodes that are read for one partition.
    readers: RangeInclusive<usize>,
    /// The last entry that was merged.
    last: Option<Entry>,
}

/// The nodes that disagree about an entry. Either side could be right.
#[derive(Debug)]
pub(super) struct Dispute {
    pub holders: Vec<NodeId>,
    pub others: Vec<NodeId>,
}

impl Cover {
    pub fn new(cx: &mut Cx, query: Query, homes: Homes, after: Option<Entry>) -> Result<Self, ListingError> {
        let mut cover = Self {
            query,
            homes,
            streams: Vec::new(),
            uncovered: None,
            lacks_former_homes: None,
            readers: 0..=0,
            last: after,
        };
        cover.reassign(cx)?;
        Ok(cover)
    }

    pub fn close(&mut self, cx: &mut Cx) {
        for stream in &mut self.streams {
            stream.stop_waiting(cx);
        }
    }

    pub fn is_done(&self) -> bool {
        self.streams.iter().all(Stream::is_done)
    }

    pub fn awaits(&self, op: OpId) -> bool {
        self.streams.iter().any(|stream| stream.awaits(op))
    }

    /// Returns the key that `entry` stands for, or `None` in a list of buckets.
    pub fn key_of(&self, entry: &Entry) -> Option<Key> {
        match &self.query {
            Query::Keys { bucket, .. } | Query::Index { bucket, .. } => {
                Some(Key::typed(&bucket.bucket_type, &bucket.name, &entry.key))
            }
            Query::Buckets { .. } => None,
        }
    }

    /// Takes the next entry that any node has. Returns `None` at the end, and while a stream needs its next page.
    pub fn pop(&mut self, cx: &Cx) -> Option<(Entry, Option<Dispute>)> {
        while !self.streams.iter().any(Stream::needs_page) {
            let entry = self
                .streams
                .iter()
                .filter_map(|stream| stream.entries.front())
                .min()?
                .clone();
            let mut holders = Vec::new();
            for stream in &mut self.streams {
                if stream.entries.front() == Some(&entry) {
                    stream.entries.pop_front();
                    holders.push(stream.node);
                }
            }
            if self.last.as_ref() >= Some(&entry) {
                continue;
            }

            self.last = Some(entry.clone());
            let dispute = self.dispute(cx, &entry, holders);
            return Some((entry, dispute));
        }
        None
    }

    fn dispute(&self, cx: &Cx, entry: &Entry, holders: Vec<NodeId>) -> Option<Dispute> {
        let mut others = Vec::new();
        if matches!(self.query, Query::Buckets { .. }) {
            // The keys of a bucket can be in any partition. If it has few homes, any number of nodes can name it
            // for spare copies, which learn of a delete only through anti-entropy.
            let is_disputed = holders.len() < *self.readers.start() || self.homes.are_fewer_for(&entry.key);
            return is_disputed.then_some(Dispute { holders, others });
        }
        if holders.len() >= *self.readers.end() {
            return None;
        }
        let key = self.key_of(entry)?;

        let partition = cx.env.cluster.ring.partition(key.token());
        for stream in &self.streams {
            if stream.covers(partition) && !holders.contains(&stream.node) {
                others.push(stream.node);
            }
        }
        (!others.is_empty()).then_some(Dispute { holders, others })
    }

    /// Makes the listing partial if the nodes that have `replied` to the check of `entry` lack its former homes. The
    /// others may still have a tombstone that a later write has replaced.
    pub fn note_check(&mut self, cx: &Cx, entry: &Entry, replied: &[NodeId]) {
        let Some(key) = self.key_of(entry) else { return };
        let partition = cx.env.cluster.ring.partition(key.token());
        if !self.homes.overlaps_former_homes(cx, partition, replied) {
            self.lacks_former_homes = Some(partition);
        }
    }

    /// Returns a partition because of which the listing is partial.
    pub fn gap(&self) -> Option<Partition> {
        self.uncovered.or(self.lacks_former_homes)
    }

    /// Returns the quorum of a get that settles `dispute`: as many homes as the listing reads, whatever the
    /// bucket demands of its clients' gets.
    pub fn needs_of_check(&self, dispute: &Dispute) -> GetNeeds {
        let total = self
            .homes
            .quorum
            .min(dispute.holders.len() + dispute.others.len()) as u8;
        GetNeeds {
            needs: Needs {
                n: self.homes.n,
                total,
                homes: total.min(self.homes.majority() as u8),
                sloppy: true,
            },
            not_found: NotFoundRules {
                notfound_ok: true,
                basic_quorum: false,
            },
        }
    }

    pub fn request_pages(&mut self, cx: &mut Cx, limit: usize) {
        for stream in &mut self.streams {
            stream.request_page(cx, &self.query, self.homes.n, limit as u32);
        }
    }

    pub fn on_page(
        &mut self,
        cx: &mut Cx,
        from: NodeId,
        op: OpId,
        result: Result<EntryPage, Refusal>,
    ) -> Result<(), ListingError> {
        let Some(stream) = self
            .streams
            .iter_mut()
            .find(|stream| stream.node == from && stream.awaits(op))
        else {
            return Ok(());
        };

        let mut is_news = false;
        match result {
            Ok(page) if stream.is_advanced_by(&page) => stream.add_page(cx, page),
            Ok(_) | Err(Refusal::StorageFailed) => {
                is_news = self.homes.add_trouble(cx, from, Trouble::StorageFailed);
            }
            Err(Refusal::Overloaded) => is_news = self.homes.add_trouble(cx, from, Trouble::Late),
            Err(Refusal::NotHere(missing)) => {
                for partition in missing.into_iter().filter(|partition| stream.covers(*partition)) {
                    is_news |= self.homes.add_missing(cx, from, partition);
                }
            }
        }
        if let Some(page) = &mut stream.pending {
            page.is_refused = true;
        }

        // After a repeated refusal, the timer continues the listing, so that the homes get a pause.
        if is_news { self.reassign(cx) } else { Ok(()) }
    }

    /// Turns to other homes if the page `op` is late. If the quorum needs this home, asks it again.
    pub fn on_timeout(&mut self, cx: &mut Cx, op: OpId) -> Result<(), ListingError> {
        let Some(&mut Stream {
            node,
            pending: Some(ref mut page),
            ..
        }) = self.streams.iter_mut().find(|stream| stream.awaits(op))
        else {
            return Ok(());
        };
        let waited_since = page.waiting_since;
        page.restart_timer(cx);

        // The failure detector judges a silent node, and only the timeouts of a running one count here.
        let is_unanswered = node != cx.me() && !page.is_refused;
        let is_running = !is_unanswered || cx.env.liveness.last_heard(node) >= waited_since;
        page.timeouts += u32::from(is_running);
        if is_unanswered {
            cx.record_missed_reply(node, waited_since);
            cx.send(node, Message::Liveness(LivenessMessage::Ping));
        }

        // The message may be lost, but a node that is only slow must not get much more work.
        let must_resend = page.is_refused || (is_unanswered && is_running && page.timeouts.is_power_of_two());
        let config = &cx.env.config;
        let trouble = if page.timeouts < TIMEOUTS_MAX || (is_unanswered && is_healing(cx)) {
            Trouble::Late
        } else if is_unanswered && config.replica_timeout * page.timeouts < config.request_timeout {
            Trouble::Overdue
        } else {
            Trouble::Absent
        };
        self.homes.add_trouble(cx, node, trouble);
        self.reassign(cx)?;

        if must_resend && let Some(page) = self.page(op) {
            page.send(cx, node);
        }
        Ok(())
    }

    fn page(&mut self, op: OpId) -> Option<&mut PendingPage> {
        self.streams
            .iter_mut()
            .find(|stream| stream.awaits(op))?
            .pending
            .as_mut()
    }

    /// Gives the page `op` more time, because a slow link is still carrying it.
    pub fn on_in_transit(&mut self, cx: &mut Cx, op: OpId) {
        if let Some(page) = self.page(op) {
            page.restart_timer(cx);
        }
    }

    /// Chooses the homes again. A stream continues if its partitions stay the same, and the others start
    /// after the last merged entry.
    pub fn reassign(&mut self, cx: &mut Cx) -> Result<(), ListingError> {
        let choices = self.homes.choose_all(cx)?;
        let counts = choices.iter().map(|choice| choice.count);
        self.readers = counts.clone().min().unwrap_or(0)..=counts.max().unwrap_or(0);
        if let Some(index) = choices.iter().position(|choice| choice.is_partial) {
            self.uncovered = Some(Partition(index as u32));
        }
        if let Some(index) = choices.iter().position(|choice| choice.lacks_former_homes) {
            self.lacks_former_homes = Some(Partition(index as u32));
        }

        let mut former = core::mem::take(&mut self.streams);
        for assignment in plan(choices, cx.me()) {
            let same = former.iter().position(|stream| {
                stream.node == assignment.node && *stream.partitions == assignment.partitions
            });
            self.streams.push(match same {
                Some(index) => former.swap_remove(index),
                None => Stream::new(assignment, self.last.clone()),
            });
        }

        for stream in &mut former {
            stream.stop_waiting(cx);
        }
        Ok(())
    }
}
