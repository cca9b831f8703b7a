//! The shrinking steps, in the order in which they are tried. Each step builds one or more smaller candidates
//! and keeps those that still fail in the same way.

use cartwheel_check::Violation;

use super::aimed::simplify_aimed_faults;
use super::ddmin::remove_parts;
use super::nodes::{SurplusNodes, reduce_nodes_at_once, remove_nodes, with_nodes};
use super::settings::remove_settings;
use super::{Search, Size};
use crate::report::failure::Failure;
use crate::scenario::faults::{Fault, FaultKind};
use crate::scenario::file::ScenarioFile;
use crate::scenario::{Span, VisitAction, VisitSpec};
use crate::streams::Streams;
use crate::util::index::KeyIndex;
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
    let Some(key) = named_key(search) else { return };
    if !search.has_too_many(|size| size.visits) {
        return;
    }

    let shown_ns = violations(search).next().and_then(|violation| violation.at_ns);
    let failure_ns = shown_ns.unwrap_or(u64::MAX).min(search.best.duration.ns());
    let nodes_max = (Size::SMALL.nodes as u32).max(u32::from(search.best.cluster.n));
    for visits in [usize::MAX, 2 * Size::SMALL.visits, Size::SMALL.visits] {
        let Some(candidate) = keep_last_visits(&search.best, key, failure_ns, visits) else {
            return;
        };

        let partitions = candidate.cluster.partitions;
        if let Some(on_few_nodes) = with_nodes(&candidate, nodes_max, partitions, key, SurplusNodes::Dropped)
            && candidate.cluster.nodes > nodes_max
            && search.try_most_seeds(&on_few_nodes)
        {
            return;
        }
        if search.try_most_seeds(&candidate) {
            return;
        }
    }
}

/// Returns a scenario with only the last visits to `key` up to `failure_ns`, and the faults during that time.
/// It starts shortly before the first of these events.
fn keep_last_visits(
    scenario: &ScenarioFile,
    key: u32,
    failure_ns: u64,
    visits_max: usize,
) -> Option<ScenarioFile> {
    const WAIT_NS: u64 = 300_000_000;

    let mut candidate = scenario.clone();
    candidate
        .visit
        .retain(|visit| visit.at.ns() <= failure_ns && uses_key(visit, key));
    let surplus = candidate.visit.len().saturating_sub(visits_max);
    candidate.visit.drain(..surplus);
    let first = candidate.visit.first()?.at.ns();

    // A clock stays wrong after its jump.
    let still_acts =
        |fault: &Fault| matches!(fault.kind, FaultKind::ClockJump { .. }) || end_ns(fault) + WAIT_NS >= first;
    candidate
        .fault
        .retain(|fault| fault.at.ns() <= failure_ns && still_acts(fault));

    candidate.duration = candidate.duration.min(Span::from_ns(failure_ns + WAIT_NS));
    let begin_ns = event_times(&candidate).min()?.ns().saturating_sub(WAIT_NS);
    Some(move_times(&candidate, |ns| ns.saturating_sub(begin_ns)))
}

fn uses_key(visit: &VisitSpec, key: u32) -> bool {
    (visit.cart..visit.cart + visit.reads).contains(&key)
}

/// Tries to keep only the visits to the key of the first violation.
fn keep_named_key(search: &mut Search<'_>) {
    if let Some(key) = named_key(search) {
        keep_visits(search, |_, visit| uses_key(visit, key));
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
    let candidate = ScenarioFile {
        visit: kept.map(|(_, visit)| visit.clone()).collect(),
        ..search.best.clone()
    };

    // A scenario that lists no visits would generate random ones.
    if candidate.visit.is_empty() {
        return false;
    }
    search.try_to_reduce(&candidate, |size| size.visits)
}

fn violations<'a>(search: &'a Search<'_>) -> impl Iterator<Item = &'a Violation> {
    Failure::of(&search.report)
        .into_iter()
        .flat_map(|failure| failure.violations(&search.report))
}

/// Returns the index of the first violation's key.
pub(super) fn named_key(search: &Search<'_>) -> Option<u32> {
    let name = violations(search).next()?.key.as_ref()?;
    let keyspace = Keyspace::new(&search.best.workload, Streams::new(0));
    (0..keyspace.keys().len() as u32).find(|key| keyspace.name(KeyIndex::new(*key)) == name)
}

/// Cuts off the visits and faults as early as possible, by binary search for the time of the failure.
fn end_at_failure(search: &mut Search<'_>) {
    const RESOLUTION_NS: u64 = 50_000_000;

    let mut too_early = 0;
    let mut late_enough = search.best.duration.ns();
    while late_enough - too_early > (late_enough / 16).max(RESOLUTION_NS) {
        let end = Span::from_ns(too_early.midpoint(late_enough));
        let mut candidate = search.best.clone();
        candidate.visit.retain(|visit| visit.at < end);
        candidate.fault.retain(|fault| fault.at < end);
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
    for divisor in [16, 4, 2] {
        let settle = rounded(Span::from_ns(search.best.settle.ns() / divisor), 1_000_000_000);
        let candidate = ScenarioFile {
            settle,
            ..search.best.clone()
        };
        if search.try_one_seed(&candidate) {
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
    if let Some(position) = named_key(search).and_then(|key| keys.iter().position(|other| *other == key)) {
        // The first item of the list is the last one to be removed.
        keys.swap(0, position);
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
/// a long list, because other steps may make the runs shorter first. The size starts at a 24th of the list,
/// and halves with each effort level.
pub(super) fn smallest_part(search: &Search<'_>, len: usize) -> usize {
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
        search.try_to_reduce(&candidate, |size| size.faults)
    });
}

/// Replaces two faults on the same nodes with one of them, extended to cover both.
fn merge_faults(search: &mut Search<'_>) {
    let mut index = 0;
    while index < search.best.fault.len() {
        // After a merge, the fault at this index may merge with yet another.
        if !merge_with_later_fault(search, index) {
            index += 1;
        }
    }
}

/// Tries to merge the fault at `index` with each later one. Returns `true` at the first success.
fn merge_with_later_fault(search: &mut Search<'_>, index: usize) -> bool {
    for other in index + 1..search.best.fault.len() {
        for (kept, removed) in [(index, other), (other, index)] {
            let Some(candidate) = merged(&search.best, kept, removed) else {
                continue;
            };
            if search.try_to_reduce(&candidate, |size| size.faults) {
                return true;
            }
        }
    }
    false
}

/// Removes the fault at index `removed` and extends the one at `kept` to cover both. Returns `None` if they
/// affect different nodes, or if the kept one has no duration.
fn merged(scenario: &ScenarioFile, kept: usize, removed: usize) -> Option<ScenarioFile> {
    let mut candidate = scenario.clone();
    let one = &scenario.fault[kept];
    let other = &scenario.fault[removed];
    if one.nodes() != other.nodes() {
        return None;
    }

    let from = one.at.min(other.at);
    let until = end_ns(one).max(end_ns(other));
    let mut fault = one.clone().struck_at(from);
    *fault.lasts_mut()? = Span::from_ns(until - from.ns());

    candidate.fault[kept] = fault;
    candidate.fault.remove(removed);
    Some(candidate)
}

fn end_ns(fault: &Fault) -> u64 {
    fault.at.ns() + fault.clone().lasts_mut().map_or(0, |lasts| lasts.ns())
}

/// Moves all events to earlier times: first by a common factor, then by shortening the wait before the first
/// event.
pub(super) fn move_events_earlier(search: &mut Search<'_>) {
    const DURATION_NS_MIN: u64 = 200_000_000;
    for (numerator, denominator) in [(1, 4), (1, 2), (3, 4)] {
        if search.best.duration.ns() > DURATION_NS_MIN {
            let candidate = move_times(&search.best, |ns| ns / denominator * numerator);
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

fn event_times(scenario: &ScenarioFile) -> impl Iterator<Item = Span> {
    let visits = scenario
        .visit
        .iter()
        .map(|visit| visit.at)
        .chain(scenario.app_visit.iter().map(|visit| visit.at));
    scenario.fault.iter().map(|fault| fault.at).chain(visits)
}

/// Applies `new_ns` to the duration of the run, and to the start of each visit and fault.
fn move_times(scenario: &ScenarioFile, new_ns: impl Fn(u64) -> u64) -> ScenarioFile {
    let move_to = |span: Span| Span::from_ns(new_ns(span.ns()));
    let mut candidate = scenario.clone();
    candidate.duration = move_to(candidate.duration);

    for visit in &mut candidate.visit {
        visit.at = move_to(visit.at);
    }
    for visit in &mut candidate.app_visit {
        visit.at = move_to(visit.at);
    }
    for visit in &mut candidate.workload.requests.listed {
        visit.at = move_to(visit.at);
    }
    for fault in &mut candidate.fault {
        *fault = fault.clone().struck_at(move_to(fault.at));
    }
    candidate
}

/// Removes unused clients and keys, and reduces the number of partitions.
fn remove_unused_clients_and_keys(search: &mut Search<'_>) {
    let mut candidate = search.best.clone();
    let mut clients: Vec<u32> = candidate.visit.iter().map(|visit| visit.client).collect();
    clients.sort_unstable();
    clients.dedup();
    candidate.workload.clients = clients.len().max(1) as u32;

    let renumber = |client: u32| clients.partition_point(|other| *other < client) as u32 + 1;
    for visit in &mut candidate.visit {
        visit.client = renumber(visit.client);
    }
    for visit in &mut candidate.workload.requests.listed {
        visit.client = renumber(visit.client);
    }

    // Keys are not renumbered, so only those after the last one that a visit or a fault uses can be removed.
    let wiped = candidate.all_faults().flat_map(|fault| match &fault.kind {
        FaultKind::WipeKey { carts } | FaultKind::CorruptRecord { carts } => carts.clone(),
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
    for change in VISIT_SIMPLIFICATIONS {
        let mut candidate = search.best.clone();
        for visit in &mut candidate.visit {
            change(visit);
        }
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

const VISIT_SIMPLIFICATIONS: [fn(&mut VisitSpec); 7] = [
    write_blindly,
    use_default_quorums,
    |visit| visit.item = 0,
    |visit| visit.reads = 1,
    drop_client_crashes,
    add_instead_of_removing,
    write_with_settings_of_read,
];

fn write_blindly(visit: &mut VisitSpec) {
    visit.write = visit.write.or(visit.read);
    visit.does = VisitAction::AddBlindly;
    visit.item = 0;
    visit.read = None;
}

fn use_default_quorums(visit: &mut VisitSpec) {
    for request in visit.requests_mut() {
        request.strict = false;
        request.primary = false;
    }
}

fn drop_client_crashes(visit: &mut VisitSpec) {
    for request in visit.requests_mut() {
        request.crash = None;
    }
}

fn add_instead_of_removing(visit: &mut VisitSpec) {
    if visit.does == VisitAction::Remove {
        visit.does = VisitAction::Add;
    }
}

fn write_with_settings_of_read(visit: &mut VisitSpec) {
    if visit.read.is_some() {
        visit.write = None;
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
