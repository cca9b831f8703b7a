//! Follows the rings, the requests and the losses that decide which quorums must overlap.

use std::time::Duration;

use cartwheel_core::id::{NodeId, RequestId};
use cartwheel_core::{ClientOp, ClientRequest, Event, Key, Output, Update};

use super::OverlapOracle;
use crate::oracles::facts::{Acknowledgement, Applied, Forgotten, Reply, Scene, Subscriber};

impl Subscriber for OverlapOracle {
    fn crashed(&mut self, _: Scene<'_>, node: NodeId) {
        self.gets.retain(|(other, _), _| *other != node);
        self.puts.retain(|(other, _), _| *other != node);
    }

    fn disk_lost(&mut self, scene: Scene<'_>, node: NodeId) {
        self.forgotten.remove(&node);
        self.node_destroyed(scene, node);
    }

    fn disk_restored(&mut self, _: Scene<'_>, node: NodeId) {
        if let Some(version) = self.adopted.get(&node) {
            self.forgotten.insert(node, *version);
        }
    }

    fn node_destroyed(&mut self, scene: Scene<'_>, node: NodeId) {
        self.on_data_lost(node, |key| scene.snapshot.homes(key).contains(&node));
    }

    fn key_lost(&mut self, scene: Scene<'_>, node: NodeId, key: &Key) {
        self.on_data_lost(node, |other| {
            other == key && scene.snapshot.homes(key).contains(&node)
        });
    }

    fn ring_changed(&mut self, scene: Scene<'_>, node: NodeId) {
        self.on_ring_changed(scene.snapshot, node, scene.findings);
    }

    fn requested(&mut self, scene: Scene<'_>, node: NodeId, id: RequestId, request: &ClientRequest) {
        match request.op {
            ClientOp::Get(_) => self.on_get(scene.snapshot, node, request.call, &request.key),
            _ => self.on_put(scene.snapshot, node, id),
        }
    }

    fn preloading(&mut self, scene: Scene<'_>, node: NodeId, id: RequestId) {
        self.on_put(scene.snapshot, node, id);
    }

    fn put_offered(&mut self, scene: Scene<'_>, node: NodeId, id: RequestId, _: &Key, _: Duration) {
        self.on_put(scene.snapshot, node, id);
    }

    fn write_acknowledged(&mut self, scene: Scene<'_>, node: NodeId, acknowledged: &Acknowledgement<'_>) {
        let Acknowledgement {
            request,
            key,
            write,
            by,
        } = *acknowledged;
        self.on_put_acknowledged(scene.snapshot, node, request, key, write, by);
    }

    fn replied(
        &mut self,
        Scene {
            snapshot,
            evidence,
            findings,
        }: Scene<'_>,
        node: NodeId,
        reply: &Reply<'_>,
    ) {
        let answer = reply.answer_of_voters(&evidence.losses);
        self.on_get_response(
            snapshot,
            (node, reply.call),
            answer.as_deref(),
            &evidence.reaped_tombstones,
            findings,
        );
    }

    fn emitted(&mut self, mut scene: Scene<'_>, node: NodeId, output: &Output) {
        if let Output::Event(Event::PartitionRecovered { partition }) = output {
            self.check_recovered_partition(&mut scene, node, *partition);
        }
    }

    fn stored(&mut self, mut scene: Scene<'_>, node: NodeId, applied: &Applied<'_>) {
        if let Update::Rebuild { .. } = applied.update {
            self.check_rebuilt_record(&mut scene, node, applied.key, &applied.change.siblings);
        }
    }

    fn inspected(&mut self, scene: Scene<'_>, _: NodeId) {
        self.inspect(scene.snapshot);
    }

    fn forgotten(&mut self, _: Scene<'_>, old: &Forgotten<'_>) {
        for &(key, floor) in &old.floors {
            self.forget_writes_before(key, floor);
        }
        self.puts.retain(|(_, request), _| !(old.is_old)(*request));
    }
}
