use std::collections::BTreeMap;
use std::io;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The list says for each node why the first ping has failed.
    #[error("no node answers: {}", .0.join("; "))]
    NoNodeAnswers(Vec<String>),
    #[error("no record could be loaded: {}", format_errors(errors))]
    NothingLoaded { errors: BTreeMap<String, u64> },
    #[error("this machine: {0}")]
    Machine(io::Error),
}

fn format_errors(errors: &BTreeMap<String, u64>) -> String {
    errors.iter().map(|(why, times)| format!("{times} x {why}")).collect::<Vec<_>>().join(", ")
}
