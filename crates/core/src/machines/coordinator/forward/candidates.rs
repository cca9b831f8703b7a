//! The order in which nodes are offered a put.

use alloc::vec::Vec;
use core::time::Duration;

use crate::env::cx::Cx;
use crate::env::reports::NOTABLE_DELAY;
use crate::machines::coordinator::PutRequest;
use crate::model::flaw::Flaw;
use crate::model::id::NodeId;
use crate::model::membership::Feature;
use crate::model::record::WriteContent;
use crate::model::version::Policy;

/// How many actors a node adds to a key by standing in for a home that is running.
const STAND_IN_ACTORS_MAX: usize = 2;

/// Returns the nodes that may coordinate the put, in reverse order. Slow homes are asked after the other homes,
/// nodes that have already ignored this put after the fallbacks, and suspected nodes last.
pub(super) fn candidates(cx: &mut Cx, put: &PutRequest) -> Vec<NodeId> {
    let me = cx.me();
    let list = cx.preference_list(&put.key, put.needs.n);
    let mut candidates = list.nodes().to_vec();
    let homes = &mut candidates[..list.homes().len()];
    for home in list.homes() {
        cx.watch(*home, Duration::ZERO);
    }
    if !put.is_ordered {
        cx.sort_by_speed(homes);
    }

    // If the homes and as many fallbacks do not accept the put, this node may be cut off from most others.
    let own_turn =
        turn_of_stand_in(cx, put, homes).unwrap_or(list.nodes().len().min(2 * usize::from(put.needs.n)));
    if !candidates[..own_turn].contains(&me) && cx.may_be_fallback(me) {
        candidates.retain(|node| *node != me);
        candidates.insert(own_turn, me);
    }
    if !candidates.contains(&me) && !cx.has(Flaw::FallbacksEndWithList) {
        candidates.push(me);
    }

    if put.is_conditional() {
        keep_those_that_check(cx, put, list.homes(), &mut candidates);
    }

    // The sort is stable, so it only moves nodes to the end.
    candidates.sort_by_key(|&node| {
        let is_suspected = node != me && cx.env.is_unavailable(node);
        (is_suspected, put.silent_candidates.contains(&node))
    });
    candidates.reverse();
    candidates
}

/// Returns whether this node is the first that would be offered an ordered put.
pub(crate) fn is_first_home(cx: &Cx, put: &PutRequest) -> bool {
    let mut homes = cx.read_homes(&put.key, put.needs.n).iter();
    homes.find(|home| **home == cx.me() || !cx.env.is_unavailable(**home)) == Some(&cx.me())
}

/// Removes the `candidates` that cannot coordinate a conditional put. While all `homes` run an earlier release, any
/// node that knows conditions has to do.
fn keep_those_that_check(cx: &Cx, put: &PutRequest, homes: &[NodeId], candidates: &mut Vec<NodeId>) {
    candidates.retain(|node| *node == cx.me() || cx.env.cluster.announces(*node, Feature::CheckedWrites));
    if put.needs_complete_home() && candidates.iter().any(|node| homes.contains(node)) {
        candidates.retain(|node| homes.contains(node));
    }
}

/// Returns after how many `homes` this node coordinates the put in place of the home in its own site, which
/// saves the two round trips of a forward to another site.
///
/// A stand-in adds an actor to the key whenever it has handed off its copy. So it is no option for a data type,
/// whose clock is never pruned, or for a site that never has a home of the key.
fn turn_of_stand_in(cx: &Cx, put: &PutRequest, homes: &[NodeId]) -> Option<usize> {
    let may_stand_in = homes.iter().any(|home| is_distant(cx, *home))
        && homes.iter().any(|home| cx.is_in_own_zone(*home))
        && put.needs.sloppy
        && !put.is_ordered
        && matches!(put.write.value, WriteContent::Value(_))
        && cx.effective_props(&put.key).datatype.is_none()
        && keeps_history_short(cx, put, homes)
        && !cx.is_busy();
    if !may_stand_in {
        return None;
    }

    // A nearby home keeps its turn unless it is clearly slower than this node.
    let time_max = cx.put_time_at(cx.me()) * 3 / 2 + 2 * NOTABLE_DELAY;
    homes
        .iter()
        .position(|home| is_distant(cx, *home) || cx.put_time_at(*home) > time_max)
}

/// Returns whether standing in cannot add an actor to the key with every write.
fn keeps_history_short(cx: &Cx, put: &PutRequest, homes: &[NodeId]) -> bool {
    // A home that is down takes no handoff, so this node keeps its copy, and with it its actor.
    if homes
        .iter()
        .all(|home| !cx.is_in_own_zone(*home) || cx.env.is_unavailable(*home))
    {
        return true;
    }

    // In a bucket that keeps one value, a write also inherits actors that are not in its context.
    let actors = put.write.context.0.actor_entries();
    let own_actors = actors.iter().filter(|dot| dot.actor.node == cx.me()).count();
    cx.policy(&put.key) == Policy::KeepSiblings && own_actors < STAND_IN_ACTORS_MAX
}

fn is_distant(cx: &Cx, node: NodeId) -> bool {
    !cx.is_in_own_zone(node) && cx.distance_to(node) >= NOTABLE_DELAY
}
