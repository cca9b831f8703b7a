//! Display of the disk space that a ring change needs on each node.

use cartwheel_cli::table::Table;
use cartwheel_node::capacity::{Fit, SpaceReport};
use indicatif::HumanBytes;

pub const UNKNOWN: &str = "unknown";

/// Returns a table of the sizes, and a line for each node on which the data is not known to fit.
pub fn of_plan(reports: &[SpaceReport]) -> Vec<String> {
    let mut table = Table::new(["node", "data", "needs", "will hold", "capacity", "free"]);
    for SpaceReport {
        node, disk, estimate, ..
    } in reports
    {
        table.row(&[
            node,
            &bytes(disk.map(|disk| disk.data_bytes)),
            &bytes(estimate.map(|estimate| estimate.peak_bytes)),
            &bytes(estimate.map(|estimate| estimate.after_bytes)),
            &bytes(disk.map(|disk| disk.capacity_bytes)),
            &bytes(disk.map(|disk| disk.free_bytes)),
        ]);
    }

    let mut lines = vec![table.to_string()];
    for warning in reports.iter().filter_map(warning) {
        lines.push(format!("warning: {warning}"));
    }
    lines
}

/// Returns `None` if the data is known to fit.
pub fn warning(report: &SpaceReport) -> Option<String> {
    let node = &report.node;
    let peak = bytes(report.estimate.map(|estimate| estimate.peak_bytes));
    let capacity = bytes(report.disk.map(|disk| disk.capacity_bytes));
    let sizes = format!("it needs about {peak}, and has space for {capacity}");

    match report.fit() {
        Fit::Fits => None,
        Fit::NearlyFull => Some(format!("the disk of {node} will be nearly full: {sizes}")),
        Fit::TooLarge => Some(format!("the data will not fit on the disk of {node}: {sizes}")),
        Fit::Unknown => {
            let why = report
                .unknown
                .as_deref()
                .unwrap_or("no member has reported the size of its data");
            Some(format!("whether the data fits on {node} is unknown: {why}"))
        }
    }
}

pub fn bytes(bytes: Option<u64>) -> String {
    bytes.map_or_else(|| UNKNOWN.to_owned(), |bytes| HumanBytes(bytes).to_string())
}
