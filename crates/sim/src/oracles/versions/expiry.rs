//! The `Expires` invariant: a value disappears when its time to live is up, no earlier or later than clock
//! errors explain, and stays gone.
//!
//! One node sets the expiry time, and another may decide that it has passed. Each may be as wrong as the
//! majority of the clocks it could read. A minority of wrong clocks excuses nothing while a node can read the
//! others. A node that has not read a majority has no excuse for creating a tombstone.
//!
//! For example, a put arrives at second 10 with 5 seconds to live. If the time that some node derives from
//! its readings may be a second ahead of the coordinator's, the value may expire from second 14 on.

mod subscriptions;

use std::collections::BTreeSet;
use std::fmt;

use cartwheel_check::{Violation, ViolationKind, WriteId};
use cartwheel_core::id::{NodeId, RequestId};
use cartwheel_core::replica::{Write, WriteContent};
use cartwheel_core::storage::StorageOp;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Dot, Expiry, Siblings, Value, Version};
use cartwheel_core::{ClientOp, ClientRequest, Key, Output};

use crate::oracles::Findings;
use crate::oracles::evidence::clocks::Clocks;
use crate::oracles::findings::found;
use crate::scenario::file::ScenarioFile;
use crate::scenario::invariant::Invariant;
use crate::util::lookup::Lookup;
use crate::util::words::seconds;
use crate::world::cluster_snapshot::ClusterSnapshot;

const SECOND_NS: u64 = 1_000_000_000;

#[derive(Debug, Default)]
pub struct ExpiryOracle {
    /// The time to live of the scenario's bucket, in seconds.
    bucket_ttl: Option<u32>,
    lifetimes: Lookup<TrackedWrite, Lifetime>,
    /// For each data type update, a time that its coordinator knew had passed when it started.
    changes: Lookup<(NodeId, RequestId), WallTime>,
    /// The writes that a disk or a response has shown as expired.
    pub expired: BTreeSet<WriteId>,
    pub expired_count: u64,
    /// The longest time to live with which each key was touched.
    touches: Lookup<Key, u64>,
}

/// A write that may have a time to live.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum TrackedWrite {
    Put(WriteId),
    /// Tracked only for an application's data types.
    Change(RequestId),
}

impl TrackedWrite {
    fn put(self) -> Option<WriteId> {
        if let Self::Put(write) = self {
            Some(write)
        } else {
            None
        }
    }
}

impl fmt::Display for TrackedWrite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Put(write) => write.fmt(f),
            Self::Change(_) => f.write_str("a change of a data type"),
        }
    }
}

/// What is known about when a write may expire, and when it must.
#[derive(Clone, Debug, Default)]
struct Lifetime {
    /// The write's time to live lies between this and `longest_ttl_ns`. Both are 0 if it must never expire.
    shortest_ttl_ns: u64,
    longest_ttl_ns: u64,
    /// Whether an application's request set no time to live, so that its bucket's is looked up when the write
    /// is stored.
    follows_bucket: bool,
    /// Whether a data type update was already counted as expired.
    has_ended: bool,
    /// When the write first reached a node.
    began_ns: u64,
    /// When the write last got a dot.
    stored_ns: u64,
    /// `false` if the write reached a node that may not have known its bucket's `ttl`.
    must_expire: bool,
    /// The latest expiry that a disk has had for the write since its key was first touched.
    renewed_to: Option<Expiry>,
}

impl Lifetime {
    /// Adds `ttl` to the times to live that the write may have been given. Zero means no expiry.
    fn allow(&mut self, ttl: u32) {
        self.allow_ns(u64::from(ttl) * SECOND_NS);
    }

    /// Adds the time to live of a write that arrives at `now` by the nodes' clocks, and expires at `expiry`.
    fn allow_until(&mut self, expiry: WallTime, now: WallTime) {
        let longest_us = u64::from(u32::MAX) * 1_000_000;
        let left_us = expiry.0.saturating_sub(now.0).min(longest_us);
        self.allow_ns((left_us * 1_000).max(1));
    }

    fn allow_ns(&mut self, ns: u64) {
        self.must_expire &= ns > 0;
        if ns > 0 && (self.shortest_ttl_ns == 0 || ns < self.shortest_ttl_ns) {
            self.shortest_ttl_ns = ns;
        }
        self.longest_ttl_ns = self.longest_ttl_ns.max(ns);
    }

    fn describe(&self, error_ns: u64) -> String {
        let [began, ttl, error] = [self.began_ns, self.shortest_ttl_ns, error_ns].map(seconds);
        format!("it arrived at {began} with {ttl} to live, and the clocks explain an error of {error}")
    }
}

/// Returns an update from `before` that `version` contains, although the data type had expired by the time
/// `passed`.
fn revived_change(before: &Siblings, version: &Version, passed: WallTime) -> Option<Dot> {
    let Value::DataType(value) = &version.value else {
        return None;
    };

    let held = || {
        let with_value = before.versions().iter().filter(|held| !held.has_expired());
        with_value.filter(|held| matches!(held.value, Value::DataType(_)))
    };
    if !held().all(|held| held.expiry.is_due(passed)) {
        return None;
    }
    held()
        .map(|held| held.dot)
        .find(|dot| value.clock().contains(*dot))
}

/// Returns whether `version` is a data type with a sibling that expires later. Such versions expire together,
/// with the last one.
fn is_extended_by_sibling(version: &Version, state: &Siblings) -> bool {
    let is_data_type = |version: &Version| matches!(version.value, Value::DataType(_));
    is_data_type(version)
        && state
            .versions()
            .iter()
            .any(|other| is_data_type(other) && other.expiry > version.expiry)
}

impl ExpiryOracle {
    pub fn new(scenario: &ScenarioFile) -> Self {
        Self {
            bucket_ttl: scenario.expiry.as_ref().map(|expiry| expiry.bucket_ttl),
            ..Self::default()
        }
    }

    fn note_changes(&mut self, node: NodeId, outputs: &[Output], passed: WallTime) {
        for output in outputs {
            if let Output::Storage(request) = output
                && let StorageOp::Apply { update, .. } = &request.op
                && let Some(write) = update.write()
                && matches!(write.value, WriteContent::Changed(_))
            {
                let earliest = self.changes.get_or_insert_with((node, write.request), || passed);
                *earliest = passed.min(*earliest);
            }
        }
    }

    /// Checks that a coordinator that updated a data type from `before` to `version` did not carry over an
    /// expired value.
    pub fn on_changed(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        key: &Key,
        before: &Siblings,
        version: &Version,
        findings: &mut Findings,
    ) {
        let Some(passed) = self.changes.remove(&(node, version.request)) else {
            return;
        };
        if let Some(dot) = revived_change(before, version, passed) {
            let facts = found(ViolationKind::Other, node, snapshot.at_ns).key(key);
            findings.add(Invariant::Expires, facts, || {
                let at = seconds(snapshot.at_ns);
                format!(
                    "{key} had expired when {node} changed it at {at}, but the new value still contains {dot}"
                )
            });
        }
    }

    fn on_request(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        clocks: &Clocks,
        node: NodeId,
        request: &ClientRequest,
    ) {
        let options = match &request.op {
            ClientOp::Put {
                value: Value::Data(_),
                options,
                ..
            }
            | ClientOp::Update { options, .. } => options,
            ClientOp::Touch(options) => return self.on_touch(clocks, &request.key, options.ttl),
            _ => return,
        };
        let ttl = match (&clocks.requested_ttls, self.bucket_ttl) {
            (Some(_), _) => options.ttl,
            (None, Some(bucket_ttl)) => options.ttl.or(Some(bucket_ttl)),
            (None, None) => return,
        };

        let Some(write) = tracked_write(
            clocks,
            snapshot.truth.of_request(request.request),
            request.request,
        ) else {
            return;
        };
        let began_ns = snapshot.at_ns;

        // A request that has to wait uses the bucket properties of a later moment.
        let now = snapshot.process(node).clock.read(began_ns);
        let status = snapshot
            .status(node)
            .filter(|status| status.serves() && !status.awaits_clocks(now));
        let knows_bucket = status.is_some_and(|status| status.effective_props_of_key(&request.key).ttl() > 0);

        let lifetime = self.lifetimes.get_or_insert_with(write, || Lifetime {
            began_ns,
            stored_ns: began_ns,
            must_expire: true,
            ..Lifetime::default()
        });
        if let Some(expiry) = options.expires_at {
            let arrival = clocks.earliest_write(began_ns).unwrap_or(now.wall);
            lifetime.allow_until(expiry.0, arrival);
            return;
        }
        lifetime.must_expire &= options.ttl.is_some() || knows_bucket;
        match ttl {
            Some(ttl) => lifetime.allow(ttl),
            None => lifetime.follows_bucket = true,
        }
    }

    fn on_touch(&mut self, clocks: &Clocks, key: &Key, ttl: Option<u32>) {
        let of_bucket = clocks
            .requested_ttls
            .as_ref()
            .and_then(|requested| requested.of(key).max());
        let ttl_ns = u64::from(ttl.or(of_bucket).or(self.bucket_ttl).unwrap_or(0)) * SECOND_NS;
        let longest_ns = self.touches.get_or_default(key.clone());
        *longest_ns = ttl_ns.max(*longest_ns);
    }

    /// Lets the versions of `key` live as long as a touch may have asked for.
    fn follow_touches(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        clocks: &Clocks,
        key: &Key,
        state: &Siblings,
    ) {
        let Some(&longest_ns) = self.touches.get(key) else {
            return;
        };
        for version in state.versions() {
            let write = tracked_write(clocks, snapshot.truth.of_version(version), version.request);
            if let Some(lifetime) = write.and_then(|write| self.lifetimes.get_mut(&write))
                && Some(version.expiry) > lifetime.renewed_to
            {
                lifetime.renewed_to = Some(version.expiry);
                lifetime.stored_ns = snapshot.at_ns;
                lifetime.longest_ttl_ns = lifetime.longest_ttl_ns.max(longest_ns);
            }
        }
    }

    /// Checks that an update without a time to live has given `version` the expiry of the data type in `before`.
    /// It then ends like the update that has set that.
    pub fn on_kept(&mut self, key: &Key, before: &Siblings, version: &Version, findings: &mut Findings) {
        let data_types = before
            .versions()
            .iter()
            .filter(|held| matches!(held.value, Value::DataType(_)));
        let Some(last) = data_types.max_by_key(|held| held.expiry) else {
            return;
        };
        if version.expiry != last.expiry {
            findings.add(
                Invariant::Expires,
                Violation::of(ViolationKind::Other).key(key),
                || format!("an update of {key} without a time to live has changed its expiry"),
            );
        }

        self.inherit(
            TrackedWrite::Change(last.request),
            TrackedWrite::Change(version.request),
        );
    }

    /// Checks that the value `version`, which has a later expiry than its put named, has that of one in `before`.
    fn on_inherited(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        clocks: &Clocks,
        key: &Key,
        before: &Siblings,
        version: &Version,
        findings: &mut Findings,
    ) {
        let mut replaced = before
            .versions()
            .iter()
            .filter(|held| version.past.contains(held.dot));
        let Some(source) = replaced.find(|held| held.expiry == version.expiry) else {
            return findings.add(
                Invariant::Expires,
                Violation::of(ViolationKind::Other).key(key),
                || format!("a put of {key} has neither its own expiry nor that of a value that it replaces"),
            );
        };
        let write_of = |held: &Version| tracked_write(clocks, snapshot.truth.of_version(held), held.request);
        if let Some((from, to)) = write_of(source).zip(write_of(version)) {
            self.inherit(from, to);
        }
    }

    fn inherit(&mut self, from: TrackedWrite, to: TrackedWrite) {
        if let Some(inherited) = self.lifetimes.get(&from).cloned()
            && let Some(own) = self.lifetimes.get_mut(&to)
        {
            own.allow_ns(inherited.shortest_ttl_ns);
            own.allow_ns(inherited.longest_ttl_ns);
            own.began_ns = own.began_ns.min(inherited.began_ns);
        }
    }

    fn on_dot_issued(
        &mut self,
        clocks: &Clocks,
        at_ns: u64,
        key: &Key,
        id: Option<WriteId>,
        write: &Write,
        findings: &mut Findings,
    ) {
        let Some(id) = tracked_write(clocks, id, write.request) else {
            return;
        };
        let Some(lifetime) = self.lifetimes.get_mut(&id) else {
            return;
        };
        lifetime.stored_ns = at_ns;

        if lifetime.follows_bucket
            && let Some(requested) = &clocks.requested_ttls
        {
            for ttl in requested.of(key) {
                lifetime.allow(ttl);
            }
        }

        if lifetime.must_expire && write.expiry == Expiry::NEVER {
            let facts = Violation::of(ViolationKind::Other).key(key).at_ns(at_ns);
            findings.add(Invariant::Expires, facts, || {
                format!("{id} was stored at {} without its expiry", seconds(at_ns))
            });
        }
    }

    pub fn on_update(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        clocks: &Clocks,
        node: NodeId,
        key: &Key,
        (before, after): (&Siblings, &Siblings),
        findings: &mut Findings,
    ) {
        if !clocks.can_expire {
            return;
        }
        self.follow_touches(snapshot, clocks, key, after);
        // A touch that this node has missed may have come in time on others.
        let is_touched = self.touches.get(key).is_some();
        let had_expired = |version: &Version| {
            before.versions().iter().any(|old| {
                old.dot == version.dot && old.has_expired() && !(is_touched && old.expiry < version.expiry)
            })
        };

        for version in after.versions() {
            if version.has_expired() {
                let early_ns = clocks.early_on_disk_ns();
                self.check_expired(snapshot, clocks, node, version, early_ns, findings);
            } else if had_expired(version) {
                let facts = found(ViolationKind::Other, node, snapshot.at_ns).key(key);
                findings.add(Invariant::Expires, facts, || {
                    let dot = version.dot;
                    let at = seconds(snapshot.at_ns);
                    format!("{dot} of {key} had expired on {node}, and has its value again at {at}")
                });
            }
        }
    }

    fn on_response(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        clocks: &Clocks,
        node: NodeId,
        state: &Siblings,
        findings: &mut Findings,
    ) {
        if !clocks.can_expire {
            return;
        }

        for version in state.versions() {
            if version.has_expired() {
                let early_ns = clocks.early_in_response_ns();
                self.check_expired(snapshot, clocks, node, version, early_ns, findings);
            } else if version.expiry != Expiry::NEVER && !is_extended_by_sibling(version, state) {
                self.check_unexpired(snapshot, clocks, node, version, findings);
            }
        }
    }

    /// Checks that `node` may still return the value of `version`.
    fn check_unexpired(
        &self,
        snapshot: &ClusterSnapshot<'_>,
        clocks: &Clocks,
        node: NodeId,
        version: &Version,
        findings: &mut Findings,
    ) {
        let Some(write) = tracked_write(clocks, snapshot.truth.of_version(version), version.request) else {
            return;
        };
        let Some(lifetime) = self.lifetimes.get(&write) else {
            return;
        };

        let late_ns = clocks.late_in_response_ns();
        if snapshot.at_ns > lifetime.stored_ns + lifetime.longest_ttl_ns + late_ns {
            let facts = found(ViolationKind::WrongExpiry, node, snapshot.at_ns).write(write.put());
            findings.add(Invariant::Expires, facts, || {
                let at = seconds(snapshot.at_ns);
                let why = lifetime.describe(late_ns);
                format!("{node} still returns {write} at {at}: {why}")
            });
        }
    }

    /// Checks that `version` has expired at most `early_ns` before its time.
    fn check_expired(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        clocks: &Clocks,
        node: NodeId,
        version: &Version,
        early_ns: u64,
        findings: &mut Findings,
    ) {
        // An attempt is withdrawn in favour of its retry, or because a client has replaced its write.
        let truth = snapshot.truth;
        let write = truth.of_request(version.request);
        let is_replaced = || write.is_some_and(|write| truth.is_seen_by_a_writer(write));
        if version.written_at == WallTime(0) && (truth.is_repeated(version.request) || is_replaced()) {
            return;
        }
        let Some(write) = tracked_write(clocks, write, version.request) else {
            return;
        };

        let is_new = match write {
            TrackedWrite::Put(write) => self.expired.insert(write),
            TrackedWrite::Change(_) => match self.lifetimes.get_mut(&write) {
                Some(lifetime) => !std::mem::replace(&mut lifetime.has_ended, true),
                None => false,
            },
        };
        if is_new {
            self.expired_count += 1;
            findings.count(Invariant::Expires, 1);
        }

        let at = seconds(snapshot.at_ns);
        match self
            .lifetimes
            .get(&write)
            .filter(|lifetime| lifetime.shortest_ttl_ns > 0)
        {
            None => findings.add(
                Invariant::Expires,
                found(ViolationKind::Other, node, snapshot.at_ns).write(write.put()),
                || format!("{write} expired on {node} at {at}, but had no time to live"),
            ),
            Some(lifetime) if snapshot.at_ns + early_ns < lifetime.began_ns + lifetime.shortest_ttl_ns => {
                let facts = found(ViolationKind::WrongExpiry, node, snapshot.at_ns).write(write.put());
                findings.add(Invariant::Expires, facts, || {
                    let why = lifetime.describe(early_ns);
                    format!("{write} expired early on {node} at {at}: {why}")
                });
            }
            Some(_) => {}
        }
    }
}

fn tracked_write(clocks: &Clocks, write: Option<WriteId>, request: RequestId) -> Option<TrackedWrite> {
    match write {
        Some(write) => Some(TrackedWrite::Put(write)),
        None if clocks.requested_ttls.is_some() => Some(TrackedWrite::Change(request)),
        None => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::entries::foreign_export;

    #[test]
    fn a_change_may_build_on_a_data_type_only_until_that_has_expired() {
        let counter =
            |number| foreign_export(Some(cartwheel_core::datatype::Kind::Counter), number, WallTime(1));
        let old = Version {
            expiry: Expiry(WallTime(10)),
            ..counter(0).versions()[0].clone()
        };
        let before = Siblings::from_versions(vec![old.clone()]);
        assert_eq!(revived_change(&before, &old, WallTime(9)), None);
        assert_eq!(revived_change(&before, &old, WallTime(10)), Some(old.dot));
        assert_eq!(
            revived_change(&before, &counter(1).versions()[0], WallTime(10)),
            None
        );
    }
}
