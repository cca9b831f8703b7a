//! Runs a scenario, and passes all inputs and outputs of each node to a listener.

use cartwheel_core::time::{Instant, Now};
use cartwheel_core::{Boot, Config, Input, Output};

use super::Simulator;
use crate::scenario::Scenario;
use crate::views::report::Report;

/// An event of a node, with its time, its outputs, and the next timeout. Nodes are counted from 0.
#[derive(Clone, Copy, Debug)]
pub enum NodeEvent<'a> {
    /// This is the first event after each start of the node.
    Born {
        node: u32,
        config: &'a Config,
        boot: &'a Boot,
        now: Now,
        outputs: &'a [Output],
        next: Option<Instant>,
    },
    /// The input can be a message, a request, a result of the store, or a timeout.
    Heard { node: u32, now: Now, input: &'a Input, outputs: &'a [Output], next: Option<Instant> },
}

/// Runs `scenario` like [`run`](super::run), and passes every event of every node to `listener`.
pub fn run_heard(scenario: &Scenario, seed: u64, listener: &mut dyn FnMut(NodeEvent<'_>)) -> Report {
    Simulator { listener: Some(listener), ..Simulator::new(scenario, seed) }.run().report()
}
