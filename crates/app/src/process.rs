//! Simulates an application that runs in another process, exchanging JSON lines in lockstep. The Python
//! package implements the other side, and so needs no extension module.
//!
//! The application sends a `Greeting`. It then receives one line at a time and answers each with a list of
//! `Step`s, until a line carries the result of the campaign. Bytes are encoded as Latin-1 text.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use cartwheel_sim::application::{EPOCH_NS, Ticket};
use http::StatusCode;
use parking_lot::{Mutex, MutexGuard};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use crate::campaign::{Failure, Settings, Summary, fuzz};
use crate::met::Met;
use crate::program::{
    Action, Definition, Ending, Event, Mistake, Program, Reply, Request, Start, Subject, Task,
};

/// Headers that the client ignores, omitted to save it parsing time.
const UNREAD: [&str; 4] = ["etag", "last-modified", "link", "vary"];

/// The application's first line.
#[derive(Deserialize)]
struct Greeting {
    definition: Definition,
    settings: Settings,
    /// Two inherited file descriptors per worker process: one to read from it and one to write to it. Workers
    /// send no greeting.
    #[serde(default)]
    workers: Vec<[u32; 2]>,
    /// The descriptors of a process that forks for each run, and so has no state from any.
    #[serde(default)]
    fresh: Option<[u32; 2]>,
    /// Whether the application supports `Line::Finish`.
    #[serde(default)]
    finishes: bool,
}

/// A message to the application.
#[derive(Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
enum Line<'a> {
    Start {
        /// The true wall-clock time at which `now_ns` is 0.
        epoch_ns: u64,
        #[serde(flatten)]
        start: &'a Start,
    },
    Begin {
        now_ns: u64,
        #[serde(flatten)]
        task: Task,
    },
    Response {
        now_ns: u64,
        ticket: Ticket,
        status: u16,
        headers: BTreeMap<&'a str, String>,
        body: String,
    },
    /// The outcome is `done`, `refused`, `broken` or `timed_out`.
    Other {
        now_ns: u64,
        ticket: Ticket,
        outcome: &'static str,
    },
    Kill {
        now_ns: u64,
        client: usize,
    },
    /// Ends each run. Also used to check that a worker is available.
    Finish,
    Passed {
        text: String,
        #[serde(flatten)]
        summary: Box<Summary>,
    },
    Failed(Box<Failure>),
}

/// An [`Action`], as the application encodes it.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Step {
    Send {
        ticket: Ticket,
        client: usize,
        node: u32,
        method: String,
        path: String,
        headers: Vec<(String, String)>,
        body: String,
        timeout_ns: u64,
        #[serde(default)]
        places: Vec<String>,
    },
    Sleep(Ticket, u64),
    Abandon(Ticket),
    Note(usize, String),
    Met(usize, Met),
    Fail(IgnoredAny, Mistake),
    End(usize, Ending),
}

struct Process {
    definition: Definition,
    pipes: Mutex<Pipes>,
    workers: Vec<Self>,
    fresh: Option<Box<Self>>,
    finishes: bool,
    /// `None` for a worker, because the campaign can continue without it.
    on_error: Option<fn(&str) -> !>,
    has_quit: AtomicBool,
}

struct Pipes {
    input: BufReader<Box<dyn Read + Send>>,
    output: Box<dyn Write + Send>,
    buffer: Vec<u8>,
}

/// Runs a campaign over standard input and output. A run cannot continue without its application, so
/// `on_error` must exit this process.
pub fn serve(on_error: fn(&str) -> !) {
    let mut pipes = Pipes::new(io::stdin(), io::stdout());
    let Greeting {
        definition,
        settings,
        workers,
        fresh,
        finishes,
    } = pipes.receive().unwrap_or_else(|why| on_error(&why));

    let worker = |pipes| Process {
        definition: definition.clone(),
        pipes: Mutex::new(pipes),
        workers: Vec::new(),
        fresh: None,
        finishes,
        on_error: None,
        has_quit: AtomicBool::new(false),
    };
    // A worker whose pipes cannot be opened is left out. The other processes run its share of the seeds.
    let workers = workers
        .into_iter()
        .flat_map(Pipes::inherited)
        .map(worker)
        .collect();
    let fresh = fresh.and_then(|descriptors| Pipes::inherited(descriptors).ok());
    let process = Process {
        workers,
        fresh: fresh.map(worker).map(Box::new),
        on_error: Some(on_error),
        ..worker(pipes)
    };

    let settings = Settings {
        threads: 1,
        ..settings
    };
    let result = match fuzz(&process, &settings) {
        Ok(summary) => Line::Passed {
            text: summary.to_string(),
            summary: Box::new(summary),
        },
        Err(failure) => Line::Failed(failure),
    };
    if let Err(why) = process.pipes().send(&result) {
        on_error(&why);
    }
}

impl Pipes {
    fn new(input: impl Read + Send + 'static, output: impl Write + Send + 'static) -> Self {
        Self {
            input: BufReader::new(Box::new(input)),
            output: Box::new(output),
            buffer: Vec::new(),
        }
    }

    fn inherited(descriptors: [u32; 2]) -> io::Result<Self> {
        let [input, output] = descriptors.map(|descriptor| format!("/dev/fd/{descriptor}"));
        Ok(Self::new(
            File::open(input)?,
            File::options().write(true).open(output)?,
        ))
    }

    fn send(&mut self, line: &Line<'_>) -> Result<(), String> {
        self.buffer.clear();
        serde_json::to_writer(&mut self.buffer, line).map_err(|error| error.to_string())?;
        self.buffer.push(b'\n');

        self.output
            .write_all(&self.buffer)
            .map_err(|error| error.to_string())?;
        self.output.flush().map_err(|error| error.to_string())
    }

    fn receive<T: serde::de::DeserializeOwned>(&mut self) -> Result<T, String> {
        self.buffer.clear();
        match self.input.read_until(b'\n', &mut self.buffer) {
            Ok(0) | Err(_) => Err("the application has exited".into()),
            Ok(_) => serde_json::from_slice(&self.buffer)
                .map_err(|error| format!("the application sent an invalid line: {error}")),
        }
    }
}

impl Process {
    fn pipes(&self) -> MutexGuard<'_, Pipes> {
        self.pipes.lock()
    }

    /// Sends `line`, and returns what the application does in response.
    fn exchange(&self, line: &Line<'_>) -> Vec<Action> {
        let mut pipes = self.pipes();
        let steps = if self.has_quit() {
            Err("it has quit".into())
        } else {
            pipes.send(line).and_then(|()| pipes.receive::<Vec<Step>>())
        };

        match steps {
            Ok(steps) => steps.into_iter().flat_map(actions).collect(),
            Err(message) => {
                if let Some(on_error) = self.on_error {
                    on_error(&message);
                }
                self.has_quit.store(true, Ordering::Relaxed);
                vec![Action::Fail(Mistake::new("a worker", message))]
            }
        }
    }
}

impl Subject for Process {
    fn definition(&self) -> &Definition {
        &self.definition
    }

    fn start(&self, start: &Start) -> Box<dyn Program + '_> {
        self.exchange(&Line::Start {
            epoch_ns: EPOCH_NS,
            start,
        });
        Box::new(self)
    }

    fn advice_on_determinism(&self) -> &'static str {
        "Python's own clocks and random numbers are simulated, so the likely cause is a native library \
         with its own. Pass it a seed, an ID or the time from Python, such as `random.getrandbits(32)`. \
         The application may also keep state that each run changes, such as a counter in a module, or \
         depend on the addresses of objects."
    }

    fn advice_on_errors(&self) -> &'static str {
        "raise it `from` the client's error, or catch it in the visit"
    }

    fn fails_in_new_process(
        &self,
        _: &Path,
        fails: &dyn Fn(&dyn Subject) -> bool,
    ) -> Result<bool, &'static str> {
        let fresh = self.fresh.as_deref().ok_or("the test could not fork one")?;
        let has_failed = fails(fresh);
        if fresh.has_quit() {
            return Err("a fork of the test could not finish the run");
        }
        Ok(has_failed)
    }

    fn workers(&self) -> Vec<&dyn Subject> {
        // An exchange reveals whether a worker has quit.
        for mut worker in &self.workers {
            worker.finish();
        }
        self.workers
            .iter()
            .filter(|worker| !worker.has_quit())
            .map(|worker| worker as _)
            .collect()
    }

    fn has_quit(&self) -> bool {
        self.has_quit.load(Ordering::Relaxed)
    }
}

impl Program for &Process {
    fn step(&mut self, now_ns: u64, event: Event) -> Vec<Action> {
        let (ticket, outcome) = match event {
            Event::Begin(task) => return self.exchange(&Line::Begin { now_ns, task }),
            Event::Kill(client) => return self.exchange(&Line::Kill { now_ns, client }),
            Event::Reply(ticket, Reply::Http(response)) => {
                let read = response
                    .headers()
                    .iter()
                    .filter(|(name, _)| !UNREAD.contains(&name.as_str()));
                let headers = read
                    .map(|(name, value)| (name.as_str(), from_latin1(value.as_bytes())))
                    .collect();
                let status = response.status().as_u16();
                let body = from_latin1(response.body());
                return self.exchange(&Line::Response {
                    now_ns,
                    ticket,
                    status,
                    headers,
                    body,
                });
            }
            Event::Reply(ticket, Reply::Done) => (ticket, "done"),
            Event::Reply(ticket, Reply::Refused) => (ticket, "refused"),
            Event::Reply(ticket, Reply::TimedOut) => (ticket, "timed_out"),
            Event::Reply(ticket, Reply::Broken | Reply::Frames(_)) => (ticket, "broken"),
        };
        self.exchange(&Line::Other {
            now_ns,
            ticket,
            outcome,
        })
    }

    fn finish(&mut self) -> Option<Mistake> {
        if !self.finishes {
            return None;
        }
        for action in self.exchange(&Line::Finish) {
            if let Action::Fail(mistake) = action {
                return Some(mistake);
            }
        }
        None
    }
}

/// Converts `step`. A request's source locations become an action of their own, before the request.
fn actions(mut step: Step) -> impl Iterator<Item = Action> {
    let places = match &mut step {
        Step::Send { ticket, places, .. } if !places.is_empty() => {
            Some(Action::Places(*ticket, std::mem::take(places)))
        }
        _ => None,
    };
    places.into_iter().chain([action(step)])
}

fn action(step: Step) -> Action {
    match step {
        Step::Send {
            ticket,
            client,
            node,
            method,
            path,
            headers,
            body,
            timeout_ns,
            ..
        } => {
            let is_too_long = path.len() >= usize::from(u16::MAX);
            let mut head = http::Request::builder().method(&*method).uri(path);
            for (name, value) in &headers {
                head = head.header(name, &*to_latin1(value));
            }

            let request = match head.body(to_latin1(&body)) {
                Ok(request) => Request::Http(Box::new(request)),
                Err(_) if is_too_long => Request::Malformed(StatusCode::URI_TOO_LONG),
                Err(_) => Request::Malformed(StatusCode::BAD_REQUEST),
            };
            Action::Send {
                ticket,
                client,
                node,
                request,
                timeout_ns: Some(timeout_ns),
            }
        }
        Step::Sleep(ticket, ns) => Action::Sleep(ticket, ns),
        Step::Note(client, text) => Action::Note { client, text },
        Step::Met(client, met) => Action::Met { client, met },
        Step::Abandon(ticket) => Action::Abandon(ticket),
        Step::Fail(_, mistake) => Action::Fail(mistake),
        Step::End(client, ending) => Action::End { client, ending },
    }
}

fn from_latin1(bytes: &[u8]) -> String {
    match std::str::from_utf8(bytes) {
        Ok(text) if text.is_ascii() => text.to_owned(),
        _ => bytes.iter().map(|byte| char::from(*byte)).collect(),
    }
}

fn to_latin1(text: &str) -> Bytes {
    text.chars().map(|letter| letter as u8).collect()
}
