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

/// The former name of [`KeptScenario`].
#[deprecated(note = "renamed to `KeptScenario`")]
pub type Kept = KeptScenario;

/// The former name of [`PageHead`].
#[deprecated(note = "renamed to `PageHead`")]
pub type Head = PageHead;

/// The former name of [`SplitMix64`].
#[deprecated(note = "renamed to `SplitMix64`")]
pub type Mixer = SplitMix64;

/// The former name of [`TraceFilter`].
#[deprecated(note = "renamed to `TraceFilter`")]
pub type Shown = TraceFilter;

/// The former name of [`MergedTrace`].
#[deprecated(note = "renamed to `MergedTrace`")]
pub type Testimony = MergedTrace;

/// The former name of [`TraceMerger`].
#[deprecated(note = "renamed to `TraceMerger`")]
pub type Witness = TraceMerger;

/// The former name of [`OutgoingRequest`].
#[deprecated(note = "renamed to `OutgoingRequest`")]
pub type Ask = OutgoingRequest;

/// The former name of [`NextStep`].
#[deprecated(note = "renamed to `NextStep`")]
pub use crate::workload::NextStep as Next;

/// The former name of [`WriteSet`].
#[deprecated(note = "renamed to `WriteSet`")]
pub type Places = WriteSet;

/// The former name of [`PendingMessage`].
#[deprecated(note = "renamed to `PendingMessage`")]
pub type UnderWay = PendingMessage;

/// The former name of [`HomeHints`].
#[deprecated(note = "renamed to `HomeHints`")]
pub type HintsFor = HomeHints;

/// This is the former name of [`write_with_head`].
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
    /// This is the former name of [`applies_under`](Self::applies_under).
    #[deprecated(note = "renamed to `applies_under`")]
    pub fn is_made(self, policy: Policy) -> bool {
        self.applies_under(policy)
    }
}

impl TraceMerger {
    /// This is the former name of [`add_start`](Self::add_start).
    #[deprecated(note = "renamed to `add_start`")]
    pub fn starts(&mut self, at_ns: u64, node: NodeId, text: String) {
        self.add_start(at_ns, node, text);
    }

    /// This is the former name of [`add_end`](Self::add_end).
    #[deprecated(note = "renamed to `add_end`")]
    pub fn ends(&mut self, at_ns: u64, node: NodeId, text: String) {
        self.add_end(at_ns, node, text);
    }

    /// This is the former name of [`add_hints`](Self::add_hints).
    #[deprecated(note = "renamed to `add_hints`")]
    pub fn owes(&mut self, at_ns: u64, node: NodeId, hints: u32) {
        self.add_hints(at_ns, node, hints);
    }

    /// This is the former name of [`add_input`](Self::add_input).
    #[deprecated(note = "renamed to `add_input`")]
    pub fn hears(&mut self, at_ns: u64, node: NodeId, input: &Input) {
        self.add_input(at_ns, node, input);
    }

    /// This is the former name of [`add_output`](Self::add_output).
    #[deprecated(note = "renamed to `add_output`")]
    pub fn wants(&mut self, at_ns: u64, node: NodeId, output: &Output) {
        self.add_output(at_ns, node, output);
    }
}

impl Clients {
    /// This is the former name of [`on_response`](Self::on_response).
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

    /// This is the former name of [`on_crash`](Self::on_crash).
    #[deprecated(note = "renamed to `on_crash`")]
    pub fn crashed(&mut self, client: usize) -> u64 {
        self.on_crash(client)
    }

    /// This is the former name of [`waiting_since`](Self::waiting_since).
    #[deprecated(note = "renamed to `waiting_since`")]
    pub fn began(&self, client: usize) -> Option<u64> {
        self.waiting_since(client)
    }

    /// This is the former name of [`visits`](Self::visits).
    #[deprecated(note = "renamed to `visits`")]
    pub fn made(&self) -> Vec<VisitSpec> {
        self.visits()
    }
}

impl Truth {
    /// This is the former name of [`write_at`](Self::write_at).
    #[deprecated(note = "renamed to `write_at`")]
    pub fn beside(&self, other: WriteId, place: usize) -> Option<WriteId> {
        self.write_at(other, place)
    }

    /// This is the former name of [`set_request`](Self::set_request).
    #[deprecated(note = "renamed to `set_request`")]
    pub fn carried(&mut self, id: WriteId, request: RequestId) {
        self.set_request(id, request);
    }
}
