//! The connections to one copy of the program, which last for many runs.

use std::collections::BTreeMap;
use std::io;
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::Options;
use super::child::{Child, PORT_VARIABLE};
use super::ports::{self, Arrival, Call, Ports};
use super::protocol::{self, Line};
use crate::program::{Definition, Task};
use crate::story::one_line;

/// A program may compile itself when it starts, so it gets this multiple of the usual time.
const START_FACTOR: u32 = 6;
const LINE_BYTES_MAX: u64 = 1 << 20;
const STOP_POLL: Duration = Duration::from_secs(1);
const ACCEPT_POLL: Duration = Duration::from_millis(50);
const ARRIVALS_MAX: usize = 64;
/// How long to look out for a parallel request, the first few times that a visit gets to each of its steps.
const LOOKOUT: Duration = Duration::from_millis(25);
const LOOKOUTS_MAX: u32 = 3;
const LOOKOUT_STEPS_MAX: u32 = 8;

const OUT_OF_TURN: &str = "The program sent a request out of turn, probably in parallel with another. A \
    visit must send one request at a time, to the ports in its own `visit` line, and wait for each \
    response before it goes on or ends. Background tasks cannot send requests.";

pub struct Session {
    control: OwnedWriteHalf,
    sender: mpsc::Sender<Arrival>,
    arrivals: mpsc::Receiver<Arrival>,
    ports: Vec<Ports>,
    patience: Duration,
    is_stopped: fn() -> bool,
    /// How often each step of each visit has been reached.
    lookouts: BTreeMap<(String, u32), u32>,
    /// Whether a visit other than the setup and the check has ever sent a request.
    pub has_contact: bool,
    runtime: Runtime,
    /// Dropped last, so that the program first sees its connections close.
    child: Child,
}

/// What a visit does when it has its turn.
pub enum Turn {
    Says(Line),
    Sends(Call),
}

impl Session {
    /// Starts the program, waits for it to connect, and reads its greeting.
    pub fn start(options: &Options) -> Result<(Self, Definition), String> {
        let cannot_start =
            |error: io::Error| format!("cannot start {}: {error}", options.command[0].display());
        let runtime = Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(cannot_start)?;

        let listener = runtime
            .block_on(TcpListener::bind((Ipv4Addr::LOCALHOST, 0)))
            .map_err(cannot_start)?;
        let port = listener.local_addr().map_err(cannot_start)?.port();
        let mut child = Child::spawn(options, port).map_err(cannot_start)?;
        let stream = runtime.block_on(accept(&listener, &mut child, options))?;
        stream.set_nodelay(true).map_err(cannot_start)?;

        let (lines, control) = stream.into_split();
        let (sender, arrivals) = mpsc::channel(ARRIVALS_MAX);
        runtime.spawn(read_lines(lines, sender.clone()));
        let mut session = Self {
            control,
            sender,
            arrivals,
            ports: Vec::new(),
            patience: options.patience,
            is_stopped: options.is_stopped,
            lookouts: BTreeMap::new(),
            has_contact: false,
            runtime,
            child,
        };

        let mut definition = protocol::greeting(|| match session.receive(options.patience) {
            Some(Arrival::Line(line)) => Ok(line),
            Some(other) => Err(session.complaint(other)),
            None => Err(session.child.with_output(
                "The program has connected, but not sent its `version` and `visits` lines. End and \
                 flush each line.",
            )),
        })?;
        definition.allows_invalid_requests = options.allows_invalid_requests;
        Ok((session, definition))
    }

    /// Sends a line. If that fails, the next turn reports the end of the connection.
    pub fn send(&mut self, line: &str) {
        _ = self
            .runtime
            .block_on(self.control.write_all(format!("{line}\n").as_bytes()));
    }

    pub fn ports_of(&mut self, client: usize) -> Result<Ports, String> {
        while self.ports.len() <= client {
            let opened = self
                .runtime
                .block_on(ports::open(self.ports.len(), self.sender.clone()));
            self.ports
                .push(opened.map_err(|error| format!("Cannot open a port: {error}."))?);
        }
        Ok(self.ports[client])
    }

    /// Waits for the turn of `task`, which has sent `requests`, while `others` more visits are in progress.
    pub fn turn(&mut self, task: &Task, requests: u32, others: usize) -> Result<Turn, String> {
        let turn = match self.receive(self.patience) {
            Some(Arrival::Request(call)) if call.client == task.client => Turn::Sends(call),
            Some(Arrival::Line(text)) => match protocol::parse(&one_line(text.replace('\t', " ").trim()))? {
                (id, _) if id != task.id => return Err(self.complaint(Arrival::Line(text))),
                (_, note @ Line::Note(_)) => return Ok(Turn::Says(note)),
                (_, line) => Turn::Says(line),
            },
            Some(other) => return Err(self.complaint(other)),
            None if self.child.status().is_some() => return Err(self.complaint(Arrival::Closed)),
            None if (self.is_stopped)() => {
                return Err(format!(
                    "The test was stopped while it waited for {}.",
                    task.label()
                ));
            }
            None => return Err(self.hang(task, others)),
        };

        match self.look_out(task, requests) {
            Some(extra) => Err(self.complaint(extra)),
            None => Ok(turn),
        }
    }

    /// Returns anything that arrives after a visit has used its turn. Waiting costs real time, so it only
    /// waits the first few times that a step is reached.
    fn look_out(&mut self, task: &Task, requests: u32) -> Option<Arrival> {
        let times = self
            .lookouts
            .entry((task.name.clone(), requests.min(LOOKOUT_STEPS_MAX)))
            .or_default();
        *times = times.saturating_add(1);

        if *times <= LOOKOUTS_MAX {
            self.receive(LOOKOUT)
        } else {
            self.arrivals.try_recv().ok()
        }
    }

    fn receive(&mut self, within: Duration) -> Option<Arrival> {
        let began = Instant::now();
        loop {
            let next = async { timeout(within.min(STOP_POLL), self.arrivals.recv()).await };
            match self.runtime.block_on(next) {
                Ok(arrival) => return arrival,
                Err(_) if began.elapsed() >= within || (self.is_stopped)() => return None,
                Err(_) => {}
            }
        }
    }

    fn hang(&self, task: &Task, others: usize) -> String {
        let advice = if others > 0 {
            "Other visits are waiting for their responses, so each visit needs its own thread or task, and \
             must not wait for a lock or a connection that another holds."
        } else {
            "Flush each line, and use `sleep` instead of a real timer."
        };
        self.child.with_output(&format!(
            "The program hangs: {} has neither ended nor sent more than pings for {:?}. {advice} If it \
             is just slow, raise --patience.",
            task.label(),
            self.patience
        ))
    }

    /// Explains an arrival that the protocol does not allow now.
    fn complaint(&mut self, arrival: Arrival) -> String {
        match arrival {
            Arrival::Request(_) => OUT_OF_TURN.into(),
            Arrival::Invalid(why) => format!("The program cannot be simulated. {why}"),
            Arrival::Line(line) => match protocol::parse(&line) {
                Ok((id, _)) => format!(
                    "The program sent {:?} out of turn: visit {id} is not running, or has not got its \
                     response yet. Wait for each request, without a short real timeout.",
                    line.trim()
                ),
                Err(error) => error,
            },
            Arrival::Closed => {
                let how = match self.child.await_exit() {
                    Some(status) => format!("exited ({status})"),
                    None => "closed its connection".into(),
                };
                self.child.with_output(&format!(
                    "The program has {how} during the test. It must report each exception with `fail` or \
                     `error`, and run until its connection closes."
                ))
            }
        }
    }
}

async fn accept(listener: &TcpListener, child: &mut Child, options: &Options) -> Result<TcpStream, String> {
    let limit = options.patience.saturating_mul(START_FACTOR);
    let began = Instant::now();
    let how = loop {
        // Check before accepting, so as not to miss a program that connects and then exits at once.
        let status = child.status();
        if let Ok(Ok((stream, _))) = timeout(ACCEPT_POLL, listener.accept()).await {
            return Ok(stream);
        }
        match status {
            Some(status) => break format!("exited ({status})"),
            None if (options.is_stopped)() => break "been stopped".into(),
            None if began.elapsed() > limit => break format!("run for {limit:?}"),
            None => {}
        }
    };

    Err(child.with_output(&format!(
        "the program has {how} without connecting to 127.0.0.1:${PORT_VARIABLE}; see \
         docs/use/testing-any-language.md"
    )))
}

async fn read_lines(stream: OwnedReadHalf, arrivals: mpsc::Sender<Arrival>) {
    let mut stream = BufReader::new(stream);
    let last = loop {
        let mut line = Vec::new();
        let mut limited = (&mut stream).take(LINE_BYTES_MAX);
        match limited.read_until(b'\n', &mut line).await {
            Ok(0) | Err(_) => break Arrival::Closed,
            Ok(count) if count as u64 == LINE_BYTES_MAX => {
                break Arrival::Invalid("It sent a line of 1 MiB or more.".into());
            }
            Ok(_) if line.trim_ascii().is_empty() => {}
            Ok(_) => {
                let line = String::from_utf8_lossy(&line).into();
                _ = arrivals.send(Arrival::Line(line)).await;
            }
        }
    };
    _ = arrivals.send(last).await;
}
