//! The JSON names and values of trace fields, as listed in `docs/lab/inspecting.md`.

use std::collections::BTreeMap;

use cartwheel_core::Event;
use cartwheel_core::id::NodeId;
use serde_json::{Value, json};

use super::Field;
use crate::scenario::faults::Fault;

impl Field {
    /// Adds the field to `object`, unless it exists only for the rules in `cause`.
    pub fn add_to_json(&self, object: &mut BTreeMap<&'static str, Value>) {
        let (name, value) = match self {
            Self::Write(write) => ("write", json!(write)),
            Self::Writes(writes) => ("writes", json!(writes)),
            Self::Dots(dots) => ("dots", names(dots)),
            Self::Dot(dot) => ("dot", json!(dot.to_string())),
            Self::By(nodes) => ("by", names(nodes)),
            Self::Error(error) => ("error", json!(error.to_string())),
            // A string, because JavaScript would lose digits of such a large number.
            Self::Op(op) => ("op", json!(format!("{:x}", op.0))),
            Self::Purpose(traffic) => ("purpose", json!(traffic.name())),
            Self::Bytes(bytes) => ("bytes", json!(bytes)),
            Self::Strict => ("strict", json!(true)),
            Self::Fence(fence) => ("fence", json!(fence)),
            Self::HintFor(home) => ("peer", json!(home.to_string())),
            Self::NewHints(homes) => ("new_hints", names(homes)),
            Self::Partition(partition) => ("partition", json!(partition.0)),
            Self::Count(count) => ("count", json!(count)),
            Self::Update(kind) => ("update", json!(<&str>::from(kind))),
            Self::Boot(number) => ("boot", json!(number)),
            Self::Event(event) => {
                object.extend(of_event(event));
                ("event", json!(variant(event)))
            }
            Self::Fault(fault) => {
                object.extend(of_fault(fault));
                ("fault", json!(fault.name()))
            }
            Self::Options(_) | Self::OwnTimeout | Self::Listed(_) | Self::Command(_) | Self::Refusal(_) => {
                return;
            }
        };
        object.insert(name, value);
    }
}

fn of_event(event: &Event) -> Vec<(&'static str, Value)> {
    match event {
        Event::HintStored { home: peer, .. }
        | Event::HintRefused { home: peer, .. }
        | Event::HintDelivered { home: peer, .. }
        | Event::HintRedirected { home: peer, .. }
        | Event::ReadRepair { node: peer, .. }
        | Event::AntiEntropyRepair { peer, .. }
        | Event::Forwarded { to: peer, .. }
        | Event::Suspected { node: peer }
        | Event::Alive { node: peer }
        | Event::Foreign { node: peer } => vec![("peer", json!(peer.to_string()))],
        Event::MemberChanged { node, status } => {
            vec![
                ("peer", json!(node.to_string())),
                ("status", json!(variant(status))),
            ]
        }
        Event::OldCopy { seen, number } => vec![("seen", json!(seen)), ("number", json!(number))],
        Event::SiblingsRead { count, .. } => vec![("count", json!(count))],
        Event::SiblingsLarge { bytes, .. } | Event::SiblingRefused { bytes, .. } => {
            vec![("bytes", json!(bytes))]
        }
        Event::PartitionReceived { partition } | Event::PartitionRecovered { partition } => {
            vec![("partition", json!(partition.0))]
        }
        Event::RingChanged { version, phase } => {
            let mut entries = vec![("epoch", json!(version.epoch.0))];
            if let Some(phase) = phase {
                entries.push(("status", json!(variant(phase))));
            }
            entries
        }
        Event::BackgroundThrottled { rate, .. } => vec![("count", json!(rate))],
        _ => Vec::new(),
    }
}

fn of_fault(fault: &Fault) -> Vec<(&'static str, Value)> {
    let nodes: Vec<NodeId> = fault
        .nodes()
        .into_iter()
        .map(|node| NodeId(node.into()))
        .collect();

    // A fault is serialized as `{ name: settings }`.
    let mut settings = json!(fault)
        .as_object()
        .and_then(|whole| whole.values().next().cloned())
        .unwrap_or_default();
    if let Some(settings) = settings.as_object_mut() {
        settings.remove("at");
    }

    let mut entries = vec![("nodes", names(&nodes)), ("settings", settings)];
    if let Some(lasts_ns) = fault.lasts_ns() {
        entries.push(("lasts_ns", json!(lasts_ns)));
    }
    entries
}

fn names(items: &[impl ToString]) -> Value {
    items.iter().map(ToString::to_string).collect()
}

/// Returns the name of a variant in snake case, such as `hint_stored`.
pub(super) fn variant(value: &impl std::fmt::Debug) -> String {
    let debug = format!("{value:?}");
    let mut name = String::new();
    for letter in debug.chars().take_while(char::is_ascii_alphanumeric) {
        if letter.is_ascii_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(letter.to_ascii_lowercase());
    }
    name
}

#[cfg(test)]
mod tests {
    use cartwheel_core::ClientError;
    use cartwheel_core::id::CallId;
    use cartwheel_core::membership::MemberStatus;
    use cartwheel_core::message::ReplicaError;
    use cartwheel_core::replica::UpdateError;
    use cartwheel_core::ring::Phase;

    use super::*;

    /// Fails to compile if an enum lacks one of these variants, or has another.
    macro_rules! pin {
        ($name:ident: $($variant:ident)*) => {
            _ = |value: $name| match value { $($name::$variant { .. })|* => {} };
        };
    }

    /// Traces print these names, so a renamed variant must get its former name in [`variant`].
    #[test]
    fn variants_keep_their_names() {
        assert_eq!(variant(&Event::NotApplied { call: CallId(1) }), "not_applied");
        pin! { Event:
            SloppyWrite HintStored HintRefused HintDelivered HintRedirected SiblingsRead SiblingsLarge
            SiblingRefused ReadRepair AntiEntropyRepair Forwarded RequestRepeated Suspected Alive
            BackgroundThrottled BackgroundRecovered StorageFailed OldCopy MemberChanged RingChanged
            RingSuperseded PartitionReceived HandedOver PartitionRecovered Foreign LastWriteWins Reaped
            RecordDamaged RecordMended MetadataChanged StoreStalled OldDataKept NotApplied ListingPartial
        }
        pin! { ClientError:
            Invalid Overloaded Timeout QuorumUnmet Unfit NotAMember StorageFailed NoType Refused
            SiblingsTooLarge
        }
        pin! { ReplicaError:
            Overloaded Recovering Differs Fenced Storage
        }
        pin! { UpdateError:
            NotFound MovedOn Mutation Spent LongHistory SiblingsTooLarge
        }
        pin! { MemberStatus:
            Joining Member Leaving Left Removed
        }
        pin! { Phase:
            Copying Switching
        }
    }
}
