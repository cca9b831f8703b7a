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
use super::ports::{self, Arrival, Ports};
use super::protocol::{self, Greeting};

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
/// Enough to accept a connection, and to read a request from it.
const POLLS_PER_REQUEST: u32 = 4;
/// One check can miss a thread that another has just woken.
const IDLE_CHECKS: u32 = 2;
const BUSY_POLL: Duration = Duration::from_micros(100);
/// A program can have a thread that is never idle.
const BUSY_WAIT_MAX: Duration = Duration::from_millis(50);
/// The wait on a system that does not tell whether a process is idle.
const BLIND_WAIT: Duration = Duration::from_millis(5);
const QUICK_EXIT_WAIT: Duration = Duration::from_millis(20);

pub struct Session {
    control: OwnedWriteHalf,
    sender: mpsc::Sender<Arrival>,
    arrivals: mpsc::Receiver<Arrival>,
    ports: Vec<Ports>,
    is_stopped: fn() -> bool,
    /// How often each step of each visit has been reached.
    lookouts: BTreeMap<(String, u32), u32>,
    /// Whether any request of this process has failed, which its client may remember.
    pub has_seen_failure: bool,
    runtime: Runtime,
    /// Dropped last, so that the program first sees its connections close.
    child: Child,
}

impl Session {
    /// Starts the program, waits for it to connect, and reads its greeting.
    pub fn start(options: &Options) -> Result<(Self, Greeting), String> {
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
            is_stopped: options.is_stopped,
            lookouts: BTreeMap::new(),
            has_seen_failure: false,
            runtime,
            child,
        };

        let mut greeting = protocol::greeting(|| match session.receive(options.patience) {
            Some(Arrival::Line(line)) => Ok(line),
            Some(Arrival::Invalid(why)) => Err(why),
            Some(_) => Err(session.explain_exit()),
            None => Err(session.child.with_output(
                "The program has connected, but not sent its `version` and `visits` lines. End and \
                 flush each line.",
            )),
        })?;
        greeting.definition.allows_invalid_requests = options.allows_invalid_requests;
        greeting
            .definition
            .allows_no_requests
            .clone_from(&options.allows_no_requests);
        greeting.definition.may_crash = options.crashes > 0.0;
        Ok((session, greeting))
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

    /// Ends the program without waiting long for it, because another run is to follow.
    pub fn end_quickly(mut self) {
        self.child.exit_wait = QUICK_EXIT_WAIT;
    }

    /// Returns whether a visit with this name has rarely got to this number of requests.
    pub fn is_new_step(&mut self, (name, requests): (String, u32)) -> bool {
        let times = self
            .lookouts
            .entry((name, requests.min(LOOKOUT_STEPS_MAX)))
            .or_default();
        *times = times.saturating_add(1);
        *times <= LOOKOUTS_MAX
    }

    /// Returns anything that arrives after a visit has used its turn. Waiting costs real time, so it only
    /// waits the first few times that a step is reached.
    pub fn look_out(&mut self, step: Option<(String, u32)>) -> Option<Arrival> {
        if step.is_some_and(|step| self.is_new_step(step)) {
            self.receive(LOOKOUT)
        } else {
            self.arrivals.try_recv().ok()
        }
    }

    /// Returns the next arrival, or `None` once the program is idle.
    pub fn receive_while_busy(&mut self) -> Option<Arrival> {
        let began = Instant::now();
        let mut idle_checks = 0;
        loop {
            let arrival = self.poll();
            if arrival.is_some() || idle_checks == IDLE_CHECKS || began.elapsed() >= BUSY_WAIT_MAX {
                return arrival;
            }

            match self.child.is_busy() {
                Some(false) => idle_checks += 1,
                Some(true) => {
                    idle_checks = 0;
                    std::thread::sleep(BUSY_POLL);
                }
                None => return self.receive(BLIND_WAIT),
            }
        }
    }

    /// Serves the sockets without waiting. A timer would take a millisecond or two.
    fn poll(&mut self) -> Option<Arrival> {
        for _ in 0..POLLS_PER_REQUEST {
            self.runtime.block_on(tokio::task::yield_now());
        }
        self.arrivals.try_recv().ok()
    }

    pub fn receive(&mut self, within: Duration) -> Option<Arrival> {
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

    pub fn explain_silence(&mut self, who: &str, patience: Duration) -> String {
        if self.child.status().is_some() {
            return self.explain_exit();
        }
        self.child.with_output(&format!(
            "The program hangs: {who} has neither ended nor sent more than pings for {patience:?}. Flush \
             each line, report each exception, and use `sleep` instead of a real timer. If it is just \
             slow, raise --patience."
        ))
    }

    pub fn explain_exit(&mut self) -> String {
        let how = match self.child.await_exit() {
            Some(status) => format!("exited ({status})"),
            None => "closed its connection".into(),
        };
        self.child.with_output(&format!(
            "The program has {how} during the test. It must report each exception with `fail` or `error`, \
             and run until its connection closes."
        ))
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
        // A program without `TCP_NODELAY` holds back each line until the previous one is acknowledged.
        #[cfg(target_os = "linux")]
        {
            _ = stream.get_ref().as_ref().set_quickack(true);
        }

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
