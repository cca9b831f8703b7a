//! Follows each listing, and all that can change what it must contain.

use cartwheel_core::id::NodeId;
use cartwheel_core::listing::ListingMessage;
use cartwheel_core::message::Message;
use cartwheel_core::storage::StorageCompletion;
use cartwheel_core::{Event, Input, Key, Output, Update};

use super::ListingOracle;
use crate::oracles::facts::{Applied, Scene, Subscriber};

impl Subscriber for ListingOracle {
    fn crashed(&mut self, scene: Scene<'_>, node: NodeId) {
        self.running.retain(|(other, _), _| *other != node);
        self.on_disk_changed(scene.snapshot, node);
    }

    fn disk_lost(&mut self, scene: Scene<'_>, node: NodeId) {
        self.on_disk_lost(scene.snapshot, node);
        self.on_disk_changed(scene.snapshot, node);
    }

    fn key_lost(&mut self, scene: Scene<'_>, node: NodeId, _: &Key) {
        self.on_disk_changed(scene.snapshot, node);
    }

    fn ring_changed(&mut self, _: Scene<'_>, node: NodeId) {
        self.on_refusal(node);
    }

    fn received(
        &mut self,
        Scene {
            snapshot,
            evidence,
            findings,
        }: Scene<'_>,
        node: NodeId,
        input: &Input,
    ) {
        match input {
            Input::Storage(StorageCompletion::Found { result: Err(_), .. }) => self.on_refusal(node),
            Input::Listing(request) => {
                self.on_request(snapshot, node, request, &evidence.recoveries, findings);
            }
            Input::Admin(request) => self.on_admin_request(snapshot, node, &request.op),
            _ => {}
        }
    }

    fn emitted(
        &mut self,
        Scene {
            snapshot,
            evidence,
            findings,
        }: Scene<'_>,
        node: NodeId,
        output: &Output,
    ) {
        match output {
            Output::Send {
                to,
                message: Message::Listing(ListingMessage::Answer { result: Err(_), .. }),
            } => self.on_refusal(*to),
            Output::Event(Event::ListingPartial { call }) => {
                self.on_partial(snapshot.at_ns, node, *call, findings);
            }
            Output::Event(Event::Suspected { node: peer }) => self.on_suspicion(node, *peer),
            Output::Listing(reply) => self.on_reply(snapshot, node, reply, &evidence.clocks, findings),
            _ => {}
        }
    }

    fn updated(&mut self, scene: Scene<'_>, node: NodeId, Applied { key, update, .. }: &Applied<'_>) {
        if !matches!(update, Update::Stamp { .. }) {
            self.on_key_changed(key, || scene.snapshot.disk(node).read(key));
        }
    }
}
