//! Keeps the names that public items had in earlier releases, so that programs for these releases still compile. New
//! code uses the present names.

use std::io::{self, Write};

use cartwheel_check::WriteId;
use cartwheel_core::id::{NodeId, RequestId};
use cartwheel_core::version::Policy;
use cartwheel_core::{Answer, ClientError, Input, Output};

use crate::corpus::KeptScenario;
use crate::replay::{HomeHints, PendingMessage};
use crate::report::page::{PageHead, write_with_head};
use crate::scenario::{Promise, VisitSpec};
use crate::streams::SplitMix64;
use crate::trace::{MergedTrace, Recording, TraceFilter, TraceMerger};
use crate::workload::{Clients, NextStep, OutgoingRequest, Truth, WriteSet};

#[deprecated(note = "renamed to `KeptScenario`")]
pub type Kept = KeptScenario;

#[deprecated(note = "renamed to `PageHead`")]
pub type Head = PageHead;

#[deprecated(note = "renamed to `SplitMix64`")]
pub type Mixer = SplitMix64;

#[deprecated(note = "renamed to `TraceFilter`")]
pub type Shown = TraceFilter;

#[deprecated(note = "renamed to `MergedTrace`")]
pub type Testimony = MergedTrace;

#[deprecated(note = "renamed to `TraceMerger`")]
pub type Witness = TraceMerger;

#[deprecated(note = "renamed to `OutgoingRequest`")]
pub type Ask = OutgoingRequest;

#[deprecated(note = "renamed to `NextStep`")]
pub use crate::workload::NextStep as Next;

#[deprecated(note = "renamed to `WriteSet`")]
pub type Places = WriteSet;

#[deprecated(note = "renamed to `PendingMessage`")]
pub type UnderWay = PendingMessage;

#[deprecated(note = "renamed to `HomeHints`")]
pub type HintsFor = HomeHints;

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
    #[deprecated(note = "renamed to `applies_under`")]
    pub fn is_made(self, policy: Policy) -> bool {
        self.applies_under(policy)
    }
}

impl TraceMerger {
    #[deprecated(note = "renamed to `add_start`")]
    pub fn starts(&mut self, at_ns: u64, node: NodeId, text: String) {
        self.add_start(at_ns, node, text);
    }

    #[deprecated(note = "renamed to `add_end`")]
    pub fn ends(&mut self, at_ns: u64, node: NodeId, text: String) {
        self.add_end(at_ns, node, text);
    }

    #[deprecated(note = "renamed to `add_hints`")]
    pub fn owes(&mut self, at_ns: u64, node: NodeId, hints: u32) {
        self.add_hints(at_ns, node, hints);
    }

    #[deprecated(note = "renamed to `add_input`")]
    pub fn hears(&mut self, at_ns: u64, node: NodeId, input: &Input) {
        self.add_input(at_ns, node, input);
    }

    #[deprecated(note = "renamed to `add_output`")]
    pub fn wants(&mut self, at_ns: u64, node: NodeId, output: &Output) {
        self.add_output(at_ns, node, output);
    }
}

impl Clients {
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

    #[deprecated(note = "renamed to `on_crash`")]
    pub fn crashed(&mut self, client: usize) -> u64 {
        self.on_crash(client)
    }

    #[deprecated(note = "renamed to `waiting_since`")]
    pub fn began(&self, client: usize) -> Option<u64> {
        self.waiting_since(client)
    }

    #[deprecated(note = "renamed to `visits`")]
    pub fn made(&self) -> Vec<VisitSpec> {
        self.visits()
    }
}

impl Truth {
    #[deprecated(note = "renamed to `write_at`")]
    pub fn beside(&self, other: WriteId, place: usize) -> Option<WriteId> {
        self.write_at(other, place)
    }

    #[deprecated(note = "renamed to `set_request`")]
    pub fn carried(&mut self, id: WriteId, request: RequestId) {
        self.set_request(id, request);
    }
}
