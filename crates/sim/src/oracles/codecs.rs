//! The `CodecTruth` invariant: messages, records, cluster states and contexts survive a round trip through a
//! real node's encoding.
//!
//! Encoding all of them would double the cost of a run, so the oracle samples each kind.

use std::fmt::{Debug, Display};

use bytes::BytesMut;
use cartwheel_check::ViolationKind;
use cartwheel_core::id::NodeId;
use cartwheel_core::membership::Cluster;
use cartwheel_core::message::Message;
use cartwheel_core::storage::StorageOp;
use cartwheel_core::version::Context;
use cartwheel_core::{ClientOp, Input, Output, Record};
use cartwheel_wire as wire;

use super::Findings;
use super::findings::found;
use crate::oracles::facts::{Applied, Scene, Subscriber};
use crate::scenario::invariant::Invariant;
use crate::util::words::{readable, seconds};
use crate::world::network::message_role::classify;

/// The first item of each kind is checked, and then one in this many.
const SAMPLE_INTERVAL: u32 = 64;

/// How many characters a violation shows around the first difference.
const EXCERPT_CHARS: usize = 60;

/// An upper bound on the numbers that [`classify`] gives to the kinds of messages.
const MESSAGE_KINDS_MAX: usize = 128;

#[derive(Debug)]
pub struct CodecOracle {
    /// The number of messages of each kind.
    messages: [u32; MESSAGE_KINDS_MAX],
    records: u32,
    clusters: u32,
    contexts: u32,
}

/// The node and the time of a sample.
#[derive(Clone, Copy, Debug)]
pub struct Origin {
    pub node: NodeId,
    pub at_ns: u64,
}

impl Default for CodecOracle {
    fn default() -> Self {
        Self {
            messages: [0; MESSAGE_KINDS_MAX],
            records: 0,
            clusters: 0,
            contexts: 0,
        }
    }
}

impl Subscriber for CodecOracle {
    fn received(
        &mut self,
        Scene {
            snapshot, findings, ..
        }: Scene<'_>,
        node: NodeId,
        input: &Input,
    ) {
        if let Input::Client(request) = input
            && let ClientOp::Put { context, .. }
            | ClientOp::Update {
                context: Some(context),
                ..
            } = &request.op
        {
            self.on_context(
                Origin {
                    node,
                    at_ns: snapshot.at_ns,
                },
                context,
                findings,
            );
        }
    }

    fn emitted(
        &mut self,
        Scene {
            snapshot, findings, ..
        }: Scene<'_>,
        node: NodeId,
        output: &Output,
    ) {
        let origin = Origin {
            node,
            at_ns: snapshot.at_ns,
        };
        match output {
            Output::Send { message, .. } => self.on_message(origin, message, findings),
            Output::Storage(request) if let StorageOp::SaveCluster { cluster } = &request.op => {
                self.on_cluster(origin, cluster, findings);
            }
            _ => {}
        }
    }

    fn updated(
        &mut self,
        Scene {
            snapshot, findings, ..
        }: Scene<'_>,
        node: NodeId,
        applied: &Applied<'_>,
    ) {
        let record = || snapshot.disk(node).record(applied.key);
        self.on_record(
            Origin {
                node,
                at_ns: snapshot.at_ns,
            },
            record,
            findings,
        );
    }
}

impl CodecOracle {
    pub fn on_message(&mut self, origin: Origin, message: &Message, findings: &mut Findings) {
        let (kind, ..) = classify(message);
        if count_and_sample(&mut self.messages[usize::from(kind)]) {
            let mut bytes = BytesMut::new();
            let end = wire::put_message_head(&mut bytes, message);
            bytes.extend_from_slice(&end);

            let decoded = wire::decode_message(bytes.freeze());
            check(origin, "a message", message, decoded, findings);
        }
    }

    pub fn on_record<'a>(
        &mut self,
        origin: Origin,
        record: impl FnOnce() -> Option<&'a Record>,
        findings: &mut Findings,
    ) {
        // A store rejects a record that exceeds the limits of the format.
        if count_and_sample(&mut self.records)
            && let Some(record) = record()
            && let Ok(bytes) = wire::encode_record(record)
        {
            let decoded = wire::decode_record(bytes.into());
            check(origin, "a record", record, decoded, findings);
        }
    }

    pub fn on_cluster(&mut self, origin: Origin, cluster: &Cluster, findings: &mut Findings) {
        if count_and_sample(&mut self.clusters) {
            let decoded = wire::encode_cluster(cluster).and_then(|bytes| wire::decode_cluster(&bytes));
            check(origin, "the cluster state", cluster, decoded, findings);
        }
    }

    /// Checks both context formats, because few contexts in a run are long enough for a real node to pack
    /// them.
    pub fn on_context(&mut self, origin: Origin, context: &Context, findings: &mut Findings) {
        if count_and_sample(&mut self.contexts) {
            for bytes in [
                wire::encode_plain_context(context),
                wire::encode_packed_context(context),
            ] {
                let decoded = wire::decode_context(&bytes);
                check(origin, "a context", context, decoded, findings);
            }
        }
    }
}

/// Counts an item, and returns whether to check it.
fn count_and_sample(count: &mut u32) -> bool {
    let is_sample = count.is_multiple_of(SAMPLE_INTERVAL);
    *count = count.wrapping_add(1);
    is_sample
}

/// Returns the decoded value if it equals `original`, and otherwise reports a violation.
pub fn check<T: Debug + PartialEq>(
    origin: Origin,
    what: &str,
    original: &T,
    decoded: Result<T, wire::DecodeError>,
    findings: &mut Findings,
) -> Option<T> {
    findings.count(Invariant::CodecTruth, 1);
    match decoded {
        Ok(decoded) if decoded == *original => return Some(decoded),
        Ok(decoded) => {
            let difference = describe_difference(&readable(original), &readable(&decoded));
            report(origin, what, &difference, findings);
        }
        Err(error) => on_undecodable(origin, what, &error, findings),
    }
    None
}

pub fn on_undecodable(origin: Origin, what: &str, error: &dyn Display, findings: &mut Findings) {
    report(origin, what, &format!("cannot be decoded: {error}"), findings);
}

fn report(origin: Origin, what: &str, problem: &str, findings: &mut Findings) {
    let Origin { node, at_ns } = origin;
    findings.add(
        Invariant::CodecTruth,
        found(ViolationKind::Other, node, at_ns),
        || format!("{what} of {node} at {} {problem}", seconds(at_ns)),
    );
}

fn describe_difference(original: &str, decoded: &str) -> String {
    let same = original
        .chars()
        .zip(decoded.chars())
        .take_while(|(one, other)| one == other)
        .count();
    let excerpt = |text: &str| -> String {
        text.chars()
            .skip(same.saturating_sub(EXCERPT_CHARS / 2))
            .take(EXCERPT_CHARS)
            .collect()
    };

    let [before, after] = [original, decoded].map(excerpt);
    format!("has `{before}` before encoding, and `{after}` afterwards")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_that_changes_or_cannot_be_read_is_reported() {
        let origin = Origin {
            node: NodeId(2),
            at_ns: 0,
        };
        let mut findings = Findings::default();
        for decoded in [Ok(Some(7)), Ok(None), Err(wire::DecodeError::ContextChecksum)] {
            check(origin, "a number", &Some(7), decoded, &mut findings);
        }
        let [changed, unreadable] = findings.examples(Invariant::CodecTruth) else {
            panic!("{findings:?}")
        };
        assert_eq!(
            changed,
            "a number of n2 at 0.000 s has `Some(7)` before encoding, and `None` afterwards"
        );
        assert!(unreadable.contains("cannot be decoded"), "{unreadable}");
    }
}
