//! The shrinking steps, in the order in which they are tried. Each step builds one or more smaller candidates
//! and keeps those that still fail in the same way.

use cartwheel_check::Violation;

use super::aimed::simplify_aimed_faults;
use super::ddmin::remove_parts;
use super::settings::remove_settings;
use super::{Search, Size};
use crate::report::failure::Failure;
use crate::scenario::faults::Fault;
use crate::scenario::file::Scenario;
use crate::scenario::{RequestSpec, Span, VisitAction, VisitSpec};
use crate::streams::Streams;
use crate::workload::Keyspace;

/// Tries all steps once.
pub fn round(search: &mut Search<'_>) {
    // The first steps make all later runs shorter.
    shorten_settle_time(search);
    keep_named_key(search);
    end_at_failure(search);
    remove_keys(search);
    remove_faults(search);
    simplify_aimed_faults(search);
    merge_faults(search);
    keep_surroundings_of_failure(search);
    reduce_nodes_at_once(search);

    remove_visits_by_kind(search);
    remove_visits(search);
    remove_settings(search);

    remove_nodes(search);
    move_events_earlier(search);
    remove_unused_clients_and_keys(search);
    simplify_visits(search);
    simplify_faults(search);
    round_times(search);
}

/// Keeps only what surrounds the reported failure: the visits to its key (all of them, or only the last ones
/// before the failure) and the faults up to that point, on a few nodes.
///
/// Such a candidate loses most coincidences of the original run, but its runs are so short that hundreds of
/// seeds can be tried.
fn keep_surroundings_of_failure(search: &mut Search<'_>) {
    let key = named_key(search);
    let shown_ns = violations(search).next().and_then(|violation| violation.at_ns);
    let failure_ns = shown_ns.unwrap_or(u64::MAX).min(search.best.duration.ns());
    let Some(key) = key.filter(|_| search.has_too_many(|size| size.visits)) else {
        return;
    };
    let nodes_max = (Size::SMALL.nodes as u32).max(u32::from(search.best.cluster.n));
    for visits in [usize::MAX, 2 * Size::SMALL.visits, Size::SMALL.visits] {
        let Some(candidate) = keep_last_visits(&search.best, key, failure_ns, visits) else {
            return;
        };
        let partitions = candidate.cluster.partitions;
        let on_few_nodes = with_nodes(&candidate, nodes_max, partitions, key, SurplusNodes::Dropped);
        let on_few_nodes = on_few_nodes.filter(|_| candidate.cluster.nodes > nodes_max);
        if on_few_nodes
            .into_iter()
            .chain([candidate])
            .any(|candidate| search.try_most_seeds(&candidate))
        {
            return;
        }
    }
}

/// Returns a scenario with only the last visits to `key` up to `failure_ns`, and the faults during that time.
/// It starts shortly before the first of these events.
fn keep_last_visits(scenario: &Scenario, key: u32, failure_ns: u64, visits_max: usize) -> Option<Scenario> {
    const WAIT_NS: u64 = 300_000_000;
    let mut candidate = scenario.clone();
    candidate
        .visit
        .retain(|visit| visit.at.ns() <= failure_ns && (visit.cart..visit.cart + visit.reads).contains(&key));
    let surplus = candidate.visit.len().saturating_sub(visits_max);
    candidate.visit.drain(..surplus);
    let first = candidate.visit.first()?.at.ns();
    // A clock stays wrong after its jump.
    let still_acts =
        |fault: &Fault| matches!(fault, Fault::ClockJump { .. }) || end_ns(fault) + WAIT_NS >= first;
    candidate
        .fault
        .retain(|fault| fault.at().ns() <= failure_ns && still_acts(fault));
    candidate.duration = candidate.duration.min(Span::from_ns(failure_ns + WAIT_NS));
    let begin_ns = event_times(&candidate).min()?.ns().saturating_sub(WAIT_NS);
    Some(move_times(&candidate, |ns| ns.saturating_sub(begin_ns)))
}

fn keep_named_key(search: &mut Search<'_>) {
    if let Some(key) = named_key(search) {
        keep_visits(search, |_, visit| {
            (visit.cart..visit.cart + visit.reads).contains(&key)
        });
    }
}

/// Tries to keep only the visits for which `keep(index, visit)` is `true`. Returns whether that succeeded.
fn keep_visits(search: &mut Search<'_>, keep: impl Fn(usize, &VisitSpec) -> bool) -> bool {
    let kept = search
        .best
        .visit
        .iter()
        .enumerate()
        .filter(|(index, visit)| keep(*index, visit));
    let candidate = Scenario {
        visit: kept.map(|(_, visit)| visit.clone()).collect(),
        ..search.best.clone()
    };
    // A scenario that lists no visits would generate random ones.
    !candidate.visit.is_empty() && search.try_many_seeds(&candidate, search.has_too_many(|size| size.visits))
}

fn violations<'a>(search: &'a Search<'_>) -> impl Iterator<Item = &'a Violation> {
    Failure::of(&search.report)
        .into_iter()
        .flat_map(|failure| failure.violations(&search.report))
}

/// Returns the index of the first violation's key.
fn named_key(search: &Search<'_>) -> Option<u32> {
    let name = violations(search).next()?.key.as_ref()?;
    let keyspace = Keyspace::new(&search.best.workload, Streams::new(0));
    (0..keyspace.keys().len() as u32).find(|key| keyspace.name(*key as usize) == name)
}

/// Cuts off the visits and faults as early as possible, by binary search for the time of the failure.
fn end_at_failure(search: &mut Search<'_>) {
    let mut too_early = 0;
    let mut late_enough = search.best.duration.ns();
    while late_enough - too_early > (late_enough / 16).max(50_000_000) {
        let end = Span::from_ns(too_early.midpoint(late_enough));
        let mut candidate = search.best.clone();
        candidate.visit.retain(|visit| visit.at < end);
        candidate.fault.retain(|fault| fault.at() < end);
        candidate.duration = end;
        if !candidate.visit.is_empty() && search.try_two_seeds(&candidate) {
            late_enough = end.ns();
        } else {
            too_early = end.ns();
        }
    }
}

/// Reduces `settle`, so that runs that never converge end sooner.
fn shorten_settle_time(search: &mut Search<'_>) {
    for part in [16, 4, 2] {
        let settle = rounded(Span::from_ns(search.best.settle.ns() / part), 1_000_000_000);
        if search.try_one_seed(&Scenario {
            settle,
            ..search.best.clone()
        }) {
            return;
        }
    }
}

/// Removes visits by kind: read-only visits, those of one client, and every other visit.
fn remove_visits_by_kind(search: &mut Search<'_>) {
    keep_visits(search, |_, visit| visit.does != VisitAction::Read);
    for client in (1..=search.best.workload.clients).rev() {
        keep_visits(search, |_, visit| visit.client != client);
    }
    keep_visits(search, |index, _| index % 2 == 1);
    keep_visits(search, |index, _| index % 2 == 0);
}

fn remove_keys(search: &mut Search<'_>) {
    let mut keys: Vec<u32> = search.best.visit.iter().map(|visit| visit.cart).collect();
    keys.sort_unstable();
    keys.dedup();
    if let Some(key) = named_key(search).and_then(|key| keys.iter().position(|other| *other == key)) {
        // The first item of the list is the last one to be removed.
        keys.swap(0, key);
    }
    let part_min = smallest_part(search, keys.len());
    remove_parts(keys.len(), part_min, |part| {
        let succeeded = keep_visits(search, |_, visit| !keys[part.clone()].contains(&visit.cart));
        if succeeded {
            keys.drain(part);
        }
        succeeded
    });
}

/// Returns the size of the smallest part to remove from a list. Early rounds do not remove single items from
/// a long list, because other steps may make the runs shorter first.
fn smallest_part(search: &Search<'_>, len: usize) -> usize {
    (len / 24) >> search.effort
}

fn remove_visits(search: &mut Search<'_>) {
    let len = search.best.visit.len();
    remove_parts(len, smallest_part(search, len), |part| {
        keep_visits(search, |index, _| !part.contains(&index))
    });
}

pub(super) fn remove_faults(search: &mut Search<'_>) {
    remove_parts(search.best.fault.len(), 1, |part| {
        let mut candidate = search.best.clone();
        candidate.fault.drain(part);
        search.try_many_seeds(&candidate, search.has_too_many(|size| size.faults))
    });
}

/// Replaces two faults on the same nodes with one of them, extended to cover both.
fn merge_faults(search: &mut Search<'_>) {
    let mut index = 0;
    while index < search.best.fault.len() {
        let succeeded = (index + 1..search.best.fault.len()).any(|other| {
            let pairs = [(index, other), (other, index)];
            let candidates: Vec<Scenario> = pairs
                .into_iter()
                .filter_map(|(kept, removed)| merged(&search.best, kept, removed))
                .collect();
            let too_many = search.has_too_many(|size| size.faults);
            candidates
                .iter()
                .any(|candidate| search.try_many_seeds(candidate, too_many))
        });
        index += usize::from(!succeeded);
    }
}

/// Removes the fault at index `removed` and extends the one at `kept` to cover both. Returns `None` if they
/// affect different nodes, or if the kept one has no duration.
fn merged(scenario: &Scenario, kept: usize, removed: usize) -> Option<Scenario> {
    let mut candidate = scenario.clone();
    let one = &scenario.fault[kept];
    let other = &scenario.fault[removed];
    if one.nodes() != other.nodes() {
        return None;
    }
    let from = one.at().min(other.at());
    let until = end_ns(one).max(end_ns(other));
    let mut fault = one.clone().struck_at(from);
    *fault.lasts_mut()? = Span::from_ns(until - from.ns());
    candidate.fault[kept] = fault;
    candidate.fault.remove(removed);
    Some(candidate)
}

fn end_ns(fault: &Fault) -> u64 {
    fault.at().ns() + fault.clone().lasts_mut().map_or(0, |lasts| lasts.ns())
}

/// Reduces the number of nodes in one step. Some failures depend on the exact number: they may appear with
/// four or eight nodes, but not with six. This therefore tries every number from N up. If the cluster is
/// still too large afterwards, it retries the small numbers with many seeds.
fn reduce_nodes_at_once(search: &mut Search<'_>) {
    let n = u32::from(search.best.cluster.n);
    let key = named_key(search).or(search.best.visit.first().map(|visit| visit.cart));
    let small = (Size::SMALL.nodes as u32)
        .saturating_sub(search.best.cluster.spares)
        .max(n);
    let quick = (n..search.best.cluster.nodes).map(|nodes| (nodes, false));
    let thorough = (n..=small).rev().map(|nodes| (nodes, true));
    for (nodes, is_thorough) in quick.chain(thorough) {
        if nodes >= search.best.cluster.nodes || is_thorough && !search.has_too_many(|size| size.nodes) {
            continue;
        }
        for partitions in [search.best.cluster.partitions, 8, 16] {
            for surplus in [SurplusNodes::Dropped, SurplusNodes::Merged] {
                let candidate = key.and_then(|key| with_nodes(&search.best, nodes, partitions, key, surplus));
                if candidate.is_some_and(|candidate| search.try_many_seeds(&candidate, is_thorough)) {
                    return;
                }
            }
        }
    }
}

/// What happens to the faults of removed nodes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SurplusNodes {
    Dropped,
    /// The remaining nodes take over their faults.
    Merged,
}

/// Reduces the cluster to `nodes_left` nodes. Each remaining node takes over a role in the preference list of
/// `key`: homes replace homes, and the first fallback replaces the first fallback. Spare nodes are numbered
/// after the last member.
fn with_nodes(
    scenario: &Scenario,
    nodes_left: u32,
    partitions: u32,
    key: u32,
    surplus: SurplusNodes,
) -> Option<Scenario> {
    let mut candidate = scenario.clone();
    candidate.cluster.nodes = nodes_left;
    candidate.cluster.partitions = partitions;
    let before = preference_list(scenario, key)?;
    let after = preference_list(&candidate, key)?;
    let nodes = scenario.cluster.nodes;
    let place = |node: u32| before.iter().position(|other| *other == node);
    let successor = |node: u32| match place(node) {
        _ if node > nodes => Some(node - nodes + nodes_left),
        Some(place) => after.get(place % after.len()).copied(),
        None => Some(1 + (node - 1) % nodes_left),
    };
    let rename = |node: u32| {
        let is_dropped = surplus == SurplusNodes::Dropped
            && node <= nodes
            && place(node).is_none_or(|place| place >= after.len());
        if is_dropped { None } else { successor(node) }
    };
    Some(rename_nodes(candidate, rename, |node| {
        successor(node).unwrap_or(1)
    }))
}

/// Renumbers the nodes in all faults and requests, and removes faults that are left without effect.
fn rename_nodes(
    mut scenario: Scenario,
    in_fault: impl Fn(u32) -> Option<u32>,
    in_request: impl Fn(u32) -> u32,
) -> Scenario {
    scenario.fault.retain_mut(|fault| fault.retain_nodes(&in_fault));
    let requests = scenario.visit.iter_mut().flat_map(VisitSpec::requests_mut);
    requests
        .flat_map(RequestSpec::nodes_mut)
        .for_each(|node| *node = in_request(*node));
    scenario
}

/// Returns the founding members in the order of the preference list of `key`, homes first.
fn preference_list(scenario: &Scenario, key: u32) -> Option<Vec<u32>> {
    scenario
        .check_zones()
        .and_then(|()| scenario.cluster.check_homes())
        .ok()?;
    let ring = scenario.first_ring().ok()?;
    let keyspace = Keyspace::new(&scenario.workload, Streams::new(0));
    let token = keyspace.keys().get(key as usize)?.token();
    Some(
        ring.preference_list(token, scenario.cluster.n)
            .nodes()
            .iter()
            .map(|node| node.0 as u32)
            .collect(),
    )
}

/// Tries to remove each node, including spares.
pub(super) fn remove_nodes(search: &mut Search<'_>) {
    for node in (1..=search.best.cluster.nodes + search.best.cluster.spares).rev() {
        if let Some(candidate) = without_node(&search.best, node) {
            search.try_many_seeds(&candidate, search.has_too_many(|size| size.nodes));
        }
    }
}

/// Removes one node. Later nodes are renumbered, and its clients use another node.
fn without_node(scenario: &Scenario, removed: u32) -> Option<Scenario> {
    let mut candidate = scenario.clone();
    let cluster = &mut candidate.cluster;
    if removed > cluster.nodes {
        cluster.spares = cluster.spares.checked_sub(1)?;
    } else {
        cluster.nodes -= 1;
    }
    let nodes = cluster.nodes;
    let n = u32::from(cluster.n);
    if nodes < n {
        return None;
    }
    let rename = |node: u32| (node != removed).then_some(if node > removed { node - 1 } else { node });
    Some(rename_nodes(candidate, rename, |node| {
        rename(node).unwrap_or(1 + removed % nodes).min(nodes)
    }))
}

/// Moves all events to earlier times: first by a common factor, then by shortening the wait before the first
/// event.
pub(super) fn move_events_earlier(search: &mut Search<'_>) {
    const DURATION_NS_MIN: u64 = 200_000_000;
    for (part, of) in [(1, 4), (1, 2), (3, 4)] {
        if search.best.duration.ns() > DURATION_NS_MIN {
            let candidate = move_times(&search.best, |ns| ns / of * part);
            search.try_some_seeds(&candidate);
        }
    }
    let first = event_times(&search.best).min().unwrap_or_default().ns();
    for wait_ns in [DURATION_NS_MIN, 1_000_000_000] {
        if first > wait_ns {
            let candidate = move_times(&search.best, |ns| ns.saturating_sub(first - wait_ns));
            if search.try_some_seeds(&candidate) {
                return;
            }
        }
    }
}

fn event_times(scenario: &Scenario) -> impl Iterator<Item = Span> {
    let visits = scenario
        .visit
        .iter()
        .map(|visit| visit.at)
        .chain(scenario.app_visit.iter().map(|visit| visit.at));
    scenario.fault.iter().map(Fault::at).chain(visits)
}

fn move_times(scenario: &Scenario, new_ns: impl Fn(u64) -> u64) -> Scenario {
    let move_to = |span: Span| Span::from_ns(new_ns(span.ns()));
    let mut candidate = scenario.clone();
    candidate.duration = move_to(candidate.duration);
    candidate
        .visit
        .iter_mut()
        .for_each(|visit| visit.at = move_to(visit.at));
    candidate
        .app_visit
        .iter_mut()
        .for_each(|visit| visit.at = move_to(visit.at));
    candidate
        .workload
        .requests
        .listed
        .iter_mut()
        .for_each(|visit| visit.at = move_to(visit.at));
    for fault in &mut candidate.fault {
        *fault = fault.clone().struck_at(move_to(fault.at()));
    }
    candidate
}

/// Removes unused clients and keys, and reduces the number of partitions.
fn remove_unused_clients_and_keys(search: &mut Search<'_>) {
    let mut candidate = search.best.clone();
    let mut named: Vec<u32> = candidate.visit.iter().map(|visit| visit.client).collect();
    named.sort_unstable();
    named.dedup();
    candidate.workload.clients = named.len().max(1) as u32;
    let place = |client: u32| named.partition_point(|other| *other < client) as u32 + 1;
    candidate
        .visit
        .iter_mut()
        .for_each(|visit| visit.client = place(visit.client));
    candidate
        .workload
        .requests
        .listed
        .iter_mut()
        .for_each(|visit| visit.client = place(visit.client));
    let wiped = candidate.all_faults().flat_map(|fault| match fault {
        Fault::WipeKey { carts, .. } | Fault::CorruptRecord { carts, .. } => carts.clone(),
        _ => Vec::new(),
    });
    let last = candidate
        .visit
        .iter()
        .map(|visit| visit.cart + visit.reads - 1)
        .chain(wiped)
        .max()
        .unwrap_or(0);
    candidate.workload.keys = (last + 1).clamp(candidate.workload.buckets, candidate.workload.keys);
    search.try_some_seeds(&candidate);

    let mut candidate = search.best.clone();
    candidate.cluster.partitions = 8;
    search.try_some_seeds(&candidate);
}

/// Simplifies visits, for example to writes without a read. Each change is tried on all visits together, and
/// then on individual visits if there are only a few.
fn simplify_visits(search: &mut Search<'_>) {
    const SINGLE_VISITS_MAX: usize = 15;
    let changes: [fn(&mut VisitSpec); 7] = [
        |visit| {
            visit.write = visit.write.or(visit.read);
            visit.does = VisitAction::AddBlindly;
            visit.item = 0;
            visit.read = None;
        },
        |visit| {
            for request in visit.requests_mut() {
                request.strict = false;
                request.primary = false;
            }
        },
        |visit| visit.item = 0,
        |visit| visit.reads = 1,
        |visit| visit.requests_mut().for_each(|request| request.crash = None),
        |visit| {
            if visit.does == VisitAction::Remove {
                visit.does = VisitAction::Add;
            }
        },
        |visit| {
            if visit.read.is_some() {
                visit.write = None;
            }
        },
    ];
    for change in changes {
        let mut candidate = search.best.clone();
        candidate.visit.iter_mut().for_each(change);
        if search.try_one_seed(&candidate) || search.best.visit.len() > SINGLE_VISITS_MAX {
            continue;
        }
        for index in 0..search.best.visit.len() {
            let mut candidate = search.best.clone();
            change(&mut candidate.visit[index]);
            search.try_one_seed(&candidate);
        }
    }
}

/// Shortens faults, and removes nodes from them.
pub(super) fn simplify_faults(search: &mut Search<'_>) {
    for index in 0..search.best.fault.len() {
        let mut candidate = search.best.clone();
        if let Some(lasts) = candidate.fault[index].lasts_mut() {
            *lasts = Span::from_ns(lasts.ns() / 2);
            if lasts.ns() > 1_000_000 {
                search.try_one_seed(&candidate);
            }
        }
        for node in search.best.fault[index].nodes() {
            let mut candidate = search.best.clone();
            if candidate.fault[index].retain_nodes(|other| (other != node).then_some(other)) {
                search.try_one_seed(&candidate);
            }
        }
    }
}

/// Rounds all times, and ends the run soon after the last event.
pub(super) fn round_times(search: &mut Search<'_>) {
    let last = event_times(&search.best).max().unwrap_or_default().ns();
    for more_ms in [100, 1_000, 5_000] {
        let mut candidate = search.best.clone();
        candidate.duration = Span::from_ms(last.div_ceil(1_000_000) + more_ms);
        if candidate.duration < search.best.duration && search.try_one_seed(&candidate) {
            break;
        }
    }
    for unit in [100_000_000, 10_000_000, 1_000_000] {
        let mut candidate = move_times(&search.best, |ns| ns.div_ceil(unit) * unit);
        for lasts in candidate.fault.iter_mut().filter_map(Fault::lasts_mut) {
            *lasts = rounded(*lasts, unit);
        }
        if search.try_one_seed(&candidate) {
            break;
        }
    }
}

/// Rounds `span` up to a multiple of `unit_ns`.
fn rounded(span: Span, unit_ns: u64) -> Span {
    Span::from_ns(span.ns().div_ceil(unit_ns) * unit_ns)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::ClusterSpec;

    #[test]
    fn on_a_smaller_ring_nodes_keep_their_roles_for_the_key() {
        let mut scenario = crate::search::swarm::scenario(1);
        scenario.cluster = ClusterSpec {
            n: 3,
            ..ClusterSpec::of(8)
        };
        let at = Span::default();
        let lasts = Span::from_ms(1);
        for key in 0..scenario.workload.keys {
            let before = preference_list(&scenario, key).unwrap();
            scenario.fault = before
                .iter()
                .map(|node| Fault::Crash {
                    at,
                    lasts,
                    node: *node,
                })
                .collect();
            let smaller = |surplus| with_nodes(&scenario, 5, 8, key, surplus).unwrap();
            let after = preference_list(&smaller(SurplusNodes::Dropped), key).unwrap();
            let named = |small: Scenario| small.fault.iter().flat_map(Fault::nodes).collect::<Vec<_>>();
            assert_eq!(
                named(smaller(SurplusNodes::Dropped)),
                after,
                "the first five nodes keep their faults"
            );
            assert_eq!(
                named(smaller(SurplusNodes::Merged))[5..],
                after[..3],
                "these nodes take over the faults of the others"
            );
        }
    }
}
