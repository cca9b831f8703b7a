//! The two Riak runs from the README of "Dotted Version Vectors": 101 writes leave 101 siblings if they share
//! one version vector, and two if each has a dot.

use cartwheel_core::flaw::Flaw;
use cartwheel_plot::{Figure, Panel, Series, Style};
use cartwheel_sim::ScenarioFile;
use cartwheel_sim::scenario::{Span, VisitAction};
use serde_json::json;

use crate::scripts::{request, run, scenario, visit};
use crate::{Comparison, Lab, Row, Section, Source, check_limit};

const PUBLISHED_WRITES: u32 = 101;
const WRITES_MAX: u32 = 1_000;
const STEP_MS: u64 = 100;

/// Each run's name, and how the second client writes in it. The first client always writes with the context
/// of its last read, and then reads.
const RUNS: [(&str, VisitAction); 2] = [
    ("one client never reads", VisitAction::AddBlindly),
    ("both clients read", VisitAction::Update),
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Clocks {
    VersionVectors,
    Dots,
}

impl Clocks {
    const ALL: [Self; 2] = [Self::VersionVectors, Self::Dots];

    fn name(self) -> &'static str {
        match self {
            Self::VersionVectors => "version vectors",
            Self::Dots => "dots",
        }
    }

    fn published_siblings(self) -> u32 {
        match self {
            Self::VersionVectors => PUBLISHED_WRITES,
            Self::Dots => 2,
        }
    }

    fn expected_siblings(self, writes: u32, second: VisitAction) -> u32 {
        let is_last_blind = second == VisitAction::AddBlindly && writes.is_multiple_of(2);
        match self {
            Self::VersionVectors => writes,
            // A write without a context replaces nothing, so a third sibling stays until the first client
            // writes again.
            Self::Dots if is_last_blind && writes > 2 => 3,
            Self::Dots => writes.min(2),
        }
    }
}

/// Runs the comparison. `writes` defaults to the published number.
pub fn compare(writes: Option<u32>, lab: Lab<'_>) -> Result<Comparison, String> {
    let writes = writes.unwrap_or(PUBLISHED_WRITES);
    check_limit("--writes", writes, WRITES_MAX)?;

    let parts = RUNS.len() * Clocks::ALL.len();
    let runs = lab.in_parallel("siblings", parts, |part| measure(part, writes, lab.seed));

    let (series, rows) = runs.into_iter().unzip();
    let title = "siblings of the key".into();
    let x_label = "writes so far".into();
    let panel = Panel {
        title,
        x_label,
        series,
        ..Panel::default()
    };
    Ok(Comparison {
        name: "siblings",
        source: "Gonçalves et al., README of \"Dotted Version Vectors\", \"Real World with Riak\"".into(),
        sections: vec![Section {
            key: "rows",
            heading: "siblings after the last write",
            rows,
        }],
        notes: vec![
            "Version vectors without dots are the planted bug `vectors-without-dots`, which behaves \
             like Riak before 2.0.",
        ],
        figure: Figure {
            title: "Two clients write one key by turns".into(),
            panels: vec![panel],
        },
        ..Comparison::default()
    })
}

/// `part` numbers the combinations of a run and a kind of clocks, and also selects the colour of the series.
fn measure(part: usize, writes: u32, seed: u64) -> (Series, Row) {
    let run_index = part / Clocks::ALL.len();
    let clocks = Clocks::ALL[part % Clocks::ALL.len()];
    let (name, second) = RUNS[run_index];
    let counts = siblings_after_each_write(writes, second, clocks, seed);

    let ours = counts.last().copied().unwrap_or(0);
    let expected = clocks.expected_siblings(writes, second);
    let fields = json!({ "scenario": run_index + 1, "clocks": clocks.name(), "siblings": ours });
    let row = Row::new(format!("{name}, {}", clocks.name()), fields, ours.into(), 0)
        .checked_by(Source::ClosedForm, expected.into())
        .published((writes == PUBLISHED_WRITES).then_some(clocks.published_siblings().into()))
        .within(0.0);

    let style = if run_index == 0 {
        Style::Line
    } else {
        Style::Dashed
    };
    let points = (1..).map(f64::from).zip(counts.into_iter().map(f64::from));
    (Series::new(&row.what, part, style, points), row)
}

fn siblings_after_each_write(writes: u32, second: VisitAction, clocks: Clocks, seed: u64) -> Vec<u32> {
    let tables = "[cluster]\nnodes = 3\n[workload.ycsb]\nmix = 'a'\nclients = 2\nkeys = 1\nrate = 1";
    let duration = Span::from_ms(2 * STEP_MS * u64::from(writes + 1));
    let flaw = (clocks == Clocks::VersionVectors).then_some(Flaw::VectorsWithoutDots);
    let mut scenario = ScenarioFile {
        flaw,
        ..scenario("siblings", duration, tables)
    };

    for write in 0..writes {
        let at_ms = 2 * STEP_MS * u64::from(write) + STEP_MS;
        let client = write % 2 + 1;
        let does = if client == 1 { VisitAction::Update } else { second };
        scenario.visit.push(visit(at_ms, client, does, request(1)));
        // A client that writes blindly ignores the result of this read.
        scenario
            .visit
            .push(visit(at_ms + STEP_MS, client, VisitAction::Read, request(1)));
    }

    let mut counts = Vec::new();
    run(&scenario, seed, |row| {
        if row.kind == "get"
            && let Some(versions) = row.versions
        {
            counts.push(versions);
        }
    });
    counts
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::TEST_LAB;

    #[test]
    fn dots_leave_two_siblings_where_vectors_leave_all() {
        let siblings = |writes| {
            compare(writes, TEST_LAB)
                .unwrap()
                .rows()
                .map(|row| row.ours)
                .collect::<Vec<_>>()
        };
        assert_eq!(siblings(None), [101.0, 2.0, 101.0, 2.0]);
        assert_eq!(siblings(Some(10)), [10.0, 3.0, 10.0, 2.0]);
    }
}
