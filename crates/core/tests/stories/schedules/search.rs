//! Breadth-first search over a story's schedules. Each run starts the nodes from scratch, because a node
//! cannot be cloned.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};

use super::deviation::{Placement, Schedule};
use super::judge::{Guarantee, Verdict, check_run};
use super::story::Story;
use super::world::{Setting, World};

#[derive(Default)]
pub struct Report {
    /// The number of schedules, indexed by their number of deviations.
    pub schedules: Vec<u64>,
    /// The findings, by verdict and number of faults.
    pub findings: BTreeMap<(Verdict, usize), Finding>,
}

pub struct Finding {
    pub schedules: u64,
    pub shortest: String,
}

/// Stops at the first schedule that violates a guarantee.
pub fn search(story: Story, placement: Placement, deviations_max: usize) -> Report {
    let setting = Setting::new(story);
    let mut report = Report {
        schedules: vec![0; deviations_max + 1],
        ..Report::default()
    };
    let mut open = VecDeque::from([Schedule::new()]);
    while let Some(schedule) = open.pop_front() {
        report.schedules[schedule.len()] += 1;
        let faults = schedule
            .iter()
            .filter(|(_, deviation)| deviation.is_fault())
            .count();
        let mut world = World::new(&setting, placement, &schedule);
        if let Some((verdict, reason)) = run(&mut world, faults) {
            let first = || {
                let mut replay = World::new(&setting, placement, &schedule);
                replay.log = Some(String::new());
                run(&mut replay, faults);
                Finding {
                    schedules: 0,
                    shortest: replay.log.unwrap_or_default() + &reason,
                }
            };
            report
                .findings
                .entry((verdict, faults))
                .or_insert_with(first)
                .schedules += 1;
            if let Verdict::Broken(_) = verdict {
                break;
            }
        }
        if schedule.len() < deviations_max {
            open.extend(
                world
                    .further_deviations
                    .iter()
                    .map(|next| [&schedule[..], &[*next]].concat()),
            );
        }
    }
    report
}

fn run(world: &mut World, faults: usize) -> Option<(Verdict, String)> {
    match catch_unwind(AssertUnwindSafe(|| world.run())) {
        Ok(()) => check_run(world, faults),
        Err(_) => Some((Verdict::Broken(Guarantee::Invariants), "the run panics".into())),
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} schedules {:?}",
            self.schedules.iter().sum::<u64>(),
            self.schedules
        )?;
        for ((verdict, faults), finding) in &self.findings {
            write!(f, "; {verdict:?} with {faults} fault(s): {}", finding.schedules)?;
        }
        Ok(())
    }
}
