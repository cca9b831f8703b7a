//! Pruning of causal histories (section 4.4 of the Dynamo paper).
//!
//! A history grows by one entry for each actor that coordinates a write to the key. So the coordinator
//! prunes it when it issues a dot, and only then. No other node prunes it, so replicas cannot disagree
//! about it.
//!
//! Pruning never loses a write. But if a replica still has a version whose entry is gone, that version
//! reappears, even after a delete. So an entry goes only once every member has shown that it has no version
//! of that actor. Until then the history grows, up to a [bound](without_middle).
//!
//! A snapshot can still have such a version. It must not be dropped for its age, because it looks exactly like an
//! acknowledged write whose other copies were lost.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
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

/// The minimum number of old actors of a store, and of new ones, that a history keeps while pruning is
/// postponed.
const KEPT_ACTORS_MIN: usize = 256;

/// What a coordinator does with a causal history that is too long.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Pruning {
    /// Reject the write, so that the members can first be asked which versions they have.
    AskFirst,
    /// Prune, unless that affects one of these dots. They are those of all members' versions.
    Unless(Arc<VersionVector>),
    /// Keep the history, because a member has not answered, or a home lacks the key.
    Postponed,
    /// Prune without asking, as the Dynamo paper does.
    Always,
}

impl Pruning {
    /// Returns what remains of `past`, or `None` if the members must be asked first. The arguments are those of
    /// [`pruned`].
    pub(crate) fn apply(
        &self,
        past: VersionVector,
        parents: &[Actor],
        entries_max: usize,
    ) -> Option<VersionVector> {
        if *self == Self::Always {
            return Some(pruned(&past, parents, entries_max));
        }
        if past.actor_entries().len() <= entries_max {
            return Some(past);
        }

        // The slack saves asking again after each restart.
        let short = pruned(&past, parents, entries_max - entries_max / 8);
        let is_kept = |dot: &Dot| short.counter(dot.actor) == past.counter(dot.actor);
        match self {
            _ if short == past => Some(past),
            Self::AskFirst => None,
            Self::Unless(held) if held.entries().iter().all(is_kept) => Some(short),
            _ => Some(without_middle(&past, parents, entries_max.max(KEPT_ACTORS_MIN))),
        }
    }
}

/// Keeps only `parents`, and the `kept` oldest and `kept` newest actors of each store.
///
/// A member that went away while the history was within its limit can only have versions of the oldest actors,
/// however long it stays away. The members that take part have those of the newest.
fn without_middle(past: &VersionVector, parents: &[Actor], kept: usize) -> VersionVector {
    let mut dots = past.attempt_entries().to_vec();
    for store in past
        .actor_entries()
        .chunk_by(|one, next| is_same_store(one.actor, next.actor))
    {
        let aged: Vec<(usize, &Dot)> = with_ages(store).collect();
        let oldest = aged.iter().map(|(age, _)| *age).max().unwrap_or(0);
        for (age, dot) in aged {
            if age < kept || oldest - age < kept || parents.contains(&dot.actor) {
                dots.push(*dot);
            }
        }
    }
    dots.into_iter().collect()
}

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
pub(super) fn pruned(past: &VersionVector, parents: &[Actor], entries_max: usize) -> VersionVector {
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

    #[test]
    fn the_entries_of_an_absent_member_outlast_thousands_of_restarts_in_a_bounded_history() {
        let mut past: VersionVector = (1..=256).map(|sequence| dot(1, sequence, 1)).collect();
        let at_departure = past.clone();
        for restarts in 0..30 {
            let new = (1..=100).map(|sequence| dot(1, 256 + 100 * restarts + sequence, 1));
            past.join(&new.collect());
            past = Pruning::Postponed.apply(past, &[], 256).unwrap();
        }
        assert!(past.covers(&at_departure));
        assert!(past.contains(dot(1, 3_001, 1)));
        assert_eq!(past.entries().len(), 512);
    }

    cartwheel_laws::laws! {
        fn no_entry_goes_unasked_or_while_a_member_has_its_actor(
            entries: Vec<(u8, u8)>,
            held: (u8, u8),
            max: u8,
        ) -> bool {
            let dot = |(node, sequence): (u8, u8)| dot(u64::from(node % 3) + 1, (sequence % 8).into(), 1);
            let past: VersionVector = entries.into_iter().map(dot).collect();
            let apply = |pruning: Pruning| pruning.apply(past.clone(), &[], usize::from(max % 16));
            let held = dot(held);
            let asked = apply(Pruning::Unless(Arc::new([held].into_iter().collect())));

            apply(Pruning::AskFirst).is_none_or(|kept| kept == past)
                && apply(Pruning::Postponed).is_some_and(|kept| kept == past)
                && asked.is_some_and(|kept| past.covers(&kept) && kept.contains(held) == past.contains(held))
        }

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
