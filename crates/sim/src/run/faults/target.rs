//! Process and link faults, shared by the leaderless and the leader-based design.

use super::fault_log::Strike;
use super::{Faults, NO_SUCH_NODE, NODE_IS_DOWN};
use crate::scenario::Span;
use crate::scenario::counter::Counter;
use crate::scenario::faults::{Fault, FaultKind};
use crate::util::index::NodeIndex;
use crate::world::disk::errors::DiskErrors;
use crate::world::event_queue::Origin;
use crate::world::network::{LinkFailure, NO_LINK, Network};
use crate::world::nodes::process::Downtime;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Stop {
    /// The machine loses unsynced writes.
    PowerLoss,
    /// The process cannot sync, but the machine keeps its writes.
    Kill,
    Clean,
}

/// A simulated cluster of either design.
pub(crate) trait FaultTarget {
    fn now_ns(&self) -> u64;
    /// Returns the time at which all faults end.
    fn faults_end_ns(&self) -> u64;
    /// Returns the number of nodes, including spare and destroyed ones.
    fn node_count(&self) -> usize;
    fn exists(&self, node: NodeIndex) -> bool;
    fn is_running(&self, node: NodeIndex) -> bool;
    fn downtime(&mut self, node: NodeIndex) -> &mut Downtime;
    fn disk_errors(&mut self, node: NodeIndex) -> &mut DiskErrors;
    fn faults(&mut self) -> &mut Faults;
    fn network(&mut self) -> &mut Network;
    fn count(&mut self, counter: Counter);
    /// Stops the process and counts the stop. Returns whether it was running.
    fn stop(&mut self, node: NodeIndex, stop: Stop) -> bool;
    /// Called when a node's pause starts or is extended.
    fn on_pause(&mut self, node: NodeIndex);
    fn schedule_start(&mut self, after_ns: u64, node: NodeIndex);
    fn schedule_reconnect(&mut self, failure: LinkFailure);
    fn schedule_part(&mut self, after_ns: u64, origin: Origin, part: Fault);

    /// Injects a fault that both designs support, except those handled by [`Self::inject_repeatedly`].
    fn inject_common_fault(&mut self, fault: &Fault) -> Strike {
        let index = NodeIndex::from_number;
        match fault.kind {
            FaultKind::Crash => self.crash(index(fault.target()), fault.lasts),
            FaultKind::Kill => self.take_down(index(fault.target()), Stop::Kill, fault.lasts),
            FaultKind::Restart => self.take_down(index(fault.target()), Stop::Clean, fault.lasts),
            FaultKind::PowerCut => {
                self.crash_all(fault.lasts)?;
                self.count(Counter::PowerCuts);
                Ok(())
            }
            FaultKind::Pause => {
                self.pause(index(fault.target()), fault.lasts)?;
                self.count(Counter::Pauses);
                Ok(())
            }
            FaultKind::DiskStall { what } => {
                let until_ns = self
                    .now_ns()
                    .saturating_add(fault.lasts.ns())
                    .min(self.faults_end_ns());
                self.disk_errors(index(fault.target())).stall(what, until_ns);
                self.count(Counter::DiskStalls);
                Ok(())
            }
            _ => {
                let Some(failure) = LinkFailure::of(fault, self.node_count()) else {
                    unreachable!("only one design has {}", fault.name());
                };
                self.fail_links(failure)
            }
        }
    }

    /// Injects a fault that consists of several shorter ones. It counts as effective if any of them is.
    fn inject_repeatedly(&mut self, origin: Origin, fault: &Fault) {
        let members = self.existing_nodes();
        let now_ns = self.now_ns();
        match fault.kind {
            FaultKind::CrashLoop { .. } if !self.exists(NodeIndex::from_number(fault.target())) => {
                self.faults().log.note(origin, NO_SUCH_NODE);
                return;
            }
            FaultKind::CrashLoop { .. } => {
                self.count(Counter::CrashLoops);
                self.downtime(NodeIndex::from_number(fault.target()))
                    .crash_loop_until_ns = now_ns + fault.lasts.ns();
            }
            FaultKind::Flapping { .. } => self.count(Counter::Flappings),
            FaultKind::RollingRestart { every } => {
                self.count(Counter::RollingRestarts);
                self.faults().rolling_restart_until_ns =
                    now_ns + members.len() as u64 * every.ns() + fault.lasts.ns();
            }
            _ => {}
        }

        for part in fault.repetitions(members.into_iter().map(NodeIndex::number)) {
            self.schedule_part(part.at.ns(), origin, part.struck_at(Span::default()));
        }
    }

    fn existing_nodes(&self) -> Vec<NodeIndex> {
        NodeIndex::all(self.node_count())
            .filter(|node| self.exists(*node))
            .collect()
    }

    fn crash(&mut self, node: NodeIndex, lasts: Span) -> Strike {
        self.take_down(node, Stop::PowerLoss, lasts)
    }

    fn crash_all(&mut self, lasts: Span) -> Strike {
        let mut strike = Err("all nodes were down");
        for node in self.existing_nodes() {
            let of_node = self.crash(node, lasts);
            strike = strike.or(of_node);
        }
        strike
    }

    fn take_down(&mut self, node: NodeIndex, stop: Stop, lasts: Span) -> Strike {
        let has_stopped = self.stop(node, stop);
        self.keep_down(node, has_stopped, lasts)
    }

    /// Schedules the restart of a node that a fault has just stopped. If it was already down, it restarts
    /// when the later of the two faults ends.
    fn keep_down(&mut self, node: NodeIndex, has_stopped: bool, lasts: Span) -> Strike {
        let now_ns = self.now_ns();
        let until_ns = now_ns.saturating_add(lasts.ns());
        let downtime = self.downtime(node);
        let is_longer = downtime.down_until_ns < until_ns;
        if has_stopped || downtime.down_until_ns >= now_ns {
            downtime.down_until_ns = downtime.down_until_ns.max(until_ns);
            self.schedule_start(lasts.ns(), node);
        }

        if has_stopped || is_longer {
            Ok(())
        } else {
            Err(NODE_IS_DOWN)
        }
    }

    /// Pauses a node, at most until all faults end, and returns the time added to its pause. Its events are
    /// deferred in the meantime.
    fn pause(&mut self, node: NodeIndex, lasts: Span) -> Result<u64, &'static str> {
        if !self.is_running(node) {
            return Err(NODE_IS_DOWN);
        }

        let begin_ns = self.now_ns().max(self.downtime(node).paused_until_ns);
        let end_ns = begin_ns
            .saturating_add(lasts.ns())
            .min(self.faults_end_ns())
            .max(begin_ns);
        self.downtime(node).paused_until_ns = end_ns;
        self.on_pause(node);
        Ok(end_ns - begin_ns)
    }

    fn fail_links(&mut self, failure: LinkFailure) -> Strike {
        let now_ns = self.now_ns();
        for (from, to) in &failure.links {
            self.network().add_fault(now_ns, *from, *to, failure.effect);
        }

        let has_effect = failure
            .links
            .iter()
            .any(|(from, to)| self.exists(*from) && self.exists(*to));
        let counter = failure.counter;
        self.schedule_reconnect(failure);

        if !has_effect {
            return Err(NO_LINK);
        }
        self.count(counter);
        Ok(())
    }
}
