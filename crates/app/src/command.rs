//! Simulates a program in any language, for `cartwheel fuzz -- COMMAND`.
//!
//! The program gets its visits as lines on a control connection, and sends its requests to loopback ports.
//! Neither its output nor a wrapper such as `go run` can disturb a socket. Its scheduler, clock and random numbers
//! are real.
//!
//! # When simulated time moves on
//!
//! A program starts in *lockstep*. After a visit has been started or has got a response, time stands still until
//! that visit sends its next request, sleeps or ends. The run then does not depend on the machine's speed, and the
//! sender of each request is known even if all visits share one client.
//!
//! Suppose that a visit reads two keys in parallel. The second request arrives when nobody has the turn, and the
//! first response causes no reaction. A visit that waits for another's lock does not react either. From the first
//! such event, the program is *out of step*, and time moves on whenever it is idle. Moving on too early only delays
//! a request, which can happen to any client. Such a program gets a new process for each run, so that a late
//! request cannot reach the next cluster. Silence takes the whole `--patience` to count as waiting, because a
//! program that is merely slow must keep its exact replay.
//!
//! # Failures that may not recur
//!
//! Every run records its story, so a report never depends on repeating it. If runs differ, a shrunk candidate must
//! fail twice, and the result runs ten more times, each in a new process. A cause is tested only if all ten fail.
//!
//! # The ports
//!
//! They share the node's code for routing, responses, streams and header names. `python/tests/test_ports.py` sends
//! the same requests to a port and to a real node, and compares the bytes.

mod assertions;
mod child;
mod habits;
mod ports;
mod protocol;
mod replies;
mod session;
mod visits;

use std::ffi::OsString;
use std::path::Path;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};

use self::habits::Habits;
use self::protocol::{Greeting, Version};
use self::session::Session;
use self::visits::Visits;
pub use crate::campaign::{Owner, Settings};
pub use crate::hostile::NAME as DEFAULT_SCENARIO;
use crate::program::{Definition, Program, Start, Subject, Warning};
use crate::{Failure, Summary, campaign};

/// How to run the program.
#[derive(Clone, Debug)]
pub struct Options {
    /// The executable and its arguments.
    pub command: Vec<OsString>,
    /// The number of copies that run seeds in parallel.
    pub processes: usize,
    /// The probability that a visit crashes before each request except its first.
    pub crashes: f64,
    pub allows_invalid_requests: bool,
    /// The visits that need not send any request.
    pub allows_no_requests: Vec<String>,
    /// How long a visit may take between two requests, in real time.
    pub patience: Duration,
    /// Whether each run gets a new process.
    pub isolates_runs: bool,
    pub shows_output: bool,
    /// Returns whether the user has asked to stop.
    pub is_stopped: fn() -> bool,
}

struct Command<'a> {
    options: &'a Options,
    definition: Definition,
    /// `None` if the next run must start the program first.
    session: Mutex<Option<Session>>,
    version: Version,
    habits: &'a Habits,
    workers: Vec<Self>,
}

/// Runs a campaign. The outer error is for a program that does not start, or for invalid settings.
pub fn fuzz(options: &Options, settings: &Settings) -> Result<Result<Summary, Box<Failure>>, String> {
    assertions::require(&options.command)?;
    let habits = Habits::default();
    let verdict = fuzz_with(options, settings, &habits)?;
    let has_failed_run = verdict.as_ref().is_err_and(|failure| failure.seed.is_some());
    if has_failed_run || !habits.needs_responses.is_set() {
        return Ok(verdict);
    }

    let habits = Habits {
        needs_responses: habits.needs_responses,
        ..Habits::default()
    };
    fuzz_with(options, settings, &habits)
}

fn fuzz_with(
    options: &Options,
    settings: &Settings,
    habits: &Habits,
) -> Result<Result<Summary, Box<Failure>>, String> {
    let (session, Greeting { version, definition }) = Session::start(options)?;
    if options.isolates_runs {
        habits.needs_isolation.set();
    }
    let copy = |session| Command {
        options,
        definition: definition.clone(),
        session: Mutex::new(session),
        version,
        habits,
        workers: Vec::new(),
    };
    let workers = (1..options.processes).map(|_| copy(None)).collect();
    let command = Command {
        workers,
        ..copy(Some(session))
    };

    campaign::validate(&command, settings)?;
    let result = match campaign::fuzz(&command, settings) {
        Ok(summary) if summary.seeds == 0 => {
            Err(String::from("The test has checked nothing: this shard has no seed.").into())
        }
        result => result,
    };
    Ok(match (result, command.breakdown()) {
        (result, None) => result,
        (Err(mut failure), Some(why)) if failure.seed.is_some() => {
            failure.story += &format!("\n\nThe search for its cause has ended early. {why}");
            Err(failure)
        }
        (_, Some(why)) => Err(why.into()),
    })
}

impl Command<'_> {
    fn session(&self) -> MutexGuard<'_, Option<Session>> {
        self.session.lock()
    }
}

impl Subject for Command<'_> {
    fn definition(&self) -> &Definition {
        &self.definition
    }

    fn start(&self, start: &Start) -> Box<dyn Program + '_> {
        Box::new(Visits::new(self, start))
    }

    fn advice_on_determinism(&self) -> &'static str {
        "For an exact replay, take times and IDs from the `visit` line, and send one request at a time"
    }

    fn advice_on_errors(&self) -> &'static str {
        "say `error` instead of `fail`"
    }

    fn fails_in_new_process(
        &self,
        _: &Path,
        fails: &dyn Fn(&dyn Subject) -> bool,
    ) -> Result<bool, &'static str> {
        self.restart();
        let has_failed = fails(self);
        match self.breakdown() {
            Some(_) => Err("the program could not finish the run"),
            None => Ok(has_failed),
        }
    }

    fn workers(&self) -> Vec<&dyn Subject> {
        self.workers.iter().map(|worker| worker as _).collect()
    }

    fn is_stopped(&self) -> bool {
        (self.options.is_stopped)()
    }

    fn breakdown(&self) -> Option<String> {
        self.habits.breakdown.get().cloned()
    }

    fn why_out_of_step(&self) -> Option<&str> {
        self.habits.out_of_step.get().copied()
    }

    fn restart(&self) {
        if let Some(session) = self.session().take() {
            session.end_quickly();
        }
    }

    fn isolate_runs(&self) {
        self.habits.needs_isolation.set();
        self.restart();
    }

    fn warnings(&self) -> Vec<Warning> {
        self.habits.warnings()
    }
}
