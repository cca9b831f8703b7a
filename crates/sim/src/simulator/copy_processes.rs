//! Simulates copy processes. Such a process has the name of a running node, and runs on a copy of that node's disk.
//!
//! Peers accept only one of the two processes, by [`PeerAdmission`], like the driver of a real node. While they hear
//! from the original, they reject the copy, which must do no harm. If the original has been silent for too long, a peer
//! accepts the copy. The node then continues with the disk of the copy, as if an old disk had been restored, because
//! the oracles know only one disk per node.

use std::collections::BTreeMap;

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::{BootId, PeerAdmission};
use cartwheel_core::message::{LivenessMessage, MembershipMessage, Message};
use cartwheel_core::storage::StorageCompletion;
use cartwheel_core::time::Instant;
use cartwheel_core::{Input, Node, Outbox, Output};

use super::fault_log::Strike;
use super::{Event, Simulator};
use crate::scenario::{Counter, Span};
use crate::simulator::disk::Disk;
use crate::simulator::streams::Component;

/// The time until a peer has accepted or rejected a connection.
const CONNECT_NS: u64 = 1_000_000;

/// The time after which a rejected copy process connects again, as the driver of a real node does.
const RECONNECT_NS: u64 = 500_000_000;

#[derive(Debug, Default)]
pub(super) struct CopyProcesses {
    by_node: BTreeMap<u32, CopyProcess>,
    /// The processes from which each peer accepts connections. They are tracked only while a copy process runs.
    callers: BTreeMap<u32, PeerAdmission>,
    started: u32,
}

impl CopyProcesses {
    pub fn is_empty(&self) -> bool {
        self.by_node.is_empty()
    }
}

#[derive(Debug)]
struct CopyProcess {
    node: Node,
    disk: Disk,
    start: u32,
    /// The boot of the original when the copy process last connected to a peer.
    original: Option<BootId>,
}

#[derive(Debug)]
pub(crate) enum CopyEvent {
    Timer,
    /// `peer` accepts or rejects a connection from the copy process.
    Connect {
        peer: u32,
    },
    Stop,
}

impl Simulator<'_> {
    /// Starts a copy process for `node` on a copy of its disk that was made `back` ago or earlier, if there is one.
    pub(super) fn start_copy_process(&mut self, node: u32, lasts: Span, back: Span) -> Strike {
        let process = &self.processes[node as usize];
        let Some(mut disk) = process.copy_of(self.now.saturating_sub(back.ns())) else {
            return Err("the disk had not been copied yet");
        };
        if process.node.is_none() || self.copy_processes.by_node.contains_key(&node) {
            return Err("the node was down, or a copy of it ran already");
        }
        let seed = self.streams.seed(Component::Boot { node: u32::MAX - node, at_ns: self.now });
        let (config, boot) = (process.config.clone(), disk.next_boot(seed));
        let (now, commits) = (process.clock.read(self.now), disk.log.known_synced());
        let (mut outbox, damage) =
            (Outbox::new(), disk.gaps.as_ref().map(|gaps| Input::Storage(gaps.report())));
        let core = Node::new(config, boot, now, &mut outbox);
        self.copy_processes.started += 1;
        let start = self.copy_processes.started;
        self.copy_processes.by_node.insert(node, CopyProcess { node: core, disk, start, original: None });
        self.count(Counter::CopiesBeside);
        self.execute_copy_outputs(node, outbox);
        self.handle_in_copy(node, Input::Storage(StorageCompletion::Holds { commits }));
        damage.into_iter().for_each(|damage| self.handle_in_copy(node, damage));
        self.schedule(lasts.ns(), Event::Copy { of: node, start, event: CopyEvent::Stop });
        Ok(())
    }

    pub(super) fn on_copy(&mut self, of: u32, start: u32, event: &CopyEvent) {
        let Some(copy) = self.copy_processes.by_node.get(&of).filter(|copy| copy.start == start) else {
            return;
        };
        match event {
            CopyEvent::Stop => self.stop_copy_process(of),
            CopyEvent::Timer => {
                let now = self.processes[of as usize].clock.read(self.now).monotonic;
                if copy.node.next_timeout().is_some_and(|at| at <= now) {
                    self.handle_in_copy(of, Input::Timeout);
                } else {
                    self.schedule_copy_timer(of);
                }
            }
            CopyEvent::Connect { peer } => self.connect_copy(of, *peer),
        }
    }

    pub(super) fn stop_copy_processes(&mut self) {
        self.copy_processes =
            CopyProcesses { started: self.copy_processes.started, ..CopyProcesses::default() };
    }

    fn stop_copy_process(&mut self, of: u32) {
        self.copy_processes.by_node.remove(&of);
        if self.copy_processes.by_node.is_empty() {
            self.stop_copy_processes();
        }
    }

    /// The node restarts on the disk of the copy process.
    fn replace_original(&mut self, of: u32) {
        let Some(copy) = self.copy_processes.by_node.remove(&of) else { return };
        self.stop_copy_process(of);
        if self.processes[of as usize].exists {
            self.lose_power(of);
            self.note_loss(0);
            self.replace_disk(of, copy.disk);
            self.start(of);
        }
    }

    /// `peer` accepts only one process of each node.
    fn connect_copy(&mut self, of: u32, peer: u32) {
        let original = self.processes[of as usize].node.as_ref().map(|node| node.status().boot_id());
        let CopyProcesses { by_node, callers, .. } = &mut self.copy_processes;
        let Some(copy) = by_node.get_mut(&of) else { return };
        let (name, own) = (NodeId(u64::from(of) + 1), copy.node.status().boot_id());
        if let Some(ended) = copy.original.filter(|known| original != Some(*known)) {
            callers.values_mut().for_each(|callers| callers.ended(name, ended));
        }
        copy.original = original;
        if self.network.clear_since(of, peer).is_none() || self.processes[peer as usize].node.is_none() {
            return;
        }
        let now = Instant(self.now);
        let callers = callers.entry(peer).or_default();
        // The original had connected before the copy was started. This call only registers that.
        if let Some(original) = original {
            _ = callers.admit(now, name, original);
        }
        match callers.admit(now, name, own) {
            Ok(()) => self.replace_original(of),
            Err(occupied) => {
                self.send(peer, name, &mut Message::Liveness(LivenessMessage::Ping));
                let message = Message::Membership(MembershipMessage::Occupied(occupied));
                self.handle_in_copy(of, Input::Peer { from: NodeId(u64::from(peer) + 1), message });
                self.schedule_connection(of, peer, RECONNECT_NS);
            }
        }
    }

    /// Remembers that `to` has received a message from `from`, if `from` is the original of a copy process.
    pub(super) fn note_original_heard(&mut self, from: u32, to: u32) {
        if self.copy_processes.by_node.contains_key(&from)
            && let Some(original) = &self.processes[from as usize].node
        {
            let boot_id = original.status().boot_id();
            let callers = self.copy_processes.callers.entry(to).or_default();
            callers.heard(Instant(self.now), NodeId(u64::from(from) + 1), boot_id);
        }
    }

    fn handle_in_copy(&mut self, of: u32, input: Input) {
        let now = self.processes[of as usize].clock.read(self.now);
        let Some(copy) = self.copy_processes.by_node.get_mut(&of) else { return };
        let mut outbox = Outbox::new();
        copy.node.handle(now, input, &mut outbox);
        self.execute_copy_outputs(of, outbox);
    }

    /// Executes the outputs of a copy process. Messages only cause connections, and storage requests never complete.
    fn execute_copy_outputs(&mut self, of: u32, mut outbox: Outbox) {
        let mut receivers = Vec::new();
        for output in outbox.drain() {
            match output {
                Output::Send { to, .. } if !receivers.contains(&to) => receivers.push(to),
                Output::StartOver { .. } => return self.stop_copy_process(of),
                _ => {}
            }
        }
        for peer in receivers.into_iter().map(|to| (to.0 - 1) as u32) {
            self.schedule_connection(of, peer, CONNECT_NS);
        }
        self.schedule_copy_timer(of);
    }

    fn schedule_connection(&mut self, of: u32, peer: u32, after_ns: u64) {
        if let Some(CopyProcess { start, .. }) = self.copy_processes.by_node.get(&of) {
            let event = CopyEvent::Connect { peer };
            self.schedule(after_ns, Event::Copy { of, start: *start, event });
        }
    }

    fn schedule_copy_timer(&mut self, of: u32) {
        let Some(copy) = self.copy_processes.by_node.get(&of) else { return };
        let Some(wanted) = copy.node.next_timeout() else { return };
        // Wait at least a microsecond, so that something is due at each timer event.
        let at = self.processes[of as usize].clock.true_time_of(wanted).max(self.now + 1_000);
        self.queue.push(at, Event::Copy { of, start: copy.start, event: CopyEvent::Timer });
    }
}
