//! Helpers for scenarios with explicitly scripted visits.

use cartwheel_sim::scenario::{RequestSpec, Span, VisitAction, VisitSpec};
use cartwheel_sim::{Observers, OperationRow, ScenarioFile};

/// Builds a scenario from the TOML `tables` that follow the top-level keys.
pub fn scenario(name: &str, duration: Span, tables: &str) -> ScenarioFile {
    let text = format!("name = '{name}'\nabout = ''\nduration = '{duration}'\nsettle = '60s'\n{tables}");
    ScenarioFile::parse(name, &text).unwrap_or_else(|error| unreachable!("{error}"))
}

pub fn request(node: u32) -> RequestSpec {
    RequestSpec {
        node,
        strict: false,
        primary: false,
        crash: None,
    }
}

/// Returns a visit to the first key.
pub fn visit(at_ms: u64, client: u32, does: VisitAction, request: RequestSpec) -> VisitSpec {
    let read = Some(request);
    let write = Some(request);
    VisitSpec {
        at: Span::from_ms(at_ms),
        client,
        cart: 0,
        does,
        item: 0,
        reads: 1,
        read,
        write,
    }
}

pub fn run(scenario: &ScenarioFile, seed: u64, mut on_operation: impl FnMut(&OperationRow<'_>)) {
    let mut observers = Observers::default();
    observers.on_operation = Some(&mut on_operation);
    scenario.run_observed(seed, observers);
}
