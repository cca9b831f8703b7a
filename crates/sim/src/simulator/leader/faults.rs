//! Injects crashes, pauses and partitions. Each has the same meaning and the same counter as in the other design.

use super::log::Log;
use super::nodes::Node;
use super::{Event, Run};
use crate::internal::{Counter, Fault, Scenario};
use crate::node_index::NodeIndex;
use crate::scenario::Span;
use crate::simulator::faults::fault_log::{FaultLog, Origin, Strike};
use crate::simulator::nemesis::Nemesis;
use crate::simulator::network::LinkFault;
use crate::simulator::streams::Streams;

const NODE_IS_DOWN: Strike = Err("the node was down");

pub struct Faults {
    nemesis: Option<Nemesis>,
    pub drawn: Vec<Fault>,
    pub log: FaultLog,
    rolling_restart_until_ns: u64,
    have_ended: bool,
}

impl Faults {
    pub fn new(scenario: &Scenario, streams: Streams) -> Self {
        let nemesis =
            |spec| Nemesis::new(spec, &scenario.cluster, scenario.workload.keys, streams).against(scenario);
        Self {
            nemesis: scenario.nemesis.map(nemesis),
            drawn: Vec::new(),
            log: FaultLog::new(scenario),
            rolling_restart_until_ns: 0,
            have_ended: false,
        }
    }
}

impl Run<'_> {
    pub(super) fn schedule_faults(&mut self) {
        for (index, fault) in self.scenario.fault.iter().enumerate() {
            self.queue.push(fault.at().ns(), Event::Fault(FaultLog::listed(index), fault.clone()));
        }
        if let Some(nemesis) = &mut self.faults.nemesis {
            self.queue.push(nemesis.pause(), Event::NemesisFault);
        }
        self.queue.push(self.scenario.duration.ns(), Event::AllFaultsEnd);
    }

    pub(super) fn inject_random_fault(&mut self) {
        let (now_ns, is_fault_phase) = (self.now_ns, self.is_fault_phase());
        let Some(nemesis) = self.faults.nemesis.as_mut().filter(|_| is_fault_phase) else { return };
        let is_steady = |it: &Node| it.is_running && it.paused_until_ns.max(it.crash_loop_until_ns) <= now_ns;
        let up: Vec<u32> =
            (1..).zip(&self.nodes).filter(|(_, it)| is_steady(it)).map(|(number, _)| number).collect();
        let down = self.nodes.len() - up.len() + usize::from(self.faults.rolling_restart_until_ns > now_ns);
        let (kind, fault) = nemesis.draw(&up, down);
        self.queue.push(now_ns.saturating_add(nemesis.pause()), Event::NemesisFault);
        let origin = self.faults.log.drawn(kind);
        match fault {
            Ok(fault) => {
                self.inject(origin, &fault);
                self.faults.drawn.push(fault.struck_at(Span::from_ns(now_ns)));
            }
            Err(reason) => self.faults.log.note(origin, Err(reason)),
        }
    }

    pub(super) fn inject(&mut self, origin: Origin, fault: &Fault) {
        if self.faults.have_ended {
            return;
        }
        let strike = match *fault {
            Fault::Crash { lasts, node, .. } => self.crash(NodeIndex::from_number(node), lasts),
            Fault::Kill { lasts, node, .. } => {
                self.stop(NodeIndex::from_number(node), lasts, Counter::Kills, Log::end_sync)
            }
            Fault::Restart { lasts, node, .. } => {
                self.stop(NodeIndex::from_number(node), lasts, Counter::Restarts, Log::sync_at_once)
            }
            Fault::PowerCut { lasts, .. } => {
                let strikes = NodeIndex::all(self.nodes.len()).map(|node| self.crash(node, lasts));
                strikes
                    .fold(Err("all nodes were down"), Result::or)
                    .map(|()| self.meter.count(Counter::PowerCuts))
            }
            Fault::Pause { lasts, node, .. } => self.pause(NodeIndex::from_number(node), lasts),
            Fault::Partition { lasts, ref side, .. } => {
                self.cut(Counter::Partitions, lasts, |a, b| side.contains(&a) != side.contains(&b))
            }
            Fault::PartialPartition { lasts, ref pairs, .. } => {
                self.cut(Counter::PartialPartitions, lasts, |a, b| {
                    pairs.contains(&[a, b]) || pairs.contains(&[b, a])
                })
            }
            Fault::OneWay { lasts, ref from, ref to, .. } => {
                self.cut(Counter::OneWayCuts, lasts, |a, b| from.contains(&a) && to.contains(&b))
            }
            _ => return self.inject_repeatedly(origin, fault),
        };
        self.faults.log.note(origin, strike);
    }

    fn inject_repeatedly(&mut self, origin: Origin, fault: &Fault) {
        let counter = match *fault {
            Fault::CrashLoop { lasts, node, .. } => {
                self.node(NodeIndex::from_number(node)).crash_loop_until_ns = self.now_ns + lasts.ns();
                Counter::CrashLoops
            }
            Fault::RollingRestart { lasts, every, .. } => {
                self.faults.rolling_restart_until_ns =
                    self.now_ns + self.nodes.len() as u64 * every.ns() + lasts.ns();
                Counter::RollingRestarts
            }
            Fault::Flapping { .. } => Counter::Flappings,
            _ => unreachable!("a scenario with a leader has no {}", fault.name()),
        };
        self.meter.count(counter);
        for part in fault.repetitions(1..=self.scenario.cluster.nodes) {
            self.schedule(part.at().ns(), Event::Fault(origin, part));
        }
    }

    /// The power can also fail after a kill, which has left unsynced writes in the memory of the machine.
    fn crash(&mut self, node: NodeIndex, lasts: Span) -> Strike {
        if self.node(node).logs.values().any(Log::needs_sync) {
            self.meter.count(Counter::UnsyncedUpdatesLost);
        }
        self.node(node).logs.values().for_each(Log::lose_power);
        self.stop(node, lasts, Counter::Crashes, |_| {})
    }

    /// A node that is down already starts at the later of the two ends.
    fn stop(&mut self, node: NodeIndex, lasts: Span, counter: Counter, close: fn(&Log)) -> Strike {
        let until_ns = self.now_ns.saturating_add(lasts.ns());
        let process = self.node(node);
        let (was_running, is_longer) =
            (std::mem::take(&mut process.is_running), process.down_until_ns < until_ns);
        process.down_until_ns = process.down_until_ns.max(until_ns);
        if was_running {
            process.logs.values().for_each(close);
            process.replicas.clear();
            process.router.requests.clear();
            (process.deferred, process.paused_until_ns) = (None, 0);
            self.break_connections(node);
            self.meter.count(counter);
        }
        self.queue.push(until_ns, Event::Start { node });
        if was_running || is_longer { Ok(()) } else { NODE_IS_DOWN }
    }

    pub(super) fn end_downtime(&mut self, node: NodeIndex) {
        if !self.node(node).is_running && self.node(node).down_until_ns <= self.now_ns {
            self.start(node);
        }
    }

    fn pause(&mut self, node: NodeIndex, lasts: Span) -> Strike {
        let process = &mut self.nodes[node.position()];
        if !process.is_running {
            return NODE_IS_DOWN;
        }
        let begins_ns = process.paused_until_ns.max(self.now_ns);
        process.paused_until_ns = begins_ns.saturating_add(lasts.ns()).min(self.scenario.duration.ns());
        process.deferred.get_or_insert_default();
        self.queue.push(process.paused_until_ns, Event::Resume { node });
        self.meter.count(Counter::Pauses);
        Ok(())
    }

    pub(super) fn resume(&mut self, node: NodeIndex) {
        if self.node(node).paused_until_ns <= self.now_ns {
            let deferred = self.node(node).deferred.take();
            deferred.into_iter().flatten().for_each(|input| self.handle(node, input));
        }
    }

    /// `is_cut` gets the numbers of the sender and the receiver.
    fn cut(&mut self, counter: Counter, lasts: Span, is_cut: impl Fn(u32, u32) -> bool) -> Strike {
        let all = || NodeIndex::all(self.nodes.len());
        let links = all().flat_map(|from| all().map(move |to| (from, to)));
        let links: Vec<_> =
            links.filter(|(from, to)| from != to && is_cut(from.number(), to.number())).collect();
        if links.is_empty() {
            return Err("it names no link between two nodes of the cluster");
        }
        links.iter().for_each(|(from, to)| self.network.add_fault(self.now_ns, *from, *to, LinkFault::Cut));
        self.schedule(lasts.ns(), Event::Reconnect { links });
        self.meter.count(counter);
        Ok(())
    }

    pub(super) fn reconnect(&mut self, links: &[(NodeIndex, NodeIndex)]) {
        links
            .iter()
            .for_each(|(from, to)| self.network.remove_fault(self.now_ns, *from, *to, LinkFault::Cut));
    }

    pub(super) fn end_all_faults(&mut self) {
        self.faults.have_ended = true;
        self.network.heal(self.now_ns);
        for node in NodeIndex::all(self.nodes.len()) {
            self.node(node).down_until_ns = 0;
            self.end_downtime(node);
            self.resume(node);
        }
        self.schedule(0, Event::CheckConvergence);
    }
}
