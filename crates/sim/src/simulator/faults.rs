//! Injects faults, and ends them.

mod disks;
mod stops;

use super::fault_log::{Origin, Strike};
use super::{Event, Process, Simulator};
use crate::scenario::{Counter, Fault, Span};
use crate::simulator::disk::Disk;
use crate::simulator::network::LinkFault;

pub(crate) use self::stops::Rollback;

const NO_SUCH_NODE: Strike = Err("the node had not been started yet, or was destroyed");
const NODE_IS_DOWN: Strike = Err("the node was down");

#[derive(Debug)]
pub(crate) enum FaultEnd {
    Restart { node: u32, start: u32 },
    Links { links: Vec<(u32, u32)>, fault: LinkFault },
    LyingSync { node: u32 },
    DiskFull { node: u32 },
}

impl Simulator<'_> {
    pub(super) fn inject_random_fault(&mut self) {
        if !self.is_fault_phase() {
            return;
        }
        let now = self.now;
        // Nodes that have left the cluster can still run. The nemesis ignores them.
        let is_steady = |process: &Process| {
            process.up_since(now).is_some() && process.crash_loop_until_ns <= now && !process.is_gone()
        };
        let numbered = self.processes.iter().zip(1..);
        let up: Vec<u32> =
            numbered.filter(|(process, _)| is_steady(process)).map(|(_, number)| number).collect();
        // A rolling restart can stop another node at any time, so it counts as one more node that is down.
        let restarting = usize::from(self.rolling_restart_until > now);
        let down = self.processes.iter().filter(|process| process.exists).count() - up.len() + restarting;
        let Some(nemesis) = &mut self.nemesis else { return };
        let (kind, fault) = nemesis.draw(&up, down);
        let pause = nemesis.pause();
        self.schedule(pause, Event::NemesisFault);
        let origin = self.fault_log.drawn(kind);
        match fault {
            Ok(fault) => {
                self.inject(origin, &fault);
                self.nemesis_faults.push(fault.struck_at(Span::from_ns(self.now)));
            }
            Err(reason) => self.fault_log.note(origin, Err(reason)),
        }
    }

    pub(super) fn inject(&mut self, origin: Origin, fault: &Fault) {
        if !matches!(fault, Fault::After { .. }) {
            self.record(|recorder, snapshot| recorder.record_fault(snapshot, fault));
            self.note_possible_loss(fault, 0);
        }
        let strike = match fault {
            Fault::Join { .. }
            | Fault::Leave { .. }
            | Fault::Replace { .. }
            | Fault::Remove { .. }
            | Fault::Reshare { .. } => self.request_membership_change(origin, fault),
            Fault::RaiseN { .. } | Fault::Cancel { .. } => self.request_plan_change(origin, fault),
            Fault::SetBucketProps { .. }
            | Fault::SetProps { .. }
            | Fault::SetQuorums { .. }
            | Fault::ResetProps { .. }
            | Fault::SetType { .. } => return self.request_setting(origin, fault),
            Fault::After { event, node, then, .. } => return self.aim(origin, *event, *node, then),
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
        self.fault_log.note(origin, strike);
    }

    /// Injects a fault of one node's process, clock or disk.
    fn inject_node_fault(&mut self, origin: Origin, fault: &Fault) -> Strike {
        let node = fault.nodes()[0] - 1;
        if !self.processes[node as usize].exists {
            return NO_SUCH_NODE;
        }
        match *fault {
            Fault::Crash { lasts, .. } => self.crash(node, lasts),
            Fault::Kill { lasts, .. } => self.kill(node, lasts),
            Fault::Restart { lasts, .. } => self.restart(node, lasts),
            Fault::Pause { lasts, .. } => self.pause(node, lasts).map(|_| self.count(Counter::Pauses)),
            Fault::Suspend { lasts, .. } => self.pause(node, lasts).map(|paused_ns| {
                self.processes[node as usize].clock.suspended_ns += paused_ns;
                self.count(Counter::Suspends);
            }),
            Fault::ClockJump { by_ms: 0, .. } => Err("the clock jumped by 0 ms"),
            Fault::ClockJump { by_ms, .. } => {
                self.processes[node as usize].clock.offset_us += by_ms * 1_000;
                self.count(Counter::ClockJumps);
                Ok(())
            }
            Fault::CopyBeside { lasts, back, .. } => self.start_copy_process(node, lasts, back),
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
        match fault {
            Fault::CrashLoop { node, .. } if !self.processes[*node as usize - 1].exists => {
                self.fault_log.note(origin, NO_SUCH_NODE);
            }
            Fault::CrashLoop { lasts, node, every, .. } => {
                self.count(Counter::CrashLoops);
                self.processes[*node as usize - 1].crash_loop_until_ns = self.now + lasts.ns();
                let crash = |lasts| Fault::Crash { at: Span::default(), lasts, node: *node };
                self.schedule_repetitions(origin, *lasts, *every, crash);
            }
            Fault::Flapping { lasts, side, every, .. } => {
                self.count(Counter::Flappings);
                let cut = |lasts| Fault::Partition { at: Span::default(), lasts, side: side.clone() };
                self.schedule_repetitions(origin, *lasts, *every, cut);
            }
            Fault::RollingRestart { lasts, every, .. } => {
                self.count(Counter::RollingRestarts);
                let nodes = self.existing_nodes();
                self.rolling_restart_until = self.now + nodes.len() as u64 * every.ns() + lasts.ns();
                for (turn, node) in (0..).zip(nodes) {
                    let restart = Fault::Restart { at: Span::default(), lasts: *lasts, node: node + 1 };
                    self.schedule(turn * every.ns(), Event::PartOfFault(origin, Box::new(restart)));
                }
            }
            _ => {}
        }
    }

    pub(super) fn existing_nodes(&self) -> Vec<u32> {
        (0..).zip(&self.processes).filter(|(_, process)| process.exists).map(|(node, _)| node).collect()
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
        let nodes = self.processes.len() as u32;
        let links: Vec<(u32, u32)> = (0..nodes)
            .flat_map(|from| (0..nodes).map(move |to| (from, to)))
            .filter(|(from, to)| from != to && is_selected(from + 1, to + 1))
            .collect();
        for (from, to) in &links {
            self.network.add_fault(self.now, *from, *to, fault);
        }
        let exists = |node: &u32| self.processes[*node as usize].exists;
        let has_effect = links.iter().any(|(from, to)| exists(from) && exists(to));
        self.schedule(lasts.ns(), Event::FaultEnd(FaultEnd::Links { links, fault }));
        has_effect.then(|| self.count(counter)).ok_or("it names no link between two nodes of the cluster")
    }

    /// Pauses a node, but not longer than until all faults end. All events for the node wait until the end of the pause.
    /// The function returns the added time.
    fn pause(&mut self, node: u32, lasts: Span) -> Result<u64, &'static str> {
        let process = &mut self.processes[node as usize];
        if process.node.is_none() {
            NODE_IS_DOWN?;
        }
        let begin = process.paused_until_ns.max(self.now);
        process.paused_until_ns =
            begin.saturating_add(lasts.ns()).min(self.scenario.duration.ns()).max(begin);
        let added_ns = process.paused_until_ns - begin;
        self.limit_calls_to(node);
        Ok(added_ns)
    }

    /// Schedules a fault once per `every` until `lasts` is over. Each fault lasts for half of `every`.
    fn schedule_repetitions(
        &mut self,
        origin: Origin,
        lasts: Span,
        every: Span,
        fault: impl Fn(Span) -> Fault,
    ) {
        let times = lasts.ns().div_ceil(every.ns().max(1));
        for time in 0..times {
            let fault = fault(Span::from_ns(every.ns() / 2));
            self.schedule(time * every.ns(), Event::PartOfFault(origin, Box::new(fault)));
        }
    }

    pub(super) fn end_fault(&mut self, end: FaultEnd) {
        match end {
            FaultEnd::Restart { node, start } => {
                let process = &self.processes[node as usize];
                let is_due = process.starts == start && process.down_until_ns <= self.now;
                if process.exists && process.node.is_none() && is_due {
                    self.start(node);
                }
            }
            FaultEnd::LyingSync { node } => self.processes[node as usize].disk.set_lying(false),
            FaultEnd::DiskFull { node } => self.free_disk_space(node),
            // In the second phase the network is healed already, and this does nothing.
            FaultEnd::Links { links, fault } => {
                for (from, to) in links {
                    self.network.remove_fault(self.now, from, to, fault);
                }
            }
        }
    }

    /// Starts every node that is down, and repairs all links and disks.
    pub(super) fn end_all_faults(&mut self) {
        self.record(|recorder, snapshot| recorder.record_end_of_faults(snapshot));
        self.network.heal(self.now);
        self.stop_copy_processes();
        self.aimed_faults.clear();
        for process in &mut self.processes {
            process.disk.set_lying(false);
            process.disk_errors.end(self.now);
            // A value that was written by a clock that was far ahead would outlast the run.
            let behind_us =
                self.oracle.expiry.latest_wall.0.saturating_sub(process.clock.read(self.now).wall.0);
            process.clock.offset_us += behind_us as i64;
        }
        for node in 0..self.processes.len() as u32 {
            self.free_disk_space(node);
            let process = &self.processes[node as usize];
            if process.exists && process.node.is_none() {
                self.start(node);
            }
        }
        self.queue.push(self.now, Event::CheckConvergence);
    }
}
