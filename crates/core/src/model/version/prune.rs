//! Pruning of causal histories (section 4.4 of the Dynamo paper).
//!
//! A history grows by one entry for each actor that coordinates a write to the key. So the coordinator
//! truncates it when it issues a dot, and only then. No other node prunes it, so replicas cannot disagree
//! about it.
//!
//! Pruning never loses a write. But if a replica still has an old version, that version can reappear beside
//! the new one as a false sibling.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::Reverse;

use super::dot::{Actor, Dot};
use super::lanes::first_lane;
use super::vector::VersionVector;
use crate::model::limits::Limits;

/// A causal history has room for this many attempt entries, however many actors it has.
pub const RETRIES_MIN: usize = 32;
/// A history whose actors are never pruned has as much room for attempt entries as one with the default
/// limit.
const UNPRUNED_CAPACITY: usize = 256;

/// Removes the oldest entries of `past` until it has `entries_max`.
///
/// The paper finds them by timestamp. Here, the age of an actor and its lanes is the number of later actors
/// of the same store. Among equally old entries, those with the lowest counters go first.
///
/// Some entries always stay:
///
/// - `parents`, the actors of the versions being replaced, which would otherwise reappear immediately.
/// - The newest actor of each store, whose versions may still be in flight to this node.
/// - [Attempt entries](super::attempts), which do not count towards the limit.
pub(crate) fn pruned(past: &VersionVector, parents: &[Actor], entries_max: usize) -> VersionVector {
    let rank = |age, dot: &Dot| (age > 0 && !parents.contains(&dot.actor)).then_some(age);
    let actors = past
        .actor_entries()
        .iter()
        .copied()
        .collect::<VersionVector>()
        .without_generations();
    let actors = pruned_by_rank(&actors, entries_max, rank);

    past.attempt_entries()
        .iter()
        .chain(actors.entries())
        .copied()
        .collect()
}

/// Removes the oldest attempt entries of `past`. They are larger than actor entries, so they get only half of
/// the remaining capacity.
pub(crate) fn with_newest_retries(past: VersionVector, entries_max: usize, limits: &Limits) -> VersionVector {
    let capacity = if entries_max >= u32::MAX as usize {
        UNPRUNED_CAPACITY
    } else {
        entries_max
    };
    let free = capacity.saturating_sub(past.actor_entries().len());
    let room = (free / 2).max(RETRIES_MIN).min(limits.retries_max);

    // Attempt entries sort before all others, oldest first.
    match past.attempt_entries().len().saturating_sub(room) {
        0 => past,
        excess => past.entries()[excess..].iter().copied().collect(),
    }
}

/// Removes the entries with the highest `rank`, which is called with the age of each entry. Entries without a
/// rank stay.
pub(super) fn pruned_by_rank(
    past: &VersionVector,
    entries_max: usize,
    rank: impl Fn(usize, &Dot) -> Option<usize>,
) -> VersionVector {
    let entries = past.entries();
    if entries.len() <= entries_max {
        return past.clone();
    }

    // Entries are sorted by actor, so those of one store are adjacent. This must not be quadratic, because a
    // client can send a context with thousands of entries.
    let stores = entries.chunk_by(|one, next| is_same_store(one.actor, next.actor));
    let mut ranked: Vec<RankedEntry> = stores
        .flat_map(with_ages)
        .map(|(age, dot)| RankedEntry {
            rank: Reverse(rank(age, dot)),
            counter: dot.counter,
            dot: *dot,
        })
        .collect();
    ranked.sort_unstable();

    let excess = entries.len() - entries_max;
    let removable = ranked.iter().filter(|entry| entry.rank.0.is_some()).count();
    ranked.drain(..excess.min(removable));

    // Sort by actor again, so that the vector appends each entry.
    ranked.sort_unstable_by_key(|entry| entry.dot);
    ranked.into_iter().map(|entry| entry.dot).collect()
}

/// An entry of a causal history. Entries sort in the order in which they are pruned.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct RankedEntry {
    rank: Reverse<Option<usize>>,
    counter: u64,
    dot: Dot,
}

/// Pairs each of one store's `dots` with its age, which is 0 for the lanes of the newest actor.
fn with_ages(dots: &[Dot]) -> impl Iterator<Item = (usize, &Dot)> {
    let actors: BTreeSet<Actor> = dots.iter().map(|dot| first_lane(dot.actor)).collect();
    let ages: BTreeMap<Actor, usize> = actors.into_iter().rev().zip(0..).collect();
    dots.iter().map(move |dot| (ages[&first_lane(dot.actor)], dot))
}

fn is_same_store(one: Actor, other: Actor) -> bool {
    (one.node, one.store) == (other.node, other.store)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::id::{NodeId, StoreId};

    fn dot(node: u64, sequence: u64, counter: u64) -> Dot {
        Dot {
            actor: Actor {
                node: NodeId(node),
                store: StoreId(1),
                boot: 1,
                sequence,
            },
            counter,
        }
    }

    #[test]
    fn removes_low_counters_first_but_neither_parents_nor_the_newest_actor_of_a_store() {
        let all = [dot(1, 1, 90), dot(1, 2, 5), dot(2, 1, 3), dot(2, 2, 4)];
        let past: VersionVector = all.into_iter().collect();
        let cut = |parents: &[Actor], max| pruned(&past, parents, max).entries().to_vec();
        assert_eq!(cut(&[], 4), all);
        assert_eq!(cut(&[], 3), [all[0], all[1], all[3]]);
        assert_eq!(cut(&[], 1), [all[1], all[3]]);
        assert_eq!(cut(&[all[2].actor], 1), all[1..]);
    }

    #[test]
    fn keeps_the_newest_actors_although_they_have_counted_least() {
        let past: VersionVector = [
            dot(1, 1, 9),
            dot(1, 2, 9),
            dot(1, 3, 1),
            dot(1, 4, 1),
            dot(2, 1, 9),
        ]
        .into_iter()
        .collect();
        assert_eq!(
            pruned(&past, &[], 3).entries(),
            [dot(1, 3, 1), dot(1, 4, 1), dot(2, 1, 9)]
        );
    }

    /// The reference implementation: for each entry, counts the later actors of the same node.
    fn pruned_slowly(past: &VersionVector, parents: &[Actor], entries_max: usize) -> VersionVector {
        let entries = past.entries();
        let age = |dot: &Dot| {
            entries
                .iter()
                .filter(|later| later.actor.node == dot.actor.node && later.actor > dot.actor)
                .count()
        };
        let mut order: Vec<Dot> = entries.to_vec();
        let stays = |dot: &Dot| parents.contains(&dot.actor) || age(dot) == 0;
        order.sort_by_key(|dot| (stays(dot), Reverse(age(dot)), dot.counter, dot.actor));
        let removable = entries.iter().filter(|dot| !stays(dot)).count();
        order.drain(..entries.len().saturating_sub(entries_max).min(removable));
        order.into_iter().collect()
    }

    cartwheel_laws::laws! {
        fn pruning_gives_the_same_result_as_the_simple_implementation(
            entries: Vec<(u8, u8, u8)>,
            parents: Vec<(u8, u8)>,
            max: u8,
        ) -> bool {
            let past: VersionVector = entries
                .iter()
                .map(|&(n, m, c)| dot((n % 5).into(), (m % 5).into(), u64::from(c) + 1))
                .collect();
            let parents: Vec<Actor> =
                parents.iter().map(|&(n, m)| dot((n % 5).into(), (m % 5).into(), 1).actor).collect();
            let max = usize::from(max % 16);
            pruned(&past, &parents, max) == pruned_slowly(&past, &parents, max)
        }

        fn pruning_adds_nothing_and_keeps_parents(entries: Vec<(u8, u8, u8)>, parent: u8, max: u8) -> bool {
            let past: VersionVector = entries
                .iter()
                .map(|&(n, m, c)| dot((n % 5).into(), (m % 5).into(), u64::from(c) + 1))
                .collect();
            let parents = [dot((parent % 5).into(), 1, 1).actor];
            let cut = pruned(&past, &parents, max.into());
            let kept_parents = parents.iter().all(|&actor| cut.counter(actor) == past.counter(actor));
            // Five stores and a parent may stay beyond the limit.
            past.covers(&cut)
                && kept_parents
                && cut.entries().len() >= past.entries().len().min(max.into())
                && cut.entries().len() <= past.entries().len().min(usize::from(max).max(6))
        }
    }
}
