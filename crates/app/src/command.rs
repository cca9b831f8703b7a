//! Simulates a program in any language, for `cartwheel fuzz -- COMMAND`.
//!
//! The program runs in lockstep with the simulator: after a visit has been started or has got a response,
//! simulated time stands still until that visit sends its next request or ends. Each simulated client has
//! its own ports, so anything else that arrives is known to be out of turn.

mod child;
mod ports;
mod protocol;
mod session;
mod visits;

use std::ffi::OsString;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use self::session::Session;
use self::visits::Visits;
pub use crate::campaign::{Owner, Settings};
pub use crate::hostile::NAME as DEFAULT_SCENARIO;
use crate::program::{Definition, Program, Start, Subject};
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
    /// How long a visit may take between two requests, in real time.
    pub patience: Duration,
    pub shows_output: bool,
    /// Returns whether the user has asked to stop.
    pub is_stopped: fn() -> bool,
}

struct Command<'a> {
    options: &'a Options,
    definition: Definition,
    /// `None` if the next run must start the program first.
    session: Mutex<Option<Session>>,
    /// The first reason why any copy of the program cannot be simulated.
    breakdown: Arc<OnceLock<String>>,
    workers: Vec<Self>,
}

/// Runs a campaign. The outer error is for a program that does not start, or for invalid settings.
pub fn fuzz(options: &Options, settings: &Settings) -> Result<Result<Summary, Box<Failure>>, String> {
    let (session, definition) = Session::start(options)?;
    let breakdown = Arc::default();
    let copy = |session| Command {
        options,
        definition: definition.clone(),
        session: Mutex::new(session),
        breakdown: Arc::clone(&breakdown),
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
    match command.breakdown() {
        Some(why) => Ok(Err(why.into())),
        None => Ok(result),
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
        "The program's clock and random numbers are real, so take times, IDs and seeds from the `visit` \
         line. It may also iterate over a hash table, keep state across `reset`, or send requests in \
         parallel."
    }

    fn workers(&self) -> Vec<&dyn Subject> {
        self.workers.iter().map(|worker| worker as _).collect()
    }

    fn is_stopped(&self) -> bool {
        (self.options.is_stopped)()
    }

    fn breakdown(&self) -> Option<String> {
        self.breakdown.get().cloned()
    }
}
