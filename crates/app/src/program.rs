//! The language-independent interface between the simulator and application code. Clients and nodes are
//! numbered from 0.

use std::path::Path;

use bytes::Bytes;
use cartwheel_sim::application::Ticket;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::clocks::Clock;
use crate::gateway::Frames;
use crate::met::Met;

/// The setup and the check each run once, as visits of the first client: the setup before all other visits,
/// and the check after the cluster has converged.
pub const SETUP: &str = "setup";
pub const CHECK: &str = "check";

/// The [place](Mistake::place) of a [breakdown](Subject::breakdown).
pub const PROTOCOL: &str = "the protocol";

/// What an application declares about itself.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct Definition {
    pub visits: Vec<String>,
    pub has_setup: bool,
    pub has_check: bool,
    #[serde(default)]
    pub allows_invalid_requests: bool,
    /// The visits that need not send any request.
    #[serde(default)]
    pub allows_no_requests: Vec<String>,
    /// Whether the crashes that a scenario lists happen.
    #[serde(default)]
    pub may_crash: bool,
    /// The name and properties of each bucket type, in Riak's JSON format.
    pub bucket_types: Vec<(String, Map<String, Value>)>,
    /// Why a failure might not be the application's fault, such as an untested interpreter.
    #[serde(default)]
    pub caveat: Option<String>,
    /// Whether the application is a separate program, whose clock, random numbers and threads are real.
    #[serde(skip)]
    pub is_command: bool,
}

impl Definition {
    /// Returns the names of the setup, the visits and the check, as far as the application has them.
    pub(crate) fn task_names(&self) -> impl Iterator<Item = &str> {
        let setup = self.has_setup.then_some(SETUP);
        let visits = self.visits.iter().map(String::as_str);
        let check = self.has_check.then_some(CHECK);
        setup.into_iter().chain(visits).chain(check)
    }
}

/// What an application needs to know at the start of a run.
#[derive(Debug, Serialize)]
pub struct Start {
    pub seed: u64,
    /// The nodes that each client knows.
    pub nodes: Vec<Vec<u32>>,
    /// Each client's wall clock. The setup and the check see the true time.
    pub clocks: Vec<Clock>,
    /// Whether the program should report the [source locations](Action::Places) of its requests, which is
    /// slow.
    pub locates: bool,
    /// If `false`, no visit crashes, even if the test enables crashes.
    pub allows_crashes: bool,
}

/// An application under test, which lasts for a whole campaign.
pub trait Subject: Sync {
    fn definition(&self) -> &Definition;

    /// Creates the application for one run.
    fn start(&self, start: &Start) -> Box<dyn Program + '_>;

    /// Returns the likely causes of nondeterminism in this language, and how to fix them.
    fn advice_on_determinism(&self) -> &'static str;

    /// Returns how to let a visit end with an error of the application's own that reports a failed request.
    fn advice_on_errors(&self) -> &'static str;

    /// Returns whether the scenario in `file` fails in a process in which no run has been, or why that is
    /// unknown. `fails` runs it with another subject.
    fn fails_in_new_process(
        &self,
        file: &Path,
        fails: &dyn Fn(&dyn Subject) -> bool,
    ) -> Result<bool, &'static str>;

    /// Returns additional processes of the application, which run seeds in parallel with this one.
    fn workers(&self) -> Vec<&dyn Subject> {
        Vec::new()
    }

    /// Returns whether this worker has quit, which it may do at any time. The result of its last run is then
    /// meaningless.
    fn has_quit(&self) -> bool {
        false
    }

    /// Returns whether the campaign should end as if its time had run out.
    fn is_stopped(&self) -> bool {
        false
    }

    /// Returns why the application can no longer be simulated. No result means anything from then on.
    fn breakdown(&self) -> Option<String> {
        None
    }

    /// Returns why the order of the application's requests depends on real time, if it does.
    fn why_out_of_step(&self) -> Option<&str> {
        None
    }

    /// Gives the next run of a command a new process.
    fn restart(&self) {}

    /// Gives each further run of a command a new process.
    fn isolate_runs(&self) {}

    fn warnings(&self) -> Vec<Warning> {
        Vec::new()
    }
}

/// Something that limits what a verdict means.
#[derive(Clone, Debug, Serialize)]
pub struct Warning {
    pub label: &'static str,
    pub text: String,
}

/// An application during one run.
pub trait Program {
    /// Runs the application until all its visits are waiting.
    fn step(&mut self, now_ns: u64, event: Event) -> Vec<Action>;

    /// Tears the application down, and returns any failure in doing so. No step may follow.
    fn finish(&mut self) -> Option<Mistake>;
}

#[derive(Debug)]
pub enum Event {
    Begin(Task),
    Reply(Ticket, Reply),
    /// The visit of this client must stop, and end as [crashed](Ending::Crashed), if the program can do that.
    Kill(usize),
}

/// One execution of a visit, the setup or the check.
#[derive(Clone, Debug, Serialize)]
pub struct Task {
    pub client: usize,
    pub name: String,
    /// The number of the visit within its run, or 0 for the setup and the check.
    pub id: u64,
    pub seed: u32,
    /// Whether the client's previous visit has crashed, so that the client has lost its memory.
    pub follows_crash: bool,
}

/// A request's ticket, and the client and node between which it travels.
#[derive(Clone, Copy)]
pub(crate) struct Route {
    pub ticket: Ticket,
    pub client: usize,
    pub node: u32,
}

#[derive(Debug)]
pub enum Action {
    /// Without `timeout_ns`, the client must abandon a request that gets no reply.
    Send {
        ticket: Ticket,
        client: usize,
        node: u32,
        request: Request,
        timeout_ns: Option<u64>,
    },
    /// Announces a request that any visit or background task may have sent.
    #[cfg(feature = "command")]
    Anonymous(Ticket),
    /// Cancels a request or sleep, which then gets no reply.
    Abandon(Ticket),
    /// Asks for a reply after this many nanoseconds.
    Sleep(Ticket, u64),
    Note {
        client: usize,
        text: String,
    },
    /// A client has stopped retrying a request.
    Met {
        client: usize,
        met: Met,
    },
    /// The application's own lines from which it is about to send a request, innermost first.
    Places(Ticket, Vec<String>),
    /// A background task failed.
    Fail(Mistake),
    End {
        client: usize,
        ending: Ending,
    },
}

#[derive(Clone, Debug)]
#[cfg_attr(
    not(feature = "rust"),
    expect(dead_code, reason = "only the Rust client connects separately")
)]
pub enum Request {
    Connect,
    Frame(Bytes),
    Http(Box<http::Request<Bytes>>),
    /// An HTTP request that no server can parse.
    Malformed(http::StatusCode),
}

#[derive(Debug)]
pub enum Reply {
    /// The sleep has ended, or the connection is established.
    Done,
    #[cfg_attr(
        not(any(feature = "rust", feature = "command")),
        expect(dead_code, reason = "Python speaks only HTTP")
    )]
    Frames(Box<Frames>),
    Http(Box<http::Response<Bytes>>),
    Refused,
    Broken,
    TimedOut,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ending {
    Done,
    /// The visit ended with an unhandled client error.
    Error(String),
    /// An injected crash stopped the visit between two requests.
    Crashed,
    Failed(Mistake),
}

/// A failed assertion, a panic or an exception.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Mistake {
    /// Where it happened: a file and line if known, or else a description such as "the protocol". Two
    /// failures with the same place count as the same failure.
    pub place: String,
    pub message: String,
    /// Whether this is an exception or a panic that is not known to be an assertion.
    #[serde(default)]
    pub is_unexpected: bool,
}

impl Mistake {
    pub fn new(place: impl Into<String>, message: impl Into<String>) -> Self {
        Self {
            place: place.into(),
            message: message.into(),
            is_unexpected: false,
        }
    }
}

impl Task {
    pub(crate) fn setup_or_check(name: &str) -> Self {
        Self {
            client: 0,
            name: name.into(),
            id: 0,
            seed: 0,
            follows_crash: false,
        }
    }

    pub(crate) fn is_setup_or_check(&self) -> bool {
        self.id == 0
    }

    /// Returns the name by which a report refers to this task, such as `add #2`.
    pub fn label(&self) -> String {
        if self.is_setup_or_check() {
            self.name.clone()
        } else {
            format!("{} #{}", self.name, self.id)
        }
    }
}
