//! Connects the cluster's failure detector ([`Swim`](crate::env::swim)) to the node.
//!
//! SWIM complements what this node observes itself ([`Liveness`](crate::env::liveness::Liveness)). If other
//! members have found that a peer is down, this node need not wait for its own requests to time out. A
//! message directly from the peer overrides both.

use alloc::vec::Vec;

use bytes::Bytes;

use crate::env::cx::Cx;
use crate::env::deadlines::Timer;
use crate::env::invariants::Inspection;
use crate::env::swim::{IgnoredSwimMessages, Swim, SwimEffect, SwimTimer};
use crate::io::config::Config;
use crate::io::message::envelope::Message;
use crate::model::id::NodeId;
use crate::model::time::Instant;

#[derive(Debug)]
pub(crate) struct FailureDetector(Swim);

impl FailureDetector {
    pub fn new(config: &Config, boot: u64, seed: [u8; 32]) -> Self {
        Self(Swim::new(config.node, boot, config.swim_interval, seed))
    }

    /// Watches the active members, or none if this node is not an active member itself.
    pub fn on_members_changed(&mut self, cx: &mut Cx) {
        let cluster = &cx.env.cluster;
        let is_active = cluster.is_active(cx.me());
        let members: Vec<NodeId> = if is_active {
            cluster.active().collect()
        } else {
            Vec::new()
        };
        self.run(cx, |swim, now, effects| swim.set_members(now, &members, effects));
    }

    pub fn on_message(&mut self, cx: &mut Cx, from: NodeId, payload: &Bytes) {
        self.run(cx, |swim, now, effects| swim.handle(now, from, payload, effects));
    }

    pub fn on_timer(&mut self, cx: &mut Cx, timer: SwimTimer) {
        self.run(cx, |swim, now, effects| swim.on_timer(now, timer, effects));
    }

    pub fn down(&self) -> Vec<NodeId> {
        self.0.down().collect()
    }

    pub fn ignored(&self) -> IgnoredSwimMessages {
        self.0.ignored()
    }

    fn run(&mut self, cx: &mut Cx, act: impl FnOnce(&mut Swim, Instant, &mut Vec<SwimEffect>)) {
        let mut effects = Vec::new();
        act(&mut self.0, cx.time(), &mut effects);

        for effect in effects {
            match effect {
                SwimEffect::Send { to, payload } => cx.send(to, Message::Swim(payload)),
                SwimEffect::Arm { at, timer } => cx.arm(at, Timer::Swim(timer)),
                SwimEffect::Alive(node) => cx.end_suspicion(node),
                SwimEffect::Down(node) => cx.suspect_down(node),
            }
        }
    }

    pub fn check_invariants(&self, node: &Inspection) {
        self.0
            .check_invariants(|timer| node.may_have_timer(Timer::Swim(timer)));
        if node.env.liveness.is_probing {
            assert!(
                node.may_have_timer(Timer::Probe),
                "the pings to suspected peers have no timer"
            );
        }
    }
}
