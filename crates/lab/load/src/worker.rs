//! A load generator thread: an event loop that sends due requests on several connections and records the
//! results.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use mio::{Events, Poll, Token};

use crate::alarm::Alarm;
use crate::codec::{Codec, Request, Response};
use crate::connection::{Connection, SentRequest, StreamState};
use crate::operation::{Operation, RequestGenerator};
use crate::schedule::Schedule;
use crate::tally::Tally;

const RECONNECT_DELAY: Duration = Duration::from_millis(100);
const CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// Extra time after a request's timeout for the node to report that timeout.
const GRACE_PERIOD: Duration = Duration::from_millis(500);
const EVENTS_MAX: usize = 1_024;
const BUFFER_BYTES: usize = 64 << 10;

pub(crate) struct WorkerContext<'a> {
    pub schedule: &'a Schedule,
    pub codec: &'a Codec,
    pub began: Instant,
    pub pipeline: usize,
    pub succeeded: AtomicU64,
    pub failed: AtomicU64,
}

impl WorkerContext<'_> {
    fn now(&self) -> Duration {
        self.began.elapsed()
    }
}

#[derive(Default)]
struct Client {
    /// Unique across all threads.
    id: usize,
    /// The zero-based number of the next request to plan. In an open loop, it determines the due time.
    next_request: u64,
    /// The index of the client's node. Advances to the next node if this one is unreachable.
    node: usize,
    connection: Option<Connection>,
    reconnect_at: Duration,
}

impl Client {
    fn waiting_since(&self) -> Option<Duration> {
        self.connection.as_ref()?.waiting_since()
    }
}

pub(crate) struct Worker<'a> {
    context: &'a WorkerContext<'a>,
    generator: RequestGenerator<'a>,
    poll: Poll,
    alarm: Alarm,
    nodes: &'a [SocketAddr],
    clients: Vec<Client>,
    /// The due time and client of each planned request. A client has at most one entry per free pipeline
    /// slot.
    planned: BinaryHeap<Reverse<(Duration, usize)>>,
    tally: Tally,
    buffer: Box<[u8]>,
}

impl<'a> Worker<'a> {
    /// Distributes the clients evenly over the nodes.
    pub fn new(
        context: &'a WorkerContext<'a>,
        generator: RequestGenerator<'a>,
        nodes: &'a [SocketAddr],
        clients: impl Iterator<Item = usize>,
        tally: Tally,
    ) -> io::Result<Self> {
        let client = |id| Client {
            id,
            node: id % nodes.len(),
            ..Client::default()
        };
        let clients: Vec<_> = clients.map(client).collect();

        let poll = Poll::new()?;
        let alarm = Alarm::new(poll.registry(), Token(clients.len()))?;
        let planned = BinaryHeap::new();
        let buffer = vec![0; BUFFER_BYTES].into();
        Ok(Self {
            context,
            generator,
            poll,
            alarm,
            nodes,
            clients,
            planned,
            tally,
            buffer,
        })
    }

    /// Runs until all due requests are sent, and each of them is answered or has timed out.
    pub fn run(mut self) -> io::Result<Tally> {
        let mut events = Events::with_capacity(EVENTS_MAX);
        let mut next_check = Duration::ZERO;
        loop {
            let now = self.context.now();
            if now >= next_check {
                self.check_connections(now);
                next_check = now + CHECK_INTERVAL;
            }

            self.send_due();
            if self.try_finish() {
                return Ok(self.tally);
            }

            let wake_up = self
                .planned
                .peek()
                .map_or(next_check, |Reverse((due, _))| next_check.min(*due));
            let wait = self.alarm.set(wake_up.saturating_sub(self.context.now()))?;
            match self.poll.poll(&mut events, wait) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                polled => polled?,
            }

            for event in &events {
                // The token after those of the clients is the alarm's.
                let Token(client) = event.token();
                if client < self.clients.len() {
                    self.on_socket_event(client);
                }
            }
        }
    }

    /// Returns whether the run is over. Past its last deadline, fails the requests that are still unanswered.
    fn try_finish(&mut self) -> bool {
        let now = self.context.now();
        let WorkerContext { schedule, codec, .. } = self.context;
        if now >= schedule.end + codec.timeout + GRACE_PERIOD {
            for client in 0..self.clients.len() {
                self.fail_connection(client, "no answer before the end");
            }
            return true;
        }

        schedule.is_over(now) && self.clients.iter().all(|client| client.waiting_since().is_none())
    }

    /// Connects the clients that have no connection, and closes connections whose responses are overdue.
    fn check_connections(&mut self, now: Duration) {
        let timeout = self.context.codec.timeout + GRACE_PERIOD;
        for index in 0..self.clients.len() {
            let client = &mut self.clients[index];
            match &client.connection {
                None if now >= client.reconnect_at && !self.context.schedule.is_over(now) => {
                    let node = self.nodes[client.node];
                    match Connection::connect(node, self.context.codec, self.poll.registry(), Token(index)) {
                        Ok(connection) => client.connection = Some(connection),
                        Err(error) => self.cannot_connect(index, &error),
                    }
                }
                Some(_) if client.waiting_since().is_some_and(|since| now > since + timeout) => {
                    self.fail_connection(index, "no answer in time");
                }
                _ => {}
            }
        }
    }

    /// Sends all due requests, batching consecutive ones on the same connection.
    fn send_due(&mut self) {
        let mut last = None;
        loop {
            let now = self.context.now();
            let Some((client, due)) = self.take_due(now) else {
                break;
            };
            if let Some(previous) = last
                && previous != client
            {
                self.flush(previous);
            }
            last = Some(client);

            let (operation, request) = self.generator.begin_operation(due);
            self.send(client, operation, request, now);
        }
        if let Some(client) = last {
            self.flush(client);
        }
    }

    /// Returns a client that must send a request now, and the time from which its latency is measured.
    fn take_due(&mut self, now: Duration) -> Option<(usize, Duration)> {
        let Reverse((due, client)) = *self.planned.peek().filter(|Reverse((due, _))| *due <= now)?;
        self.planned.pop();
        Some((client, self.context.schedule.take(due, now)?))
    }

    /// Plans the next request of a client that has a free pipeline slot.
    fn plan_request(&mut self, client: usize, now: Duration) {
        let Client { id, next_request, .. } = &mut self.clients[client];
        if let Some(due) = self.context.schedule.due(*id as u64, *next_request, now) {
            *next_request += 1;
            self.planned.push(Reverse((due, client)));
        }
    }

    fn send(&mut self, client: usize, operation: Operation, request: Request, at: Duration) {
        if let Some(connection) = &mut self.clients[client].connection {
            connection.push_request(SentRequest {
                operation,
                request,
                at,
            });
        }
    }

    fn flush(&mut self, client: usize) {
        if let Some(connection) = &mut self.clients[client].connection
            && let Err(error) = connection.flush()
        {
            self.fail_connection(client, &format!("connection lost: {error}"));
        }
    }

    fn on_socket_event(&mut self, client: usize) {
        let Some(connection) = &mut self.clients[client].connection else {
            return;
        };
        let is_new = match connection.finish_connect() {
            Ok(is_new) => is_new,
            Err(error) if connection.waiting_since().is_none() => {
                self.cannot_connect(client, &error);
                return;
            }
            Err(error) => {
                self.fail_connection(client, &format!("connection lost: {error}"));
                return;
            }
        };

        let received = connection.receive(&mut self.buffer);
        let now = self.context.now();
        if is_new {
            for _ in 0..self.context.pipeline {
                self.plan_request(client, now);
            }
        }

        // Responses that arrived before the connection broke still count.
        self.handle_responses(client, now);
        if self.clients[client].connection.is_none() {
            return;
        }

        match received {
            Ok(StreamState::Open) => self.flush(client),
            Ok(StreamState::ClosedByNode) => {
                self.fail_connection(client, "connection lost: closed by the node");
            }
            // The connection is still being established.
            Err(error) if error.kind() == io::ErrorKind::NotConnected => {}
            Err(error) => self.fail_connection(client, &format!("connection lost: {error}")),
        }
    }

    fn handle_responses(&mut self, client: usize, now: Duration) {
        while let Some(connection) = &mut self.clients[client].connection {
            match connection.next_response() {
                Ok(Some((sent, response))) => self.on_response(client, sent, &response, now),
                Ok(None) => return,
                Err(error) => {
                    self.fail_connection(client, &error);
                    return;
                }
            }
        }
    }

    fn on_response(&mut self, client: usize, sent: SentRequest, response: &Response, now: Duration) {
        let SentRequest {
            operation, request, ..
        } = sent;
        if let Some(request) = self.generator.next_request(&operation, &request, response) {
            self.send(client, operation, request, now);
            return;
        }

        self.plan_request(client, now);
        match response {
            Response::Refused(why) => {
                self.record_failure(why, now);
                return;
            }
            Response::Missing if !self.generator.is_loading() => self.tally.missing += 1,
            Response::Done {
                has_siblings: true, ..
            } => self.tally.siblings += 1,
            _ => {}
        }

        self.context.succeeded.fetch_add(1, Ordering::Relaxed);
        if self.context.schedule.is_measured(operation.due) {
            self.tally
                .succeed(operation.kind, self.measured_time(now), now - operation.due);
        }
    }

    fn record_failure(&mut self, why: &str, now: Duration) {
        self.context.failed.fetch_add(1, Ordering::Relaxed);
        // Failures during the warm-up count too, so that the report hides nothing.
        self.tally.fail(self.measured_time(now), why);
    }

    fn measured_time(&self, now: Duration) -> Duration {
        now.saturating_sub(self.context.schedule.warmup)
    }

    fn cannot_connect(&mut self, client: usize, error: &io::Error) {
        self.tally.count_error(&format!("no connection: {error}"), 1);
        self.clients[client].node = (self.clients[client].node + 1) % self.nodes.len();
        self.close(client);
    }

    /// Closes the connection, and counts its unanswered requests as failed.
    fn fail_connection(&mut self, client: usize, why: &str) {
        let now = self.context.now();
        for SentRequest { operation, .. } in self.close(client) {
            self.generator.finish(&operation);
            self.record_failure(why, now);
        }
    }

    /// Closes the client's connection, and returns its unanswered requests.
    fn close(&mut self, client: usize) -> VecDeque<SentRequest> {
        // Take back the requests that were planned but not sent. They are planned again with the same numbers
        // after reconnecting, so in an open loop their latency includes the time without a connection.
        let before = self.planned.len();
        self.planned.retain(|Reverse((_, owner))| *owner != client);
        self.clients[client].next_request -= (before - self.planned.len()) as u64;

        self.clients[client].reconnect_at = self.context.now() + RECONNECT_DELAY;
        match self.clients[client].connection.take() {
            Some(connection) => connection.close(self.poll.registry()),
            None => VecDeque::new(),
        }
    }
}
