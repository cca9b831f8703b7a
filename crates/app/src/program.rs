//! Defines what passes between the simulator and the code of an application, in any language. Clients and nodes are counted from 0.

use bytes::Bytes;
use cartwheel_sim::internal::application::Ticket;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::clocks::Clock;
use crate::met::Met;

/// These two tasks run once, as visits of the first client: before all others, and after the cluster has converged.
pub const SETUP: &str = "setup";
pub const CHECK: &str = "check";

#[derive(Clone, Debug, Default, Deserialize)]
pub struct Definition {
    pub visits: Vec<String>,
    pub has_setup: bool,
    pub has_check: bool,
    #[serde(default)]
    pub allows_invalid_requests: bool,
    /// The name and the properties of each type, as Riak's JSON has them.
    pub bucket_types: Vec<(String, Map<String, Value>)>,
    /// The reason why a mistake may not be the fault of the application, such as an interpreter that was not tested.
    #[serde(default)]
    pub caveat: Option<String>,
}

/// What an application needs to know at the start of a run.
#[derive(Debug, Serialize)]
pub struct Start {
    pub seed: u64,
    /// The nodes that each client knows.
    pub nodes: Vec<Vec<u32>>,
    /// The wall clock of each client. The setup and the check have the true time.
    pub clocks: Vec<Clock>,
    /// When the program sends this request, it names its [place](Action::Place). That is too slow for all requests.
    pub locate: Option<Ticket>,
    /// If this is `false`, no visit crashes, even if the test asks for crashes.
    pub allows_crashes: bool,
}

pub trait Subject: Sync {
    fn definition(&self) -> &Definition;

    /// Creates the application for one run.
    fn start(&self, start: &Start) -> Box<dyn Program + '_>;

    /// Says why two runs can differ in this language, and what to do.
    fn advice_on_determinism(&self) -> &'static str;

    /// Returns further processes of the application. Each runs seeds of the search beside this one.
    fn workers(&self) -> Vec<&dyn Subject> {
        Vec::new()
    }

    /// A worker can quit at any time. Its last run then says nothing.
    fn has_quit(&self) -> bool {
        false
    }
}

pub trait Program {
    /// Lets the application run until all its visits wait.
    fn step(&mut self, now_ns: u64, event: Event) -> Vec<Action>;

    /// Tears the application down, and returns its mistake in doing so. No step follows.
    fn finish(&mut self) -> Option<Mistake>;
}

#[derive(Debug)]
pub enum Event {
    Begin(Task),
    Reply(Ticket, Reply),
}

#[derive(Clone, Debug, Serialize)]
pub struct Task {
    pub client: usize,
    pub name: String,
    pub id: u64,
    pub seed: u32,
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
    /// No reply comes for this request or sleep.
    Abandon(Ticket),
    Sleep(Ticket, u64),
    Note {
        client: usize,
        text: String,
    },
    /// A client has given a request up.
    Met {
        client: usize,
        met: Met,
    },
    /// The application has sent the request to locate from this file and line.
    Place(String),
    /// A task has failed beside the visits.
    Fail(Mistake),
    End {
        client: usize,
        ending: Ending,
    },
}

#[derive(Debug)]
#[cfg_attr(not(feature = "rust"), expect(dead_code, reason = "Python speaks only HTTP"))]
pub enum Request {
    Connect,
    Frame(Bytes),
    Http(Box<http::Request<Bytes>>),
    /// No server can parse this request of HTTP.
    Malformed(http::StatusCode),
}

#[derive(Debug)]
pub enum Reply {
    /// The sleep is over, or the connection is made.
    Done,
    #[cfg_attr(not(feature = "rust"), expect(dead_code, reason = "Python speaks only HTTP"))]
    Frames(Bytes),
    Http(Box<http::Response<Bytes>>),
    Refused,
    Broken,
    TimedOut,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ending {
    Done,
    /// The visit has not caught an error of the client.
    Error(String),
    /// The test has asked for crashes, and one has ended the visit between two requests.
    Crashed,
    Failed(Mistake),
}

/// A failed assertion, a panic or an exception.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Mistake {
    /// The file and the line. Two mistakes at the same place count as the same failure.
    pub place: String,
    pub message: String,
}

impl Task {
    pub fn label(&self) -> String {
        if self.id == 0 { self.name.clone() } else { format!("{} #{}", self.name, self.id) }
    }
}
