//! The production [links](cartwheel_link), run over simulated TCP connections if the scenario enables them.
//!
//! A link carries one node's messages to one peer. Its connection has two pipes: `forward` for the messages,
//! and `backward` for their acknowledgements. One event, [`Event::Link`], runs whatever is due at either end.
//! While it runs, the link is taken out of [`Nodes`](crate::world::nodes::Nodes), so that its steps can
//! borrow the whole simulator.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::num::NonZeroU32;

use bytes::BytesMut;
use cartwheel_core::message::Message;
use cartwheel_core::time::Instant;
use cartwheel_link::{
    CONNECT_TIMEOUT, DropCause, Event as LinkEvent, HANDSHAKE_TIMEOUT, LinkError, MessageId, Priority, Sender,
};
use cartwheel_wire::DecodeError;

use crate::oracles::codecs::{self, Origin};
use crate::report::Traffic;
use crate::run::Simulator;
use crate::scenario::counter::Counter;
use crate::util::index::NodeIndex;
use crate::world::event_queue::Event;
use crate::world::network::Segment;
use crate::world::network::links::{Connection, Ends, Link, LinkOracle, Tracked};

/// A socket blocks writes while this many bytes are unread by the peer.
const SOCKET_BYTES_MAX: u64 = 4 << 20;
/// The initial capacity of a write, which saves most from growing.
const WRITE_BYTES_USUAL: usize = 256;

/// A reason why the bytes on a connection cannot be turned into messages.
#[derive(Debug, thiserror::Error)]
enum ReceiveError {
    #[error(transparent)]
    Link(#[from] LinkError),
    #[error(transparent)]
    Decode(#[from] DecodeError),
}

impl Simulator<'_> {
    /// Queues a message that the core of `ends.0` has sent.
    pub(crate) fn send_on_link(&mut self, ends: Ends, traffic: Traffic, message: Message) {
        let now_ns = self.queue.now();
        let Some(status) = self.nodes[ends.0].status() else {
            return;
        };
        let priority = Priority::of(&message, |op| status.purpose_of(op));

        let mut recorded = None;
        self.record(|recorder, snapshot| {
            recorded = recorder.record_queued(snapshot, ends, traffic, &message);
        });
        if !self.network.admit_to_link(ends, &message) {
            self.record(|recorder, _| recorder.record_end_of_link(recorded, ends, None));
            return;
        }

        self.with_link(ends, |_, link| {
            let turn = link.oracle.on_queued(now_ns, &message, priority);
            let id = link.sender.push(message.clone(), priority);
            link.queued.insert(
                id,
                Box::new(Tracked {
                    message,
                    traffic,
                    sent_ns: now_ns,
                    turn,
                    recorded,
                }),
            );
        });
    }

    /// Tells a link that `ends.1` is reachable again, which cancels its backoff.
    pub(crate) fn notify_link_of_return(&mut self, ends: Ends) {
        self.with_link(ends, |_, link| link.sender.on_peer_returned());
    }

    /// Runs everything that is due on a link.
    pub fn on_link_event(&mut self, ends: Ends) {
        let now_ns = self.queue.now();
        let Some(mut link) = self.take_link(ends) else {
            return;
        };

        if link.wake_ns.is_some_and(|at_ns| at_ns <= now_ns) {
            link.wake_ns = None;
        }
        self.receive(&mut link);
        if self.nodes[ends.0].up_since(now_ns).is_some() {
            self.take_acknowledgements(&mut link);
            self.connect(&mut link);
            self.transmit(&mut link);
        }
        self.put_link(link, None);
    }

    /// Reports the messages that are already late, because the checkers must know about them when a request
    /// fails.
    pub fn note_late_messages(&mut self) {
        for link in self.nodes.links.iter().flat_map(|links| links.iter()) {
            if let Some(sent_ns) = link.tracked().map(|tracked| tracked.sent_ns).min() {
                let faults_ns = self.oracle.evidence.excuses.queues.strained_until_ns();
                self.network
                    .note_time_on_link(link.ends, sent_ns..self.queue.now(), faults_ns);
            }
            if let Some(period) = link.time_without_connection(self.queue.now()) {
                self.network.outages.on_disruption(link.ends, period);
            }
        }
    }

    /// Runs `act` on a link, and schedules its next event for now. A sender that is down has no link.
    fn with_link(&mut self, ends: Ends, act: impl FnOnce(&mut Self, &mut Link)) {
        let Some(mut link) = self.take_link(ends) else {
            return;
        };
        act(self, &mut link);
        self.put_link(link, Some(self.queue.now()));
    }

    /// Takes the link of the running process, dropping any link of an earlier process.
    fn take_link(&mut self, ends: Ends) -> Option<Box<Link>> {
        let process = &self.nodes[ends.0];
        let start = process.node.is_some().then_some(process.starts);
        let links = self.nodes.links.as_mut()?;
        let limits = links.limits;
        let bandwidth_kib = self.scenario.network.bandwidth_kib;

        match links.take(ends) {
            Some(link) if Some(link.start) == start => return Some(link),
            Some(link) => {
                for tracked in link.tracked() {
                    self.lose(ends, tracked);
                }
            }
            None => {}
        }

        // The oracle judges no delay on a link without a bandwidth.
        let timed_kib = if self.scenario.standstill {
            0
        } else {
            bandwidth_kib
        };
        Some(Box::new(Link {
            ends,
            start: start?,
            sender: Sender::new(limits),
            queued: BTreeMap::new(),
            attempt: None,
            failed_ns: None,
            connection: None,
            wake_ns: None,
            oracle: LinkOracle::new(ends, limits, timed_kib),
        }))
    }

    /// Puts a link back: handles the sender's events, and schedules the link's next event no later than
    /// `wake_ns`.
    fn put_link(&mut self, mut link: Box<Link>, wake_ns: Option<u64>) {
        let (from, to) = link.ends;
        let now_ns = self.queue.now();
        while let Some(event) = link.sender.poll_event() {
            match event {
                LinkEvent::Report(report) => self.deliver_report((to, from), Message::Link(report)),
                LinkEvent::Dropped { id, cause, .. } => self.on_dropped(&mut link, id, cause),
            }
        }

        if let Some(due_ns) = wake_ns.into_iter().chain(self.next_work_ns(&link)).min() {
            let at_ns = due_ns.max(now_ns);
            if link.wake_ns.is_none_or(|scheduled| at_ns < scheduled) {
                link.wake_ns = Some(at_ns);
                self.queue.schedule_at(at_ns, Event::Link { from, to });
            }
        }

        let links = self.nodes.links.as_mut().expect("the run has links");
        links.put(link);
    }

    /// Returns when either end of the link next has work, and is not paused.
    fn next_work_ns(&self, link: &Link) -> Option<u64> {
        let (from, to) = link.ends;
        let connection = link.connection.as_ref();

        let sender_times = [
            link.sender.connect_at().map(|at| at.0),
            link.sender.stalls_at().map(|at| at.0),
            link.attempt.map(|(at_ns, _)| at_ns),
            connection.and_then(|connection| connection.backward.next_arrival_ns()),
            connection
                .filter(|connection| self.has_room(connection) && link.sender.can_transmit())
                .map(|connection| connection.writable_ns),
        ];
        let earliest = sender_times.into_iter().flatten().min();
        let of_sender = earliest.map(|at| at.max(self.nodes[from].downtime.paused_until_ns));

        let arrival = connection.and_then(|connection| connection.forward.next_arrival_ns());
        let of_receiver = arrival.map(|at| at.max(self.nodes[to].downtime.paused_until_ns));
        of_sender.into_iter().chain(of_receiver).min()
    }

    fn on_dropped(&mut self, link: &mut Link, id: MessageId, cause: DropCause) {
        if cause == DropCause::TooManyBytes {
            let queued = link.queued.values().map(|tracked| &tracked.message);
            link.oracle
                .on_full_queue(self.queue.now(), queued, &mut self.oracle.findings);
        }

        if matches!(cause, DropCause::TooManyBytes | DropCause::TooManyMessages) {
            self.meter.count(Counter::QueueOverflows);
            // An overflow excuses lost messages only if the scenario has set its own limits for the queue.
            let keys = &self.scenario.network;
            if keys.peer_queue_max.or(keys.peer_queue_bytes_max).is_some() {
                self.network.outages.hinder(link.ends, self.queue.now());
            }
        }

        let tracked = link.queued.remove(&id).expect("a message is dropped once");
        if cause.is_loss() {
            self.lose(link.ends, &tracked);
        } else {
            self.record(|recorder, _| recorder.record_end_of_link(tracked.recorded, link.ends, None));
        }
    }

    fn lose(&mut self, ends: Ends, tracked: &Tracked) {
        let faults_ns = self.oracle.evidence.excuses.queues.strained_until_ns();
        self.network
            .note_loss_on_link(ends, tracked.sent_ns..self.queue.now(), faults_ns);
        self.record(|recorder, _| recorder.record_end_of_link(tracked.recorded, ends, None));
    }

    fn deliver_report(&mut self, (from, to): Ends, message: Message) {
        self.queue.schedule(
            0,
            Event::Deliver {
                from,
                to,
                traffic: Traffic::FailureDetection,
                delta_bytes: None,
                message,
            },
        );
    }

    fn close(&mut self, link: &mut Link) {
        self.close_with(link, Sender::on_failed);
    }

    fn close_undecodable(&mut self, link: &mut Link, sender: NodeIndex, error: &dyn Display) {
        let origin = Origin {
            node: sender.id(),
            at_ns: self.queue.now(),
        };
        codecs::on_undecodable(origin, "a message", error, &mut self.oracle.findings);
        self.close(link);
    }

    /// Closes the connection, which loses the messages on it, and tells the sender through `notify`.
    fn close_with(&mut self, link: &mut Link, notify: fn(&mut Sender, Instant, u64)) {
        let now_ns = self.queue.now();
        if let Some(connection) = link.connection.take() {
            self.meter.count(Counter::ConnectionsClosed);
            for tracked in &connection.written {
                self.lose(link.ends, tracked);
            }
        }

        self.network.set_disrupted(now_ns, link.ends, true);
        link.oracle.on_obstacle(u64::MAX);
        let random = self.network.draws_of_link(now_ns, link.ends).bits();
        notify(&mut link.sender, Instant(now_ns), random);
    }

    /// Starts a connection attempt, and decides when and how it will end.
    fn begin_connecting(&mut self, link: &mut Link) {
        let (from, to) = link.ends;
        let now_ns = self.queue.now();
        link.sender.on_connecting();

        let delays = [(from, to), (to, from)].map(|ends| self.network.inquiry_delay(now_ns, ends));
        let [Some(there_ns), Some(back_ns)] = delays else {
            let timeout = Instant(now_ns) + CONNECT_TIMEOUT;
            link.attempt = Some((timeout.0, false));
            return;
        };

        let round_trip_ns = there_ns + back_ns;
        // One round trip opens the connection, and a second one carries the handshake.
        let answered_ns = (now_ns + 2 * round_trip_ns).max(self.nodes[to].downtime.paused_until_ns);
        if answered_ns > now_ns + self.network.outages.late_ns {
            self.network.outages.hinder(link.ends, answered_ns);
        }
        let limit_ns = (Instant(now_ns) + HANDSHAKE_TIMEOUT).0;
        link.attempt = Some((answered_ns.min(limit_ns), answered_ns <= limit_ns));
    }

    fn connect(&mut self, link: &mut Link) {
        let (from, to) = link.ends;
        let now_ns = self.queue.now();
        if link.sender.connect_at().is_some_and(|at| at.0 <= now_ns) {
            self.begin_connecting(link);
        }

        let Some((_, has_answer)) = link.attempt.take_if(|(at_ns, _)| *at_ns <= now_ns) else {
            return;
        };
        if !has_answer || self.nodes[to].node.is_none() {
            self.network.outages.hinder(link.ends, now_ns);
            link.failed_ns = Some(now_ns);
            if has_answer {
                self.close_with(link, Sender::on_refused);
            } else {
                self.close(link);
            }
            return;
        }

        if let Some(period) = link.time_without_connection(now_ns) {
            self.network.outages.on_disruption(link.ends, period);
        }
        link.failed_ns = None;
        link.sender.on_connected(Instant(now_ns));
        link.connection = Some(Connection {
            start: self.nodes[to].starts,
            ..Connection::default()
        });

        link.oracle.on_connected(now_ns);
        self.network.set_disrupted(now_ns, link.ends, false);
        self.notify_link_of_return((to, from));
    }

    fn has_room(&self, connection: &Connection) -> bool {
        let queue_bytes_max = self
            .nodes
            .links
            .as_ref()
            .map_or(0, |links| links.limits.bytes_max);
        connection.forward.bytes() < SOCKET_BYTES_MAX.min(queue_bytes_max)
    }

    fn transmit(&mut self, link: &mut Link) {
        let now_ns = self.queue.now();
        let Some(connection) = link.connection.as_mut() else {
            return;
        };
        if !self.has_room(connection) || now_ns < connection.writable_ns || !link.sender.can_transmit() {
            return;
        }

        let mut bytes = BytesMut::with_capacity(WRITE_BYTES_USUAL);
        let mut sent = Vec::new();
        link.sender.transmit(Instant(now_ns), &mut bytes, |id| {
            sent.extend(link.queued.remove(&id));
        });
        if bytes.is_empty() {
            return;
        }

        let segment = self.network.send_segment(now_ns, link.ends, bytes.len() as u64);
        connection.writable_ns = now_ns + self.time_until_writable_ns(segment, bytes.len() as u64);

        link.oracle.on_delay(now_ns, segment.latency_ns);
        for turn in sent.iter().filter_map(|tracked| tracked.turn) {
            link.oracle
                .on_written(turn, now_ns + segment.queued_ns, &mut self.oracle.findings);
        }

        connection.written.extend(
            sent.into_iter()
                .filter(|tracked| !matches!(tracked.message, Message::Link(_))),
        );
        connection.forward.push(now_ns, segment, bytes);
        if segment.is_reset {
            self.close(link);
        }
    }

    /// A socket is writable again once at most `small_bytes_max` of the segment's `bytes` are still unsent.
    fn time_until_writable_ns(&self, segment: Segment, bytes: u64) -> u64 {
        let unsent_max = self
            .nodes
            .links
            .as_ref()
            .map_or(0, |links| links.limits.small_bytes_max);
        let buffered_ns = segment.transmission_ns.saturating_mul(unsent_max) / bytes;
        (segment.queued_ns + segment.transmission_ns).saturating_sub(buffered_ns)
    }

    /// Reads the bytes that have reached the receiver, delivers their messages, and acknowledges them.
    fn receive(&mut self, link: &mut Link) {
        let (from, to) = link.ends;
        let now_ns = self.queue.now();
        let Some(connection) = &mut link.connection else {
            return;
        };

        let process = &self.nodes[to];
        let paused_until_ns = process.downtime.paused_until_ns;
        link.oracle
            .on_obstacle(paused_until_ns.max(self.nodes[from].downtime.paused_until_ns));
        if paused_until_ns > now_ns || connection.forward.next_arrival_ns().is_none_or(|at| at > now_ns) {
            return;
        }

        // A cut only delays the bytes, because TCP retransmits them.
        let is_cut = self.network.is_cut(link.ends);
        self.network.set_disrupted(now_ns, link.ends, is_cut);
        if is_cut {
            let retry_ns = connection.forward.hold_back(now_ns);
            self.network.outages.hinder(link.ends, retry_ns);
            link.oracle.on_obstacle(retry_ns);
            return;
        }
        if process.node.is_none() || process.starts != connection.start {
            self.network.outages.hinder(link.ends, now_ns);
            self.close(link);
            return;
        }

        connection.receiver.push(connection.forward.take_arrived(now_ns));
        match self.deliver_messages(link.ends, connection) {
            Ok(()) => self.acknowledge_received(link),
            Err(ReceiveError::Link(LinkError::NoBase(_))) => self.close(link),
            Err(error) => self.close_undecodable(link, from, &error),
        }
    }

    fn acknowledge_received(&mut self, link: &mut Link) {
        let (from, to) = link.ends;
        let now_ns = self.queue.now();
        let Some(connection) = &mut link.connection else {
            return;
        };

        if let Some(report) = connection.receiver.report(Instant(now_ns)) {
            self.deliver_report(link.ends, report);
        }
        let mut bytes = BytesMut::new();
        connection.receiver.acknowledge(&mut bytes);
        if !bytes.is_empty() {
            let segment = self.network.send_segment(now_ns, (to, from), bytes.len() as u64);
            connection.backward.push(now_ns, segment, bytes);
        }
    }

    fn deliver_messages(&mut self, ends: Ends, connection: &mut Connection) -> Result<(), ReceiveError> {
        let (from, to) = ends;
        while let Some(received) = connection.receiver.next_message()? {
            let message = received.message?;
            if let Message::Link(_) = message {
                self.deliver_report(ends, message);
                continue;
            }

            let tracked = connection.written.pop_front().expect("a message arrives once");
            if received.priority == Priority::Background {
                self.with_link((to, from), |_, back| {
                    back.sender.on_background_request(&message);
                    back.oracle.on_background_request(&message);
                });
            }

            let is_delta = received.encoding.is_none();
            let delta_bytes = if is_delta {
                NonZeroU32::new(received.bytes as u32)
            } else {
                None
            };
            self.arrive(ends, *tracked, delta_bytes, message);
        }
        Ok(())
    }

    /// Checks that `message` equals the one that was sent, and schedules its delivery to the core.
    fn arrive(
        &mut self,
        (from, to): Ends,
        tracked: Tracked,
        delta_bytes: Option<NonZeroU32>,
        message: Message,
    ) {
        let now_ns = self.queue.now();
        let origin = Origin {
            node: from.id(),
            at_ns: now_ns,
        };
        let decoded = codecs::check(
            origin,
            "a message",
            &tracked.message,
            Ok(message),
            &mut self.oracle.findings,
        );
        let message = decoded.unwrap_or(tracked.message);

        let faults_ns = self.oracle.evidence.excuses.queues.strained_until_ns();
        self.network
            .note_time_on_link((from, to), tracked.sent_ns..now_ns, faults_ns);
        self.record(|recorder, _| recorder.record_end_of_link(tracked.recorded, (from, to), Some(now_ns)));
        self.queue.schedule(
            0,
            Event::Deliver {
                from,
                to,
                traffic: tracked.traffic,
                delta_bytes,
                message,
            },
        );
    }

    /// Passes the acknowledgements that have arrived to the sender, and closes a connection that has stalled.
    fn take_acknowledgements(&mut self, link: &mut Link) {
        let (from, to) = link.ends;
        let now_ns = self.queue.now();
        let Some(connection) = &mut link.connection else {
            return;
        };

        let arrival_ns = connection.backward.next_arrival_ns();
        if arrival_ns.is_some_and(|at_ns| at_ns <= now_ns) {
            if self.network.is_cut((to, from)) {
                let retry_ns = connection.backward.hold_back(now_ns);
                self.network.outages.hinder(link.ends, retry_ns);
                link.oracle.on_obstacle(retry_ns);
            } else {
                let mut bytes = connection.backward.take_arrived(now_ns);
                if let Err(error) = link.sender.on_bytes(Instant(now_ns), &mut bytes) {
                    self.close_undecodable(link, to, &error);
                    return;
                }
            }
        }

        if link.sender.is_stalled(Instant(now_ns)) {
            self.close(link);
        }
    }
}
