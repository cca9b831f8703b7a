//! Decides how long simulated time stands still for the program.
//!
//! In *lockstep*, a visit that has been started or resumed reacts exactly once: it sends a request, sleeps or
//! ends. The simulator waits for that, so the run does not depend on real time.
//!
//! A program is *out of step* from the first time that it does anything else. The simulator then waits only
//! until the program is idle. A request that comes later is merely late, which can happen to any client.

use std::time::{Duration, Instant};

use super::Visits;
use crate::command::ports::Arrival;

/// Bounds a visit that loops while little or no simulated time passes.
const TURNS_MAX: u32 = 10_000;
/// The setup, the check and background tasks may go through many keys.
const SETUP_TURNS_MAX: u32 = 100_000;
/// How long the check waits for the timers of background tasks.
const BACKGROUND_WAIT: Duration = Duration::from_millis(100);
/// A visit that was silent for this long may have timed out on a lock or a connection that another holds.
const OWN_TIMEOUT_MIN: Duration = Duration::from_millis(900);

const PARALLEL: &str = "it sends requests in parallel or in the background";
const WAITS: &str = "its visits wait for each other, as for a lock. That hides the races between servers";

impl Visits<'_> {
    pub(super) fn is_in_step(&self) -> bool {
        self.habits.out_of_step.get().is_none()
    }

    fn leave_lockstep(&mut self, why: &'static str) {
        if self.habits.out_of_step.set(why).is_ok() {
            // The requests so far may have been attributed to the wrong visits.
            for visit in self.running.values_mut() {
                visit.has_failed_request = true;
            }
        }
    }

    /// Handles what the program sends, until it waits for the simulator.
    pub(super) fn run_program(&mut self) -> Result<(), String> {
        while let Some(arrival) = self.next_arrival()? {
            self.on_arrival(arrival)?;
        }
        self.turn = None;
        Ok(())
    }

    /// Gives background tasks some real time to send a request.
    pub(super) fn await_background(&mut self) -> Result<(), String> {
        let is_in_step = self.is_in_step();
        let session = self.session()?;
        if (!is_in_step || session.is_new_step(Default::default()))
            && let Some(arrival) = session.receive(BACKGROUND_WAIT)
        {
            self.on_arrival(arrival)?;
        }
        Ok(())
    }

    /// Gives the program's client some real time to find that the nodes are back. Returns `false` once it has had
    /// enough.
    pub(super) fn await_recovery(&mut self) -> Result<bool, String> {
        self.recovery += BACKGROUND_WAIT;
        if let Some(arrival) = self.session()?.receive(BACKGROUND_WAIT) {
            self.on_arrival(arrival)?;
        }
        Ok(self.recovery < self.command.options.patience)
    }

    fn on_arrival(&mut self, arrival: Arrival) -> Result<(), String> {
        match arrival {
            Arrival::Line(text) => self.on_line(&text),
            Arrival::Request(call) => self.on_request(call),
            Arrival::Unsimulated(path) => {
                self.habits.unsimulated.get_or_init(|| path);
                self.count_turn(self.turn)
            }
            Arrival::Invalid(why) => Err(format!("The program cannot be simulated. {why}")),
            Arrival::Closed => {
                self.blame_closed_connection();
                Err(self.session()?.explain_exit())
            }
        }
    }

    fn next_arrival(&mut self) -> Result<Option<Arrival>, String> {
        let is_in_step = self.is_in_step();
        let has_nothing_to_wait_for = self.pending.is_empty() && !self.running.is_empty();
        if has_nothing_to_wait_for || (is_in_step && self.turn.is_some()) {
            return self.await_reaction();
        }
        if !is_in_step {
            return Ok(self.session()?.receive_while_busy());
        }

        let step = self.last_step.take();
        Ok(self.session()?.look_out(step))
    }

    fn await_reaction(&mut self) -> Result<Option<Arrival>, String> {
        let options = self.command.options;
        let began = Instant::now();
        if let Some(arrival) = self.session()?.receive(options.patience) {
            if began.elapsed() >= OWN_TIMEOUT_MIN && !self.pending.is_empty() && self.is_own_timeout(&arrival)
            {
                self.leave_lockstep(WAITS);
            }
            return Ok(Some(arrival));
        }

        let with_turn = self.turn.and_then(|id| self.running.get(&id));
        let silent = with_turn.or(self.running.values().next());
        let mut who = silent.map(|visit| visit.task.label()).unwrap_or_default();
        if (options.is_stopped)() {
            return Err(format!("The test was stopped while it waited for {who}."));
        }
        if self.pending.is_empty() || silent.is_some_and(|visit| self.is_unprepared(visit)) {
            self.blame_closed_connection();
            if silent.is_some_and(|visit| visit.has_lost_response) {
                who += ", whose connection was closed without a response,";
            }
            return Err(self.session()?.explain_silence(&who, options.patience));
        }

        self.leave_lockstep(WAITS);
        Ok(None)
    }

    /// Returns whether `arrival` is an error of the visit that has the turn, none of whose requests has failed.
    fn is_own_timeout(&self, arrival: &Arrival) -> bool {
        let with_turn = self.turn.and_then(|id| self.running.get(&id));
        with_turn.is_some_and(|visit| !visit.has_failed_request)
            && matches!(arrival, Arrival::Line(text) if text.starts_with("error"))
    }

    /// Records whether the program has stopped working because it does not expect closed connections.
    fn blame_closed_connection(&self) {
        if self.running.values().any(|visit| self.is_unprepared(visit)) {
            self.habits.needs_responses.set();
        }
    }

    /// Records that the visit `id`, or else a background task, has sent a request, gone to sleep or ended.
    pub(super) fn use_turn(&mut self, id: Option<u64>) {
        match id.and_then(|id| self.running.get(&id)) {
            Some(visit) if self.turn == id => {
                self.last_step = Some((visit.task.name.clone(), visit.requests));
                self.turn = None;
            }
            _ => self.leave_lockstep(PARALLEL),
        }
    }

    pub(super) fn count_turn(&mut self, id: Option<u64>) -> Result<(), String> {
        let (turns, task) = match id.and_then(|id| self.running.get_mut(&id)) {
            Some(visit) => (&mut visit.turns, Some(&visit.task)),
            None => (&mut self.background_turns, None),
        };
        let turns_max = match task {
            Some(task) if !task.is_setup_or_check() => TURNS_MAX,
            _ => SETUP_TURNS_MAX,
        };

        *turns += 1;
        if *turns <= turns_max {
            return Ok(());
        }
        let who = task.map_or("a background task".into(), |task| task.label());
        Err(format!(
            "The program loops: {who} has not ended after {turns_max} requests and lines."
        ))
    }
}
