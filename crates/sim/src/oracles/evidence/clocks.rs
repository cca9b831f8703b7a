//! Bounds on how wrong the times were by which nodes made values expire.

mod errors;
mod requested_ttls;

use std::collections::BTreeMap;

use cartwheel_core::id::NodeId;
use cartwheel_core::message::Message;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::Value;
use cartwheel_core::{AdminOp, ClientOp, ClientRequest, Output};

use self::errors::{ClockErrors, Leads};
use self::requested_ttls::RequestedTtls;
use crate::scenario::file::ScenarioFile;
use crate::util::index::NodeIndex;
use crate::world::cluster_snapshot::ClusterSnapshot;

#[derive(Debug, Default)]
pub struct Clocks {
    /// Whether anything can expire. The bounds are expensive, so an application's run gets them only from its first
    /// time to live on.
    pub can_expire: bool,
    /// Present only in the runs of applications.
    pub requested_ttls: Option<RequestedTtls>,
    /// Bounds on the clock error of all writes so far. The next two fields are the same for listings and
    /// tombstones.
    of_writes: Option<Leads>,
    of_listings: Option<Leads>,
    of_tombstones: Option<Leads>,
    /// Bounds on the clock error of the current step's responses.
    of_responses: Option<Leads>,
    /// The latest time that any node had reason to assume.
    pub latest_wall: WallTime,
    /// Until when each node has a put whose timeout is too short to wait for all clock readings.
    hurried_until_ns: BTreeMap<NodeId, u64>,
}

/// What a node knew about the time while it handled an input.
#[derive(Clone, Copy, Debug)]
pub struct StepTime {
    /// Whether it had read the clocks of most members.
    pub has_majority: bool,
    /// A time that it knew to have passed.
    pub passed: WallTime,
}

impl Clocks {
    pub fn new(scenario: &ScenarioFile) -> Self {
        Self {
            can_expire: scenario.expiry.is_some(),
            ..Self::default()
        }
    }

    pub fn serve_application(&mut self) {
        self.can_expire = false;
        self.requested_ttls = Some(RequestedTtls::default());
    }

    pub fn on_admin_request(&mut self, op: &AdminOp) {
        if let Some(requested) = &mut self.requested_ttls {
            self.can_expire |= requested.add(op) > Some(0);
        }
    }

    pub fn on_request(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, request: &ClientRequest) {
        let is_of_application = self.requested_ttls.is_some();
        let options = match &request.op {
            ClientOp::Put {
                value: Value::Data(_),
                options,
                ..
            } => options,
            ClientOp::Update { options, .. } if is_of_application => options,
            _ => return,
        };
        self.can_expire |= is_of_application && (options.ttl > Some(0) || options.expires_at.is_some());
        if self.can_expire || is_of_application {
            self.note_if_hurried(snapshot, node, request);
        }
    }

    /// Widens the bounds on the clock errors by those of `node`. Called after it has handled an input, before
    /// its outputs are executed.
    pub fn on_step(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeIndex,
        outputs: &[Output],
    ) -> Option<StepTime> {
        if !self.can_expire || outputs.iter().all(is_gossip) {
            return None;
        }
        let process = &snapshot.processes[node.position()];
        let at_ns = snapshot.at_ns;
        let status = process.status()?;
        let errors = ClockErrors::of(process, at_ns)?;

        // After starting, a node must give its peers time to answer.
        let now = process.clock.read(at_ns);
        let started = process.clock.read(process.started_ns);
        let has_waited = now.monotonic >= started.monotonic + process.config.replica_timeout;
        self.of_responses = (errors.has_majority || has_waited).then_some(errors.of_reads);
        if errors.has_majority {
            errors.of_reads.add_to(&mut self.of_tombstones);
            self.note_time(at_ns, errors.of_reads);
        }

        let passed = if errors.has_majority && !status.awaits_clocks(now) {
            wall_time(at_ns, errors.of_reads.least)
        } else {
            WallTime(0)
        };

        // A node's clock error affects writes and listings only while the node can start them.
        let is_serving = status.serves() || process.takes_part(at_ns);
        let is_hurried = self
            .hurried_until_ns
            .get(&status.node())
            .is_some_and(|&until| at_ns <= until);
        let may_begin = !status.awaits_clocks(now) || (is_hurried && errors.has_majority);
        if self.of_responses.is_some() && is_serving && may_begin {
            errors.of_reads.add_to(&mut self.of_listings);
            errors.of_writes.add_to(&mut self.of_writes);
            self.note_time(at_ns, errors.of_writes);
        }
        Some(StepTime {
            has_majority: errors.has_majority,
            passed,
        })
    }

    fn note_time(&mut self, at_ns: u64, leads: Leads) {
        self.latest_wall = self.latest_wall.max(wall_time(at_ns, leads.most));
    }

    /// Returns the earliest time that a listing may have used since `since_ns`.
    pub fn earliest_wall(&self, since_ns: u64) -> WallTime {
        wall_time(since_ns, self.of_listings.map_or(0, |leads| leads.least))
    }

    fn note_if_hurried(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, request: &ClientRequest) {
        let began_ns = snapshot.at_ns;
        let process = snapshot.process(node);
        let timeout = request.timeout.unwrap_or(process.config.request_timeout);

        // Once it has read a majority of the clocks, a node spends at most a quarter of the timeout waiting
        // for the others. Waiting for the node to start counts against the same timeout.
        if timeout / 4 < process.config.replica_timeout || !process.takes_part(began_ns) {
            let until_ns = self.hurried_until_ns.entry(node).or_default();
            *until_ns = (began_ns + timeout.as_nanos() as u64).max(*until_ns);
        }
    }

    /// Returns the earliest time that a write arriving at `at_ns` may have been given, if any write has got one.
    pub fn earliest_write(&self, at_ns: u64) -> Option<WallTime> {
        self.of_writes.map(|leads| wall_time(at_ns, leads.least))
    }

    /// Returns how much too early a disk may turn a value into a tombstone.
    pub fn early_on_disk_ns(&self) -> u64 {
        gap_ns(self.of_writes, self.of_tombstones)
    }

    /// Returns how much too early a response of the current step may hide a value.
    pub fn early_in_response_ns(&self) -> u64 {
        self.early_on_disk_ns()
            .max(gap_ns(self.of_writes, self.of_responses))
    }

    /// Returns how much too long a response of the current step may show a value.
    pub fn late_in_response_ns(&self) -> u64 {
        gap_ns(self.of_responses, self.of_writes)
    }
}

/// Returns the maximum by which a time within `ahead` can lead one within `behind`.
fn gap_ns(behind: Option<Leads>, ahead: Option<Leads>) -> u64 {
    let gap_us = behind
        .zip(ahead)
        .map_or(0, |(behind, ahead)| ahead.most - behind.least);
    // Wall clocks truncate to microseconds.
    (u64::try_from(gap_us).unwrap_or(0) + 1) * 1_000
}

fn wall_time(at_ns: u64, lead_us: i64) -> WallTime {
    WallTime((at_ns / 1_000).saturating_add_signed(lead_us))
}

fn is_gossip(output: &Output) -> bool {
    matches!(
        output,
        Output::Send {
            message: Message::Swim(_) | Message::Membership(_),
            ..
        }
    )
}
