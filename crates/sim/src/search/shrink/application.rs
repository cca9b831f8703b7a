//! Shrinking of application runs. Their failures are mostly races between a few visits, and need no fault.

use super::ddmin::remove_parts;
use super::settings::remove_settings;
use super::{Search, Size, Trial, nodes, steps};
use crate::report::Report;
use crate::scenario::AppVisit;
use crate::scenario::file::ScenarioFile;

const SMALL: Size = Size {
    visits: 6,
    ..Size::SMALL
};

const MANY_VISITS: usize = 64;

/// Returns the smallest scenario that fails in the same way as `failing`, and the number of runs it took to
/// find.
///
/// `failing` must list the seed, visits and faults of a failing run. `trial` runs a candidate with a seed and
/// reports whether it fails in the same way.
pub fn shrink(
    failing: ScenarioFile,
    report: Report,
    trial: Trial<'_>,
    may_continue: &dyn Fn() -> bool,
) -> (ScenarioFile, u64) {
    let mut search = Search::new(failing, report, trial, may_continue);
    search.small.visits = SMALL.visits;
    search.repeat(round);

    let smallest = ScenarioFile {
        seed: Some(search.seed),
        ..search.best
    };
    (smallest.into_variant(), search.runs)
}

/// Tries all steps once.
fn round(search: &mut Search<'_>) {
    start_late(search);
    end_early(search);
    search.try_two_seeds(&ScenarioFile {
        fault: Vec::new(),
        ..search.best.clone()
    });
    steps::remove_faults(search);
    remove_visits(search);
    remove_faults_of_visits(search);
    remove_settings(search);

    nodes::remove_nodes(search);
    remove_single_visits(search);
    steps::move_events_earlier(search);
    steps::simplify_faults(search);
    steps::round_times(search);
    renumber(search);
}

/// Tries only the last few visits. If healthy visits overwrite the damage, no prefix of the run fails.
fn start_late(search: &mut Search<'_>) {
    for count in [2, 8] {
        let Some(first @ 1..) = search.best.app_visit.len().checked_sub(count) else {
            return;
        };

        let mut candidate = search.best.clone();
        candidate.app_visit.drain(..first);
        let start = candidate.app_visit[0].at;
        candidate.fault.retain(|fault| fault.at >= start);
        if search.try_two_seeds(&candidate) {
            return;
        }
    }
}

/// Tries longer and longer prefixes of the run. An application can be slow, so short runs come first.
fn end_early(search: &mut Search<'_>) {
    let mut passing = 0;
    let mut count = 8;
    while count < search.best.app_visit.len() && !try_prefix(search, count) {
        passing = count;
        count *= 2;
    }

    // A failure that needs many visits probably needs an amount of data, so look for the visit that reaches it.
    while passing >= MANY_VISITS && passing + 1 < search.best.app_visit.len() {
        let middle = passing.midpoint(search.best.app_visit.len());
        if !try_prefix(search, middle) {
            passing = middle;
        }
    }
}

fn try_prefix(search: &mut Search<'_>, count: usize) -> bool {
    let end = search.best.app_visit[count].at;
    let mut candidate = ScenarioFile {
        duration: end,
        ..search.best.clone()
    };
    candidate.app_visit.truncate(count);
    candidate.fault.retain(|fault| fault.at < end);
    search.try_two_seeds(&candidate)
}

fn remove_visits(search: &mut Search<'_>) {
    let len = search.best.app_visit.len();
    remove_parts(len, steps::smallest_part(search, len), |part| {
        let mut candidate = search.best.clone();
        candidate.app_visit.drain(part);
        // A scenario that lists no visits would generate random ones.
        if candidate.app_visit.is_empty() {
            return false;
        }

        if search.effort > 0 {
            search.try_many_seeds(&candidate)
        } else {
            search.try_two_seeds(&candidate)
        }
    });
}

/// Tries the faults of all visits together, and then those of each.
fn remove_faults_of_visits(search: &mut Search<'_>) {
    let len = search.best.app_visit.len();
    for part in std::iter::once(0..len).chain((0..len).map(|index| index..index + 1)) {
        let mut candidate = search.best.clone();
        for visit in &mut candidate.app_visit[part] {
            visit.clear_faults();
        }
        search.try_two_seeds(&candidate);
    }
}

/// Removes visits one at a time. A race can depend on delays caused by other visits, so each candidate starts
/// its last two visits at the same time, and is also tried with different per-visit seeds.
fn remove_single_visits(search: &mut Search<'_>) {
    for index in (0..search.best.app_visit.len()).rev() {
        if !(2..=3 * SMALL.visits).contains(&search.best.app_visit.len()) {
            return;
        }

        let mut candidate = search.best.clone();
        candidate.app_visit.remove(index);
        if let [.., one, other] = &mut candidate.app_visit[..] {
            other.at = one.at;
        }

        if !search.try_two_seeds(&candidate) {
            // The effort level serves as the seed, so each level tries different random choices.
            for visit in &mut candidate.app_visit {
                visit.seed = search.effort;
            }
            search.try_two_seeds(&candidate);
        }
    }
}

/// Renumbers the visits and their clients from 1.
fn renumber(search: &mut Search<'_>) {
    let mut candidate = search.best.clone();
    for (id, visit) in (1..).zip(&mut candidate.app_visit) {
        visit.id = id;
    }
    search.try_some_seeds(&candidate);

    let mut candidate = search.best.clone();
    let mut clients: Vec<u32> = Vec::new();
    for AppVisit { client, .. } in &mut candidate.app_visit {
        if !clients.contains(client) {
            clients.push(*client);
        }
        *client = clients.iter().position(|known| known == client).unwrap_or(0) as u32 + 1;
    }
    candidate.workload.clients = clients.len() as u32;
    search.try_some_seeds(&candidate);
}
