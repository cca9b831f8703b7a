//! Adds two read policies to the `cartwheel` command: C3's ranking of replicas (Suresh et al., NSDI 2015), and least outstanding requests.
//!
//! ```sh
//! cargo run --release --example c3 -- sweep replica-selection --vary read_policy=hedged,least_outstanding,c3 --seeds 5
//! ```
//!
//! `docs/lab/studies.md` compares the result with the paper. C3 also limits the rate of requests to each replica, which this leaves out.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::Duration;

use cartwheel::NodeId;
use cartwheel::read_policy::{PlannedRead, ReadChoice, ReplicaReply, StatefulReadPolicy};

/// The weight of the latest sample in a moving average.
const SMOOTHING: f64 = 0.5;

/// Asks as many homes as the get needs, those with the lowest scores first. Chance breaks ties.
fn lowest_scores(get: &ReadChoice<'_>, score: impl Fn(NodeId) -> f64) -> Vec<PlannedRead> {
    let mut homes = get.homes.to_vec();
    homes.rotate_left(get.random as usize % get.homes.len());
    homes.sort_by(|a, b| a.is_suspected.cmp(&b.is_suspected).then(score(a.node).total_cmp(&score(b.node))));
    homes.iter().take(get.needed).map(|home| PlannedRead { home: home.node, after: Duration::ZERO }).collect()
}

/// Prefers the replica for which this node has the fewest requests under way.
#[derive(Default)]
struct LeastOutstanding {
    outstanding: BTreeMap<NodeId, u32>,
}

impl StatefulReadPolicy for LeastOutstanding {
    fn plan(&mut self, get: &ReadChoice<'_>) -> Vec<PlannedRead> {
        lowest_scores(get, |node| self.outstanding.get(&node).copied().unwrap_or(0).into())
    }

    fn on_request(&mut self, replica: NodeId, _now: Duration) {
        *self.outstanding.entry(replica).or_default() += 1;
    }

    fn on_reply(&mut self, reply: &ReplicaReply) {
        *self.outstanding.entry(reply.replica).or_default() -= 1;
    }
}

/// Prefers the replica with the shortest expected response, and penalizes long queues by their cube.
#[derive(Default)]
struct C3 {
    replicas: BTreeMap<NodeId, Estimate>,
}

/// What one node knows of one replica. All but `outstanding` are moving averages, and times are in seconds.
#[derive(Default)]
struct Estimate {
    outstanding: u32,
    response_time: f64,
    service_time: f64,
    queue: f64,
}

impl Estimate {
    /// The score of section 3.1. Each of the `coordinators` is assumed to have as many requests under way as this one.
    fn score(&self, coordinators: usize) -> f64 {
        let queue = 1.0 + f64::from(self.outstanding) * coordinators as f64 + self.queue;
        self.response_time - self.service_time + queue * queue * queue * self.service_time
    }
}

impl StatefulReadPolicy for C3 {
    fn plan(&mut self, get: &ReadChoice<'_>) -> Vec<PlannedRead> {
        lowest_scores(get, |node| self.replicas.get(&node).map_or(0.0, |replica| replica.score(get.members)))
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
