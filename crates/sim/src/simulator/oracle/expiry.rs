//! Checks the promise `Expires`: a value goes when its time to live is up, neither earlier nor later than the clocks explain,
//! and it stays gone.
//!
//! One clock sets the time of the expiry, and another one may find that it has come. So the error is at most the *spread*: the
//! most that a clock has been ahead of the true time so far, plus the most that one has been behind.

use std::collections::BTreeSet;

use cartwheel_check::WriteId;
use cartwheel_core::id::NodeId;
use cartwheel_core::replica::Write;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Expiry, Siblings, Value, Version};
use cartwheel_core::{ClientOp, ClientRequest, Key};

use super::{ClusterSnapshot, Findings, Promise, seconds};
use crate::node_index::NodeIndex;
use crate::scenario::Scenario;
use crate::simulator::lookup::Lookup;

const SECOND_NS: u64 = 1_000_000_000;

#[derive(Debug, Default)]
pub struct ExpiryOracle {
    /// `None`: nothing expires in this scenario, and the oracle does nothing.
    bucket_ttl: Option<u32>,
    /// The least and the most by which a wall clock has been beyond the true time of the run, in microseconds.
    leads_us: Option<(i64, i64)>,
    /// No clock has shown a later time.
    pub latest_wall: WallTime,
    lives: Lookup<WriteId, Life>,
    /// The writes that a disk or a response has shown as expired.
    pub expired: BTreeSet<WriteId>,
    pub expired_count: u64,
}

#[derive(Debug)]
struct Life {
    ttl_ns: u64,
    /// The write first reached a node at this time.
    began_ns: u64,
    /// The write last got a dot at this time.
    stored_ns: u64,
    /// This is false if the write has reached a node that may not have known the `ttl` of its bucket.
    must_expire: bool,
}

impl ExpiryOracle {
    pub fn new(scenario: &Scenario) -> Self {
        Self { bucket_ttl: scenario.expiry.as_ref().map(|expiry| expiry.bucket_ttl), ..Self::default() }
    }

    /// Call this whenever `node` is about to read its clock.
    pub fn on_input(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        if self.bucket_ttl.is_some() {
            let wall = snapshot.processes[node.position()].clock.read(snapshot.at_ns).wall;
            let lead = wall.0 as i64 - (snapshot.at_ns / 1_000) as i64;
            let (least, most) = self.leads_us.unwrap_or((lead, lead));
            (self.leads_us, self.latest_wall) =
                (Some((least.min(lead), most.max(lead))), self.latest_wall.max(wall));
        }
    }

    /// Returns the earliest time that a clock may have shown since `since_ns`.
    pub fn earliest_wall(&self, since_ns: u64) -> WallTime {
        WallTime((since_ns / 1_000).saturating_add_signed(self.leads_us.map_or(0, |(least, _)| least)))
    }

    fn spread_ns(&self) -> u64 {
        // Wall clocks leave out the nanoseconds.
        self.leads_us.map_or(0, |(least, most)| (most.abs_diff(least) + 1) * 1_000)
    }

    pub fn on_request(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, request: &ClientRequest) {
        let (Some(bucket_ttl), ClientOp::Put { value: Value::Data(_), options, .. }) =
            (self.bucket_ttl, &request.op)
        else {
            return;
        };
        let Some(write) = snapshot.truth.of_request(request.request) else { return };
        let (ttl_ns, began_ns) = (u64::from(options.ttl.unwrap_or(bucket_ttl)) * SECOND_NS, snapshot.at_ns);
        let status = snapshot.status(node).filter(|status| status.serves());
        let knows_bucket = status.is_some_and(|status| status.effective_props_of_key(&request.key).ttl > 0);
        let life = || Life { ttl_ns, began_ns, stored_ns: began_ns, must_expire: ttl_ns > 0 };
        self.lives.get_or_insert_with(write, life).must_expire &= options.ttl.is_some() || knows_bucket;
    }

    pub fn on_dot_issued(&mut self, at_ns: u64, id: WriteId, write: &Write, findings: &mut Findings) {
        let Some(life) = self.lives.get_mut(&id) else { return };
        life.stored_ns = at_ns;
        if life.must_expire && write.expiry == Expiry::NEVER {
            findings.add(Promise::Expires, || {
                format!("{id} was stored at {} without its expiry", seconds(at_ns))
            });
        }
    }

    pub fn on_update(
        &mut self,
        (snapshot, node): (&ClusterSnapshot<'_>, NodeId),
        key: &Key,
        (before, after): (&Siblings, &Siblings),
        findings: &mut Findings,
    ) {
        if self.bucket_ttl.is_none() {
            return;
        }
        let had_expired = |version: &Version| {
            before.versions().iter().any(|old| old.dot == version.dot && old.has_expired())
        };
        for version in after.versions() {
            if version.has_expired() {
                self.check_expired((snapshot, node), version, findings);
            } else if had_expired(version) {
                findings.add(Promise::Expires, || {
                    let (dot, at) = (version.dot, seconds(snapshot.at_ns));
                    format!("{dot} of {key} had expired on {node}, and has its value again at {at}")
                });
            }
        }
    }

    pub fn on_response(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        state: &Siblings,
        findings: &mut Findings,
    ) {
        for version in state.versions().iter().filter(|_| self.bucket_ttl.is_some()).collect::<Vec<_>>() {
            if version.has_expired() {
                self.check_expired((snapshot, node), version, findings);
                continue;
            }
            let Some(write) = snapshot.truth.of_version(version) else { continue };
            let Some(life) = self.lives.get(&write).filter(|_| version.expiry != Expiry::NEVER) else {
                continue;
            };
            if snapshot.at_ns > life.stored_ns + life.ttl_ns + self.spread_ns() {
                findings.add(Promise::Expires, || {
                    format!(
                        "{node} still returns {write} at {}: {}",
                        seconds(snapshot.at_ns),
                        self.describe(life)
                    )
                });
            }
        }
    }

    fn check_expired(
        &mut self,
        (snapshot, node): (&ClusterSnapshot<'_>, NodeId),
        version: &Version,
        findings: &mut Findings,
    ) {
        let Some(write) = snapshot.truth.of_version(version).filter(|write| self.expired.insert(*write))
        else {
            return;
        };
        self.expired_count += 1;
        findings.count(Promise::Expires, 1);
        let at = seconds(snapshot.at_ns);
        match self.lives.get(&write).filter(|life| life.ttl_ns > 0) {
            None => findings.add(Promise::Expires, || {
                format!("{write} expired on {node} at {at}, but had no time to live")
            }),
            Some(life) if snapshot.at_ns + self.spread_ns() < life.began_ns + life.ttl_ns => {
                findings.add(Promise::Expires, || {
                    format!("{write} expired on {node} at {at} already: {}", self.describe(life))
                });
            }
            Some(_) => {}
        }
    }

    fn describe(&self, life: &Life) -> String {
        let [began, ttl, spread] = [life.began_ns, life.ttl_ns, self.spread_ns()].map(seconds);
        format!("it arrived at {began} with {ttl} to live, and the clocks were at most {spread} apart")
    }

    pub fn retain(&mut self, keep: impl Fn(&WriteId) -> bool) {
        self.lives.retain(|write, _| keep(write));
        self.expired.retain(keep);
    }
}
