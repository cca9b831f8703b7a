//! Terminal output for a report.
//!
//! The text leads with the verdict and states each fact once. Its parts are lists of rows, so that a command
//! can insert the cause and the replay command between them.

pub(crate) mod checks;
pub(crate) mod faults;
pub(crate) mod measurements;
pub(crate) mod verdict;

pub use self::checks::{broken, example, exemptions, judges};
pub use self::faults::{injected, injected_briefly, whole_faults};
pub use self::measurements::busy_clients;
pub use self::verdict::verdict;

use std::fmt;

use crate::report::Report;

/// Formats the full report, including all lists.
impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            &[verdict::verdict(self), checks::broken(self), details(self)]
                .concat()
                .join("\n"),
        )
    }
}

impl Report {
    /// The key of the linearizability verdict in `oracles`. Each of its cases is one key.
    pub const LINEARIZABLE: &str = "Linearizable";

    /// Returns the report's text without the long lists.
    pub fn brief(&self) -> impl fmt::Display {
        [verdict::verdict(self), checks::broken(self), overview(self)]
            .concat()
            .join("\n")
    }
}

/// Formats a row with `text` in the second column. A row with an empty `label` continues the one above.
pub fn row(label: &str, text: impl fmt::Display) -> String {
    format!("{label:13} {text}")
}

/// Returns the rows that follow the verdict by default: faults, availability, latency, their price in
/// consistency, and the guarantees that were excused or not checked.
pub fn overview(report: &Report) -> Vec<String> {
    [
        faults::brief(report),
        measurements::service(report),
        measurements::trade(report),
        measurements::experiment(report),
        checks::brief(report),
        identity(report),
    ]
    .concat()
}

/// Returns the rows that replace the [`overview`] to show all measurements, checks and examples.
pub fn details(report: &Report) -> Vec<String> {
    let measured = [
        measurements::service(report),
        measurements::trade(report),
        measurements::experiment(report),
        measurements::details(report),
    ]
    .concat();
    [
        faults::details(report),
        measured,
        checks::details(report),
        identity(report),
    ]
    .concat()
}

fn identity(report: &Report) -> Vec<String> {
    let flaw = report
        .flaw
        .as_ref()
        .map(|flaw| format!(", flaw {flaw}"))
        .unwrap_or_default();
    vec![
        row(
            "scenario",
            format!("{}, seed {}{flaw}", report.scenario, report.seed),
        ),
        row("build", &report.build),
        row("trace digest", &report.trace_digest),
    ]
}
