use std::collections::BTreeMap;
use std::io;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No node responded to the first ping. Holds the reason for each node.
    #[error("no node responds: {}", .0.join("; "))]
    NoNodeAnswers(Vec<String>),
    #[error("no record could be loaded: {}", format_errors(errors))]
    NothingLoaded { errors: BTreeMap<String, u64> },
    #[error("local I/O error: {0}")]
    Machine(io::Error),
}

fn format_errors(errors: &BTreeMap<String, u64>) -> String {
    errors
        .iter()
        .map(|(why, times)| format!("{times} x {why}"))
        .collect::<Vec<_>>()
        .join(", ")
}
