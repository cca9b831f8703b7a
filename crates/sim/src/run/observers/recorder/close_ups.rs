//! Recording of the [`CloseUps`], for as long as a run is small enough to draw them.

use std::collections::BTreeMap;

use cartwheel_core::id::NodeId;
use cartwheel_core::message::Message;
use cartwheel_core::version::{Siblings, Value};
use cartwheel_core::{ClientOp, ClientRequest, Key, Status};

use crate::trace::close_ups::{
    CartAccess, CloseUps, ClusterView, KnownMember, Liveness, ViewOrigin, WrittenCart,
};
use crate::trace::describe;
use crate::trace::recording::{Recording, RequestTrace};
use crate::util::index::NodeIndex;
use crate::world::cluster_snapshot::ClusterSnapshot;

const NODES_MAX: u32 = 7;
const REQUESTS_MAX: usize = 100;
const STEPS_MAX: usize = 100_000;

pub(super) fn is_small(recording: &Recording) -> bool {
    recording.nodes <= NODES_MAX && recording.requests.len() <= REQUESTS_MAX && recording.steps() <= STEPS_MAX
}

#[derive(Debug, Default)]
pub(super) struct CloseUpRecorder {
    close_ups: CloseUps,
    has_carts: bool,
    /// The versions that each client has last received for each cart.
    responses: BTreeMap<(u32, Key), Siblings>,
    last_input: Option<ViewOrigin>,
}

impl CloseUpRecorder {
    pub fn new(has_carts: bool) -> Self {
        Self {
            has_carts,
            ..Self::default()
        }
    }

    pub fn finish(self) -> CloseUps {
        self.close_ups
    }

    pub fn record_message(&mut self, index: usize, message: &Message) {
        if let Message::AntiEntropy(message) = message {
            self.close_ups.exchange_messages.push((index, message.clone()));
        }
    }

    /// Records that `node` is about to start or to handle an input. Its effect is only visible afterwards, and
    /// need not cause any output, so this records the view that the previous input has left.
    pub fn record_input(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex, peer: Option<NodeId>) {
        let at_ns = snapshot.at_ns;
        let Some(origin) = self.last_input.replace(ViewOrigin { at_ns, node, peer }) else {
            return;
        };
        let Some(view) = snapshot.status(origin.node.id()).map(view_of) else {
            return;
        };

        let views = &mut self.close_ups.views;
        let last = views.iter().rfind(|(earlier, _)| earlier.node == origin.node);
        if last.is_none_or(|(_, known)| *known != view) {
            views.push((origin, view));
        }
    }

    /// Records the first attempt of a request.
    pub fn record_request(&mut self, snapshot: &ClusterSnapshot<'_>, client: u32, request: &ClientRequest) {
        if !self.has_carts {
            return;
        }
        let ClientOp::Put { value, context, .. } = &request.op else {
            return;
        };
        let Some(write) = snapshot.truth.of_request(request.request) else {
            return;
        };

        // A blind write has an empty context, whatever its client has received before.
        let received = self.responses.get(&(client, request.key.clone()));
        let replaced = received
            .into_iter()
            .flat_map(Siblings::versions)
            .filter(|version| context.0.counter(version.dot.actor) >= version.dot.counter)
            .filter_map(|version| snapshot.truth.of_version(version));
        let items = match value {
            Value::Data(bytes) => describe::numbers(bytes, snapshot.truth),
            Value::Tombstone | Value::DataType(_) => None,
        };

        self.close_ups.carts.push(CartAccess {
            at_ns: snapshot.at_ns,
            client,
            key: request.key.clone(),
            seen: replaced.map(|write| write.0).collect(),
            written: Some(WrittenCart {
                write: write.0,
                items,
            }),
        });
    }

    pub fn record_response(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        request: &RequestTrace,
        siblings: &Siblings,
    ) {
        if !self.has_carts {
            return;
        }
        self.responses
            .insert((request.client, request.key.clone()), siblings.clone());

        if request.kind == "get" {
            self.close_ups.carts.push(CartAccess {
                at_ns: snapshot.at_ns,
                client: request.client,
                key: request.key.clone(),
                seen: snapshot
                    .truth
                    .of_siblings(siblings)
                    .map(|write| write.0)
                    .collect(),
                written: None,
            });
        }
    }
}

fn view_of(status: Status<'_>) -> ClusterView {
    let suspected = status.suspected();
    let down = status.down();
    let cluster = status.cluster();

    let mut members = Vec::new();
    for (node, member) in cluster.members.iter() {
        // The failure detector keeps a member down until it has rejoined, but requests go to it once it replies.
        let liveness = if !suspected.contains(node) {
            Liveness::Alive
        } else if down.contains(node) {
            Liveness::Down
        } else {
            Liveness::Suspected
        };
        members.push(KnownMember {
            lane: NodeIndex::from_id(*node).index(),
            status: cluster.status(*node).unwrap_or(member.status).to_string(),
            liveness,
        });
    }

    ClusterView {
        ring: cluster.ring.clone(),
        members,
    }
}
