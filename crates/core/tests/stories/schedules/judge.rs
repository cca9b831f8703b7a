//! The checker, which verifies a run against what its clients sent and received.

use std::time::Duration;

use cartwheel_core::retry::RetryPolicy;
use cartwheel_core::time::Instant;

use super::client::{Client, Read};
use super::story::Action;
use super::world::World;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Guarantee {
    Kept,
    StaysDeleted,
    Once,
    AllShown,
    Converged,
    /// At most one conditional put succeeds. Without a fault, exactly one does, and no other is stored.
    OneWinner,
    /// With one fault, every action succeeds if its client numbers its attempts.
    Available,
    Invariants,
}

/// The accepted cases in which a value that should be gone is present. `docs/design/exact-limits.md` explains
/// why they remain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Exemption {
    /// An add was executed twice, and the client that removed its element had read only one execution.
    RepeatedAdd,
    /// A value outlives its time to live, because its writer's or reader's node could not outvote a wrong
    /// clock.
    ClockInDoubt,
}

/// A violation sorts first, so that no exemption can hide it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    Broken(Guarantee),
    Exempt(Exemption),
}

/// Returns the worst verdict with its reason, or `None` if all guarantees held.
pub fn check_run(world: &World, faults: usize) -> Option<(Verdict, String)> {
    let nodes = world.setting.story.nodes as usize;
    let (actors, last) = world.clients.split_at(world.clients.len() - nodes);
    let mut found = Vec::new();

    let shown: Vec<_> = last
        .iter()
        .map(|reader| reader.read.as_ref().map(|read| &read.names))
        .collect();
    if !world.has_settled || shown.iter().any(|names| names.is_none() || *names != shown[0]) {
        found.push((
            Verdict::Broken(Guarantee::Converged),
            format!("the nodes do not converge, and show {shown:?}"),
        ));
    }

    let must_succeed = faults <= 1 && world.setting.story.retries == RetryPolicy::Numbered;
    if let Some(failed) = actors
        .iter()
        .find(|client| must_succeed && client.succeeded_at.is_none() && !is_conditional(client))
    {
        found.push((
            Verdict::Broken(Guarantee::Available),
            format!("`{}` fails", failed.action),
        ));
    }

    let rivals = Vec::from_iter(actors.iter().filter(|client| is_conditional(client)));
    let winners = rivals
        .iter()
        .filter(|client| client.succeeded_at.is_some())
        .count();
    let stored = shown[0].map_or(0, Vec::len);
    if winners > 1 || (faults == 0 && !rivals.is_empty() && (winners, stored) != (1, 1)) {
        found.push((
            Verdict::Broken(Guarantee::OneWinner),
            format!("{winners} have won, and the key has {stored} values"),
        ));
    }

    check_reads(world, actors, &mut found);
    found.into_iter().min_by_key(|(verdict, _)| *verdict)
}

fn is_conditional(client: &Client) -> bool {
    matches!(client.action, Action::Create(_))
}

/// Adds a verdict to `found` for each write of the `actors` that a read shows wrongly.
fn check_reads(world: &World, actors: &[Client], found: &mut Vec<(Verdict, String)>) {
    let nodes = world.setting.story.nodes;
    for (index, reader) in world.clients.iter().enumerate().rev() {
        let Some(read) = &reader.read else { continue };
        let is_last = index >= actors.len();
        // Without fallbacks, the quorums of a read and of an earlier write overlap.
        let is_fresh = is_last || nodes == 3;
        let is_before =
            |client: &Client| is_fresh && client.succeeded_at.is_some_and(|at| at < reader.began_at);
        for writer in actors {
            let Some(name) = writer.action.written() else {
                continue;
            };
            let remover = actors
                .iter()
                .find(|client| client.removes(name) && is_before(client));
            let (verdict, what) = match (read.count(name), remover) {
                (0, _) if is_before(writer) && !may_be_missing(actors, writer, read) => (
                    Verdict::Broken(if is_last {
                        Guarantee::Kept
                    } else {
                        Guarantee::AllShown
                    }),
                    "is missing",
                ),
                (0, _) => continue,
                (2.., _) => (Verdict::Broken(Guarantee::Once), "is there twice"),
                _ if writer.attempts_run == 0 => (Verdict::Broken(Guarantee::Once), "was refused"),
                _ if has_expired(writer, writer.ended_at, reader.began_at) => {
                    if writer.has_met_clock_doubt || reader.has_met_clock_doubt {
                        (Verdict::Exempt(Exemption::ClockInDoubt), "should have expired")
                    } else {
                        (Verdict::Broken(Guarantee::StaysDeleted), "should have expired")
                    }
                }
                (1, Some(remover)) => {
                    let exempt = exemption(world, writer, remover).map(Verdict::Exempt);
                    (
                        exempt.unwrap_or(Verdict::Broken(Guarantee::StaysDeleted)),
                        "has returned",
                    )
                }
                (1, None) => continue,
            };
            let when = if is_last { "in the end, " } else { "" };
            found.push((
                verdict,
                format!(
                    "{when}n{} shows [{}]: {name} {what}",
                    reader.node,
                    read.names.join(", ")
                ),
            ));
        }
    }
}

fn has_expired(writer: &Client, written_at: Instant, now: Instant) -> bool {
    matches!(writer.action, Action::PutFor(_, ttl) if written_at + Duration::from_secs(ttl.into()) <= now)
}

/// Returns whether the value of `writer` may have expired, or was removed by a write that was not itself
/// lost.
fn may_be_missing(actors: &[Client], writer: &Client, read: &Read) -> bool {
    let Some(name) = writer.action.written() else {
        return true;
    };
    let stands = |remover: &Client| {
        remover.action.written().is_some_and(|own| read.count(own) > 0)
            || may_be_missing(actors, remover, read)
    };
    has_expired(writer, writer.began_at, read.at)
        || actors
            .iter()
            .any(|client| client.removes(name) && client.began_at <= read.at && stands(client))
}

/// An exemption requires evidence from the stores: the client's retry produced a second dot, which the
/// remover had not read.
fn exemption(world: &World, writer: &Client, remover: &Client) -> Option<Exemption> {
    let context = &remover.read.as_ref()?.context.0;
    let executions: Vec<_> = world
        .executions
        .iter()
        .filter(|(_, write)| write.request == writer.id)
        .collect();
    let read = executions
        .iter()
        .filter(|(dot, _)| context.contains(*dot))
        .count();
    let is_partly_read =
        (1..executions.len()).contains(&read) && executions.len() <= writer.attempts_run as usize;
    (is_partly_read && matches!(remover.action, Action::Remove(_))).then_some(Exemption::RepeatedAdd)
}
