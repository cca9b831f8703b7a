//! Injects faults, and ends them.

use cartwheel_core::internal::Message;
use cartwheel_core::message::LivenessMessage;

use super::copy_processes::{Admission, CopyEvent};
use super::fault_log::{Origin, Strike};
use super::{FaultEnd, NO_SUCH_NODE, NODE_IS_DOWN};
use crate::internal::{Counter, Fault};
use crate::node_index::NodeIndex;
use crate::scenario::Span;
use crate::simulator::Simulator;
use crate::simulator::agenda::Event;
use crate::simulator::network::LinkFault;
use crate::simulator::nodes::disk::Disk;

impl Simulator<'_> {
    pub fn inject_random_fault(&mut self) {
        if let Some((origin, fault)) = self.faults.draw(&mut self.agenda, &self.nodes) {
            self.inject(origin, &fault);
        }
    }

    pub fn inject_coinciding_fault(&mut self, node: NodeIndex, peer: Option<NodeIndex>) {
        if let Some((origin, fault)) = self.faults.draw_coinciding(&self.agenda, &self.nodes, node, peer) {
            self.meter.count(Counter::CoincidingFaults);
            self.inject(origin, &fault);
        }
    }

    pub fn inject(&mut self, origin: Origin, fault: &Fault) {
        if !matches!(fault, Fault::After { .. }) {
            self.record(|recorder, snapshot| recorder.record_fault(snapshot, fault));
            self.oracle.facts.on_fault(self.agenda.now(), fault, self.scenario.duration.ns());
            self.faults.healing.note_possible_loss(self.agenda.now(), fault, 0);
        }
        self.strike(origin, fault);
        self.record(|recorder, snapshot| recorder.record_effects(snapshot));
    }

    fn strike(&mut self, origin: Origin, fault: &Fault) {
        let strike = match fault {
            Fault::Join { .. }
            | Fault::Leave { .. }
            | Fault::Replace { .. }
            | Fault::Remove { .. }
            | Fault::Reshare { .. } => self.request_membership_change(origin, fault),
            Fault::RaiseN { .. } | Fault::Cancel { .. } => {
                self.operator.request_plan_change(&mut self.agenda, origin, fault)
            }
            Fault::SetBucketProps { .. }
            | Fault::SetProps { .. }
            | Fault::SetQuorums { .. }
            | Fault::ResetProps { .. }
            | Fault::SetType { .. } => return self.request_setting(origin, fault),
            Fault::After { event, node, then, .. } => {
                return self.faults.aim(&mut self.agenda, origin, *event, *node, then);
            }
            Fault::Partition { .. }
            | Fault::PartialPartition { .. }
            | Fault::DropAcks { .. }
            | Fault::LateLink { .. }
            | Fault::SlowNode { .. }
            | Fault::OneWay { .. } => self.inject_link_fault(fault),
            Fault::CrashLoop { .. } | Fault::Flapping { .. } | Fault::RollingRestart { .. } => {
                return self.inject_repeatedly(origin, fault);
            }
            Fault::PowerCut { lasts, .. } => self.cut_power(*lasts),
            Fault::RestoreCluster { lasts, back, empty, .. } => self.restore_cluster(*lasts, *back, empty),
            Fault::CopyStopped { lasts, nodes, .. } => self.copy_stopped(*lasts, nodes),
            Fault::RollBack { lasts, nodes, .. } => self.roll_back(*lasts, nodes),
            _ => self.inject_node_fault(origin, fault),
        };
        if strike.is_ok() {
            self.meter.features.on_fault(self.agenda.now(), fault);
        }
        self.faults.log.note(origin, strike);
    }

    /// Injects a fault of one node's process, clock or disk.
    fn inject_node_fault(&mut self, origin: Origin, fault: &Fault) -> Strike {
        let node = NodeIndex::from_number(fault.nodes()[0]);
        if !self.nodes[node].exists {
            return NO_SUCH_NODE;
        }
        match *fault {
            Fault::Crash { lasts, .. } => self.crash(node, lasts),
            Fault::Kill { lasts, .. } => self.kill(node, lasts),
            Fault::Restart { lasts, .. } => self.check_stop(node).and_then(|()| self.restart(node, lasts)),
            Fault::Pause { lasts, .. } => self.pause(node, lasts).map(|_| self.meter.count(Counter::Pauses)),
            Fault::Suspend { lasts, .. } => self.pause(node, lasts).map(|paused_ns| {
                self.nodes[node].clock.suspended_ns += paused_ns;
                self.meter.count(Counter::Suspends);
            }),
            Fault::ClockJump { by_ms: 0, .. } => Err("the clock jumped by 0 ms"),
            Fault::ClockJump { by_ms, .. } => {
                self.nodes[node].clock.jump(by_ms * 1_000);
                self.meter.count(Counter::ClockJumps);
                Ok(())
            }
            Fault::CopyBeside { lasts, back, .. } => {
                self.faults.copy_processes.start(&mut self.agenda, &self.nodes, node, lasts, back)?;
                self.meter.count(Counter::CopiesBeside);
                Ok(())
            }
            Fault::WipeKey { ref carts, .. } => {
                self.lose_records(node, carts, Disk::wipe_key, Counter::KeyWipes)
            }
            Fault::CorruptRecord { ref carts, .. } => {
                self.lose_records(node, carts, Disk::damage_key, Counter::CorruptRecords)
            }
            _ => self.inject_disk_fault(origin, node, fault),
        }
    }

    /// Injects a fault that consists of several shorter faults. It strikes if one of them does.
    fn inject_repeatedly(&mut self, origin: Origin, fault: &Fault) {
        let members = self.nodes.existing();
        match fault {
            Fault::CrashLoop { node, .. } if !self.nodes[NodeIndex::from_number(*node)].exists => {
                return self.faults.log.note(origin, NO_SUCH_NODE);
            }
            Fault::CrashLoop { lasts, node, .. } => {
                self.meter.count(Counter::CrashLoops);
                self.nodes[NodeIndex::from_number(*node)].crash_loop_until_ns =
                    self.agenda.now() + lasts.ns();
            }
            Fault::Flapping { .. } => self.meter.count(Counter::Flappings),
            Fault::RollingRestart { lasts, every, .. } => {
                self.meter.count(Counter::RollingRestarts);
                self.faults.rolling_restart_until_ns =
                    self.agenda.now() + members.len() as u64 * every.ns() + lasts.ns();
            }
            _ => {}
        }
        for part in fault.repetitions(members.into_iter().map(NodeIndex::number)) {
            let (after, part) = (part.at(), Box::new(part.struck_at(Span::default())));
            self.agenda.schedule(after.ns(), Event::PartOfFault(origin, part));
        }
    }

    fn inject_link_fault(&mut self, fault: &Fault) -> Strike {
        match fault {
            Fault::Partition { lasts, side, .. } => {
                let is_cut = |from, to| side.contains(&from) != side.contains(&to);
                self.fail_links(Counter::Partitions, LinkFault::Cut, *lasts, is_cut)
            }
            Fault::PartialPartition { lasts, pairs, .. } => {
                let is_cut = |a, b| pairs.contains(&[a, b]) || pairs.contains(&[b, a]);
                self.fail_links(Counter::PartialPartitions, LinkFault::Cut, *lasts, is_cut)
            }
            Fault::SlowNode { lasts, node, factor, .. } => {
                let is_slow = |from, to| from == *node || to == *node;
                self.fail_links(Counter::SlowNodes, LinkFault::Slow(*factor), *lasts, is_slow)
            }
            Fault::OneWay { lasts, from, to, .. }
            | Fault::DropAcks { lasts, from, to, .. }
            | Fault::LateLink { lasts, from, to, .. } => {
                let (counter, effect) = match fault {
                    Fault::DropAcks { .. } => (Counter::AckDrops, LinkFault::AcksDropped),
                    Fault::LateLink { percent, by, .. } => {
                        (Counter::LateLinks, LinkFault::Late { percent: *percent, by_ns: by.ns() })
                    }
                    _ => (Counter::OneWayCuts, LinkFault::Cut),
                };
                self.fail_links(counter, effect, *lasts, |a, b| from.contains(&a) && to.contains(&b))
            }
            _ => Ok(()),
        }
    }

    /// Adds `fault` to each link between different nodes for which `is_selected` returns true. `is_selected` gets node
    /// numbers that start at 1.
    fn fail_links(
        &mut self,
        counter: Counter,
        fault: LinkFault,
        lasts: Span,
        is_selected: impl Fn(u32, u32) -> bool,
    ) -> Strike {
        let links: Vec<(NodeIndex, NodeIndex)> = self
            .nodes
            .indexes()
            .flat_map(|from| self.nodes.indexes().map(move |to| (from, to)))
            .filter(|(from, to)| from != to && is_selected(from.number(), to.number()))
            .collect();
        for (from, to) in &links {
            self.network.add_fault(self.agenda.now(), *from, *to, fault);
        }
        let exists = |node: &NodeIndex| self.nodes[*node].exists;
        let has_effect = links.iter().any(|(from, to)| exists(from) && exists(to));
        self.agenda.schedule(lasts.ns(), Event::FaultEnd(FaultEnd::Links { links, fault }));
        has_effect
            .then(|| self.meter.count(counter))
            .ok_or("it names no link between two nodes of the cluster")
    }

    /// Pauses a node, but not longer than until all faults end. All events for the node wait until the end of the pause.
    /// The function returns the added time.
    fn pause(&mut self, node: NodeIndex, lasts: Span) -> Result<u64, &'static str> {
        let process = &mut self.nodes[node];
        if process.node.is_none() {
            NODE_IS_DOWN?;
        }
        let begin = process.paused_until_ns.max(self.agenda.now());
        process.paused_until_ns =
            begin.saturating_add(lasts.ns()).min(self.scenario.duration.ns()).max(begin);
        let added_ns = process.paused_until_ns - begin;
        self.oracle.node_outages.on_pause(self.agenda.now(), node, process.paused_until_ns);
        self.calls.schedule_timeouts(&mut self.agenda, node);
        Ok(added_ns)
    }

    pub fn on_copy(&mut self, of: NodeIndex, start: u32, event: &CopyEvent) {
        let copies = &mut self.faults.copy_processes;
        if !copies.is_running(of, start) {
            return;
        }
        match *event {
            CopyEvent::Stop => _ = copies.stop(of),
            CopyEvent::Timer => copies.on_timer(&mut self.agenda, &self.nodes, of),
            CopyEvent::Connect { peer } => {
                match copies.connect(self.agenda.now(), &self.nodes, &self.network, of, peer) {
                    Some(Admission::Accepted) => self.replace_original(of),
                    Some(Admission::Rejected(reply)) => {
                        self.send(peer, of.id(), &mut Message::Liveness(LivenessMessage::Ping));
                        self.faults.copy_processes.on_rejection(
                            &mut self.agenda,
                            &self.nodes,
                            (of, peer),
                            reply,
                        );
                    }
                    None => {}
                }
            }
        }
    }

    /// The node restarts on the disk of the copy process.
    fn replace_original(&mut self, of: NodeIndex) {
        if let Some(disk) = self.faults.copy_processes.stop(of)
            && self.nodes[of].exists
        {
            self.lose_power(of);
            self.faults.healing.note_loss(self.agenda.now(), 0);
            self.replace_disk(of, disk);
            self.start(of);
        }
    }

    pub fn end_fault(&mut self, end: FaultEnd) {
        match end {
            FaultEnd::Restart { node, start } => {
                let process = &self.nodes[node];
                let is_due = process.starts == start && process.down_until_ns <= self.agenda.now();
                if process.exists && process.node.is_none() && is_due {
                    self.start(node);
                }
            }
            FaultEnd::LyingSync { node } => self.nodes[node].disk.set_lying(false),
            FaultEnd::DiskFull { node } => self.free_disk_space(node),
            // In the second phase the network is healed already, and this does nothing.
            FaultEnd::Links { links, fault } => {
                for (from, to) in links {
                    self.network.remove_fault(self.agenda.now(), from, to, fault);
                }
            }
        }
    }

    /// Starts every node that is down, and repairs all links and disks.
    pub fn end_all_faults(&mut self) {
        self.record(|recorder, snapshot| recorder.record_end_of_faults(snapshot));
        self.network.heal(self.agenda.now());
        self.faults.copy_processes.stop_all();
        self.faults.aimed.clear();
        for process in self.nodes.iter_mut() {
            process.disk.set_lying(false);
            process.disk_errors.end(self.agenda.now());
            if self.host.is_some() {
                continue;
            }
            // A value that was written by a clock that was far ahead would outlast the run.
            let behind_us =
                self.oracle.expiry.latest_wall.0.saturating_sub(process.clock.read(self.agenda.now()).wall.0);
            process.clock.jump(behind_us as i64);
        }
        for node in self.nodes.indexes() {
            self.free_disk_space(node);
            let process = &self.nodes[node];
            if process.exists && process.node.is_none() {
                self.start(node);
            }
        }
        self.agenda.schedule_at(self.agenda.now(), Event::CheckConvergence);
    }
}
