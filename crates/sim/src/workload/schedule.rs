//! When visits arrive, and which client makes each.
//!
//! In an open loop, an idle client claims the next arrival, and waits for it. So a visit is late only if all
//! clients are busy, as in a first-come, first-served queue with several servers. Each zone has its own
//! queue, or the load of a zone that is cut off would move to the others.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use super::arrivals::Arrivals;
use super::playback::Playback;
use crate::scenario::file::ScenarioFile;
use crate::scenario::{ArrivalSpec, Latency, RequestKind, VisitSpec};
use crate::streams::{Stream, Streams};
use crate::util::index::ClientIndex;

/// A visit that has yet to start.
#[derive(Clone, Debug)]
pub struct Arrival {
    pub at_ns: u64,
    /// Whether the visit arrived within `duration`, before a client was idle.
    pub is_waiting: bool,
    pub task: Task,
}

#[derive(Clone, Debug)]
pub enum Task {
    /// The first write of a key, before time zero.
    Load {
        key: u32,
    },
    Listed(Box<VisitSpec>),
    /// A row of a request file.
    Row {
        key: u32,
        kind: RequestKind,
        size: Option<u32>,
    },
    /// A random visit of an open loop.
    Arrived {
        queue: usize,
    },
    /// A random visit of a closed loop.
    Chosen,
}

#[derive(Debug)]
enum Source {
    /// The remaining visits of each client, earliest first.
    Listed(BTreeMap<ClientIndex, VecDeque<VisitSpec>>),
    File(Playback),
    Open(BTreeMap<usize, Arrivals>),
    Closed {
        think: Latency,
    },
}

#[derive(Debug)]
pub(super) struct Schedule {
    unloaded: Range<u32>,
    source: Source,
    /// The queue of each client that the run may have.
    queues: Vec<usize>,
    /// The number of idle clients of each queue.
    idle: BTreeMap<usize, usize>,
    /// Only visits that arrive before this time count.
    end_ns: u64,
    /// After `end_ns`, a visit starts only if it has waited at most this long.
    late_ns_max: u64,
}

impl Schedule {
    pub fn new(scenario: &ScenarioFile, streams: Streams) -> Self {
        let playback = Playback::new(&scenario.workload);
        let mut queues = vec![0; scenario.clients_max() as usize];
        if !scenario.zone.is_empty() && playback.is_none() {
            queues = scenario.zones_of_clients();
        }

        let source = if !scenario.visit.is_empty() {
            Source::listed(&scenario.visit)
        } else if let Some(playback) = playback {
            Source::File(playback)
        } else if scenario.has_placed_clients() {
            // Added clients must not shift the load between the zones.
            Source::random(scenario, &queues[..scenario.workload.clients as usize], streams)
        } else {
            Source::random(scenario, &queues, streams)
        };
        Self {
            unloaded: 0..scenario.preloaded_keys(),
            source,
            idle: queues.iter().map(|queue| (*queue, 0)).collect(),
            queues,
            end_ns: scenario.duration.ns(),
            late_ns_max: scenario.cluster.request_timeout.ns(),
        }
    }

    /// Gives each client a queue of its own, because the clients of an application are distinct users.
    pub fn for_application(scenario: &ScenarioFile, streams: Streams) -> Self {
        let queues: Vec<usize> = (0..scenario.workload.clients as usize).collect();
        Self {
            unloaded: 0..0,
            source: Source::random(scenario, &queues, streams),
            queues,
            ..Self::new(scenario, streams)
        }
    }

    /// Returns the next visit of `client`, which is now idle. A closed loop draws its pause from `stream`.
    pub fn claim(&mut self, client: ClientIndex, now_ns: u64, stream: &mut Stream) -> Option<Arrival> {
        let queue = self.queues[client.position()];
        *self.idle.entry(queue).or_default() += 1;

        let (at_ns, task) = match (self.unloaded.next(), &mut self.source) {
            (Some(key), _) => (now_ns, Task::Load { key }),
            (None, Source::Listed(visits)) => {
                let visit = visits.get_mut(&client)?.pop_front()?;
                (visit.at.ns(), Task::Listed(Box::new(visit)))
            }
            (None, Source::File(playback)) => {
                let (key, row) = playback.next()?;
                playback.played += u64::from(row.at.ns() < self.end_ns);
                (
                    row.at.ns(),
                    Task::Row {
                        key,
                        kind: row.kind,
                        size: row.size,
                    },
                )
            }
            (None, Source::Open(arrivals)) => {
                (arrivals.get_mut(&queue)?.next(now_ns)?, Task::Arrived { queue })
            }
            (None, Source::Closed { think }) => (now_ns.saturating_add(think.sample(stream)), Task::Chosen),
        };
        Some(Arrival {
            at_ns,
            is_waiting: at_ns < now_ns.min(self.end_ns),
            task,
        })
    }

    pub fn on_busy(&mut self, client: ClientIndex) {
        if let Some(idle) = self.idle.get_mut(&self.queues[client.position()]) {
            *idle = idle.saturating_sub(1);
        }
    }

    /// Returns whether some queue has no idle client, and the run may have more than `clients`.
    pub fn needs_more_than(&self, clients: usize) -> bool {
        clients < self.queues.len() && self.idle.values().any(|idle| *idle == 0)
    }

    pub fn counts(&self, arrival: &Arrival) -> bool {
        arrival.at_ns < self.end_ns
    }

    /// Returns whether `arrival` starts at `now_ns`, although `duration` is over.
    pub fn starts_late(&self, arrival: &Arrival, now_ns: u64) -> bool {
        self.counts(arrival) && now_ns <= arrival.at_ns.saturating_add(self.late_ns_max)
    }

    /// Returns the time after which no visit starts.
    pub fn last_start_ns(&self) -> u64 {
        self.end_ns.saturating_add(self.late_ns_max)
    }

    pub fn file_error(&self) -> Option<&str> {
        self.playback()?.error.as_deref()
    }

    pub fn unplayed_rows(&self) -> Option<u64> {
        let playback = self.playback()?;
        Some(playback.file.as_ref()?.rows().saturating_sub(playback.played))
    }

    fn playback(&self) -> Option<&Playback> {
        match &self.source {
            Source::File(playback) => Some(playback),
            _ => None,
        }
    }
}

impl Source {
    fn listed(script: &[VisitSpec]) -> Self {
        let mut script = script.to_vec();
        script.sort_by_key(|visit| visit.at);

        let mut visits: BTreeMap<ClientIndex, VecDeque<VisitSpec>> = BTreeMap::new();
        for visit in script {
            visits
                .entry(ClientIndex::from_number(visit.client))
                .or_default()
                .push_back(visit);
        }
        Self::Listed(visits)
    }

    /// Divides the rate of an open loop among the queues, in proportion to their clients.
    fn random(scenario: &ScenarioFile, queues: &[usize], streams: Streams) -> Self {
        let rate = match &scenario.workload.arrivals {
            ArrivalSpec::Closed { think } => return Self::Closed { think: think.clone() },
            ArrivalSpec::Open { rate } => *rate,
        };
        let changes = scenario.workload.rate_changes.as_deref().unwrap_or_default();

        let mut clients: BTreeMap<usize, u32> = BTreeMap::new();
        for queue in queues {
            *clients.entry(*queue).or_default() += 1;
        }

        let mut arrivals = BTreeMap::new();
        for (queue, own) in clients {
            let divisor = queues.len() as f64 / f64::from(own);
            let stream = streams.of_arrival(queue as u32, u64::MAX);
            arrivals.insert(queue, Arrivals::new(rate, changes, divisor, stream));
        }
        Self::Open(arrivals)
    }
}
