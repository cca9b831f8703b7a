//! Injection of a schedule's deviations, and recovery from them.

use super::{GAP, Step, World, words};
use crate::schedules::client::Failure;
use crate::schedules::deviation::Deviation;
use crate::schedules::machine::DAY_US;

impl World<'_> {
    /// Returns the deviation scheduled for this step. Once the schedule is exhausted, collects the deviations
    /// that could extend it.
    pub(super) fn deviation_before(&mut self, node: u64, step: &Step) -> Option<Deviation> {
        self.step_number += 1;
        if let [(number, deviation), rest @ ..] = self.schedule {
            if *number != self.step_number {
                return None;
            }
            self.schedule = rest;
            return Some(*deviation);
        }
        if self.may_deviate && self.has_effect(node, step) {
            let deviations = self.placement.deviations(step).iter();
            self.further_deviations
                .extend(deviations.map(|deviation| (self.step_number, *deviation)));
        }
        None
    }

    /// Skips steps that a fault already prevents, and allows only one wrong clock.
    fn has_effect(&self, node: u64, step: &Step) -> bool {
        let machine = &self.machines[node as usize - 1];
        match step {
            Step::Clock { .. } => self.machines.iter().all(|machine| machine.clock_offset_us == 0),
            Step::Send { to, .. } => machine.is_reachable() && self.machines[*to as usize - 1].is_reachable(),
            step => machine.is_running() && !(machine.hang.is_some() && step.writes_to_disk()),
        }
    }

    pub(super) fn deviate(&mut self, node: u64, step: Step, deviation: Deviation) {
        self.note(|_| words::deviation(node, &step, deviation));
        let machine = self.machine(node);
        match deviation {
            Deviation::Dropped => return,
            Deviation::Overtaken | Deviation::Held => {
                let Step::Send { to, message } = step else {
                    unreachable!("only messages are late")
                };
                let step = Step::Receive { from: node, message };
                return match deviation {
                    Deviation::Held => self.held.push((to, step)),
                    _ => self.overtaken.push_back((self.now + GAP * 3 / 2, to, step)),
                };
            }
            Deviation::Killed | Deviation::Restarted | Deviation::PowerLost => {
                return self.stop(node, deviation);
            }
            Deviation::DiskHangs => machine.hang = Some(Vec::new()),
            Deviation::Paused => machine.pause = Some(Vec::new()),
            Deviation::CutOff => machine.is_cut_off = true,
            Deviation::ClockAhead => machine.clock_offset_us = DAY_US,
            Deviation::ClockBehind => machine.clock_offset_us = -DAY_US,
        }
        self.take(node, step);
    }

    pub(super) fn record_clock_doubts(&mut self) {
        if self.machines.iter().all(|machine| machine.clock_offset_us == 0) {
            return;
        }
        for client in self.clients.iter_mut().filter(|client| client.call.is_some()) {
            let own = &self.machines[client.node as usize - 1];
            let right = (1..)
                .zip(&self.machines)
                .filter(|(_, machine)| machine.clock_offset_us == 0);
            let known = right.filter(|(peer, machine)| {
                *peer == client.node
                    || own.next_readings.contains_key(peer)
                    || own.is_reachable() && machine.is_reachable()
            });
            client.has_met_clock_doubt |= known.count() <= self.machines.len() / 2;
        }
    }

    fn stop(&mut self, node: u64, deviation: Deviation) {
        self.steps.retain(|(taker, _)| *taker != node);
        let machine = self.machine(node);
        machine.node = None;
        machine.hang = None;
        if deviation == Deviation::PowerLost {
            machine.is_without_power = true;
            return machine.disk.lose_power();
        }
        if deviation == Deviation::Restarted {
            self.start(node);
        }
        for index in 0..self.clients.len() {
            if self.clients[index].node == node && self.clients[index].call.is_some() {
                self.fail(index, &Failure::ConnectionBroken);
            }
        }
    }

    pub(super) fn recover(&mut self) {
        for node in self.nodes() {
            if !self.machine(node).is_healthy() {
                self.note(|_| format!("n{node} is back"));
            }
            let machine = self.machine(node);
            machine.is_cut_off = false;
            machine.is_without_power = false;
            // These steps are older than those in the queue, and a store must keep the order of its updates.
            for step in [machine.hang.take(), machine.pause.take()]
                .into_iter()
                .flatten()
                .flatten()
                .rev()
            {
                self.steps.push_front((node, step));
            }
            if self.machine(node).node.is_none() {
                self.start(node);
            }
        }
        if !self.held.is_empty() {
            self.note(|_| "what was held arrives".into());
        }
        self.steps.extend(self.held.drain(..));
    }
}
