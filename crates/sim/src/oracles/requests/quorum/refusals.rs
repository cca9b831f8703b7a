//! Checks that a get does not rely on homes that have refused a write, while a fallback holds it for them.
//!
//! Otherwise a delete would find nothing to remove, and the hints would bring the value to all homes later.

use cartwheel_core::id::NodeId;
use cartwheel_core::version::Siblings;
use cartwheel_core::{Answer, Key};

use super::gets::PendingGet;
use super::patience::may_seem_down;
use crate::oracles::evidence::excuses::Excuses;
use crate::oracles::requests::durable::covers;
use crate::util::lookup::Lookup;
use crate::world::cluster_snapshot::ClusterSnapshot;

/// For each key, the last state that each node has refused to store.
#[derive(Debug, Default)]
pub struct Refusals(Lookup<Key, Vec<(NodeId, Siblings)>>);

/// A state that `home` has refused and still lacks, and that `holder` has with a hint for it.
#[derive(Clone, Debug)]
pub struct HintedState {
    home: NodeId,
    holder: NodeId,
    state: Siblings,
}

impl Refusals {
    pub fn record(&mut self, node: NodeId, key: &Key, state: &Siblings) {
        let refusals = self.0.get_or_default(key.clone());
        refusals.retain(|(other, _)| *other != node);
        refusals.push((node, state.clone()));
    }

    pub fn hinted_states(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        excuses: &Excuses,
        key: &Key,
    ) -> Vec<HintedState> {
        let Some(refusals) = self.0.get_mut(key) else {
            return Vec::new();
        };
        let has = |node, state: &Siblings| covers(snapshot.truth, snapshot.disk(node).read(key), state);
        refusals.retain(|(home, state)| !has(*home, state));

        let mut hinted = Vec::new();
        for (home, state) in refusals.iter() {
            let is_holder = |node: &NodeId| {
                let record = snapshot.disk(*node).record(key);
                record.is_some_and(|record| record.hints.contains(home))
                    && has(*node, state)
                    && !may_seem_down(snapshot, excuses, *home, *node)
            };
            let serving = snapshot.statuses().filter(|status| status.serves());
            if let Some(holder) = serving.map(|status| status.node()).find(is_holder) {
                let (home, state) = (*home, state.clone());
                hinted.push(HintedState { home, holder, state });
            }
        }
        hinted
    }
}

/// Describes the problem if all the homes that have answered `get` had refused writes, and `answer` lacks one.
pub(super) fn find_missed_hint(
    snapshot: &ClusterSnapshot<'_>,
    excuses: &Excuses,
    node: NodeId,
    get: &PendingGet,
    answer: &Answer,
) -> Option<String> {
    let ring = snapshot.ring(node)?;
    let is_in_time = snapshot.at_ns - get.at_ns < get.timeout_ns / 2 / 5 * 4;
    if get.hinted.is_empty() || !is_in_time || ring.version() != get.ring || ring.phase().is_some() {
        return None;
    }

    let is_hinted = |home: &NodeId| get.hinted.iter().any(|hinted| hinted.home == *home);
    let homes = snapshot.read_homes(node, &get.key);
    if homes
        .iter()
        .any(|home| get.states_of(*home).next().is_some() && !is_hinted(home))
    {
        return None;
    }

    let list = ring.preference_list(get.key.token(), get.needs.n);
    // The errors of the node's own disk are not recorded.
    let could_reply = |holder: NodeId| {
        holder != node
            && list.nodes().contains(&holder)
            && !get.failed.contains(&holder)
            && !get.recovering.contains(&holder)
            && !may_seem_down(snapshot, excuses, node, holder)
    };
    let HintedState { home, holder, .. } = get.hinted.iter().find(|hinted| {
        answer.by.contains(&hinted.home)
            && could_reply(hinted.holder)
            && !covers(snapshot.truth, &answer.siblings, &hinted.state)
    })?;
    Some(format!(
        "it lacks a write that {home} had refused, and {holder} held for it"
    ))
}
