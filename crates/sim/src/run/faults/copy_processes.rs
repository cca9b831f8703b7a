//! Copy processes: second processes that have the name of a running node, and run on a copy of its disk.
//!
//! Like the driver of a real node, peers use [`PeerAdmission`] to accept only one of the two processes. While
//! they hear from the original, they reject the copy, which must do no harm. If the original has been silent
//! for too long, a peer accepts the copy. The node then continues on the copy's disk, as if a stale disk had
//! been restored, because the oracles track only one disk per node.

use std::collections::BTreeMap;

use cartwheel_core::membership::{BootId, PeerAdmission};
use cartwheel_core::message::{MembershipMessage, Message};
use cartwheel_core::storage::StorageCompletion;
use cartwheel_core::time::Instant;
use cartwheel_core::{Input, Node, Outbox, Output};

use super::fault_log::Strike;
use crate::scenario::Span;
use crate::util::index::NodeIndex;
use crate::world::disk::Disk;
use crate::world::event_queue::{CopyEvent, Event, EventQueue};
use crate::world::network::Network;
use crate::world::nodes::Nodes;

/// How long a peer takes to accept or reject a connection.
const CONNECT_NS: u64 = 1_000_000;

/// The delay before a rejected copy process reconnects, as the driver of a real node does.
const RECONNECT_NS: u64 = 500_000_000;

/// The minimum delay of a timer, so that time advances between two timer events.
const TIMER_NS_MIN: u64 = 1_000;

#[derive(Debug, Default)]
pub(crate) struct CopyProcesses {
    by_node: BTreeMap<NodeIndex, CopyProcess>,
    /// The processes from which each peer accepts connections. Tracked only while a copy process is running.
    callers: BTreeMap<NodeIndex, PeerAdmission>,
    started: u32,
}

#[derive(Debug)]
struct CopyProcess {
    node: Node,
    disk: Disk,
    /// The number of this copy process, which tells its events from those of earlier ones.
    start: u32,
    /// The original's boot ID when the copy process last connected to a peer.
    original: Option<BootId>,
}

/// A peer's response to a connection from a copy process.
pub(crate) enum Admission {
    Accepted,
    Rejected(MembershipMessage),
}

impl CopyProcesses {
    pub fn is_empty(&self) -> bool {
        self.by_node.is_empty()
    }

    /// Starts a copy process for `node` on a disk copy that is at least `back` old, if there is one.
    pub fn start(
        &mut self,
        queue: &mut EventQueue,
        nodes: &Nodes,
        node: NodeIndex,
        lasts: Span,
        back: Span,
    ) -> Strike {
        let process = &nodes[node];
        let Some(mut disk) = process.copy_of(queue.now().saturating_sub(back.ns())) else {
            return Err("the disk had not been copied yet");
        };
        if process.node.is_none() || self.by_node.contains_key(&node) {
            return Err("the node was down, or a copy of it was already running");
        }

        let seed = nodes.boot_seed_of_copy(queue.now(), node);
        let config = process.config.clone();
        let boot = disk.next_boot(seed);
        let now = process.clock.read(queue.now());
        let commits = disk.log.known_synced();
        let mut outbox = Outbox::new();
        let damage = disk.gaps.as_ref().map(|gaps| Input::Storage(gaps.report()));
        let core = Node::start(config, boot, now, &mut outbox);

        self.started += 1;
        let start = self.started;
        self.by_node.insert(
            node,
            CopyProcess {
                node: core,
                disk,
                start,
                original: None,
            },
        );

        self.execute_outputs(queue, nodes, node, outbox);
        self.handle(
            queue,
            nodes,
            node,
            Input::Storage(StorageCompletion::Holds { commits }),
        );
        if let Some(damage) = damage {
            self.handle(queue, nodes, node, damage);
        }

        queue.schedule(
            lasts.ns(),
            Event::Copy {
                of: node,
                start,
                event: CopyEvent::Stop,
            },
        );
        Ok(())
    }

    pub fn is_running(&self, of: NodeIndex, start: u32) -> bool {
        self.by_node.get(&of).is_some_and(|copy| copy.start == start)
    }

    pub fn on_timer(&mut self, queue: &mut EventQueue, nodes: &Nodes, of: NodeIndex) {
        let now = nodes[of].clock.read(queue.now()).monotonic;
        let timeout = self.by_node.get(&of).and_then(|copy| copy.node.next_timeout());
        if timeout.is_some_and(|timeout| timeout <= now) {
            self.handle(queue, nodes, of, Input::Timeout);
        } else {
            self.schedule_timer(queue, nodes, of);
        }
    }

    pub fn stop_all(&mut self) {
        self.by_node.clear();
        self.callers.clear();
    }

    /// Stops the copy process, and returns its disk.
    pub fn stop(&mut self, of: NodeIndex) -> Option<Disk> {
        let copy = self.by_node.remove(&of);
        if self.by_node.is_empty() {
            self.callers.clear();
        }
        copy.map(|copy| copy.disk)
    }

    /// Connects the copy process to `peer`, which accepts only one process per node. Returns `None` if `peer`
    /// is unreachable.
    pub fn connect(
        &mut self,
        now_ns: u64,
        nodes: &Nodes,
        network: &Network,
        of: NodeIndex,
        peer: NodeIndex,
    ) -> Option<Admission> {
        let original = nodes[of].node.as_ref().map(|node| node.status().boot_id());
        let Self { by_node, callers, .. } = self;
        let copy = by_node.get_mut(&of)?;
        let name = of.id();
        let own = copy.node.status().boot_id();

        // If the original has stopped or restarted, its old connections have ended.
        if let Some(ended) = copy.original
            && original != Some(ended)
        {
            for admission in callers.values_mut() {
                admission.ended(name, ended);
            }
        }
        copy.original = original;

        if network.clear_since(of, peer).is_none() || nodes[peer].node.is_none() {
            return None;
        }

        let now = Instant(now_ns);
        let callers = callers.entry(peer).or_default();
        // The original connected before the copy started. This call only registers that.
        if let Some(original) = original {
            _ = callers.admit(now, name, original);
        }
        Some(match callers.admit(now, name, own) {
            Ok(()) => Admission::Accepted,
            Err(occupied) => Admission::Rejected(MembershipMessage::Occupied(occupied)),
        })
    }

    pub fn on_rejection(
        &mut self,
        queue: &mut EventQueue,
        nodes: &Nodes,
        of: NodeIndex,
        peer: NodeIndex,
        reply: MembershipMessage,
    ) {
        self.handle(
            queue,
            nodes,
            of,
            Input::Peer {
                from: peer.id(),
                message: Message::Membership(reply),
            },
        );
        self.schedule_connection(queue, of, peer, RECONNECT_NS);
    }

    /// Records that `to` received a message from `from`, if `from` has a copy process.
    pub fn note_original_heard(&mut self, now_ns: u64, nodes: &Nodes, from: NodeIndex, to: NodeIndex) {
        if self.by_node.contains_key(&from)
            && let Some(original) = &nodes[from].node
        {
            let boot_id = original.status().boot_id();
            let callers = self.callers.entry(to).or_default();
            callers.heard(Instant(now_ns), from.id(), boot_id);
        }
    }

    fn handle(&mut self, queue: &mut EventQueue, nodes: &Nodes, of: NodeIndex, input: Input) {
        let now = nodes[of].clock.read(queue.now());
        let Some(copy) = self.by_node.get_mut(&of) else {
            return;
        };
        let mut outbox = Outbox::new();
        copy.node.handle(now, input, &mut outbox);
        copy.node.check_invariants();
        self.execute_outputs(queue, nodes, of, outbox);
    }

    /// Executes the outputs of a copy process. Messages only trigger connections, and storage requests never
    /// complete.
    fn execute_outputs(&mut self, queue: &mut EventQueue, nodes: &Nodes, of: NodeIndex, mut outbox: Outbox) {
        let mut receivers = Vec::new();
        for output in outbox.drain() {
            match output {
                Output::Send { to, .. } if !receivers.contains(&to) => receivers.push(to),
                Output::StartOver { .. } => {
                    self.stop(of);
                    return;
                }
                _ => {}
            }
        }

        for peer in receivers.into_iter().map(NodeIndex::from_id) {
            self.schedule_connection(queue, of, peer, CONNECT_NS);
        }
        self.schedule_timer(queue, nodes, of);
    }

    fn schedule_timer(&mut self, queue: &mut EventQueue, nodes: &Nodes, of: NodeIndex) {
        let Some(copy) = self.by_node.get(&of) else { return };
        let Some(wanted) = copy.node.next_timeout() else {
            return;
        };

        let at = nodes[of]
            .clock
            .true_time_of(wanted)
            .max(queue.now() + TIMER_NS_MIN);
        queue.schedule_at(
            at,
            Event::Copy {
                of,
                start: copy.start,
                event: CopyEvent::Timer,
            },
        );
    }

    fn schedule_connection(&mut self, queue: &mut EventQueue, of: NodeIndex, peer: NodeIndex, after_ns: u64) {
        if let Some(CopyProcess { start, .. }) = self.by_node.get(&of) {
            let event = CopyEvent::Connect { peer };
            queue.schedule(
                after_ns,
                Event::Copy {
                    of,
                    start: *start,
                    event,
                },
            );
        }
    }
}
