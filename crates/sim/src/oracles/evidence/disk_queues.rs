//! Measures disk queues, and decides whether a long one has an external cause.
//!
//! Each disk has an *ideal* twin of the same speed that gets only the work clients ask for: one read or update
//! at each home, plus a third for syncs and background work. A fault may fill its queue, but never beyond
//! `request_timeout`, because nobody waits for older work. The cluster is under *strain* from when an ideal
//! queue becomes long until it drains. At any other time, a long real queue is self-inflicted.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

use cartwheel_check::{Internals, Outage, Part, Peaks};
use cartwheel_core::storage::Ticket;

use crate::scenario::DiskSpeeds;
use crate::scenario::file::ScenarioFile;
use crate::util::index::NodeIndex;

/// Each access has a weight of one in this many in the moving average of their durations.
const AVERAGE_WINDOW: u64 = 32;

#[derive(Clone, Copy, Debug)]
pub enum Access {
    Read,
    Update,
}

#[derive(Debug, Default)]
pub struct DiskQueues {
    timeout_ns: u64,
    /// The wait at which a queue counts as long. No node may reject work before that.
    long_ns: u64,
    /// Whether all operations share one queue. Otherwise only updates wait for each other.
    is_one_device: bool,
    disks: Vec<Queue>,
    speeds: DiskSpeeds,
    /// A moving average of the duration of each kind of [`Access`], on a disk that is not slowed down.
    costs_ns: [u64; 2],
    strains: Vec<RangeInclusive<u64>>,
    times: Peaks,
}

#[derive(Clone, Debug, Default)]
struct Queue {
    /// The operations in flight, in the order of their tickets, with the time of their submission.
    waiting: VecDeque<(Ticket, u64)>,
    /// The periods in which the real queue was long.
    long: Vec<RangeInclusive<u64>>,
    ideal_empty_ns: u64,
    is_strained: bool,
}

impl Queue {
    /// Removes an operation, and returns when it was submitted.
    fn remove(&mut self, ticket: Ticket) -> Option<u64> {
        if let Some((_, since_ns)) = self.waiting.pop_front_if(|(first, _)| *first == ticket) {
            return Some(since_ns);
        }

        let index = self
            .waiting
            .binary_search_by_key(&ticket, |(ticket, _)| *ticket)
            .ok()?;
        self.waiting.remove(index).map(|(_, since_ns)| since_ns)
    }
}

impl DiskQueues {
    pub fn new(scenario: &ScenarioFile) -> Self {
        let cluster = &scenario.cluster;
        let timeout_ns = scenario.cluster.request_timeout.ns();
        let wait_max_ns = match scenario.cluster.storage_wait_max {
            Some(wait) if !wait.is_zero() => wait.ns().min(timeout_ns),
            _ => timeout_ns / 5,
        };

        Self {
            timeout_ns,
            long_ns: wait_max_ns / 8,
            is_one_device: scenario.disk.device.is_some(),
            disks: vec![Queue::default(); (cluster.nodes + cluster.spares) as usize],
            speeds: DiskSpeeds::new(scenario.disk.slow.as_deref(), scenario.duration),
            ..Self::default()
        }
    }

    pub fn on_submitted(&mut self, now_ns: u64, node: NodeIndex, ticket: Ticket) {
        self.disks[node.position()].waiting.push_back((ticket, now_ns));
    }

    pub fn on_completed(&mut self, now_ns: u64, node: NodeIndex, ticket: Ticket) {
        let long_ns = self.long_ns;
        let queue = &mut self.disks[node.position()];
        let Some(since_ns) = queue.remove(ticket) else {
            return;
        };

        self.times.note(since_ns, long_ns.min(now_ns - since_ns));
        if now_ns - since_ns >= long_ns {
            // Peers remember a rejection for a short while.
            add_period(&mut queue.long, since_ns, now_ns + long_ns);
        }
    }

    pub fn on_stop(&mut self, now_ns: u64, node: NodeIndex) {
        while let Some((ticket, _)) = self.disks[node.position()].waiting.front() {
            self.on_completed(now_ns, node, *ticket);
        }
    }

    /// Records a disk operation. `access` is `None` for a sync.
    pub fn on_work(&mut self, now_ns: u64, node: NodeIndex, access: Option<Access>, takes_ns: u64) {
        self.times.note(now_ns, takes_ns);

        if let Some(access) = access {
            let usual_ns = takes_ns / self.speeds.factor(node.number(), now_ns);
            let cost_ns = &mut self.costs_ns[access as usize];
            *cost_ns = if *cost_ns == 0 {
                usual_ns
            } else {
                (*cost_ns * (AVERAGE_WINDOW - 1) + usual_ns) / AVERAGE_WINDOW
            };
        }

        if takes_ns >= self.long_ns && (access.is_some() || self.is_one_device) {
            self.occupy(now_ns, node, now_ns + 2 * takes_ns);
        }
    }

    /// Records that a client request needs one `access` at `home`.
    pub fn on_demand(&mut self, now_ns: u64, home: NodeIndex, access: Access) {
        if self.is_one_device || matches!(access, Access::Update) {
            let begins_ns = self.disks[home.position()].ideal_empty_ns.max(now_ns);
            let cost_ns = self.costs_ns[access as usize] * self.speeds.factor(home.number(), now_ns);
            // The additional third allows for syncs and background work.
            let ends_ns = begins_ns + cost_ns * 4 / 3;
            self.occupy(now_ns, home, ends_ns.min(now_ns + self.timeout_ns));
        }
    }

    pub fn on_fault(&mut self, now_ns: u64, until_ns: u64) {
        for node in NodeIndex::all(self.disks.len()) {
            self.occupy(now_ns, node, until_ns + self.timeout_ns);
        }
    }

    /// Keeps the ideal disk of `node` busy until at least `until_ns`, and records any resulting strain.
    fn occupy(&mut self, now_ns: u64, node: NodeIndex, until_ns: u64) {
        let queue = &mut self.disks[node.position()];
        let is_still_strained = queue.is_strained && queue.ideal_empty_ns >= now_ns;
        queue.is_strained = is_still_strained || until_ns >= now_ns + self.long_ns;
        queue.ideal_empty_ns = queue.ideal_empty_ns.max(until_ns);

        if queue.is_strained {
            add_period(&mut self.strains, now_ns, queue.ideal_empty_ns);
        }
    }

    /// Returns the end of the latest strain.
    pub fn strained_until_ns(&self) -> Option<u64> {
        self.strains.last().map(|strain| *strain.end())
    }

    pub fn add_to(&self, now_ns: u64, internals: &mut Internals) {
        for (node, queue) in NodeIndex::all(self.disks.len()).zip(&self.disks) {
            let ongoing = queue
                .waiting
                .front()
                .filter(|(_, since_ns)| now_ns - since_ns >= self.long_ns);
            let periods = queue
                .long
                .iter()
                .cloned()
                .chain(ongoing.map(|(_, since_ns)| *since_ns..=now_ns));

            let part = Part::Node(node.number());
            internals.long_queues.extend(periods.map(|period| Outage {
                part,
                period,
                is_total: false,
            }));
        }

        internals.strains = self.strains.clone();
        internals.disk_times = self.times.clone();
    }

    pub fn forget_before(&mut self, at_ns: u64) {
        for queue in &mut self.disks {
            queue.long.retain(|period| *period.end() >= at_ns);
        }
        self.strains.retain(|period| *period.end() >= at_ns);
        self.times.forget_before(at_ns);
    }
}

/// Appends a period, or merges it into the last one if they overlap.
fn add_period(periods: &mut Vec<RangeInclusive<u64>>, from_ns: u64, until_ns: u64) {
    match periods.last_mut() {
        Some(last) if *last.end() >= from_ns => {
            *last = from_ns.min(*last.start())..=until_ns.max(*last.end());
        }
        _ => periods.push(from_ns..=until_ns),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::{SlowDisk, Span};

    const MS: u64 = 1_000_000;

    /// Returns when the strain ends, in seconds, if clients request a 3 ms read every `interval_ms` for 20 s.
    fn end_of_strain(interval_ms: usize, fault_ms: Option<u64>) -> Option<u64> {
        let mut queues = DiskQueues {
            timeout_ns: 1_000 * MS,
            long_ns: 25 * MS,
            is_one_device: true,
            disks: vec![Queue::default()],
            costs_ns: [3 * MS; 2],
            ..DiskQueues::default()
        };
        fault_ms.into_iter().for_each(|ms| queues.on_fault(0, ms * MS));
        for ms in (0..20_000).step_by(interval_ms) {
            queues.on_demand(ms * MS, NodeIndex::FIRST, Access::Read);
        }
        queues.strains.last().map(|strain| strain.end() / (1_000 * MS))
    }

    #[test]
    fn strain_lasts_as_long_as_the_overload_or_the_backlog_of_a_fault() {
        assert_eq!(end_of_strain(8, None), None);
        assert_eq!(end_of_strain(2, None), Some(20));
        assert_eq!(end_of_strain(8, Some(1_500)), Some(3));
    }

    /// Returns whether there is a strain if the first of two disks is three times slower than the other, and
    /// clients request a 3 ms read from each of them at these intervals.
    fn is_strained_with_slow_disk(intervals_ms: [u64; 2]) -> bool {
        let slow_disk = SlowDisk {
            node: 1,
            factor: 3,
            at: Span::default(),
            lasts: None,
        };
        let mut queues = DiskQueues {
            timeout_ns: 1_000 * MS,
            long_ns: 25 * MS,
            is_one_device: true,
            disks: vec![Queue::default(); 2],
            speeds: DiskSpeeds::new(Some(&[slow_disk]), Span::from_ms(5_000)),
            ..DiskQueues::default()
        };

        for ms in 0..5_000 {
            for (node, takes_ms) in NodeIndex::all(2).zip([9, 3]) {
                if ms % intervals_ms[node.position()] == 0 {
                    queues.on_demand(ms * MS, node, Access::Read);
                    queues.on_work(ms * MS, node, Some(Access::Read), takes_ms * MS);
                }
            }
        }
        !queues.strains.is_empty()
    }

    #[test]
    fn a_slow_disk_is_strained_only_by_more_work_than_it_can_do() {
        assert!(is_strained_with_slow_disk([8, 5]));
        assert!(!is_strained_with_slow_disk([13, 5]));
    }
}
