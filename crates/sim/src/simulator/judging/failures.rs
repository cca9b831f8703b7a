//! Tells the judge of availability what a failed write would have needed.

use cartwheel_check::{Exemption, Failure};
use cartwheel_core::datatype::Refusal;
use cartwheel_core::{ClientError, ClientOp, Needs};

use crate::node_index::NodeIndex;
use crate::scenario::Scenario;
use crate::simulator::clients::calls::Call;
use crate::simulator::nodes::Nodes;
use crate::simulator::workload::OutgoingRequest;

/// Without `error`, the connection broke.
pub fn failure_of(
    scenario: &Scenario,
    nodes: &Nodes,
    call: &Call,
    request: &OutgoingRequest,
    error: Option<&ClientError>,
) -> Option<Failure> {
    let (ClientOp::Put { options, .. } | ClientOp::Update { options, .. }) = &request.op else {
        return None;
    };
    let statuses = || nodes.iter().filter_map(|process| process.status());
    let status = nodes[call.node].status().or_else(|| statuses().next())?;
    let needs = Needs::of_write(options, &status.effective_props_of_key(&request.key)).ok()?;
    // If the properties of the bucket or the ring have changed meanwhile, the node may have used either.
    let needs = [call.needs.unwrap_or(needs), needs];
    let most = |of: fn(&Needs) -> u8| of(&needs[0]).max(of(&needs[1]));
    let cluster = status.cluster();
    // A node that is down is a member with an outage. One that runs without serving has left, or is not ready.
    let is_member = |node: &NodeIndex| {
        let (process, id) = (&nodes[*node], node.id());
        cluster.is_active(id) && process.status().is_none_or(|status| status.serves())
    };
    let partition = cluster.ring.partition(request.key.token());
    let rings = call.ring.iter().chain([&cluster.ring]);
    let homes = rings.flat_map(|ring| ring.write_home_sets(partition, needs[0].n));
    let homes: Vec<Vec<u32>> =
        homes.map(|homes| homes.iter().map(|home| NodeIndex::from_id(*home).number()).collect()).collect();
    let is_fallback = |number: &u32| !homes.iter().flatten().any(|home| home == number);
    let timeout_ns = request.timeout.unwrap_or(scenario.cluster.request_timeout).ns();
    Some(Failure {
        error: error.map_or_else(|| "the connection broke".into(), ToString::to_string),
        limit: match error {
            Some(ClientError::SiblingsTooLarge { .. } | ClientError::Refused(Refusal::TooLarge { .. })) => {
                Some(Exemption::SizeLimit)
            }
            // A node does not call it a refusal if an earlier attempt may have been done.
            Some(ClientError::Timeout { got: 0, .. }) if call.has_met_size_limit => {
                Some(Exemption::SizeLimit)
            }
            Some(ClientError::Overloaded { .. }) => Some(Exemption::Overloaded),
            _ => None,
        },
        timeout_ns,
        w: most(|needs| needs.total).into(),
        pw: most(|needs| if needs.sloppy { needs.homes } else { needs.homes.max(needs.total) }).into(),
        members: nodes.indexes().filter(is_member).map(NodeIndex::number).collect(),
        offered_to: call.offered_to.clone(),
        full_fallbacks: call.without_room.iter().copied().filter(is_fallback).collect(),
        homes,
    })
}
