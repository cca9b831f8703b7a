//! The visits of one run of a program.

use std::collections::BTreeMap;
use std::sync::MutexGuard;

use cartwheel_riak::pb::code;
use cartwheel_sim::internal::application::{EPOCH_NS, Ticket};
use cartwheel_sim::streams::Draws;
use http::header::CONTENT_TYPE;
use http::{HeaderValue, StatusCode};

use super::Command;
use super::ports::{Call, Ports};
use super::protocol::Line;
use super::session::{Session, Turn};
use crate::clocks::Clock;
use crate::met::Met;
use crate::program::{Action, CHECK, Ending, Event, Mistake, Program, Reply, Start, Task};

/// The default timeout of Cartwheel's own clients.
const TIMEOUT_NS: u64 = 30_000_000_000;
/// A visit that sends this many requests after losing the cluster is taken to retry forever.
const CUT_OFF_REQUESTS_MAX: u32 = 32;
/// Bounds a visit that loops while little or no simulated time passes.
const TURNS_MAX: u32 = 10_000;
/// The setup and the check may go through many keys.
const SETUP_TURNS_MAX: u32 = 100_000;

pub struct Visits<'a> {
    command: &'a Command<'a>,
    session: MutexGuard<'a, Option<Session>>,
    seed: u64,
    nodes: Vec<Vec<u32>>,
    clocks: Vec<Clock>,
    crashes: f64,
    now_ns: u64,
    last_ticket: Ticket,
    waiting: BTreeMap<Ticket, Visit>,
    /// How the last visit other than the setup and the check ended.
    last_ending: Option<Ending>,
}

struct Visit {
    task: Task,
    draws: Draws,
    turns: u32,
    requests: u32,
    has_failed_request: bool,
    /// The request that the visit waits for, or `None` if it sleeps.
    call: Option<Call>,
    /// The nodes that have not been tried for that request.
    nodes_left: Vec<u32>,
}

impl<'a> Visits<'a> {
    pub fn new(command: &'a Command<'a>, start: &Start) -> Self {
        let mut session = command.session.lock().expect("no thread panics with the lock");
        if session.is_none() && command.breakdown.get().is_none() {
            match Session::start(command.options) {
                Ok((started, _)) => *session = Some(started),
                Err(why) => _ = command.breakdown.set(why),
            }
        }
        if let Some(session) = session.as_mut() {
            session.send("reset");
        }

        Self {
            command,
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
            last_ticket: 0,
            waiting: BTreeMap::new(),
            last_ending: None,
        }
    }

    fn session(&mut self) -> Result<&mut Session, String> {
        match self.command.breakdown.get() {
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

    fn begin(&mut self, task: Task) -> Result<Vec<Action>, String> {
        if task.name == CHECK {
            self.require_contact()?;
        }

        let time = self.wall_ms(&task);
        let session = self.session()?;
        let Ports { http, pb } = session.ports_of(task.client)?;
        let Task { id, name, .. } = &task;
        // The seed fits a signed 32-bit integer.
        let seed = task.seed >> 1;
        session.send(&format!("visit {id} {name} {seed} {time} {http} {pb}"));

        let draws = Draws::from(u64::from(task.seed) << 16 | task.client as u64);
        self.run(Visit {
            task,
            draws,
            turns: 0,
            requests: 0,
            has_failed_request: false,
            call: None,
            nodes_left: Vec::new(),
        })
    }

    /// Refuses to judge a program whose visits may have used a real cluster.
    fn require_contact(&mut self) -> Result<(), String> {
        let has_contact = self.session()?.has_contact;
        let last = match &self.last_ending {
            Some(_) if has_contact => return Ok(()),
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

    fn on_reply(&mut self, ticket: Ticket, reply: Reply) -> Result<Vec<Action>, String> {
        let mut visit = self.waiting.remove(&ticket).expect("each ticket gets one reply");
        let is_refused = matches!(reply, Reply::Refused);
        if is_refused && !visit.nodes_left.is_empty() {
            return Ok(vec![self.send(visit)]);
        }

        let client = visit.task.client;
        let mut actions = Vec::new();
        if is_refused {
            actions.push(Action::Met {
                client,
                met: Met::Unreachable,
            });
        }
        if let Some(text) = withheld(&reply) {
            actions.push(Action::Note {
                client,
                text: text.into(),
            });
        }

        self.resume(&mut visit, reply)?;
        actions.extend(self.run(visit)?);
        Ok(actions)
    }

    /// Delivers `reply` to the visit's request, or wakes the visit if it sleeps.
    fn resume(&mut self, visit: &mut Visit, reply: Reply) -> Result<(), String> {
        let time = self.wall_ms(&visit.task);
        match visit.call.take() {
            Some(call) => {
                visit.has_failed_request |= is_failure(&reply);
                _ = call.reply.send(reply);
            }
            None => self.session()?.send(&format!("wake {} {time}", visit.task.id)),
        }
        Ok(())
    }

    /// Returns the visit's next line, or `None` if it has sent a request instead.
    fn turn(&mut self, visit: &mut Visit) -> Result<Option<Line>, String> {
        visit.turns += 1;
        let turns_max = if visit.task.is_setup_or_check() {
            SETUP_TURNS_MAX
        } else {
            TURNS_MAX
        };
        if visit.turns > turns_max {
            return Err(format!(
                "The program loops: {} has not ended after {turns_max} requests and lines.",
                visit.task.label()
            ));
        }

        let others = self.waiting.len();
        let session = self.session()?;
        match session.turn(&visit.task, visit.requests, others)? {
            Turn::Says(line) => Ok(Some(line)),
            Turn::Sends(call) => {
                session.has_contact |= !visit.task.is_setup_or_check();
                visit.requests += 1;
                visit.call = Some(call);
                Ok(None)
            }
        }
    }

    /// Runs `visit` until it waits for the simulator, or ends.
    fn run(&mut self, mut visit: Visit) -> Result<Vec<Action>, String> {
        let client = visit.task.client;
        let mut actions = Vec::new();
        let ending = loop {
            match self.turn(&mut visit)? {
                Some(Line::Note(text)) => actions.push(Action::Note { client, text }),
                Some(Line::Ok) => break Ending::Done,
                Some(Line::Error(text)) if visit.has_failed_request => break Ending::Error(text),
                Some(Line::Error(message)) => {
                    break Ending::Failed(Mistake {
                        place: "an error that no failed request explains".into(),
                        message,
                    });
                }
                Some(Line::Fail(message)) => {
                    break Ending::Failed(Mistake {
                        place: format!("an assertion in `{}`", visit.task.name),
                        message,
                    });
                }
                Some(Line::Sleep { ms }) => {
                    actions.push(Action::Sleep(self.wait(visit), ms.saturating_mul(1_000_000)));
                    return Ok(actions);
                }
                None => {
                    // A visit that keeps retrying while it is cut off cannot crash, so it carries on.
                    if self.draw_crash(&mut visit) && self.cut_off(&mut visit)? {
                        break Ending::Crashed;
                    }

                    let nodes = &self.nodes[client];
                    visit.nodes_left.clone_from(nodes);
                    visit.nodes_left.rotate_left(visit.draws.index(nodes.len()));
                    actions.push(self.send(visit));
                    return Ok(actions);
                }
            }
        };

        if !visit.task.is_setup_or_check() {
            self.last_ending = Some(ending.clone());
        }
        if let Ending::Failed(_) = ending {
            self.require_contact()?;
        }
        actions.push(Action::End { client, ending });
        Ok(actions)
    }

    /// Decides whether `visit` crashes before its latest request reaches a node.
    fn draw_crash(&self, visit: &mut Visit) -> bool {
        let is_drawn = (visit.draws.below(1_000_000) as f64) < self.crashes * 1e6;
        is_drawn && !visit.task.is_setup_or_check() && visit.requests > 1
    }

    fn wait(&mut self, visit: Visit) -> Ticket {
        self.last_ticket += 1;
        self.waiting.insert(self.last_ticket, visit);
        self.last_ticket
    }

    fn send(&mut self, mut visit: Visit) -> Action {
        let client = visit.task.client;
        let node = visit.nodes_left.pop().expect("a node is left");
        let call = visit.call.as_ref().expect("the visit has sent a request");
        let request = call.request.clone();
        Action::Send {
            ticket: self.wait(visit),
            client,
            node,
            request,
            timeout_ns: Some(TIMEOUT_NS),
        }
    }

    /// Refuses all further requests of a waiting visit, which to the cluster looks like a crash. Returns
    /// `true` if the visit has ended, and `false` if it is still retrying.
    fn cut_off(&mut self, visit: &mut Visit) -> Result<bool, String> {
        let last_request = visit.requests + CUT_OFF_REQUESTS_MAX;
        self.resume(visit, Reply::Refused)?;
        loop {
            match self.turn(visit)? {
                Some(Line::Ok | Line::Error(_) | Line::Fail(_)) => return Ok(true),
                Some(Line::Note(_)) => {}
                None if visit.requests >= last_request => return Ok(false),
                Some(Line::Sleep { .. }) | None => self.resume(visit, Reply::Refused)?,
            }
        }
    }

    /// Ends the visits that a failure has interrupted, so that they cannot disturb the next run.
    fn end_visits(&mut self) -> Result<(), String> {
        while let Some((_, mut visit)) = self.waiting.pop_first() {
            if !self.cut_off(&mut visit)? {
                // The visit will not end, so the next run needs a new process.
                *self.session = None;
                break;
            }
        }
        Ok(())
    }

    /// Records that the program can no longer be simulated. Only the first reason is kept.
    fn break_down(&self, why: &str) -> Mistake {
        let message = self
            .command
            .breakdown
            .get_or_init(|| format!("{why}\n\nThis happened in seed {}.", self.seed));
        Mistake {
            place: "the protocol".into(),
            message: message.clone(),
        }
    }
}

impl Program for Visits<'_> {
    fn step(&mut self, now_ns: u64, event: Event) -> Vec<Action> {
        self.now_ns = now_ns;
        let actions = match event {
            Event::Begin(task) => self.begin(task),
            Event::Reply(ticket, reply) => self.on_reply(ticket, reply),
        };
        match actions {
            Ok(actions) => actions,
            Err(why) => vec![Action::Fail(self.break_down(&why))],
        }
    }

    fn finish(&mut self) -> Option<Mistake> {
        match self.end_visits() {
            Ok(()) => None,
            Err(why) => Some(self.break_down(&why)),
        }
    }
}

/// Returns whether `reply` is an error. A 406 is not, because only the program can cause it.
fn is_failure(reply: &Reply) -> bool {
    match reply {
        Reply::Http(response) => matches!(response.status().as_u16(), 400..=405 | 407..),
        Reply::Frames(frames) => frames.get(size_of::<u32>()) == Some(&code::ERROR_RESP),
        _ => true,
    }
}

/// Returns a note if the response omits the values that the node read. The story shows those values, so it
/// would otherwise suggest that the program had received them.
fn withheld(reply: &Reply) -> Option<&'static str> {
    let Reply::Http(response) = reply else { return None };
    let content_type = response
        .headers()
        .get(CONTENT_TYPE)
        .map_or(&[][..], HeaderValue::as_bytes);
    match response.status() {
        StatusCode::NOT_ACCEPTABLE => {
            Some("the response is a 406 without the value; send `Accept: multipart/mixed, */*;q=0.5`")
        }
        StatusCode::MULTIPLE_CHOICES if !content_type.starts_with(b"multipart") => Some(
            "the response has only the siblings' tags; `Accept: multipart/mixed, */*;q=0.5` gets the values",
        ),
        _ => None,
    }
}
