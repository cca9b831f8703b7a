//! The `ListingTruth` invariant. A successful listing returns each entry once and in order. It contains every
//! key that all the key's homes have held durably since the listing started, and no key that no disk has held
//! since then.
//!
//! It also reflects every write and delete that a [majority](majority) of the homes held. After a bucket gains
//! homes, its old keys may exist only on their first homes, and the listing must contain them. It need not contain
//! a key that another disk knows to be deleted.
//!
//! Only a listing that has asked for less than a majority may be marked as partial. That excuses it from the
//! majority, and from the first homes that it could not ask. There must be a member that it could not ask.
//!
//! If a fault silently removed keys from a disk, the oracle stops requiring them. A home that is recovering a
//! lost disk counts as holding what the other homes held at the time of the loss.
//!
//! A key need not be listed if it has expired by any clock, and must not be if it had expired by all clocks
//! when the listing started.
//!
//! The same holds for index entries, and for a page between its first and last entry.

mod majority;
mod subscriptions;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cartwheel_check::{Skip, ViolationKind};
use cartwheel_core::id::{CallId, NodeId};
use cartwheel_core::listing::{
    Entry, Indexer, Listing, ListingOp, ListingReply, ListingRequest, Part, Query, index_entries,
};
use cartwheel_core::version::{Policy, Siblings};
use cartwheel_core::{AdminOp, Key, Quorum};

use self::majority::Majority;
use crate::oracles::Findings;
use crate::oracles::evidence::clocks::Clocks;
use crate::oracles::evidence::recoveries::Recoveries;
use crate::oracles::findings::found;
use crate::scenario::file::ScenarioFile;
use crate::scenario::invariant::Invariant;
use crate::util::index::NodeIndex;
use crate::util::words::{readable, seconds};
use crate::world::cluster_snapshot::ClusterSnapshot;
use crate::world::disk::indexer;

#[derive(Debug, Default)]
pub struct ListingOracle {
    /// `None` unless this is an application's run.
    application_indexer: Option<Indexer>,
    running: BTreeMap<(NodeId, CallId), ActiveListing>,
    /// The minimum time a listing's coordinator waits for a node before asking another one.
    patience_ns: u64,
    has_expiry: bool,
    /// For each node that lost its disk, the keys that all other homes have held since. `None` if the
    /// scenario has no listings.
    to_recover: Option<BTreeMap<NodeId, BTreeSet<Key>>>,
    /// The keys that no disk has changed since a request to set their bucket's properties, each with the version
    /// of the properties that it leads to. So no new home has got them, whatever the nodes claim.
    untouched: BTreeMap<Key, u64>,
}

#[derive(Debug)]
struct ActiveListing {
    query: Query,
    after: Option<Entry>,
    limit: Option<u32>,
    began_ns: u64,
    /// The keys that the listing must contain, because all their homes have held them since it started.
    required: BTreeSet<Key>,
    /// The keys that the listing must also contain because their buckets may have gained homes, and their first
    /// homes have held them since the listing started.
    required_of_first_homes: BTreeSet<Key>,
    /// The nodes that the coordinator has had a reason not to ask.
    avoided: BTreeSet<NodeId>,
    majority: Majority,
    asks_for_less: bool,
    is_partial: bool,
    /// Whether a home has refused a page, or the ring has changed, so that other homes may be asked.
    is_replanned: bool,
    /// The keys that the listing may contain, because at least one disk has held them since it started.
    permitted: BTreeSet<Key>,
    /// The keys whose latest version was a tombstone on some disk. A single-value bucket need not list them.
    hidden: BTreeSet<Key>,
    /// All states with a value that disks have held since the listing started, or `None` if this is no index
    /// query and nothing expires.
    states: Option<Vec<(Key, Siblings)>>,
    returned: Vec<Entry>,
}

/// A key's index terms within the range of a query.
struct Terms {
    of_all_states: BTreeSet<Bytes>,
    of_any_state: BTreeSet<Bytes>,
}

/// The keys that have a value on each disk, in order. Either the current or the synced state may contain a
/// delete that the other does not, so both must have the value.
struct DurableKeys<'a>(Vec<Vec<&'a Key>>);

impl<'a> DurableKeys<'a> {
    fn of(snapshot: &ClusterSnapshot<'a>) -> Self {
        let by_node = snapshot.processes.iter().map(|process| {
            let durable = process.disk.found_keys().filter(|(_, is_durable)| *is_durable);
            durable.map(|(key, _)| key).collect()
        });
        Self(by_node.collect())
    }

    fn contains(&self, node: NodeId, key: &Key) -> bool {
        self.0[NodeIndex::from_id(node).position()]
            .binary_search(&key)
            .is_ok()
    }
}

impl ListingOracle {
    pub fn new(scenario: &ScenarioFile) -> Self {
        // The coordinator waits for five timeouts, but on its own clock, which may be fast.
        let patience_ns = 3 * scenario.cluster.replica_timeout.ns();
        Self {
            patience_ns,
            has_expiry: scenario.expiry.is_some(),
            to_recover: scenario.listing.map(|_| BTreeMap::new()),
            ..Self::default()
        }
    }

    pub fn serve_application(&mut self, indexer: Indexer) {
        self.application_indexer = Some(indexer);
        self.has_expiry = true;
    }

    pub fn on_request(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        ListingRequest { call, op }: &ListingRequest,
        recoveries: &Recoveries,
        findings: &mut Findings,
    ) {
        match op {
            ListingOp::Begin(listing) => {
                let running = self.begin(snapshot, node, listing, recoveries, findings);
                self.running.insert((node, *call), running);
            }
            ListingOp::Cancel => {
                self.running.remove(&(node, *call));
            }
            ListingOp::Next => {}
        }
    }

    /// Determines from the disks what a new listing must contain, and what it may.
    fn begin(
        &self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        listing: &Listing,
        recoveries: &Recoveries,
        findings: &mut Findings,
    ) -> ActiveListing {
        let permitted = found_keys(snapshot, &listing.query);
        let durable = DurableKeys::of(snapshot);
        let mut undeleted = permitted.clone();
        undeleted.retain(|key| !is_deleted_on_some_disk(snapshot, key, findings));
        let required = undeleted.iter().filter(|key| {
            snapshot.homes(key).iter().all(|&home| {
                durable.contains(home, key)
                    || (self.can_recover(home, key) && recoveries.lacks(snapshot, home, key))
            })
        });
        let hidden = permitted
            .iter()
            .filter(|key| snapshot.copies(key).any(|(_, held)| is_hidden(held)));
        let needs_states = self.has_expiry || matches!(listing.query, Query::Index { .. });

        let asks_for_less = snapshot.status(node).is_some_and(|status| match listing.pr {
            Some(Quorum::One) => true,
            Some(Quorum::Count(count)) => count <= status.cluster().homes_per_key() / 2,
            None | Some(Quorum::Default | Quorum::Majority | Quorum::All) => false,
        });

        ActiveListing {
            query: listing.query.clone(),
            after: listing.after.clone(),
            limit: listing.limit,
            began_ns: snapshot.at_ns,
            required: required.cloned().collect(),
            required_of_first_homes: keys_of_first_homes(
                snapshot,
                node,
                &undeleted,
                &durable,
                &self.untouched,
            ),
            avoided: avoided_by(snapshot, node),
            majority: Majority::of(snapshot, node, &permitted, &durable, findings),
            hidden: hidden.cloned().collect(),
            states: needs_states.then(|| states_of(snapshot, &permitted)),
            permitted,
            asks_for_less,
            is_partial: false,
            is_replanned: false,
            returned: Vec::new(),
        }
    }

    /// Returns whether `home` has lost its disk, and all other homes have held `key` since.
    fn can_recover(&self, home: NodeId, key: &Key) -> bool {
        let keys = self.to_recover.as_ref().and_then(|by_node| by_node.get(&home));
        keys.is_some_and(|keys| keys.contains(key))
    }

    pub fn on_reply(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        reply: &ListingReply,
        clocks: &Clocks,
        findings: &mut Findings,
    ) {
        let Some(running) = self.running.get_mut(&(node, reply.call)) else {
            return;
        };
        let Ok(Part { entries, is_last }) = &reply.result else {
            self.running.remove(&(node, reply.call));
            return;
        };

        let is_in_order = running
            .returned
            .last()
            .into_iter()
            .chain(entries)
            .is_sorted_by(|a, b| a < b);
        if !is_in_order {
            running.report(snapshot.at_ns, node, None, "is not in order", findings);
        }
        running.returned.extend(entries.iter().cloned());
        running.allow_for_hidden(findings);
        if !is_last {
            return;
        }

        running.allow_for_expiry(snapshot, clocks, findings);
        running.check_partial_mark(snapshot, node, self.patience_ns, findings);
        running.allow_for_unasked_homes(snapshot, self.patience_ns, findings);

        findings.count(Invariant::ListingTruth, 1);
        let terms = running.terms(self.application_indexer.unwrap_or(indexer), clocks, findings);
        running.check(&terms, |key, problem| {
            running.report(snapshot.at_ns, node, key, problem, findings);
        });
        self.running.remove(&(node, reply.call));
    }

    pub fn on_partial(&mut self, at_ns: u64, node: NodeId, call: CallId, findings: &mut Findings) {
        let Some(running) = self.running.get_mut(&(node, call)) else {
            return;
        };
        if running.asks_for_less {
            running.is_partial = true;
            running.majority = Majority::default();
            findings.skip(Skip::Unreachable);
        } else {
            let problem = "is partial, although it did not ask for less than a majority";
            running.report(at_ns, node, None, problem, findings);
        }
    }

    pub fn on_admin_request(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, op: &AdminOp) {
        if let AdminOp::SetProps { bucket, .. } = op
            && let Some(status) = snapshot.status(node)
        {
            let version = 1 + status.cluster().props.get(bucket).map_or(0, |props| props.count);
            let keys = snapshot.disks().flat_map(|disk| disk.keys());
            for key in keys.filter(|key| bucket.contains(key)) {
                self.untouched.entry(key.clone()).or_insert(version);
            }
        }
    }

    /// `state` returns the versions of the updated record.
    pub fn on_key_changed<'a>(&mut self, key: &Key, state: impl Fn() -> &'a Siblings) {
        self.untouched.remove(key);
        for keys in self.to_recover.iter_mut().flat_map(BTreeMap::values_mut) {
            if !state().is_found() {
                keys.remove(key);
            }
        }

        for running in self.running.values_mut() {
            if !matches_query(&running.query, key) {
                continue;
            }

            if is_hidden(state()) {
                running.hidden.insert(key.clone());
            }
            if state().is_found() {
                running.permitted.insert(key.clone());
                running.majority.deleted.remove(key);
                if let Some(states) = &mut running.states {
                    states.push((key.clone(), state().clone()));
                }
            } else {
                running.required.remove(key);
                running.required_of_first_homes.remove(key);
                running.majority.present.remove(key);
            }
        }
    }

    pub fn on_disk_lost(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId) {
        let Some(to_recover) = &mut self.to_recover else {
            return;
        };

        let is_on_others = |key: &&Key| {
            let homes = snapshot.homes(key);
            homes.len() > 1
                && homes
                    .iter()
                    .all(|home| *home == node || snapshot.disk(*home).durable(key).is_found())
        };
        let keys = snapshot.processes.iter().flat_map(|process| process.disk.keys());
        to_recover.insert(node, keys.filter(is_on_others).cloned().collect());
    }

    /// Called when a crash or a fault has changed `node`'s disk.
    pub fn on_disk_changed(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId) {
        self.untouched.clear();

        let disk = snapshot.disk(node);
        for running in self.running.values_mut() {
            running
                .required
                .retain(|key| !snapshot.homes(key).contains(&node) || disk.read(key).is_found());
            running
                .required_of_first_homes
                .retain(|key| !snapshot.first_homes(key, 1).contains(&node) || disk.read(key).is_found());
            running.majority.on_disk_changed(snapshot, node);

            let stored = disk
                .keys()
                .filter(|key| matches_query(&running.query, key) && disk.read(key).is_found());
            running.permitted.extend(stored.cloned());
            if let Some(states) = &mut running.states {
                states.extend(states_of(snapshot, &running.permitted));
            }
        }
    }

    /// Called when a node refuses to send a listing page to `coordinator`, which then asks another home.
    pub fn on_refusal(&mut self, coordinator: NodeId) {
        for running in self.running_at(coordinator) {
            running.is_replanned = true;
        }
    }

    /// Called when `node` starts to suspect `peer`. Its listings may then avoid that peer.
    pub fn on_suspicion(&mut self, node: NodeId, peer: NodeId) {
        for running in self.running_at(node) {
            running.avoided.insert(peer);
        }
    }

    fn running_at(&mut self, coordinator: NodeId) -> impl Iterator<Item = &mut ActiveListing> {
        self.running
            .iter_mut()
            .filter(move |((node, _), _)| *node == coordinator)
            .map(|(_, running)| running)
    }
}

impl ActiveListing {
    /// Stops requiring the keys that a tombstone may hide in a single-value bucket.
    fn allow_for_hidden(&mut self, findings: &Findings) {
        for key in self.hidden.iter().filter(|key| findings.one_value.contains(key)) {
            self.required.remove(key);
            self.required_of_first_homes.remove(key);
            self.majority.present.remove(key);
        }
    }

    /// Stops requiring the keys of first homes that a partial listing may have been unable to ask.
    fn allow_for_unasked_homes(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        patience_ns: u64,
        findings: &mut Findings,
    ) {
        if !self.is_partial {
            return;
        }

        let mut required = std::mem::take(&mut self.required_of_first_homes);
        let is_excused = |key: &Key| !self.could_ask(snapshot, &snapshot.first_homes(key, 1), patience_ns);
        if required.extract_if(.., is_excused).count() > 0 {
            findings.skip(Skip::Unreachable);
        }
        self.required_of_first_homes = required;
    }

    fn check_partial_mark(
        &self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        patience_ns: u64,
        findings: &mut Findings,
    ) {
        if self.is_partial
            && let Some(ring) = snapshot.ring(node)
            && self.could_ask(snapshot, ring.members(), patience_ns)
        {
            let problem = "is partial, although it could ask every member";
            self.report(snapshot.at_ns, node, None, problem, findings);
        }
    }

    /// Returns whether the coordinator has had no reason to do without any of `homes`.
    fn could_ask(&self, snapshot: &ClusterSnapshot<'_>, homes: &[NodeId], patience_ns: u64) -> bool {
        let may_miss_reply = snapshot.network.outages.last_disruption_ns >= Some(self.began_ns);
        let may_ask_others =
            self.is_replanned || may_miss_reply || snapshot.at_ns - self.began_ns >= patience_ns;
        let is_available = |home: &NodeId| {
            let up_since = snapshot.process(*home).up_since(snapshot.at_ns);
            !self.avoided.contains(home) && up_since.is_some_and(|since_ns| since_ns <= self.began_ns)
        };
        !may_ask_others && homes.iter().all(is_available)
    }

    /// Stops permitting the keys that had certainly expired, and requiring those that may have.
    fn allow_for_expiry(&mut self, snapshot: &ClusterSnapshot<'_>, clocks: &Clocks, findings: &Findings) {
        let Some(states) = &self.states else { return };

        let earliest = clocks.earliest_wall(self.began_ns);
        let unexpired = states
            .iter()
            .filter(|(_, state)| state.expired(earliest).is_found());
        self.permitted = unexpired.map(|(key, _)| key.clone()).collect();

        for (key, state) in states {
            let may_expire = state.next_expiry().is_due(clocks.latest_wall);
            let state = state.expired(clocks.latest_wall);
            // The siblings that are left may be ones whose delete this copy has missed.
            let deletes_rest = |(_, other)| deletes(other, &state, policy_of(key, findings));
            let is_gone = !state.is_found() || (may_expire && snapshot.copies(key).any(deletes_rest));
            if is_gone || (is_hidden(&state) && findings.one_value.contains(key)) {
                self.required.remove(key);
                self.required_of_first_homes.remove(key);
                self.majority.present.remove(key);
            }
        }
    }

    /// Returns the terms of each key. Empty unless this is an index query.
    fn terms(&self, indexer: Indexer, clocks: &Clocks, findings: &Findings) -> BTreeMap<Key, Terms> {
        let mut all = BTreeMap::new();
        let Query::Index { field, span, .. } = &self.query else {
            return all;
        };

        let terms_of = |state: &Siblings| -> BTreeSet<Bytes> {
            let entries = index_entries(state, indexer).into_iter();
            entries
                .filter(|(of, term)| of == field && span.contains(term))
                .map(|(_, term)| term)
                .collect()
        };

        for (key, state) in self.states.iter().flatten() {
            let policy = policy_of(key, findings);
            let certain = terms_of(&state.expired(clocks.latest_wall).visible(policy));

            let terms = all.entry(key.clone()).or_insert_with(|| Terms {
                of_all_states: certain.clone(),
                of_any_state: BTreeSet::new(),
            });
            terms.of_all_states.retain(|term| certain.contains(term));
            terms
                .of_any_state
                .extend(terms_of(&state.expired(clocks.earliest_wall(self.began_ns))));
        }
        all
    }

    /// Returns the entries of `key` that belong on this page.
    fn entries(&self, key: &Key, terms: Option<&BTreeSet<Bytes>>) -> Vec<Entry> {
        let entry = |term, name| Entry {
            term,
            key: Bytes::copy_from_slice(name),
        };
        let mut entries = match &self.query {
            Query::Buckets { .. } => vec![entry(Bytes::new(), key.bucket())],
            Query::Keys { .. } => vec![entry(Bytes::new(), key.key())],
            Query::Index { .. } => terms
                .into_iter()
                .flatten()
                .map(|term| entry(term.clone(), key.key()))
                .collect(),
        };

        // A full page ends at its last entry. One with fewer than `limit` entries must have all the rest.
        let last = self
            .limit
            .and_then(|limit| self.returned.get((limit as usize).saturating_sub(1)));
        entries.retain(|entry| Some(entry) > self.after.as_ref() && last.is_none_or(|last| entry <= last));
        entries
    }

    fn check(&self, terms: &BTreeMap<Key, Terms>, mut report: impl FnMut(Option<&Key>, &str)) {
        let returned: BTreeSet<&Entry> = self.returned.iter().collect();
        let starts_early = returned
            .first()
            .zip(self.after.as_ref())
            .is_some_and(|(first, after)| *first <= after);
        let is_too_long = self.limit.is_some_and(|limit| returned.len() > limit as usize);
        if starts_early || is_too_long {
            report(None, "has entries outside the requested page");
            return;
        }

        self.check_required(&returned, terms, &mut report);
        self.check_permitted(&returned, terms, &mut report);
    }

    fn check_required(
        &self,
        returned: &BTreeSet<&Entry>,
        terms: &BTreeMap<Key, Terms>,
        report: &mut impl FnMut(Option<&Key>, &str),
    ) {
        let lacks = |key: &&Key| {
            self.entries(key, terms.get(*key).map(|key_terms| &key_terms.of_all_states))
                .iter()
                .any(|entry| !returned.contains(entry))
        };
        if let Some(missing) = self.required.iter().find(lacks) {
            let why = "which all its homes held throughout";
            report(Some(missing), &format!("lacks {missing}, {why}"));
        }
        if let Some(missing) = self.majority.present.iter().find(lacks) {
            let why = "which a majority of its homes held throughout";
            report(Some(missing), &format!("lacks {missing}, {why}"));
        }
        if let Some(missing) = self.required_of_first_homes.iter().find(lacks) {
            let why = "which its first home held throughout, and its bucket may have gained homes";
            report(Some(missing), &format!("lacks {missing}, {why}"));
        }
    }

    fn check_permitted(
        &self,
        returned: &BTreeSet<&Entry>,
        terms: &BTreeMap<Key, Terms>,
        report: &mut impl FnMut(Option<&Key>, &str),
    ) {
        let entries = |key| self.entries(key, terms.get(key).map(|key_terms| &key_terms.of_any_state));
        let undeleted = self.permitted.difference(&self.majority.deleted);
        let permitted: BTreeSet<Entry> = undeleted.flat_map(entries).collect();
        if let Some(unexpected) = returned.iter().find(|returned| !permitted.contains(**returned)) {
            let key = match &self.query {
                Query::Keys { bucket, .. } | Query::Index { bucket, .. } => {
                    Some(Key::typed(&bucket.bucket_type, &bucket.name, &unexpected.key))
                }
                Query::Buckets { .. } => None,
            };
            let mut problem = format!("has {}, which no disk held", unexpected.key.escape_ascii());
            if !self.majority.deleted.is_empty() {
                problem += ", or which a majority of its homes had deleted";
            }
            if self.states.is_some() {
                problem += ", or which had expired";
            }
            report(key.as_ref(), &problem);
        }
    }

    fn report(&self, at_ns: u64, node: NodeId, key: Option<&Key>, problem: &str, findings: &mut Findings) {
        let mut facts = found(ViolationKind::WrongListing, node, at_ns).detail(problem);
        facts.key = key.map(Key::to_string);
        findings.add(Invariant::ListingTruth, facts, || {
            let [from, to] = [self.began_ns, at_ns].map(seconds);
            let query = readable(&self.query);
            format!("{node} ran a listing from {from} to {to} ({query}), and the result {problem}")
        });
    }
}

/// Returns the states of `keys` that have a value, on all disks, now or after a crash.
fn states_of(snapshot: &ClusterSnapshot<'_>, keys: &BTreeSet<Key>) -> Vec<(Key, Siblings)> {
    let states = keys.iter().flat_map(|key| {
        snapshot
            .disks()
            .flat_map(move |disk| [(key, disk.read(key)), (key, disk.durable(key))])
    });
    let mut states = Vec::from_iter(states.filter(|(_, state)| state.is_found()));
    states.dedup();
    states
        .into_iter()
        .map(|(key, state)| (key.clone(), state.clone()))
        .collect()
}

/// Returns the stored keys matching `query` that have a value on some disk, now or after a crash.
fn found_keys(snapshot: &ClusterSnapshot<'_>, query: &Query) -> BTreeSet<Key> {
    let is_stored = |key: &Key| {
        snapshot
            .processes
            .iter()
            .any(|process| process.disk.record(key).is_some())
    };

    let mut keys: Vec<&Key> = Vec::new();
    for disk in snapshot.disks() {
        keys.extend(disk.found_keys().map(|(key, _)| key));
        keys.extend(
            disk.unsynced_keys()
                .filter(|key| disk.durable(key).is_found() && is_stored(key)),
        );
    }

    keys.retain(|key| matches_query(query, key));
    keys.sort_unstable();
    keys.dedup();
    keys.into_iter().cloned().collect()
}

/// Returns the nodes that a new listing at `node` cannot ask.
fn avoided_by(snapshot: &ClusterSnapshot<'_>, node: NodeId) -> BTreeSet<NodeId> {
    let Some(status) = snapshot.status(node) else {
        return BTreeSet::new();
    };

    let mut avoided = BTreeSet::from_iter(status.suspected());
    let cluster = status.cluster();
    avoided.extend(cluster.members.keys().filter(|member| cluster.is_gone(**member)));
    if status.recovering() > 0 {
        avoided.insert(node);
    }
    avoided
}

/// Returns the keys that a listing at `node` must get from their first homes.
fn keys_of_first_homes(
    snapshot: &ClusterSnapshot<'_>,
    node: NodeId,
    keys: &BTreeSet<Key>,
    durable: &DurableKeys<'_>,
    untouched: &BTreeMap<Key, u64>,
) -> BTreeSet<Key> {
    let Some(status) = snapshot.status(node) else {
        return BTreeSet::new();
    };
    let cluster = status.cluster();

    let mut required = BTreeSet::new();
    for key in keys {
        // A bucket can have gained homes if a later write of its properties has changed its `n_val`.
        let may_have_gained_homes = cluster.props.iter().any(|(bucket, register)| {
            register.count > 1
                && bucket.contains(key)
                && cluster.may_have_changed_homes(&bucket.bucket_type, &bucket.name, register)
                && (cluster.awaits_copies(bucket)
                    || untouched.get(key).is_some_and(|since| *since <= register.count))
        });
        if !may_have_gained_homes {
            continue;
        }
        let homes = snapshot.first_homes(key, 1);
        if homes.iter().all(|home| durable.contains(*home, key)) {
            required.insert(key.clone());
        }
    }
    required
}

fn policy_of(key: &Key, findings: &Findings) -> Policy {
    if findings.one_value.contains(key) {
        Policy::OneValue
    } else {
        Policy::KeepSiblings
    }
}

fn is_deleted_on_some_disk(snapshot: &ClusterSnapshot<'_>, key: &Key, findings: &Findings) -> bool {
    let policy = policy_of(key, findings);
    snapshot.first_homes(key, 1).iter().any(|home| {
        let held = snapshot.disk(*home).read(key);
        snapshot
            .copies(key)
            .any(|(_, other)| deletes(other, held, policy))
    })
}

/// Returns whether `held` has a value, but a get that also reads `other` finds none.
fn deletes(other: &Siblings, held: &Siblings, policy: Policy) -> bool {
    held.is_found() && !held.merge(other, policy).visible(policy).is_found()
}

/// Returns whether `state` has siblings, of which a single-value bucket would show a tombstone.
fn is_hidden(state: &Siblings) -> bool {
    state.versions().len() > 1 && !state.visible(Policy::OneValue).is_found()
}

fn matches_query(query: &Query, key: &Key) -> bool {
    match query {
        Query::Buckets { bucket_type } => key.bucket_type() == &bucket_type[..],
        Query::Keys { bucket, span } => bucket.contains(key) && span.contains(key.key()),
        Query::Index { bucket, .. } => bucket.contains(key),
    }
}
