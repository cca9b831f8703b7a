//! Adds two read policies to the `cartwheel` command: C3's ranking of replicas (Suresh et al., NSDI 2015),
//! and least outstanding requests.
//!
//! ```sh
//! cargo run --release --example c3 -- sweep replica-selection --vary read_policy=hedged,least_outstanding,c3 --seeds 5
//! ```
//!
//! `docs/lab/studies.md` compares the results with the paper. C3's per-replica rate limiting is not
//! implemented here.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::Duration;

use cartwheel::NodeId;
use cartwheel::read_policy::{PlannedRead, ReadChoice, ReplicaReply, StatefulReadPolicy};

/// The weight of the latest sample in a moving average.
const SMOOTHING: f64 = 0.5;

/// Picks as many replicas as the get needs, lowest score first. Ties are broken at random.
fn lowest_scores(get: &ReadChoice<'_>, score: impl Fn(NodeId) -> f64) -> Vec<PlannedRead> {
    let mut homes = get.homes.to_vec();
    homes.rotate_left(get.random as usize % get.homes.len());
    homes.sort_by(|a, b| {
        a.is_suspected
            .cmp(&b.is_suspected)
            .then(score(a.node).total_cmp(&score(b.node)))
    });
    homes
        .iter()
        .take(get.needed)
        .map(|home| PlannedRead {
            home: home.node,
            after: Duration::ZERO,
        })
        .collect()
}

/// Prefers the replica to which this node has the fewest requests in flight.
#[derive(Default)]
struct LeastOutstanding {
    outstanding: BTreeMap<NodeId, u32>,
}

impl StatefulReadPolicy for LeastOutstanding {
    fn plan(&mut self, get: &ReadChoice<'_>) -> Vec<PlannedRead> {
        lowest_scores(get, |node| {
            self.outstanding.get(&node).copied().unwrap_or(0).into()
        })
    }

    fn on_request(&mut self, replica: NodeId, _now: Duration) {
        *self.outstanding.entry(replica).or_default() += 1;
    }

    fn on_reply(&mut self, reply: &ReplicaReply) {
        *self.outstanding.entry(reply.replica).or_default() -= 1;
    }
}

/// Prefers the replica with the lowest expected response time, with a cubic penalty for queue length.
#[derive(Default)]
struct C3 {
    replicas: BTreeMap<NodeId, Estimate>,
}

/// One node's statistics for one replica. All fields except `outstanding` are moving averages, and times are
/// in seconds.
#[derive(Default)]
struct Estimate {
    outstanding: u32,
    response_time: f64,
    service_time: f64,
    queue: f64,
}

impl Estimate {
    /// Computes the score from section 3.1, assuming that each of the `coordinators` has as many requests in
    /// flight as this one.
    fn score(&self, coordinators: usize) -> f64 {
        let queue = 1.0 + f64::from(self.outstanding) * coordinators as f64 + self.queue;
        self.response_time - self.service_time + queue * queue * queue * self.service_time
    }
}

impl StatefulReadPolicy for C3 {
    fn plan(&mut self, get: &ReadChoice<'_>) -> Vec<PlannedRead> {
        lowest_scores(get, |node| {
            self.replicas
                .get(&node)
                .map_or(0.0, |replica| replica.score(get.members))
        })
    }

    fn on_request(&mut self, replica: NodeId, _now: Duration) {
        self.replicas.entry(replica).or_default().outstanding += 1;
    }

    fn on_reply(&mut self, reply: &ReplicaReply) {
        let smooth = |average: &mut f64, sample: f64| *average += SMOOTHING * (sample - *average);
        let replica = self.replicas.entry(reply.replica).or_default();
        replica.outstanding -= 1;
        smooth(&mut replica.response_time, reply.latency.as_secs_f64());
        if let Some(load) = reply.load {
            smooth(&mut replica.service_time, load.service_time.as_secs_f64());
            smooth(&mut replica.queue, load.queue.into());
        }
    }
}

fn main() -> ExitCode {
    cartwheel::register_read_policy::<LeastOutstanding>("least_outstanding");
    cartwheel::register_read_policy::<C3>("c3");
    cartwheel::run()
}
