//! Merges the sorted entries of a quorum of each partition's homes, and replaces the homes that fail.

use alloc::vec::Vec;

use super::homes::{Homes, Trouble};
use super::stream::Stream;
use crate::env::cx::Cx;
use crate::io::quorum::{GetNeeds, Needs, NotFoundRules};
use crate::model::id::{NodeId, OpId};
use crate::model::key::Key;
use crate::model::listing::{Entry, EntryPage, ListingError, Query, Refusal};

/// For how many replica timeouts a quorum waits for a home that it needs.
const TIMEOUTS_MAX: u32 = 5;

#[derive(Debug)]
pub(super) struct Cover {
    pub query: Query,
    pub homes: Homes,
    /// One for each node that is read.
    pub streams: Vec<Stream>,
    /// The last entry that was merged.
    last: Option<Entry>,
}

/// An entry that at least one home has.
pub(super) enum Candidate {
    Agreed(Entry),
    /// Only the `holders` have it. Another home lacks it, or may lack it, and either could be right.
    Disputed {
        entry: Entry,
        holders: Vec<NodeId>,
    },
}

impl Cover {
    pub fn new(cx: &mut Cx, query: Query, homes: Homes, after: Option<Entry>) -> Result<Self, ListingError> {
        let mut cover = Self {
            query,
            homes,
            streams: Vec::new(),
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

    /// Takes the next entry. Returns `None` at the end, and while a stream needs its next page.
    pub fn pop(&mut self, cx: &Cx) -> Option<Candidate> {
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
            let votes = holders.len();
            let is_agreed = votes >= self.homes.wanted() || votes >= self.readers_of(cx, &entry);
            return Some(if is_agreed {
                Candidate::Agreed(entry)
            } else {
                Candidate::Disputed { entry, holders }
            });
        }
        None
    }

    /// Returns the number of streams that could have `entry`.
    fn readers_of(&self, cx: &Cx, entry: &Entry) -> usize {
        let Some(key) = self.key_of(entry) else {
            return self.streams.len();
        };
        let partition = cx.env.cluster.ring.partition(key.token());
        self.streams
            .iter()
            .filter(|stream| stream.covers(partition))
            .count()
    }

    /// Returns the quorum of a get that settles `entry`: as many homes as the listing reads, whatever the
    /// bucket demands of its clients' gets.
    pub fn needs_of_check(&self, cx: &Cx, entry: &Entry) -> GetNeeds {
        let total = self.readers_of(cx, entry).min(self.homes.quorum) as u8;
        GetNeeds {
            needs: Needs {
                n: self.homes.n,
                total,
                homes: 0,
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
        page.timeouts += 1;
        page.restart_timer(cx);

        let is_unanswered = node != cx.me() && !page.is_refused;
        if is_unanswered && page.timeouts == 1 {
            cx.record_missed_reply(node, page.sent_at);
        }
        if page.timeouts < TIMEOUTS_MAX || cx.is_rejoining() {
            self.homes.add_trouble(cx, node, Trouble::Late);
        } else {
            self.homes.add_trouble(cx, node, Trouble::Absent);
            if is_unanswered
                && cx.env.liveness.last_heard(node) <= page.sent_at + cx.env.config.replica_timeout
            {
                self.homes.add_silent(cx, node);
            }
        }
        self.reassign(cx)?;

        // The message may be lost, but a node that is only slow must not get much more work.
        if let Some(Stream {
            pending: Some(page), ..
        }) = self.streams.iter_mut().find(|stream| stream.awaits(op))
            && (page.is_refused || (is_unanswered && page.timeouts.is_power_of_two()))
        {
            page.send(cx, node);
        }
        Ok(())
    }

    /// Gives the page `op` more time, because a slow link is still carrying it.
    pub fn on_in_transit(&mut self, cx: &mut Cx, op: OpId) {
        if let Some(Stream {
            pending: Some(page), ..
        }) = self.streams.iter_mut().find(|stream| stream.awaits(op))
        {
            page.restart_timer(cx);
        }
    }

    /// Chooses the homes again. A stream continues if its partitions stay the same, and the others start
    /// after the last merged entry.
    fn reassign(&mut self, cx: &mut Cx) -> Result<(), ListingError> {
        self.homes.readmit_returned(cx);
        let plan = self.homes.assign(cx)?;
        let mut former = core::mem::take(&mut self.streams);
        for assignment in plan {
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
