use std::collections::VecDeque;
use std::time::Duration;

use bytes::BytesMut;
use cartwheel_core::message::{LinkMessage, Message};
use cartwheel_core::time::Instant;
use cartwheel_link::{DropCause, Event, Limits, Receiver, Sender};

const STEP: Duration = Duration::from_millis(1);
/// The socket blocks writes while this many bytes are buffered.
const SOCKET_BYTES: usize = cartwheel_link::UNSENT_BYTES_MAX as usize;

pub fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

pub struct Path {
    pub sender: Sender,
    receiver: Receiver,
    pub now: Instant,
    pub bytes_per_ms: usize,
    pub latency: Duration,
    /// The receiver reads only at multiples of this many milliseconds.
    pub reads_every: u64,
    bottleneck: BytesMut,
    forward: VecDeque<(Instant, BytesMut)>,
    backward: VecDeque<(Instant, BytesMut)>,
    pub bytes_sent: usize,
    pub arrived: Vec<Message>,
    pub own_reports: Vec<LinkMessage>,
    pub peer_reports: Vec<LinkMessage>,
    pub dropped: Vec<DropCause>,
}

impl Path {
    /// Returns a connected path of 20 Mbit/s, with a round trip of 40 ms.
    pub fn new(limits: Limits) -> Self {
        let mut sender = Sender::new(limits);
        sender.on_connected(Instant(0));
        Self {
            sender,
            receiver: Receiver::default(),
            now: Instant(0),
            bytes_per_ms: 2_500,
            latency: ms(20),
            reads_every: 1,
            bottleneck: BytesMut::new(),
            forward: VecDeque::new(),
            backward: VecDeque::new(),
            bytes_sent: 0,
            arrived: Vec::new(),
            own_reports: Vec::new(),
            peer_reports: Vec::new(),
            dropped: Vec::new(),
        }
    }

    /// Breaks the connection, and opens another one.
    pub fn reconnect(&mut self) {
        self.sender.on_failed(self.now, 0);
        self.sender.on_connected(self.now);
        self.receiver = Receiver::default();
        self.bottleneck.clear();
        self.forward.clear();
        self.backward.clear();
    }

    pub fn run(&mut self, time: Duration) {
        (0..time.as_millis()).for_each(|_| self.step());
    }

    /// Runs until `message` arrives, and returns how long that took.
    pub fn wait_for(&mut self, message: &Message) -> Duration {
        let began = self.now;
        self.arrived.retain(|other| other != message);
        while !self.arrived.contains(message) {
            assert!(self.now.since(began) < ms(100_000), "the message does not arrive");
            self.step();
        }
        self.now.since(began)
    }

    fn step(&mut self) {
        self.now = self.now + STEP;
        while let Some((_, mut bytes)) = self.backward.pop_front_if(|(at, _)| *at <= self.now) {
            self.sender.on_bytes(self.now, &mut bytes).unwrap();
        }
        while self.sender.can_transmit() && self.bottleneck.len() < SOCKET_BYTES + self.bytes_per_ms {
            self.sender.transmit(self.now, &mut self.bottleneck, drop);
        }
        let sent = self
            .bottleneck
            .split_to(self.bytes_per_ms.min(self.bottleneck.len()));
        self.bytes_sent += sent.len();
        if !sent.is_empty() {
            self.forward.push_back((self.now + self.latency, sent));
        }
        if (self.now.0 / 1_000_000).is_multiple_of(self.reads_every) {
            self.receive();
        }
        while let Some(event) = self.sender.poll_event() {
            match event {
                Event::Report(report) => self.own_reports.push(report),
                Event::Dropped { cause, .. } => self.dropped.push(cause),
            }
        }
    }

    fn receive(&mut self) {
        let mut messages = Vec::new();
        while let Some((_, bytes)) = self.forward.pop_front_if(|(at, _)| *at <= self.now) {
            self.receiver.buffer().extend_from_slice(&bytes);
            while let Some(received) = self.receiver.next_message().unwrap() {
                messages.push(received.message.unwrap());
            }
            messages.extend(self.receiver.report(self.now));
        }
        for message in messages {
            match message {
                Message::Link(report) => self.peer_reports.push(report),
                other => self.arrived.push(other),
            }
        }
        let mut bytes = BytesMut::new();
        self.receiver.acknowledge(&mut bytes);
        if !bytes.is_empty() {
            self.backward.push_back((self.now + self.latency, bytes));
        }
    }
}
