//! Cartwheel's simulator with the full protocol, every oracle and the trace digest, as in
//! `cartwheel sim run`. Oracles and the digest cannot be disabled, so there is no variant without them.
//!
//! Clients read and write carts, with no faults. Message counts include gossip, SWIM and anti-entropy. Event
//! counts also include disk requests, syncs, timers and clients.

use cartwheel_sim::scenario::{RequestSpec, Span, VisitAction, VisitSpec};
use cartwheel_sim::{Report, ScenarioFile};

use crate::measure::Run;
use crate::workload::ClusterSize;

const CARTS_PER_CLIENT: u32 = 2;
/// The time between two planned visits of one client.
const VISIT_INTERVAL_NS: u64 = 50_000_000;
/// Slack after the last planned visit, so that a busy client still makes it before the scenario ends.
const LATE_NS: u64 = 600_000_000;

#[derive(Debug)]
pub struct World {
    scenario: ScenarioFile,
    seed: u64,
    messages: u64,
    digest: String,
}

impl World {
    /// Creates a world in which clients read and write for `seconds` of simulated time, with a mean think
    /// time of 50 ms.
    pub fn steady(size: ClusterSize, seconds: u64, seed: u64) -> Self {
        Self::new(scenario(size, Span::from_ms(seconds * 1_000)), seed)
    }

    /// Creates a world with exactly `requests` requests, half gets and half puts. Each client visits a cart
    /// every 50 ms.
    pub fn of_requests(size: ClusterSize, requests: u64, seed: u64) -> Self {
        let nodes = size.nodes as u64;
        let clients = size.clients as u64;
        let visits = requests / 2;
        let gap_ns = VISIT_INTERVAL_NS / clients;

        let mut scenario = scenario(size, Span::from_ns(gap_ns * visits + LATE_NS));
        scenario.visit = (0..visits)
            .map(|visit| VisitSpec {
                at: Span::from_ns(gap_ns * visit),
                client: (visit % clients) as u32 + 1,
                cart: (visit % (clients * u64::from(CARTS_PER_CLIENT))) as u32,
                does: VisitAction::Add,
                item: 0,
                reads: 1,
                read: Some(RequestSpec {
                    node: (visit % nodes) as u32 + 1,
                    strict: false,
                    primary: false,
                    crash: None,
                }),
                write: None,
            })
            .collect();

        let report = scenario.run(seed);
        assert_eq!(report.gets.attempted + report.puts.attempted, requests);
        Self::new(scenario, seed)
    }

    /// Runs the scenario once, to check it and to record its message count and digest.
    fn new(scenario: ScenarioFile, seed: u64) -> Self {
        let report = scenario.run(seed);
        assert_eq!(report.verdict, "green", "{:?}", report.explanations());
        Self {
            scenario,
            seed,
            messages: report.messages_sent,
            digest: report.trace_digest,
        }
    }

    /// Runs the world, and asserts that the run is deterministic.
    pub fn run(&self) -> Run {
        let Report {
            trace_digest,
            events,
            simulated_ns,
            ..
        } = self.scenario.run(self.seed);
        assert_eq!(trace_digest, self.digest);
        Run {
            messages: self.messages,
            events: Some(events),
            simulated_ns,
        }
    }
}

fn scenario(size: ClusterSize, duration: Span) -> ScenarioFile {
    let text = include_str!("cartwheel.toml");
    let mut scenario = ScenarioFile::parse("cartwheel.toml", text).expect("the scenario is valid");

    scenario.duration = duration;
    scenario.cluster.nodes = size.nodes as u32;
    scenario.cluster.partitions = (size.nodes as u32 * 8).next_power_of_two();
    scenario.workload.clients = size.clients as u32;
    scenario.workload.keys = scenario.workload.clients * CARTS_PER_CLIENT;
    scenario
}
