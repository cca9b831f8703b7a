//! Finds out how an acknowledged write was lost.

use std::collections::BTreeSet;

use cartwheel_check::WriteId;
use cartwheel_core::version::{Dot, Value};

use super::trail::{Event, Store, Trail, strikes};
use super::{Cause, Mentions, deletes, requests};
use crate::scenario::{Fault, Promise};
use crate::shrink::Symptom;
use crate::simulator::since_epoch;
use crate::views::trace::record_change::{Reason, Replacement};
use crate::views::words::{and, seconds};

pub const DOT: &str = "dot (the name of a write: an actor and its count)";
pub const VECTOR_CLOCK: &str = "vector clock (the dots that its writer had read)";

pub fn lost(trail: &Trail, mentions: &Mentions, cause: &mut Cause) -> Option<()> {
    let write = mentions.write(0)?;
    let (put, ((_, change), _)) = (trail.put(write)?, trail.coordination(write)?);
    let request = |event: &Event| event.message.as_ref()?.request;
    let answer = trail.events.iter().find(|it| it.receives("answer") && request(it) == request(put))?;
    let is_delete = change.after.version(write).is_some_and(|version| version.value == Value::Tombstone);
    let (what, end) = if is_delete { ("delete", "it is undone") } else { ("write", "no node has it") };
    let (client, at, by, key) = (answer.lane, answer.at(), and(answer.list("by")), trail.key());
    cause.tell(
        answer,
        format!("Client {client} was told at {at} that {by} had stored its {what} {write} of {key}, but in the end {end}"),
    );
    if let Some(returned) = trail.mentions(Symptom::Broken(Promise::NoResurrect)).filter(|_| is_delete) {
        return deletes::returned(trail, &returned, cause);
    }
    match wrong_drop(trail, write) {
        Some((store, drop)) if drop.reason == Reason::Time => {
            dropped_by_clock(trail, store, (write, drop), cause)
        }
        Some((store, drop)) => dropped_as_replaced(trail, store, (write, drop), cause),
        None => destroyed(trail, write, cause),
    }
}

/// Returns the first drop of `write` for a version whose writer had not read it. A write lives on in one whose writer had.
fn wrong_drop(trail: &Trail, mut write: WriteId) -> Option<(Store<'_>, Replacement)> {
    let drops: Vec<_> =
        trail.stores().flat_map(|it| it.1.replacements.iter().map(move |drop| (it, *drop))).collect();
    loop {
        let mut of_write = drops.iter().filter(|(_, drop)| drop.old == write);
        if let Some(found) = of_write.clone().find(|(_, drop)| !drop.is_justified) {
            return Some(*found);
        }
        write = of_write.find(|(_, drop)| drop.new > write)?.1.new;
    }
}

fn victim(lost: WriteId, drop: Replacement) -> String {
    if drop.old == lost { lost.to_string() } else { format!("{}, in which {lost} lived on,", drop.old) }
}

fn dropped_as_replaced(
    trail: &Trail,
    (event, _): Store<'_>,
    (lost, drop): (WriteId, Replacement),
    cause: &mut Cause,
) -> Option<()> {
    let Replacement { old, new, .. } = drop;
    let (node, at, victim) = (event.lane, event.at(), victim(lost, drop));
    let why = match drop.reason {
        Reason::SameDot => format!("as a copy of {new}, which is another write: both have the same {DOT}"),
        _ => format!(
            "as replaced by {new}, whose writer had never read it: the {DOT} of {old} is in the {VECTOR_CLOCK} of {new}"
        ),
    };
    cause.tell(event, format!("{node} threw {victim} away at {at} {why}"));
    let dot = trail.coordination(old)?.1.dot;
    let mut of_actor = trail.coordinations().map(|(_, issued)| issued.dot).filter(|it| it.actor == dot.actor);
    let is_reused = reused_dot(trail, dot, "That dot", cause).is_some()
        || of_actor.any(|dot| reused_dot(trail, dot, "A dot of the same actor", cause).is_some());
    if is_reused {
        return Some(());
    }
    let ((coordinator, change), issued) = trail.coordination(new)?;
    if !change.keeps_siblings {
        let setting = trail.fault(..coordinator.at_ns, |fault| {
            matches!(fault, Fault::SetBucketProps { allow_mult: Some(false), .. })
        });
        let since = setting.map(|it| format!(", after {}", cause.blame(it))).unwrap_or_default();
        cause.tell(
            setting.unwrap_or(coordinator),
            format!("The bucket was set to one value{since}, so a write also replaces versions that its client has not seen: a known limit"),
        );
        return Some(());
    }
    let (node, at) = (coordinator.lane, coordinator.at());
    if issued.context.contains(dot) {
        let put = trail.put(new)?;
        cause.tell(
            put,
            format!(
                "Client {} sent {new} at {} with a context that already covered {old}",
                put.lane,
                put.at()
            ),
        );
    } else {
        cause.tell(
            coordinator,
            format!("{node} coordinated {new} at {at}, and the context of its client did not cover {old}"),
        );
    }
    None
}

fn dropped_by_clock(
    trail: &Trail,
    (event, change): Store<'_>,
    (lost, drop): (WriteId, Replacement),
    cause: &mut Cause,
) -> Option<()> {
    let Replacement { old, new, .. } = drop;
    let stamp = |write| {
        let states = [&change.before, &change.incoming, &change.after];
        let stored = states.iter().find_map(|state| state.version(write)).map(|version| version.written_at);
        stored.or_else(|| Some(change.issued.as_ref().filter(|it| it.write == write)?.written_at))
    };
    let stamps = match [stamp(new)?, stamp(old)?].map(since_epoch) {
        [kept, lost] if kept == lost => format!("both are stamped {kept}"),
        [kept, lost] => format!("{new} is stamped {kept}, and {old} {lost}"),
    };
    let (node, at, victim) = (event.lane, event.at(), victim(lost, drop));
    cause.tell(
        event,
        format!(
            "{node} threw {victim} away at {at} and kept {new}, because the bucket keeps only one version and decides by the \
             nodes' clocks (last-write-wins): {stamps}"
        ),
    );
    let [first, second] = [trail.put(old)?, trail.put(new)?];
    let order = if second.at_ns < first.at_ns { "earlier, at" } else { "at" };
    cause.tell(
        second,
        format!(
            "The two writes are concurrent: {} sent {old} at {}, and {} sent {new} {order} {} without having read {old}",
            first.lane,
            first.at(),
            second.lane,
            second.at()
        ),
    );
    Some(())
}

fn destroyed(trail: &Trail, write: WriteId, cause: &mut Cause) -> Option<()> {
    let holders: Vec<Store<'_>> = trail.stores().filter(|(_, change)| change.after.has(write)).collect();
    let (last, _) = holders.last()?;
    let mut nodes: Vec<_> = holders.iter().map(|(event, _)| event.lane).collect();
    nodes.sort();
    nodes.dedup();
    let is_removal = |(event, change): &Store<'_>| {
        event.seq > last.seq && change.before.has(write) && change.after.is_empty()
    };
    if let Some((event, _)) = trail.stores().rev().find(is_removal) {
        let (holders, node, at) = (and(&nodes), event.lane, event.at());
        cause.tell(
            event,
            format!("Only {holders} ever stored {write}, and {node} deleted its own copy at {at}"),
        );
        return None;
    }
    let first_loss = |node| {
        let mut later = trail.during(holders[0].0.at_ns..);
        later.find(|it| it.fault().is_some_and(|fault| loses_data(fault) && strikes(fault, node)))
    };
    let mut losses: Vec<&Event> = nodes.iter().map(|node| first_loss(*node)).collect::<Option<_>>()?;
    losses.sort_by_key(|it| it.seq);
    losses.dedup_by_key(|it| it.seq);
    let faults = and(losses.iter().map(|it| cause.blame(it)).collect::<Vec<_>>());
    cause.tell(losses.last()?, format!("Only {} ever stored {write}, and then came {faults}", and(&nodes)));
    match trail.mentions(Symptom::Broken(Promise::QuorumTruth)) {
        Some(mentions) => requests::short_quorum(trail, &mentions, cause),
        None => lost_messages(trail, (holders[0].0, losses[0]), write, cause).or(Some(())),
    }
}

/// Tells of the messages that would have made further copies, between the first copy and the loss.
fn lost_messages(
    trail: &Trail,
    (first, loss): (&Event, &Event),
    write: WriteId,
    cause: &mut Cause,
) -> Option<()> {
    let has_write =
        |it: &Event| it.field("writes").as_array().is_some_and(|all| all.iter().any(|it| *it == write.0));
    let sent =
        trail.during(first.at_ns..loss.at_ns).filter(|it| it.sends("write") && it.is_lost() && has_write(it));
    let sent: Vec<&Event> = sent.collect();
    let (lost, receivers) = (*sent.first()?, BTreeSet::from_iter(sent.iter().filter_map(|it| it.peer())));
    let is_cut = |it: &&Event| {
        let lasts =
            it.field("lasts_ns").as_u64().is_some_and(|lasts| it.at_ns.saturating_add(lasts) > lost.at_ns);
        let names_it = it.fault().is_some_and(|fault| strikes(fault, lost.lane));
        lasts
            && names_it
            && ["partition", "one_way", "partial_partition"].iter().any(|name| it.field("fault") == *name)
    };
    let during =
        trail.before(lost).find(is_cut).map(|it| format!(", during {}", cause.blame(it))).unwrap_or_default();
    cause.tell(
        lost,
        format!("Messages that should have brought {write} to {} were lost{during}", and(receivers)),
    );
    Some(())
}

pub fn loses_data(fault: &Fault) -> bool {
    let names = [
        "wipe_key",
        "wipe_disk",
        "corrupt_record",
        "damage_disk",
        "restore_disk",
        "start_copy",
        "lying_sync",
    ];
    names.contains(&fault.name())
        || matches!(fault, Fault::Remove { .. } | Fault::RestoreCluster { .. } | Fault::RollBack { .. })
}

pub fn dot_issued_twice(trail: &Trail, mentions: &Mentions, cause: &mut Cause) -> Option<()> {
    let stores = trail.stores_at(mentions.node(0)?, mentions.time(0)?);
    let mut dots = stores.filter_map(|(_, change)| Some(change.issued.as_ref()?.dot));
    let subject = format!("A {DOT} of {}", trail.key());
    dots.find_map(|dot| reused_dot(trail, dot, &subject, cause))
}

pub fn miscounted(trail: &Trail, mentions: &Mentions, cause: &mut Cause) -> Option<()> {
    let (node, (_, problem)) = (mentions.node(0)?, mentions.sentence.split_once(", but ")?);
    let mut stores =
        trail.stores_at(node, mentions.time(0)?).filter_map(|store| Some((store, store.1.issued.as_ref()?)));
    let (store, issued) =
        stores.find(|(_, issued)| mentions.sentence.contains(&format!(" {} ", issued.dot)))?;
    let (key, at) = (trail.key(), store.0.at());
    cause.tell(
        store.0,
        format!("{node} gave {} of {key} the {DOT} {} at {at}, but {problem}", issued.write, issued.dot),
    );
    forgotten_count(trail, trail.stores_before(store.0, node).last()?.0, store, cause)
}

/// It adds nothing if `dot` names only one write.
fn reused_dot(trail: &Trail, dot: Dot, subject: &str, cause: &mut Cause) -> Option<()> {
    let mut uses = trail.coordinations().filter(|(_, issued)| issued.dot == dot);
    let ((first, _), one) = uses.next()?;
    let (second, other) = uses.find(|(_, issued)| issued.write != one.write)?;
    let (node, at) = (second.0.lane, second.0.at());
    cause.tell(
        second.0,
        format!(
            "{subject} names two writes: {} gave {dot} to {} at {}, and {node} gave it to {} at {at}",
            first.lane,
            one.write,
            first.at(),
            other.write
        ),
    );
    if first.lane == node {
        let result = forgotten_count(trail, first, second, cause);
        cause.go_on(result);
    } else if let [Some(one), Some(other)] = [first, second.0].map(|it| last_start(trail, it)) {
        let [one_at, other_at] = [one, other].map(|start| seconds(start.at_ns));
        cause.tell(
            first,
            format!(
                "An actor must belong to one store alone, but {} (started at {one_at}) and {node} (started at {other_at}) each \
                 counted under the same actor",
                first.lane
            ),
        );
    }
    Some(())
}

fn last_start<'a>(trail: &'a Trail, event: &Event) -> Option<&'a Event> {
    trail.before(event).find(|it| it.lane == event.lane && !it.field("boot").is_null())
}

/// Looks for a gap between two updates of the node, in which its record was gone or changed by itself.
fn forgotten_count(trail: &Trail, first: &Event, second: Store<'_>, cause: &mut Cause) -> Option<()> {
    let node = first.lane;
    let earlier = trail.stores_before(second.0, node).take_while(|(event, _)| event.seq >= first.seq);
    let stores: Vec<Store<'_>> = [second].into_iter().chain(earlier).collect();
    let is_gap =
        |pair: &&[Store<'_>]| !pair[0].1.before.is_same(&pair[1].1.after) || pair[1].1.after.is_empty();
    let gap = stores.windows(2).find(is_gap)?;
    let [(next, found), (previous, left)] = [gap[0], gap[1]];
    let how = match trail.source(gap[0]) {
        _ if next.seq == second.0.seq && found.before.is_empty() => {
            "had no record of the key, and began to count again under its old actor instead of a new one"
                .into()
        }
        Some((_, message)) if found.before.is_empty() => format!(
            "had no record of the key until it received {} from {} at {}, and then counted on under its old actor from the \
             count in that copy",
            found.incoming.names(),
            message.from,
            next.at()
        ),
        _ => format!(
            "found {} in its record at {}, and counted on under its old actor",
            found.before.names(),
            next.at()
        ),
    };
    cause.tell(next, format!("{node} {how}"));
    if left.after.is_empty() {
        cause.tell(
            previous,
            format!("It had deleted its record itself at {}, and with it the count", previous.at()),
        );
        return Some(());
    }
    let is_on_node = |fault: &Fault| strikes(fault, node);
    let time = previous.at_ns..=next.at_ns;
    let fault = trail.fault(time.clone(), |it| is_on_node(it) && loses_data(it));
    let fault = fault.or_else(|| trail.fault(time, |it| is_on_node(it) && it.downtime().is_some()))?;
    let name = cause.blame(fault);
    cause.tell(fault, format!("Its record had held {} and its count, until {name}", left.after.names()));
    Some(())
}
