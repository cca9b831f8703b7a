//! The released entry points for traces, HTML reports and clients that take a frozen type.

use std::collections::BTreeMap;
use std::io::{self, Write};

use cartwheel_core::id::NodeId;
use cartwheel_core::internal::Frozen;
use cartwheel_core::message::Message;
use cartwheel_core::{Input, Node, Output};

use super::checks::released_entries;
use super::scenario::{Scenario, ScenarioFile};
use crate::explain::cause::Cause;
use crate::explain::page::{PageHead, write_run};
use crate::report::{Counter, Report};
use crate::run::replay::View;
use crate::streams::Streams;
use crate::trace::{Recording, TraceDigest, TraceMerger};
use crate::workload::Clients;
use crate::world::network::message_role::message_size;

impl TraceDigest {
    /// Adds an input to the digest, and returns its size in bytes.
    pub fn add(&mut self, now_ns: u64, node: u32, input: &Input) -> u64 {
        self.push(now_ns, node, &input.clone().into_open())
    }
}

/// Returns the approximate size of `message` on the wire: its unencoded data plus a small frame.
pub fn size(message: &Message) -> u64 {
    message_size(&message.clone().into_open())
}

impl TraceMerger {
    /// Adds an input that `node` received.
    pub fn add_input(&mut self, at_ns: u64, node: NodeId, input: &Input) {
        self.push_input(at_ns, node, &input.clone().into_open());
    }

    /// Adds an output that `node` produced.
    pub fn add_output(&mut self, at_ns: u64, node: NodeId, output: &Output) {
        self.push_output(at_ns, node, &output.clone().into_open());
    }
}

impl View {
    /// Returns `node`'s view of the cluster.
    pub fn of(node: &Node) -> Self {
        Self::of_status(node.status())
    }
}

impl PageHead {
    #[doc(hidden)]
    pub fn of(scenario: &Scenario, report: &Report) -> Self {
        Self::of_run(&scenario.to_open(), report)
    }
}

/// Writes the HTML report of a run. For a failing run, it opens at the chain of events that led to the
/// failure.
pub fn write(
    scenario: &Scenario,
    report: &Report,
    recording: &Recording,
    out: &mut dyn Write,
) -> io::Result<()> {
    let cause = Cause::of_recording(report, recording);
    write_with_cause(scenario, report, cause.as_ref(), recording, out)
}

#[doc(hidden)]
pub fn write_with_cause(
    scenario: &Scenario,
    report: &Report,
    cause: Option<&Cause>,
    recording: &Recording,
    out: &mut dyn Write,
) -> io::Result<()> {
    write_run(&scenario.to_open(), report, cause, recording, out)
}

impl Clients {
    /// Creates the clients of `file` in their zones. They send no conditional requests, and
    /// [list](Self::visits) only the visits in flight, so that their memory use stays bounded.
    pub fn of_file(file: &ScenarioFile, streams: Streams) -> Self {
        Self::for_scenario(&file.to_open(), streams)
    }

    /// Returns the report counters that the clients maintain, such as missed visits.
    pub fn counters(&self) -> &BTreeMap<Counter, u64> {
        self.statistics
            .released_counts(|| released_entries(self.counts()))
    }
}
