//! The coordinator's side of listings of keys, buckets and index entries. [`crate::model::listing`] describes
//! their guarantees.
//!
//! The coordinator merges a few *streams*, each of which reads some partitions from one node, page by page. A
//! node has more than one stream if it has taken over partitions from another. A stream requests its next
//! page only when it has run out of entries and the caller is waiting for more. So a caller that stops
//! reading only costs memory, at most one page per stream. Any page can be requested again, because the other
//! nodes keep no state for a listing.
//!
//! If a node does not reply, the coordinator retries once. After that, other homes continue the stream from
//! the last entry that the node returned. A node that cannot serve some of its partitions keeps the rest.
//!
//! During a long listing, all homes of a partition may fail one after another. The coordinator then forgets
//! these failures, and asks the homes again after a pause. The listing fails only if every home is suspected
//! or has a failing store.
//!
//! If a bucket's number of homes may have increased, some keys may exist only on the first homes of their
//! partition until anti-entropy has copied them, so a listing reads from those. Like a get, it does not wait
//! for one that is down, but uses another home instead.

mod merge;
mod plan;
mod scan;
mod survey;

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use self::merge::{PartBuilder, Source};
use self::plan::{UncoveredPartition, plan};
use self::survey::{Progress, Survey, assumed_lag};
use crate::env::cx::Cx;
use crate::env::deadlines::Timer;
use crate::env::invariants::{Inspection, ends};
use crate::env::pending_storage::LocalScan;
use crate::env::reports::Reports;
use crate::io::boundary::ReadOptions;
use crate::io::boundary::output::Output;
use crate::io::message::envelope::{Lags, Message};
use crate::io::quorum::Needs;
use crate::io::storage::StorageError;
use crate::model::bucket::Bucket;
use crate::model::id::{CallId, NodeId, OpId};
use crate::model::listing::{
    ENTRIES_PER_PAGE_MAX, Entry, EntryPage, LISTINGS_MAX, Listing, ListingError, ListingMessage,
    ListingReply, Part, Query, Refusal, Scan, TIMEOUT,
};
use crate::model::ring::Partition;
use crate::model::time::Instant;

/// The timeout of a retry, as a multiple of `replica_timeout`.
const SECOND_TIMEOUT_FACTOR: u32 = 4;

#[derive(Debug, Default)]
pub(crate) struct Listings {
    running: BTreeMap<CallId, ActiveListing>,
}

#[derive(Debug)]
struct ActiveListing {
    query: Query,
    homes: HomeCounts,
    /// `None` once the streams have been planned.
    survey: Option<Survey>,
    lags: Lags,
    /// `None` if the caller wants all entries.
    entries_left: Option<u32>,
    streams: Vec<Stream>,
    /// The homes that have failed for each partition, and whether they may answer later.
    failed_homes: BTreeMap<(Partition, NodeId), bool>,
    /// The last entry that was added to a part.
    last: Option<Entry>,
    part: PartBuilder,
    is_part_requested: bool,
    expires_at: Instant,
}

#[derive(Clone, Copy, Debug)]
struct HomeCounts {
    /// The smallest number of homes with which a key may have been written. Only the first `least` homes have
    /// all keys.
    least: u8,
    /// The current number of homes, which for a list of buckets is that of their type. The homes after the
    /// first `least` may lack keys, so they only help out for those that are unavailable or behind.
    current: u8,
}

#[derive(Debug)]
struct Stream {
    node: NodeId,
    partitions: Arc<[Partition]>,
    /// The node is one of the first `n` homes of each partition.
    n: u8,
    source: Source,
    /// The first page started after this entry.
    start: Option<Entry>,
    /// The next page, if there is one, starts after this entry.
    after: Option<Entry>,
    pending: Option<PendingScan>,
}

#[derive(Debug)]
struct PendingScan {
    op: OpId,
    scan: Box<Scan>,
    sent_at: Instant,
    timer_at: Instant,
    attempt: Attempt,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Attempt {
    First,
    Second,
    /// All homes have failed, or this node is waiting for clock readings. The coordinator tries again when
    /// the timer fires.
    Paused,
}

impl Listings {
    pub fn running(&self) -> usize {
        self.running.len()
    }

    /// Starts a listing. `lags` are those of this node's own writes.
    pub fn begin(&mut self, cx: &mut Cx, call: CallId, request: Listing, lags: Lags) {
        let Listing {
            query,
            after,
            limit,
            timeout,
        } = request;
        let expires_at = cx.time() + timeout.unwrap_or(TIMEOUT);
        if self.running.len() >= LISTINGS_MAX as usize {
            reply(cx, call, Err(ListingError::Overloaded { limit: LISTINGS_MAX }));
            return;
        }

        let survey = Survey {
            op: cx.next_op(),
            began_at: cx.time(),
            timer_at: cx.time(),
            patience: expires_at.since(cx.time()).min(cx.env.config.request_timeout) / 2,
            allows_minority: reads_one_replica(cx, &query),
        };
        let listing = ActiveListing {
            survey: Some(survey),
            lags,
            homes: HomeCounts::of(cx, &query),
            query,
            entries_left: limit,
            streams: Vec::new(),
            failed_homes: BTreeMap::new(),
            last: after,
            part: PartBuilder::default(),
            is_part_requested: true,
            expires_at,
        };

        cx.arm(expires_at, Timer::Listing(call));
        self.running.insert(call, listing);
        self.continue_survey(cx, call);
    }

    /// Continues the listings that wait for the members' reports.
    pub fn on_report(&mut self, cx: &mut Cx) {
        for call in self.running.keys().copied().collect::<Vec<_>>() {
            self.continue_survey(cx, call);
        }
    }

    fn continue_survey(&mut self, cx: &mut Cx, call: CallId) {
        let Some(listing) = self.running.get_mut(&call) else {
            return;
        };
        let Some(mut survey) = listing.survey.take() else {
            return;
        };

        cx.disarm(survey.timer_at, Timer::ListingPage(survey.op));
        Reports::renew(cx);
        let streams = match survey.poll(cx, &mut listing.lags) {
            Progress::Waiting => {
                if survey.timer_at <= cx.time() {
                    survey.timer_at = cx.time() + cx.env.config.replica_timeout.min(survey.patience);
                }
                listing.survey = Some(survey);
                cx.arm(survey.timer_at, Timer::ListingPage(survey.op));
                return;
            }
            Progress::NoQuorum => Err(ListingError::Uncovered {
                partition: Partition(0),
            }),
            Progress::Done => {
                let all: Vec<Partition> = (0..cx.env.cluster.ring.partitions()).map(Partition).collect();
                listing.plan_streams(cx, &all, listing.last.as_ref())
            }
        };

        match streams {
            Ok(streams) => {
                listing.streams = streams;
                self.advance(cx, call);
            }
            Err(error) => self.end(cx, call, error),
        }
    }

    pub fn next(&mut self, cx: &mut Cx, call: CallId) {
        if let Some(listing) = self.running.get_mut(&call) {
            listing.is_part_requested = true;
            self.advance(cx, call);
        }
    }

    pub fn cancel(&mut self, cx: &mut Cx, call: CallId) {
        let Some(listing) = self.running.remove(&call) else {
            return;
        };

        cx.disarm(listing.expires_at, Timer::Listing(call));
        if let Some(survey) = listing.survey {
            cx.disarm(survey.timer_at, Timer::ListingPage(survey.op));
        }
        for pending in listing.streams.into_iter().filter_map(|stream| stream.pending) {
            cx.disarm(pending.timer_at, Timer::ListingPage(pending.op));
        }
    }

    pub fn end(&mut self, cx: &mut Cx, call: CallId, error: ListingError) {
        if self.running.contains_key(&call) {
            self.cancel(cx, call);
            reply(cx, call, Err(error));
        }
    }

    /// Returns the listing that is waiting for the page `op`, with its call and the index of the stream.
    fn waiting_for(&mut self, op: OpId) -> Option<(CallId, &mut ActiveListing, usize)> {
        let has_op = |stream: &Stream| stream.pending.as_ref().is_some_and(|pending| pending.op == op);
        self.running.iter_mut().find_map(|(call, listing)| {
            let index = listing.streams.iter().position(has_op)?;
            Some((*call, listing, index))
        })
    }

    /// Retries a request for a page that has timed out. After the second timeout, other homes take over.
    pub fn on_page_timeout(&mut self, cx: &mut Cx, op: OpId) {
        let Some((_, listing, index)) = self.waiting_for(op) else {
            // A listing that waits for reports uses the same timer.
            self.on_report(cx);
            return;
        };
        let Stream {
            node,
            n,
            pending: Some(pending),
            ..
        } = &mut listing.streams[index]
        else {
            return;
        };

        match pending.attempt {
            Attempt::First => pending.retry(cx, *node, *n),
            // Silence is treated like overload: the node may answer if it is asked again later.
            Attempt::Second => self.reassign(cx, op, &Refusal::Overloaded),
            Attempt::Paused => self.replace_stream(cx, op),
        }
    }

    pub fn on_in_transit(&mut self, cx: &mut Cx, op: OpId) {
        let Some((_, listing, index)) = self.waiting_for(op) else {
            return;
        };
        let Some(pending) = &mut listing.streams[index].pending else {
            return;
        };

        if pending.attempt != Attempt::Paused {
            cx.disarm(pending.timer_at, Timer::ListingPage(op));
            pending.timer_at = pending.timer_at.max(cx.time() + cx.env.config.replica_timeout);
            cx.arm(pending.timer_at, Timer::ListingPage(op));
        }
    }

    /// Handles the result of a local scan. If this node is no longer a home of all the partitions, the scan
    /// fails, because it may lack records that were handed off and deleted.
    pub fn on_scanned(&mut self, cx: &mut Cx, scan: &LocalScan, found: Result<EntryPage, StorageError>) {
        let result = scan
            .check_partitions(cx)
            .and(found.map_err(|_| Refusal::StorageFailed));
        if scan.from == cx.me() {
            self.on_page(cx, scan.from, scan.op, result);
        } else {
            scan.reply(cx, result);
        }
    }

    pub fn on_page(&mut self, cx: &mut Cx, from: NodeId, op: OpId, result: Result<EntryPage, Refusal>) {
        let Some((call, listing, index)) = self.waiting_for(op) else {
            return;
        };
        let stream = &mut listing.streams[index];
        if stream.node != from {
            return;
        }
        if cx.time() >= listing.expires_at {
            self.end(cx, call, ListingError::Timeout);
            return;
        }

        match result {
            // The cursor must advance, or the coordinator would request the same page forever.
            Ok(found) if found.next.is_none() || found.next > stream.after => {
                stream.add_page(cx, found);
                self.advance(cx, call);
            }
            Ok(_) => self.reassign(cx, op, &Refusal::StorageFailed),
            Err(refusal) => self.reassign(cx, op, &refusal),
        }
    }

    /// Records that the node has not sent the page `op`, and assigns the rest of its entries to other homes.
    fn reassign(&mut self, cx: &mut Cx, op: OpId, why: &Refusal) {
        let Some((_, listing, index)) = self.waiting_for(op) else {
            return;
        };
        let Stream {
            node,
            partitions,
            pending: Some(pending),
            ..
        } = &listing.streams[index]
        else {
            return;
        };
        if pending.attempt == Attempt::Paused {
            // The network has duplicated the refusal.
            return;
        }

        let is_requested = |partition: &&Partition| partitions.binary_search(partition).is_ok();
        let failed: &[Partition] = match why {
            // A refusal must list one of the requested partitions. Otherwise treat all as failed, or the
            // request would be retried forever.
            Refusal::NotHere(missing) if missing.iter().any(|partition| is_requested(&partition)) => missing,
            _ => partitions,
        };

        let may_answer_later = *why != Refusal::StorageFailed;
        for partition in failed.iter().filter(is_requested) {
            listing.failed_homes.insert((*partition, *node), may_answer_later);
        }
        self.replace_stream(cx, op);
    }

    /// Replaces the stream that is waiting for the page `op` with streams from other homes. If all homes have
    /// failed, but some may answer later, the stream pauses first.
    fn replace_stream(&mut self, cx: &mut Cx, op: OpId) {
        let Some((call, listing, index)) = self.waiting_for(op) else {
            return;
        };
        let mut stream = listing.streams.swap_remove(index);
        let Some(pending) = &mut stream.pending else {
            return;
        };
        cx.disarm(pending.timer_at, Timer::ListingPage(op));

        let partitions = &stream.partitions;
        let after = stream.after.as_ref();
        if let Ok(streams) = listing.plan_streams(cx, partitions, after) {
            for stream in streams {
                listing.add_stream(stream);
            }
            self.advance(cx, call);
            return;
        }

        // Some partition has no home left. Give those that may answer later another chance.
        listing.failed_homes.retain(|(partition, _), may_answer_later| {
            !*may_answer_later || partitions.binary_search(partition).is_err()
        });
        if let Err(error) = listing.plan_streams(cx, partitions, after) {
            self.end(cx, call, error);
            return;
        }

        pending.attempt = Attempt::Paused;
        pending.timer_at = cx.time() + cx.env.config.replica_timeout;
        cx.arm(pending.timer_at, Timer::ListingPage(op));
        listing.streams.push(stream);
    }

    /// Sends the next part to the caller if it is complete, and otherwise requests the missing pages.
    fn advance(&mut self, cx: &mut Cx, call: CallId) {
        let Some(listing) = self.running.get_mut(&call) else {
            return;
        };
        if !listing.is_part_requested || listing.survey.is_some() {
            return;
        }

        let most = listing.entries_left.map_or(usize::MAX, |left| left as usize);
        let ActiveListing {
            part, streams, last, ..
        } = listing;
        let mut sources: Vec<&mut Source> = streams.iter_mut().map(|stream| &mut stream.source).collect();
        part.take(&mut sources, last, most);

        let is_last = part.len() >= most || sources.iter().all(|source| source.is_done());
        if is_last || part.is_full(most) {
            let entries = part.finish();
            if let Some(left) = &mut listing.entries_left {
                *left = left.saturating_sub(entries.len() as u32);
            }
            listing.is_part_requested = false;
            if is_last {
                self.cancel(cx, call);
            }
            reply(cx, call, Ok(Part { entries, is_last }));
            return;
        }

        let limit = (most - part.len()).min(ENTRIES_PER_PAGE_MAX) as u32;
        for stream in &mut listing.streams {
            stream.request_page(cx, &listing.query, limit);
        }
    }

    pub fn contains(&self, call: CallId) -> bool {
        self.running.contains_key(&call)
    }

    pub fn check_invariants(&self, node: &Inspection) {
        assert!(
            self.running.len() <= LISTINGS_MAX as usize,
            "too many listings are running"
        );
        for (call, listing) in ends(&self.running) {
            assert!(
                node.has_timer(listing.expires_at, Timer::Listing(*call)),
                "a listing has no timer"
            );
            for stream in ends(&listing.streams) {
                let Some(page) = &stream.pending else { continue };
                if stream.node != node.env.config.node || page.attempt == Attempt::Paused {
                    assert!(
                        node.has_timer(page.timer_at, Timer::ListingPage(page.op)),
                        "a requested page of a listing has no timer"
                    );
                }
            }
        }
    }
}

impl ActiveListing {
    /// Adds `stream`, without the partitions that its node already delivers. A partition can be read from two
    /// homes, so the streams would otherwise double each time that they are replaced.
    fn add_stream(&mut self, mut stream: Stream) {
        for other in &self.streams {
            if other.node != stream.node || other.start > stream.start {
                continue;
            }
            let rest = stream
                .partitions
                .iter()
                .filter(|partition| other.partitions.binary_search(partition).is_err());
            stream.partitions = rest.copied().collect();
        }

        if !stream.partitions.is_empty() {
            self.streams.push(stream);
        }
    }

    /// Returns streams that read the rest of the listing in these partitions from the available homes that
    /// are least behind.
    fn plan_streams(
        &self,
        cx: &Cx,
        partitions: &[Partition],
        after: Option<&Entry>,
    ) -> Result<Vec<Stream>, ListingError> {
        let HomeCounts { least, current } = self.homes;
        let mut of_first_homes = Vec::new();
        let mut of_any_home = Vec::new();
        for &partition in partitions {
            let Some(first_lag) = self.least_lag(cx, partition, least) else {
                of_any_home.push(partition);
                continue;
            };
            of_first_homes.push(partition);
            // A first home that is behind may still have the only copy of old keys, so both homes are read.
            if first_lag > assumed_lag(cx)
                && self
                    .least_lag(cx, partition, current)
                    .is_some_and(|lag| lag < first_lag)
            {
                of_any_home.push(partition);
            }
        }

        let mut streams = Vec::new();
        for (n, partitions) in [(least, of_first_homes), (current, of_any_home)] {
            let plan = plan(&partitions, cx.me(), |partition| {
                let least_lag = self.least_lag(cx, partition, n);
                self.available_homes(cx, partition, n)
                    .filter(move |home| Some(self.lag(*home)) == least_lag)
            });
            let plan = plan.map_err(|UncoveredPartition(partition)| ListingError::Uncovered { partition })?;
            streams.extend(plan.into_iter().map(|assignment| Stream {
                node: assignment.node,
                partitions: assignment.partitions.into(),
                n,
                source: Source {
                    entries: VecDeque::new(),
                    is_open: true,
                },
                start: after.cloned(),
                after: after.cloned(),
                pending: None,
            }));
        }
        Ok(streams)
    }

    fn available_homes(&self, cx: &Cx, partition: Partition, n: u8) -> impl Iterator<Item = NodeId> {
        let homes = cx.env.cluster.ring.read_homes(partition, n);
        homes.iter().copied().filter(move |&home| {
            let is_unavailable = if home == cx.me() {
                cx.env.recovering.contains(&partition)
            } else {
                cx.env.is_unavailable(home)
            };
            !is_unavailable && !self.failed_homes.contains_key(&(partition, home))
        })
    }

    fn least_lag(&self, cx: &Cx, partition: Partition, n: u8) -> Option<Duration> {
        self.available_homes(cx, partition, n)
            .map(|home| self.lag(home))
            .min()
    }

    fn lag(&self, node: NodeId) -> Duration {
        self.lags.get(&node).copied().unwrap_or_default()
    }
}

/// Returns whether the bucket of `query`, or else its type, has R = 1.
fn reads_one_replica(cx: &Cx, query: &Query) -> bool {
    let defaults = cx.env.config.effective_props();
    let props = match query {
        Query::Keys { bucket, .. } | Query::Index { bucket, .. } => {
            cx.env.cluster.effective_props_of(bucket, &defaults)
        }
        Query::Buckets { bucket_type } => cx.env.cluster.effective_props_of_type(bucket_type, &defaults),
    };
    Needs::of_read(&ReadOptions::default(), &props).is_ok_and(|needs| needs.total == 1)
}

impl HomeCounts {
    fn of(cx: &Cx, query: &Query) -> Self {
        let cluster = &cx.env.cluster;
        let defaults = cx.env.config.effective_props();
        let of_bucket = |bucket: &Bucket| {
            let current = cluster
                .effective_props_of(bucket, &defaults)
                .n
                .min(cluster.homes_per_get());
            Self {
                least: *cluster.home_counts_of_bucket(bucket, current).start(),
                current,
            }
        };

        match query {
            Query::Keys { bucket, .. } | Query::Index { bucket, .. } => of_bucket(bucket),
            Query::Buckets { bucket_type } => {
                // One bucket with few homes must not make the listing depend on every node. If the first home
                // of its keys is unavailable, the result may lack that bucket.
                let current = cluster
                    .effective_props_of_type(bucket_type, &defaults)
                    .n
                    .min(cluster.homes_per_get());
                let without_props = Bucket {
                    bucket_type: bucket_type.to_vec(),
                    name: Vec::new(),
                };
                let with_props = cluster
                    .props
                    .keys()
                    .filter(|bucket| bucket.bucket_type == bucket_type[..]);
                let least = with_props
                    .chain([&without_props])
                    .map(|bucket| of_bucket(bucket).least)
                    .min();
                Self {
                    least: least.unwrap_or(current),
                    current,
                }
            }
        }
    }
}

impl Stream {
    fn add_page(&mut self, cx: &mut Cx, found: EntryPage) {
        if let Some(pending) = self.pending.take() {
            cx.disarm(pending.timer_at, Timer::ListingPage(pending.op));
        }
        self.source = Source {
            entries: found.entries.into(),
            is_open: found.next.is_some(),
        };
        self.after = found.next;
    }

    /// Requests the next page if the stream has run out of entries and there may be more.
    fn request_page(&mut self, cx: &mut Cx, query: &Query, limit: u32) {
        if self.pending.is_some() || !self.source.needs_page() {
            return;
        }

        let query = query.clone();
        let partitions = Arc::clone(&self.partitions);
        let n = self.n;
        let scan = Box::new(Scan::new(query, partitions, self.after.clone(), limit));
        let op = cx.next_op();
        let sent_at = cx.time();
        let timer_at = sent_at + cx.env.config.replica_timeout;

        let awaits_clocks = self.node == cx.me() && cx.env.awaits_clocks(cx.now);
        let attempt = if awaits_clocks {
            Attempt::Paused
        } else {
            Attempt::First
        };
        self.pending = Some(PendingScan {
            op,
            scan: scan.clone(),
            sent_at,
            timer_at,
            attempt,
        });

        if awaits_clocks {
            cx.arm(timer_at, Timer::ListingPage(op));
        } else if self.node == cx.me() {
            // A local scan has no timer. If the store does not reply, the whole listing times out.
            let local = LocalScan {
                from: self.node,
                op,
                n,
                partitions: scan.partitions.clone(),
            };
            local.start(cx, scan);
        } else {
            cx.arm(timer_at, Timer::ListingPage(op));
            cx.send(self.node, Message::Coverage(ListingMessage::Ask { op, n, scan }));
        }
    }
}

impl PendingScan {
    /// Asks `node` for the page again, with a longer timeout.
    fn retry(&mut self, cx: &mut Cx, node: NodeId, n: u8) {
        cx.record_missed_reply(node, self.sent_at);
        self.attempt = Attempt::Second;
        self.timer_at = cx.time() + cx.env.config.replica_timeout * SECOND_TIMEOUT_FACTOR;
        cx.arm(self.timer_at, Timer::ListingPage(self.op));

        let ask = ListingMessage::Ask {
            op: self.op,
            n,
            scan: self.scan.clone(),
        };
        cx.send(node, Message::Coverage(ask));
    }
}

fn reply(cx: &mut Cx, call: CallId, result: Result<Part, ListingError>) {
    cx.out.push(Output::Coverage(ListingReply { call, result }));
}
