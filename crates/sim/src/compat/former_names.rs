//! Deprecated aliases, so that programs written for earlier releases still compile.

use std::io::{self, Write};
use std::sync::atomic::AtomicU64;

use cartwheel_check::WriteId;
use cartwheel_core::id::{NodeId, RequestId};
use cartwheel_core::version::Policy;
use cartwheel_core::{Answer, ClientError, Input, Output};

use crate::compat::corpus::KeptScenario;
use crate::compat::observers::{NodeEvent, Observers};
use crate::compat::scenario::{Scenario, ScenarioFile};
use crate::explain::page::{PageHead, write_with_head};
use crate::report::{Promise, Report};
use crate::run::replay::{HomeHints, PendingMessage};
use crate::scenario::VisitSpec;
use crate::streams::SplitMix64;
use crate::trace::{MergedTrace, Recording, TraceFilter, TraceMerger};
use crate::workload::{Clients, NextStep, OutgoingRequest, Truth, WriteSet};

#[doc(hidden)]
#[deprecated(note = "renamed to `KeptScenario`")]
pub type Kept = KeptScenario;

#[doc(hidden)]
#[deprecated(note = "renamed to `PageHead`")]
pub type Head = PageHead;

#[doc(hidden)]
#[deprecated(note = "renamed to `SplitMix64`")]
pub type Mixer = SplitMix64;

#[doc(hidden)]
#[deprecated(note = "renamed to `TraceFilter`")]
pub type Shown = TraceFilter;

#[doc(hidden)]
#[deprecated(note = "renamed to `MergedTrace`")]
pub type Testimony = MergedTrace;

#[doc(hidden)]
#[deprecated(note = "renamed to `TraceMerger`")]
pub type Witness = TraceMerger;

#[doc(hidden)]
#[deprecated(note = "renamed to `OutgoingRequest`")]
pub type Ask = OutgoingRequest;

#[doc(hidden)]
#[deprecated(note = "renamed to `NextStep`")]
pub use crate::workload::NextStep as Next;

#[doc(hidden)]
#[deprecated(note = "renamed to `WriteSet`")]
pub type Places = WriteSet;

#[doc(hidden)]
#[deprecated(note = "renamed to `PendingMessage`")]
pub type UnderWay = PendingMessage;

#[doc(hidden)]
#[deprecated(note = "renamed to `HomeHints`")]
pub type HintsFor = HomeHints;

#[doc(hidden)]
#[deprecated(note = "renamed to `NodeEvent`")]
pub use crate::compat::observers::NodeEvent as Lived;

#[doc(hidden)]
#[deprecated(note = "renamed to `TimelineEntry`")]
pub type Moment = crate::report::timeline::TimelineEntry;

#[doc(hidden)]
#[deprecated(note = "renamed to `VisitAction`")]
pub use crate::scenario::VisitAction as Deed;

#[doc(hidden)]
#[deprecated(note = "renamed to `Violations`")]
pub type Broken = crate::report::Violations;

#[doc(hidden)]
#[deprecated(note = "renamed to `FailurePolicy`")]
pub use crate::search::fuzz::FailurePolicy as OnFailure;

/// Two types were called `Shown`, so one alias needs its own module.
pub mod museum {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `PlantedBugResult`")]
    pub type Shown = crate::search::museum::PlantedBugResult;
}

#[doc(hidden)]
#[deprecated(note = "renamed to `SearchResult`")]
pub type Found = crate::search::museum::SearchResult;

#[doc(hidden)]
#[deprecated(note = "renamed to `ShrinkResult`")]
pub type Shrunk = crate::compat::shrink::ShrinkResult;

#[doc(hidden)]
#[deprecated(note = "use `ScenarioFile::run_observed` with `Observers::now_ns`")]
pub fn run_watched(scenario: &Scenario, seed: u64, now_ns: &AtomicU64) -> Report {
    ScenarioFile::from(scenario.clone()).run_observed(
        seed,
        Observers {
            now_ns: Some(now_ns),
            ..Observers::default()
        },
    )
}

#[doc(hidden)]
#[deprecated(note = "use `ScenarioFile::run_observed` with `Observers::on_node_event`")]
pub fn run_heard(scenario: &Scenario, seed: u64, listener: &mut dyn FnMut(NodeEvent<'_>)) -> Report {
    ScenarioFile::from(scenario.clone()).run_observed(
        seed,
        Observers {
            on_node_event: Some(listener),
            ..Observers::default()
        },
    )
}

#[doc(hidden)]
#[deprecated(note = "renamed to `write_with_head`")]
pub fn write_under(
    title: &str,
    head: &PageHead,
    recording: &Recording,
    out: &mut dyn Write,
) -> io::Result<()> {
    write_with_head(title, head, recording, out)
}

impl Promise {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `applies_under`")]
    pub fn is_made(self, policy: Policy) -> bool {
        self.applies_under(policy)
    }
}

impl TraceMerger {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `add_start`")]
    pub fn starts(&mut self, at_ns: u64, node: NodeId, text: String) {
        self.add_start(at_ns, node, text);
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `add_end`")]
    pub fn ends(&mut self, at_ns: u64, node: NodeId, text: String) {
        self.add_end(at_ns, node, text);
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `add_hints`")]
    pub fn owes(&mut self, at_ns: u64, node: NodeId, hints: u32) {
        self.add_hints(at_ns, node, hints);
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `add_input`")]
    pub fn hears(&mut self, at_ns: u64, node: NodeId, input: &Input) {
        self.add_input(at_ns, node, input);
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `add_output`")]
    pub fn wants(&mut self, at_ns: u64, node: NodeId, output: &Output) {
        self.add_output(at_ns, node, output);
    }
}

impl Clients {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `on_response`")]
    pub fn answered(
        &mut self,
        client: usize,
        now_ns: u64,
        result: Option<Result<Answer, ClientError>>,
        reached: bool,
    ) -> NextStep {
        self.on_response(client, now_ns, result, reached)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `on_crash`")]
    pub fn crashed(&mut self, client: usize) -> u64 {
        self.on_crash(client)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `waiting_since`")]
    pub fn began(&self, client: usize) -> Option<u64> {
        self.waiting_since(client)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `visits`")]
    pub fn made(&self) -> Vec<VisitSpec> {
        self.visits()
    }
}

impl Truth {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `write_at`")]
    pub fn beside(&self, other: WriteId, place: usize) -> Option<WriteId> {
        self.write_at(other, place)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `set_request`")]
    pub fn carried(&mut self, id: WriteId, request: RequestId) {
        self.set_request(id, request);
    }
}
