//! The order of exchanges: first the partitions that this node must fetch, then the pairs of homes that it
//! leads. Also tracks when a lost partition is fully fetched, so that the node counts towards quorums for its
//! keys again.

use alloc::collections::{BTreeSet, VecDeque};
use alloc::vec::Vec;
use core::time::Duration;

use super::new_copies::{Goal, NewCopies};
use crate::env::cx::Cx;
use crate::io::boundary::event::Event;
use crate::model::id::NodeId;
use crate::model::ring::{Partition, Phase};

/// The delay between exchanges while this node has partitions to fetch, or keys to give more copies.
const FETCH_DELAY: Duration = Duration::from_millis(1);
/// The delays between the exchanges of a copy round add up to at most this fraction of the tombstone retention.
const COPY_ROUNDS_PER_RETENTION: u32 = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// Routine comparison of two homes' data, repeated indefinitely.
    Compare,
    /// A one-time fetch of the data that was on this node's lost disk.
    Recover,
    /// A one-time fetch of a partition for which this node is a new home.
    Receive,
    /// Like `Receive`, while some member does not know of the new home yet. It must be repeated afterwards, but
    /// gives the keys another copy meanwhile.
    Prefetch,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Task {
    pub partition: Partition,
    pub peer: NodeId,
    pub purpose: Purpose,
}

#[derive(Debug, Default)]
pub(crate) struct Schedule {
    /// The comparisons that this node leads, as a partition and the other home. The first pair is next.
    pairs: VecDeque<(Partition, NodeId)>,
    /// The partitions that this node must fetch. The first one whose peer is available is next.
    fetches: VecDeque<Task>,
    /// The partitions for which this node is a new home, and which are not fully fetched.
    receiving: BTreeSet<Partition>,
    prefetched: BTreeSet<(Partition, NodeId)>,
    /// The partitions that this node has fully fetched as a new home, but not yet reported to membership.
    pub received: Vec<Partition>,
    pub new_copies: NewCopies,
}

impl Schedule {
    /// Rebuilds the schedule for the current ring.
    ///
    /// Another member may have advanced to [`Phase::Switching`] before this node had fetched everything,
    /// either because it was unaware of a bucket with fewer homes, or because its release does not wait for
    /// homes that move up in the preference list. Gets then reach this node too early, so it must recover the
    /// missing partitions as if it had lost its disk.
    pub fn on_ring_changed(&mut self, cx: &mut Cx) {
        if cx.env.cluster.ring.phase() == Some(Phase::Switching) {
            cx.env.recovering.append(&mut self.receiving);
        }

        self.schedule_comparisons(cx);
        self.check_new_copies(cx);

        self.fetches.clear();
        self.receiving.clear();
        self.received.clear();
        self.prefetched.clear();
        self.fetch_gained(cx);
        self.fetch_lost(cx);

        // A partition may have no peer left to fetch from.
        let receiving: Vec<Partition> = self.receiving.iter().copied().collect();
        for partition in receiving {
            self.finish_partition_if_fetched(cx, partition);
        }
    }

    fn schedule_comparisons(&mut self, cx: &Cx) {
        let me = cx.me();
        let n = cx.n();
        let cluster = &cx.env.cluster;

        self.pairs.clear();
        for partition in (0..cluster.ring.partitions()).map(Partition) {
            let homes = cluster.ring.read_homes(partition, n);
            if cx.env.config.repair.anti_entropy && homes.contains(&me) {
                let higher = homes.iter().filter(|&&home| home > me);
                self.pairs.extend(higher.map(|&home| (partition, home)));
            }
        }
    }

    pub fn check_new_copies(&mut self, cx: &Cx) {
        self.new_copies.follow(Goal::of(&cx.env.cluster), &self.pairs);
    }

    /// Schedules the fetches of the partitions for which this node is a new home.
    fn fetch_gained(&mut self, cx: &Cx) {
        let me = cx.me();
        let n = cx.n();
        let cluster = &cx.env.cluster;

        for (partition, homes) in cluster.missing_partitions(me) {
            self.receiving.insert(partition);

            // Another new home may have stored a write as a fallback. It delivers that to an old home, but
            // perhaps only after this node has fetched from there.
            let new_homes = cluster
                .ring
                .gaining_homes(partition, n)
                .filter(|home| !cluster.is_gone(*home));
            let others = homes.into_iter().chain(new_homes).filter(|home| *home != me);
            self.fetches.extend(others.map(|peer| Task {
                partition,
                peer,
                purpose: Purpose::Receive,
            }));
        }
    }

    /// Stops fetching from nodes that have left the cluster. Either the other homes have the same data, or no
    /// node does.
    pub fn on_members_changed(&mut self, cx: &mut Cx) {
        let is_gone = |fetch: &Task| cx.env.cluster.is_gone(fetch.peer);
        let (gone, left): (Vec<Task>, _) = core::mem::take(&mut self.fetches).into_iter().partition(is_gone);
        self.fetches = left.into();

        for fetch in gone {
            self.finish_partition_if_fetched(cx, fetch.partition);
        }
    }

    /// Schedules exchanges that fetch the `lost` partitions from the other homes, if this node is a home of
    /// them.
    pub fn recover(&mut self, cx: &mut Cx, lost: Vec<Partition>) {
        let partitions = cx.env.cluster.ring.partitions();
        cx.env
            .recovering
            .extend(lost.into_iter().filter(|partition| partition.0 < partitions));
        self.fetch_lost(cx);
    }

    fn fetch_lost(&mut self, cx: &mut Cx) {
        let me = cx.me();
        let n = cx.n();
        let ring = cx.env.cluster.ring.clone();
        cx.env
            .recovering
            .retain(|partition| ring.is_home_of(me, *partition, n));

        let lost: Vec<Partition> = cx.env.recovering.iter().copied().collect();
        for partition in lost {
            // During a ring change, the only other copy of a write can be on a home that gets do not ask.
            for &peer in ring.write_home_sets(partition, n).flatten() {
                let fetch = Task {
                    partition,
                    peer,
                    purpose: Purpose::Recover,
                };
                if peer != me && !cx.env.cluster.is_gone(peer) && !self.fetches.contains(&fetch) {
                    self.fetches.push_back(fetch);
                }
            }
            self.finish_partition_if_fetched(cx, partition);
        }
    }

    /// Schedules a fetch during which this node keeps counting towards quorums.
    pub fn fetch_again(&mut self, partition: Partition, peer: NodeId) {
        self.fetches.push_back(Task {
            partition,
            peer,
            purpose: Purpose::Recover,
        });
    }

    /// Returns the partitions that this node has yet to fetch from some peer.
    pub fn open_partitions(&self) -> BTreeSet<Partition> {
        self.fetches.iter().map(|fetch| fetch.partition).collect()
    }

    pub fn fetches(&self) -> usize {
        self.fetches.len()
    }

    pub fn next(&mut self, cx: &mut Cx) -> Option<Task> {
        self.next_fetch(cx, |_| true).or_else(|| self.next_pair(cx))
    }

    pub fn next_fetch(&mut self, cx: &Cx, is_free: impl Fn(Partition) -> bool) -> Option<Task> {
        if !cx.storage_has_room_for_values() {
            return None;
        }

        let (index, purpose) = self.next_fetch_index(cx, is_free)?;
        let fetch = self.fetches.remove(index)?;
        // The fetch stays queued until it completes, but moves behind the others.
        self.fetches.push_back(fetch);
        Some(Task { purpose, ..fetch })
    }

    /// Returns the index of the next fetch that can start, and its purpose for now. A new home's fetch counts only
    /// once all members are sending it their writes. Recovery of a lost disk must not wait for that, because a
    /// member running on a stale disk does not learn of ring changes until the other members have recovered.
    fn next_fetch_index(&self, cx: &Cx, is_free: impl Fn(Partition) -> bool) -> Option<(usize, Purpose)> {
        if self.fetches.is_empty() {
            return None;
        }

        let cluster = &cx.env.cluster;
        let ring = cluster.ring.version();
        let all_know_the_ring = cluster.all_have_seen(ring);

        for (index, fetch) in self.fetches.iter().enumerate() {
            if cx.env.is_unavailable(fetch.peer) || !is_free(fetch.partition) {
                continue;
            }
            if all_know_the_ring || fetch.purpose == Purpose::Recover {
                return Some((index, fetch.purpose));
            }
            if cluster.has_seen(fetch.peer, ring) && !self.prefetched.contains(&(fetch.partition, fetch.peer))
            {
                return Some((index, Purpose::Prefetch));
            }
        }
        None
    }

    fn next_pair(&mut self, cx: &mut Cx) -> Option<Task> {
        let (partition, peer) = self.pairs.pop_front()?;
        self.pairs.push_back((partition, peer));
        let can_start = !cx.env.is_unavailable(peer) && cx.storage_has_room_for_values();
        can_start.then_some(Task {
            partition,
            peer,
            purpose: Purpose::Compare,
        })
    }

    /// Removes the fetch of `partition` from `peer`, because all differences are now durable on this node.
    pub fn finish_fetch(&mut self, cx: &mut Cx, partition: Partition, peer: NodeId, purpose: Purpose) {
        if purpose == Purpose::Prefetch {
            self.prefetched.insert((partition, peer));
        }

        // Fetching a partition as a new home also recovers it, but not the other way round.
        let is_done = |fetch: &Task| {
            (fetch.partition, fetch.peer) == (partition, peer)
                && (purpose == Purpose::Receive || fetch.purpose == purpose)
        };
        self.fetches.retain(|fetch| !is_done(fetch));
        self.finish_partition_if_fetched(cx, partition);
    }

    /// Reports `partition` as complete once it has been fetched from all peers. From then on this node is an
    /// ordinary home.
    fn finish_partition_if_fetched(&mut self, cx: &mut Cx, partition: Partition) {
        let is_open = |purpose| {
            self.fetches
                .iter()
                .any(|fetch| (fetch.partition, fetch.purpose) == (partition, purpose))
        };
        let recovers = is_open(Purpose::Recover);
        let receives = is_open(Purpose::Receive);

        if !recovers && cx.env.recovering.remove(&partition) {
            cx.event(Event::PartitionRecovered { partition });
        }
        if !receives && self.receiving.remove(&partition) {
            self.received.push(partition);
        }
    }

    /// Returns the time until the next exchange of a copy round. Listings wait for the keys of a lower `n_val`, but
    /// reaping needs the result only when the retention is over.
    pub fn delay_in_copy_round(&self, cx: &Cx) -> Duration {
        let config = &cx.env.config;
        let delay = match config.tombstone_retention {
            Some(retention) if cx.env.cluster.open_n_val_changes().next().is_none() => {
                retention / COPY_ROUNDS_PER_RETENTION / self.pairs.len().max(1) as u32
            }
            _ => Duration::ZERO,
        };
        // Fetches go first, and must not wait for the round's pace.
        let usual = self.delay(cx).unwrap_or(config.anti_entropy_interval);
        delay.max(FETCH_DELAY).min(usual)
    }

    /// Returns the time until the next exchange, or `None` if this node leads none.
    pub fn delay(&self, cx: &Cx) -> Option<Duration> {
        let interval = cx.env.config.anti_entropy_interval;
        if self.pairs.is_empty() && self.fetches.is_empty() {
            None
        } else if self.next_fetch_index(cx, |_| true).is_some() {
            Some(FETCH_DELAY.min(interval))
        } else {
            Some(interval)
        }
    }
}
