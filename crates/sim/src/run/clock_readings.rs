//! Readings of the peers' clocks, which a real node takes over dedicated connections.
//!
//! A reading needs a running peer and working links in both directions. Individual messages are never lost,
//! because TCP would retransmit them.

use cartwheel_core::{ClockReading, Input};

use crate::run::Simulator;
use crate::util::index::NodeIndex;
use crate::world::clock::{ClockEvent, Measurement};
use crate::world::event_queue::Event;

/// How often a node checks for peers that are due to be queried.
const ROUND_NS: u64 = 500_000_000;

impl Simulator<'_> {
    /// Returns whether nodes read each other's clocks. That slows down the simulation, so it is skipped if
    /// nothing can expire. An application can set a time to live in any scenario, and real nodes always read
    /// them.
    pub(crate) fn compares_clocks(&self) -> bool {
        self.scenario.expiry.is_some() || self.host.is_some() || self.scenario.has_real_defaults()
    }

    /// Begins the rounds of a node that has just started, and lets all running peers query it.
    pub(crate) fn begin_clock_readings(&mut self, started: NodeIndex) {
        for (process, node) in self.nodes.indexed().filter(|(process, _)| process.node.is_some()) {
            let event = if node == started {
                ClockEvent::Round
            } else {
                ClockEvent::Call(started)
            };
            self.queue.schedule(
                0,
                Event::Clock {
                    node,
                    start: process.starts,
                    event,
                },
            );
        }
    }

    pub fn on_clock_event(&mut self, node: NodeIndex, start: u32, event: ClockEvent) {
        let process = &mut self.nodes[node];
        if !process.runs_since(start) {
            return;
        }

        match event {
            ClockEvent::Round => {
                self.ask_peers_for_time(node);
                self.queue.schedule(ROUND_NS, Event::Clock { node, start, event });
            }
            ClockEvent::Call(peer) => {
                process.peer_clocks.due_ns.remove(&peer);
                self.ask_for_time_if_due(node, peer);
            }
            ClockEvent::Answer(reading, measurement) => {
                let last = &mut process.peer_clocks.last;
                let peer = NodeIndex::from_id(reading.peer);
                // A real node has only one query outstanding per peer, so the replies stay in order.
                if last
                    .get(&peer)
                    .is_none_or(|last| last.asked_ns <= measurement.asked_ns)
                {
                    last.insert(
                        peer,
                        Measurement {
                            arrived_ns: self.queue.now(),
                            ..*measurement
                        },
                    );
                    self.handle(node, Input::Clock(*reading));
                }
            }
        }
    }

    /// Queries a previously unreachable peer when a message from it arrives, without waiting for the next
    /// round. A real node also queries a peer as soon as it is connected.
    pub(crate) fn ask_for_missing_time(&mut self, node: NodeIndex, peer: NodeIndex) {
        if self.compares_clocks() && !self.nodes[node].peer_clocks.due_ns.contains_key(&peer) {
            self.ask_for_time_if_due(node, peer);
        }
    }

    /// Queries all peers again if the core has detected a jump of its clock.
    pub(crate) fn follow_clock_jumps(&mut self, node: NodeIndex) {
        let process = &mut self.nodes[node];
        let jumps = process.status().map_or(0, |status| status.clock_jumps());
        if process.peer_clocks.jumps != jumps {
            process.peer_clocks.jumps = jumps;
            process.peer_clocks.due_ns.clear();
            self.ask_peers_for_time(node);
        }
    }

    fn ask_peers_for_time(&mut self, node: NodeIndex) {
        for peer in self.nodes.indexes() {
            self.ask_for_time_if_due(node, peer);
        }
    }

    fn ask_for_time_if_due(&mut self, node: NodeIndex, peer: NodeIndex) {
        let asked_ns = self.queue.now();
        let asker = &self.nodes[node];
        let asked = &self.nodes[peer];
        let is_due = asker
            .peer_clocks
            .due_ns
            .get(&peer)
            .is_none_or(|due_ns| *due_ns <= asked_ns);
        if node == peer || !is_due {
            return;
        }
        if asker.up_since(asked_ns).is_none() || asked.up_since(asked_ns).is_none() {
            return;
        }

        let delays = [(node, peer), (peer, node)].map(|link| self.network.inquiry_delay(asked_ns, link));
        let [Some(there_ns), Some(back_ns)] = delays else {
            return;
        };

        let arrived_ns = asked_ns + there_ns + back_ns;
        let shown = asked.clock.read(asked_ns + there_ns).wall;
        let reading = ClockReading::new(peer.id(), asker.clock.read(asked_ns), shown);
        let measurement = Measurement {
            asked_ns,
            arrived_ns,
            own: asker.clock,
            peer_lead_us: asked.clock.lead_us(asked_ns),
            peer_drift_ppb: asked.clock.drift_ppb,
        };

        let event = ClockEvent::Answer(Box::new(reading), Box::new(measurement));
        self.queue.schedule_at(
            arrived_ns,
            Event::Clock {
                node,
                start: asker.starts,
                event,
            },
        );

        let due_ns = asked_ns + reading.repeat_after().as_nanos() as u64;
        self.nodes[node].peer_clocks.due_ns.insert(peer, due_ns);
    }
}
