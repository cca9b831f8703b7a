//! Mutation of a scenario's faults: removing, duplicating, moving and retargeting them, or copying some from
//! another scenario.

use std::collections::BTreeSet;

use crate::scenario::faults::Fault;
use crate::scenario::file::ScenarioFile;
use crate::scenario::{KindSpec, Span};
use crate::search::UNLIMITED_LOSSES;
use crate::streams::Stream;

const FAULTS_MAX: usize = 40;
/// The number of attempts to find a mutation within the fault budget.
const TRIES: usize = 20;
/// The shortest duration that a mutation gives a fault.
const LASTS_MIN: Span = Span::from_ms(1);
/// How long after another fault a moved one may start, if the two are meant to coincide.
const COINCIDENCE_WINDOW: Span = Span::from_ms(200);

/// Returns `base` with mutated faults, some of which may come from `donor`. If `base` is within the fault
/// budget, so is the result. If no attempt succeeds, returns `base` itself, which then just runs with a
/// different seed.
pub fn mutate(base: &ScenarioFile, donor: &ScenarioFile, stream: &mut Stream) -> ScenarioFile {
    let is_budget_required = base.is_within_budget();
    for _ in 0..TRIES {
        let mut mutant = ScenarioFile {
            seed: None,
            flaw: None,
            ..base.clone()
        };
        for _ in 0..=stream.below(3) {
            change(&mut mutant, donor, stream);
        }

        let is_possible = mutant.check().is_ok() && members_join_first(&mutant);
        if mutant.fault != base.fault && is_possible && (!is_budget_required || mutant.is_within_budget()) {
            return mutant;
        }
    }

    ScenarioFile {
        seed: None,
        flaw: None,
        ..base.clone()
    }
}

/// Returns `true` if every node is a member by the time an operator removes it. Otherwise the operator would
/// wait forever.
fn members_join_first(scenario: &ScenarioFile) -> bool {
    let mut members: BTreeSet<u32> = (1..=scenario.cluster.nodes).collect();
    for fault in &scenario.fault {
        if let Fault::Join { node, .. } | Fault::Replace { with: node, .. } = fault {
            members.insert(*node);
        }
        if let Fault::Leave { node, .. } | Fault::Remove { node, .. } | Fault::Replace { node, .. } = fault
            && !members.contains(node)
        {
            return false;
        }
    }
    true
}

fn change(mutant: &mut ScenarioFile, donor: &ScenarioFile, stream: &mut Stream) {
    let chosen = stream.index(mutant.fault.len());
    let is_empty = mutant.fault.is_empty();
    match stream.below(6) {
        0 if !is_empty => drop(mutant.fault.remove(chosen)),
        1 if !is_empty => {
            mutant.fault.push(mutant.fault[chosen].clone());
            move_fault(mutant, mutant.fault.len() - 1, stream);
        }
        2 if !is_empty => move_fault(mutant, chosen, stream),
        3 if !is_empty => change_duration(mutant, chosen, stream),
        4 if !is_empty => redirect(mutant, chosen, stream),
        _ => copy_from(mutant, donor, stream),
    }

    mutant.fault.truncate(FAULTS_MAX);
    mutant.fault.sort_by_key(Fault::at);
}

/// Moves a fault to a random time, or close to another fault, because coinciding faults are otherwise rare.
fn move_fault(mutant: &mut ScenarioFile, chosen: usize, stream: &mut Stream) {
    let at = if stream.below(2) == 0 {
        stream.below(mutant.duration.ns())
    } else {
        let beside = mutant.fault[stream.index(mutant.fault.len())].at().ns();
        (beside + stream.below(COINCIDENCE_WINDOW.ns())).min(mutant.duration.ns())
    };

    let fault = mutant.fault[chosen].clone();
    mutant.fault[chosen] = fault.struck_at(Span::from_ns(at));
    end_in_time(&mut mutant.fault[chosen], mutant.duration);
}

/// Multiplies the duration of a fault by a random factor between 0.25 and 3.75.
fn change_duration(mutant: &mut ScenarioFile, chosen: usize, stream: &mut Stream) {
    let fault = &mut mutant.fault[chosen];
    if let Some(lasts) = fault.lasts_mut() {
        let quarters = 1 + stream.below(15);
        *lasts = Span::from_ns((lasts.ns() / 4).saturating_mul(quarters)).max(LASTS_MIN);
    }
    end_in_time(fault, mutant.duration);
}

/// Swaps one of the fault's nodes with another node of the cluster.
fn redirect(mutant: &mut ScenarioFile, chosen: usize, stream: &mut Stream) {
    let affected = mutant.fault[chosen].nodes();
    let members = mutant.cluster.nodes;
    let Some(from) = affected
        .get(stream.index(affected.len()))
        .copied()
        .filter(|node| *node <= members)
    else {
        return;
    };

    let to = 1 + stream.below(u64::from(members)) as u32;
    mutant.fault[chosen].retain_nodes(|node| match node {
        _ if node == from => Some(to),
        _ if node == to => Some(from),
        _ => Some(node),
    });
}

/// Copies a fault from another scenario, without the nodes that do not exist in this one.
fn copy_from(mutant: &mut ScenarioFile, donor: &ScenarioFile, stream: &mut Stream) {
    let Some(mut fault) = donor.fault.get(stream.index(donor.fault.len())).cloned() else {
        return;
    };

    if let Fault::SetProps {
        n_val,
        allow_mult,
        last_write_wins,
        ..
    } = fault
    {
        // Only anti-entropy copies existing keys when their replica count changes.
        if n_val.is_some() && !mutant.cluster.anti_entropy {
            return;
        }
        // A bucket that shows only one value loses concurrent writes, and rejects updates of data types.
        if allow_mult == Some(false) || last_write_wins == Some(true) {
            if matches!(mutant.workload.kind, KindSpec::DataTypes { .. }) {
                return;
            }
            mutant.expect.lost_writes_max = Some(UNLIMITED_LOSSES);
        }
    }

    // These faults undo changes and losses, which only the donor was generated to tolerate.
    if matches!(&fault, Fault::RollBack { nodes, .. } if nodes.is_empty())
        || matches!(fault, Fault::RestoreCluster { back, .. } if !back.is_zero())
    {
        return;
    }

    let all = mutant.cluster.nodes + mutant.cluster.spares;
    if fault.retain_nodes(|node| (node <= all).then_some(node)) {
        let at = fault.at().ns() % mutant.duration.ns().max(1);
        fault = fault.struck_at(Span::from_ns(at));
        end_in_time(&mut fault, mutant.duration);
        mutant.fault.push(fault);
    }
}

/// Shortens a fault so that it ends no later than the workload. The cluster needs the remaining time to
/// recover.
fn end_in_time(fault: &mut Fault, duration: Span) {
    let left = duration.ns().saturating_sub(fault.at().ns());
    if let Some(lasts) = fault.lasts_mut() {
        *lasts = Span::from_ns(lasts.ns().min(left)).max(LASTS_MIN);
    }
}
