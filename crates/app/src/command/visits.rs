//! The visits of one run of a program.

mod requests;
mod turns;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cartwheel_sim::application::{EPOCH_NS, Ticket};
use cartwheel_sim::streams::Draws;
use parking_lot::MutexGuard;

use self::requests::Sent;
use super::Command;
use super::habits::Habits;
use super::ports::Ports;
use super::protocol::{self, Line, Version};
use super::session::Session;
use crate::clocks::Clock;
use crate::program::{Action, CHECK, Ending, Event, Mistake, PROTOCOL, Program, Reply, Start, Task};
use crate::story::one_line;

/// A visit that sends this many requests after losing the cluster is taken to retry forever.
const CUT_OFF_REQUESTS_MAX: u32 = 32;
/// Those retries took no time, but may have grown its backoff to years.
const RECONNECTED_SLEEP_MS_MAX: u64 = 10_000;
/// The check waits this long, and this often, for background requests to reach all replicas.
const CHECK_DELAY_NS: u64 = 1_000_000_000;
const CHECK_DELAYS_MAX: u32 = 5;
const RECOVERY_DELAY_NS: u64 = 50_000_000;

pub struct Visits<'a> {
    command: &'a Command<'a>,
    habits: &'a Habits,
    session: MutexGuard<'a, Option<Session>>,
    seed: u64,
    nodes: Vec<Vec<u32>>,
    clocks: Vec<Clock>,
    crashes: f64,
    now_ns: u64,
    /// The visits that have begun and not ended, by ID.
    running: BTreeMap<u64, Visit>,
    /// All visits that have begun, by ID. Their background tasks can outlast them.
    tasks: BTreeMap<u64, Task>,
    /// The visit that has just been started or resumed, until it reacts.
    turn: Option<u64>,
    /// The name of the visit that reacted last, and its number of requests until then.
    last_step: Option<(String, u32)>,
    background_turns: u32,
    /// How long the check has waited for its client to use the nodes again.
    recovery: Duration,
    last_ticket: Ticket,
    pending: BTreeMap<Ticket, Pending>,
    /// The clients whose ports have delivered a reply.
    used_ports: BTreeSet<usize>,
    actions: Vec<Action>,
    /// How the last visit other than the setup and the check ended.
    last_ending: Option<Ending>,
}

struct Visit {
    task: Task,
    draws: Draws,
    turns: u32,
    requests: u32,
    has_reply: bool,
    has_failed_request: bool,
    /// Whether its latest reply was a closed connection.
    has_lost_response: bool,
    /// If the visit has crashed, the request with which it is reconnected.
    cut_off_until: Option<u32>,
    is_reconnected: bool,
}

/// Something that waits for the simulator.
enum Pending {
    Request(Sent),
    Sleep { visit: u64 },
    Check { task: Task, delays: u32 },
}

impl Pending {
    fn visit(&self) -> Option<u64> {
        match self {
            Self::Request(sent) => sent.sender.visit,
            Self::Sleep { visit } => Some(*visit),
            Self::Check { .. } => None,
        }
    }
}

impl Visit {
    /// Refuses the visit's further requests, which to the cluster looks like a crash.
    fn cut_off(&mut self) {
        self.cut_off_until = Some(self.requests + CUT_OFF_REQUESTS_MAX);
    }
}

impl<'a> Visits<'a> {
    pub fn new(command: &'a Command<'a>, start: &Start) -> Self {
        let habits = command.habits;
        let mut session = command.session();
        if session.is_none() && habits.breakdown.get().is_none() {
            match Session::start(command.options) {
                Ok((started, _)) => *session = Some(started),
                Err(_) if (command.options.is_stopped)() => {
                    _ = habits.breakdown.set("The test was stopped.".into());
                }
                Err(why) => _ = habits.breakdown.set(why),
            }
        }
        if let Some(session) = session.as_mut() {
            session.send("reset");
        }

        Self {
            command,
            habits,
            session,
            seed: start.seed,
            nodes: start.nodes.clone(),
            clocks: start.clocks.clone(),
            crashes: if start.allows_crashes {
                command.options.crashes
            } else {
                0.0
            },
            now_ns: 0,
            running: BTreeMap::new(),
            tasks: BTreeMap::new(),
            turn: None,
            last_step: None,
            background_turns: 0,
            recovery: Duration::ZERO,
            last_ticket: 0,
            pending: BTreeMap::new(),
            used_ports: BTreeSet::new(),
            actions: Vec::new(),
            last_ending: None,
        }
    }

    fn session(&mut self) -> Result<&mut Session, String> {
        match self.habits.breakdown.get() {
            Some(why) => Err(why.clone()),
            None => Ok(self.session.as_mut().expect("the program has started")),
        }
    }

    fn wall_ms(&self, task: &Task) -> u64 {
        let error_ns = if task.is_setup_or_check() {
            0
        } else {
            self.clocks[task.client].error_ns(self.now_ns)
        };
        (EPOCH_NS + self.now_ns).saturating_add_signed(error_ns) / 1_000_000
    }

    fn wait(&mut self, pending: Pending) -> Ticket {
        self.last_ticket += 1;
        self.pending.insert(self.last_ticket, pending);
        self.last_ticket
    }

    fn is_waiting(&self, id: u64) -> bool {
        self.pending.values().any(|pending| pending.visit() == Some(id))
    }

    fn handle(&mut self, event: Event) -> Result<(), String> {
        match event {
            Event::Begin(task) if task.name == CHECK => self.begin_check(task, 0)?,
            Event::Begin(task) => self.begin(task)?,
            Event::Reply(ticket, reply) => self.on_reply(ticket, reply)?,
            // The protocol cannot stop a single visit.
            Event::Kill(_) => {
                self.habits.outlasts_crashes.set();
                return Ok(());
            }
        }
        self.run_program()
    }

    fn begin(&mut self, task: Task) -> Result<(), String> {
        let time = self.wall_ms(&task);
        let session = self.session()?;
        let Ports { http, pb } = session.ports_of(task.client)?;
        let id = task.id;
        // The seed fits a signed 32-bit integer.
        let seed = task.seed >> 1;
        session.send(&format!("visit {id} {} {seed} {time} {http} {pb}", task.name));

        self.tasks.insert(id, task.clone());
        self.turn = Some(id);
        let visit = Visit {
            draws: Draws::from(u64::from(task.seed) << 16 | task.client as u64),
            task,
            turns: 0,
            requests: 0,
            has_reply: false,
            has_failed_request: false,
            has_lost_response: false,
            cut_off_until: None,
            is_reconnected: false,
        };
        match self.running.insert(id, visit) {
            Some(_) => Err(format!("The scenario has two visits with the ID {id}.")),
            None => Ok(()),
        }
    }

    /// Starts the check, unless background requests are still arriving.
    fn begin_check(&mut self, task: Task, delays: u32) -> Result<(), String> {
        self.await_background()?;
        if !self.pending.is_empty() && delays < CHECK_DELAYS_MAX {
            self.delay_check(task, delays, CHECK_DELAY_NS);
            return Ok(());
        }

        self.require_contact()?;
        self.begin(task)
    }

    fn delay_check(&mut self, task: Task, delays: u32, ns: u64) {
        let ticket = self.wait(Pending::Check { task, delays });
        self.actions.push(Action::Sleep(ticket, ns));
    }

    /// Refuses to judge a program whose visits may have used a real cluster.
    fn require_contact(&self) -> Result<(), String> {
        let last = match &self.last_ending {
            Some(_) if self.habits.has_contact.is_set() => return Ok(()),
            None => return Ok(()),
            Some(Ending::Error(message) | Ending::Failed(Mistake { message, .. })) => {
                format!(" The last one said: {message}")
            }
            Some(_) => String::new(),
        };
        Err(format!(
            "The test has checked nothing: no visit has contacted the ports in its `visit` line. Make sure \
             that the program does not use real nodes or a proxy.{last}"
        ))
    }

    fn on_reply(&mut self, ticket: Ticket, reply: Reply) -> Result<(), String> {
        match self.pending.remove(&ticket).expect("each ticket gets one reply") {
            Pending::Request(sent) => self.on_response(sent, reply),
            Pending::Sleep { visit } => self.wake(visit)?,
            Pending::Check { task, delays } => self.begin_check(task, delays + 1)?,
        }
        Ok(())
    }

    fn wake(&mut self, id: u64) -> Result<(), String> {
        let time = self.wall_ms(&self.tasks[&id]);
        self.session()?.send(&format!("wake {id} {time}"));
        self.turn = Some(id);
        Ok(())
    }

    fn on_line(&mut self, text: &str) -> Result<(), String> {
        let text = one_line(text.replace('\t', " ").trim());
        let (id, line) = protocol::parse(&text)?;
        let not_running = || format!("The program sent {text:?}, but visit {id} is not running.");
        let client = self.tasks.get(&id).ok_or_else(not_running)?.client;
        self.count_turn(Some(id))?;
        if !matches!(line, Line::Note(_)) {
            self.use_turn(Some(id));
        }

        let is_cut_off = self
            .running
            .get(&id)
            .is_some_and(|visit| visit.cut_off_until.is_some());
        match line {
            Line::Note(_) if is_cut_off => {}
            Line::Note(text) => self.actions.push(Action::Note { client, text }),
            Line::Sleep { .. } if is_cut_off => self.wake(id)?,
            Line::Sleep { mut ms } => {
                if self.running.get(&id).is_some_and(|visit| visit.is_reconnected) {
                    ms = ms.min(RECONNECTED_SLEEP_MS_MAX);
                }
                let ticket = self.wait(Pending::Sleep { visit: id });
                self.actions
                    .push(Action::Sleep(ticket, ms.saturating_mul(1_000_000)));
            }
            Line::Fail(message) if !self.running.contains_key(&id) => {
                self.actions
                    .push(Action::Fail(assertion(&self.tasks[&id], message)));
            }
            Line::Ok | Line::Error(_) | Line::Fail(_) => {
                let visit = self.running.remove(&id).ok_or_else(not_running)?;
                self.end(&visit, line)?;
            }
        }
        Ok(())
    }

    fn end(&mut self, visit: &Visit, line: Line) -> Result<(), String> {
        let task = &visit.task;
        // A client may avoid a node that has failed for a while, in real time.
        // If visits share the client, that can begin between two requests of one of them.
        let is_exposed = !task.is_setup_or_check() && self.habits.may_share_circuit_breaker();
        let may_avoid_nodes = (!visit.has_reply || is_exposed) && self.session()?.has_seen_failure;
        if let Line::Error(text) = &line
            && may_avoid_nodes
            && (!visit.has_failed_request || task.name == CHECK)
        {
            self.habits.error_without_request.get_or_init(|| text.clone());
            self.habits.needs_isolation.set();
            if task.name == CHECK && self.await_recovery()? {
                // Simulated time must pass too, for the requests with which the client probes the nodes.
                self.delay_check(task.clone(), 0, RECOVERY_DELAY_NS);
                return Ok(());
            }
        }

        let ending = match line {
            _ if visit.cut_off_until.is_some() => Ending::Crashed,
            Line::Error(text) if may_avoid_nodes => Ending::Error(text),
            // A visit that gives up on a request has a timeout of its own.
            Line::Error(text) if visit.has_failed_request || self.is_waiting(task.id) => Ending::Error(text),
            Line::Error(message) => {
                Ending::Failed(Mistake::new("an error that no failed request explains", message))
            }
            Line::Fail(message) if self.is_unprepared(visit) => {
                self.habits.excused_failure.get_or_init(|| message.clone());
                Ending::Error(message)
            }
            // The protocol does not tell an assertion from another exception.
            Line::Fail(message) => Ending::Failed(Mistake {
                is_unexpected: visit.has_failed_request,
                ..assertion(task, message)
            }),
            _ => Ending::Done,
        };

        if !task.is_setup_or_check() {
            self.last_ending = Some(ending.clone());
        }
        if let Ending::Failed(_) = ending {
            self.require_contact()?;
        }
        let client = task.client;
        self.actions.push(Action::End { client, ending });
        Ok(())
    }

    /// Returns whether `visit` has just met a closed connection, which version 1 need not handle.
    fn is_unprepared(&self, visit: &Visit) -> bool {
        visit.has_lost_response && self.command.version == Version::One
    }

    /// Ends the visits that a failure has interrupted. Returns `true` if nothing is left that could disturb
    /// the next run.
    fn end_visits(&mut self) -> Result<bool, String> {
        for visit in self.running.values_mut() {
            visit.cut_off();
        }

        for ticket in Vec::from_iter(self.pending.keys().copied()) {
            if !self.is_in_step() {
                break;
            }
            match self.pending.remove(&ticket) {
                Some(Pending::Request(sent)) => self.refuse(sent.call, sent.sender),
                Some(Pending::Sleep { visit }) => self.wake(visit)?,
                _ => {}
            }
            self.run_program()?;
        }
        Ok(self.is_in_step() && self.running.is_empty())
    }

    /// Records that the program can no longer be simulated. Only the first reason is kept.
    fn break_down(&self, why: &str) -> Mistake {
        let breakdown = &self.habits.breakdown;
        let message = breakdown.get_or_init(|| format!("{why}\n\nThis happened in seed {}.", self.seed));
        Mistake::new(PROTOCOL, message)
    }
}

fn assertion(task: &Task, message: String) -> Mistake {
    Mistake::new(format!("an assertion in `{}`", task.name), message)
}

impl Program for Visits<'_> {
    fn step(&mut self, now_ns: u64, event: Event) -> Vec<Action> {
        self.now_ns = now_ns;
        if let Err(why) = self.handle(event) {
            self.actions.push(Action::Fail(self.break_down(&why)));
        }
        std::mem::take(&mut self.actions)
    }

    fn finish(&mut self) -> Option<Mistake> {
        // The run is over, so whatever goes wrong now only costs a new process.
        let is_reusable = !self.habits.needs_isolation.is_set() && self.end_visits() == Ok(true);
        if !is_reusable && let Some(session) = self.session.take() {
            session.end_quickly();
        }
        None
    }
}
