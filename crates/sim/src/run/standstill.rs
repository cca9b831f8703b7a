//! Judges availability while the faults stand still, where no failure needs an excuse.
//!
//! When the fault phase ends, nodes that are down stay down, cut links stay cut, and full disks stay full. Everything
//! else is healed. Each node then gets a few puts and gets of new keys. A request that has a quorum is repeated until it
//! succeeds, so it does not matter how long the nodes take to suspect each other.

use std::time::Duration;

use cartwheel_check::{CheckResult, Guarantee, Judgement, Service, Skip, Violation, ViolationKind};
use cartwheel_core::id::{CallId, RequestId};
use cartwheel_core::membership::MemberStatus;
use cartwheel_core::version::{Context, Value};
use cartwheel_core::{
    Answer, ClientError, ClientOp, ClientRequest, Input, Key, ReadOptions, Status, WriteOptions,
};

use super::Simulator;
use crate::oracles::evidence::STANDSTILL_BUCKET;
use crate::oracles::requested_needs;
use crate::util::index::NodeIndex;
use crate::util::words::{join, seconds};
use crate::world::disk::errors::ErrorRate;
use crate::world::event_queue::Event;
use crate::world::network::LinkFault;

/// The requests through each node: a put and a get for each of three keys.
const PROBES: u32 = 6;
const CHECK_INTERVAL_NS: u64 = 10_000_000;
const RETRY_DELAY_NS: u64 = 200_000_000;

#[derive(Debug, Default)]
pub(crate) struct Standstill {
    began_ns: Option<u64>,
    ended_ns: Option<u64>,
    /// The nodes that have requests left.
    probers: Vec<Prober>,
    pub judgement: Judgement,
}

#[derive(Debug)]
struct Prober {
    node: NodeIndex,
    /// The number of the current request.
    probe: u32,
    /// Its call, and the start of the node that has received it.
    call: Option<(CallId, u32)>,
    due_ns: u64,
    last_error: Option<ClientError>,
}

impl Prober {
    fn is_get(&self) -> bool {
        self.probe % 2 == 1
    }

    fn request(&self) -> (Key, ClientOp) {
        let name = format!("{}-{}", self.node, self.probe / 2);
        let key = Key::new(STANDSTILL_BUCKET, name.as_bytes());
        let op = if self.is_get() {
            ClientOp::Get(ReadOptions::default())
        } else {
            ClientOp::Put {
                context: Context::default(),
                value: Value::Data("x".into()),
                options: WriteOptions::default(),
            }
        };
        (key, op)
    }

    fn add_result(&self, judgement: &mut Judgement, result: CheckResult) {
        let mut one = Judgement::default();
        if self.is_get() {
            one.service.insert(Service::Readable, result);
        } else {
            one.guarantees.insert(Guarantee::Writable, result);
        }
        judgement.add(&one);
    }

    fn advance(&mut self) {
        self.probe += 1;
        self.last_error = None;
    }
}

impl Standstill {
    pub fn is_on(&self) -> bool {
        self.began_ns.is_some() && self.ended_ns.is_none()
    }

    pub fn length_ns(&self, now_ns: u64) -> u64 {
        self.began_ns
            .map_or(0, |began_ns| self.ended_ns.unwrap_or(now_ns) - began_ns)
    }

    /// Ignores the calls of others.
    pub fn on_response(&mut self, now_ns: u64, call: CallId, result: Option<&Result<Answer, ClientError>>) {
        let is_caller = |prober: &&mut Prober| prober.call.is_some_and(|(own, _)| own == call);
        let Some(prober) = self.probers.iter_mut().find(is_caller) else {
            return;
        };

        prober.call = None;
        if let Some(Ok(_)) = result {
            prober.add_result(&mut self.judgement, CheckResult::Held { cases: 1 });
            prober.advance();
        } else {
            prober.last_error = result.and_then(|result| result.clone().err());
            prober.due_ns = now_ns + RETRY_DELAY_NS;
        }
    }
}

impl Simulator<'_> {
    pub fn begin_standstill(&mut self) {
        let now_ns = self.queue.now();
        let links = self
            .nodes
            .indexes()
            .flat_map(|from| self.nodes.indexes().map(move |to| (from, to)));
        let cut = Vec::from_iter(links.filter(|link| self.network.is_cut(*link)));
        self.end_passing_faults();
        for (from, to) in cut {
            self.network.add_fault(now_ns, from, to, LinkFault::Cut);
        }
        for process in self.nodes.iter_mut().filter(|process| process.disk.log.is_full()) {
            process.disk_errors.writes = ErrorRate {
                until_ns: u64::MAX,
                one_in: 1,
                origin: None,
            };
        }

        let prober = |node| Prober {
            node,
            probe: 0,
            call: None,
            due_ns: now_ns,
            last_error: None,
        };
        self.standstill.began_ns = Some(now_ns);
        self.standstill.probers = self.nodes.existing().into_iter().map(prober).collect();
        self.queue.schedule(0, Event::CheckStandstill);
    }

    pub fn check_standstill(&mut self) {
        let now_ns = self.queue.now();
        for index in 0..self.standstill.probers.len() {
            self.continue_probing(index);
        }
        self.standstill.probers.retain(|prober| prober.probe < PROBES);

        let has_time = self.standstill.length_ns(now_ns) < self.scenario.settle.ns();
        if has_time && !self.standstill.probers.is_empty() {
            self.queue.schedule(CHECK_INTERVAL_NS, Event::CheckStandstill);
            return;
        }

        for prober in std::mem::take(&mut self.standstill.probers) {
            self.report_unavailable(&prober);
        }
        for (process, node) in self.nodes.indexed() {
            if process.disk.log.is_full() {
                self.oracle
                    .evidence
                    .excuses
                    .on_disk_fault(node, self.scenario.duration.ns(), now_ns);
            }
        }
        self.standstill.ended_ns = Some(now_ns);
        self.end_all_faults();
    }

    fn continue_probing(&mut self, index: usize) {
        let prober = &self.standstill.probers[index];
        let node = prober.node;
        let is_waiting = prober
            .call
            .is_some_and(|(_, start)| self.nodes[node].runs_since(start));
        if is_waiting || prober.due_ns > self.queue.now() || prober.probe == PROBES {
            return;
        }

        let (key, op) = prober.request();
        if !self.has_quorum(node, &key, &op) {
            self.standstill.judgement.skip(Skip::Unreachable, 1);
            self.standstill.probers[index].advance();
            return;
        }

        let call = self.calls.next_id();
        self.standstill.probers[index].call = Some((call, self.nodes[node].starts));
        let request = ClientRequest {
            call,
            // No client's request IDs get this high.
            request: RequestId(1 << 126 | u128::from(call.0)),
            key,
            op,
            timeout: Some(Duration::from_nanos(self.scenario.settle.ns() / 4)),
        };
        self.handle(node, Input::Client(request));
    }

    fn status_if_serving(&self, node: NodeIndex) -> Option<Status<'_>> {
        let process = &self.nodes[node];
        let serves = |status: &Status<'_>| status.serves() && process.takes_part(self.queue.now());
        process.status().filter(serves)
    }

    /// Returns the members that can store a write of `node`.
    fn reached_by(&self, node: NodeIndex) -> Vec<NodeIndex> {
        let Some(status) = self.status_if_serving(node) else {
            return Vec::new();
        };
        let is_reached = |other: &NodeIndex| {
            status.cluster().status(other.id()) == Some(MemberStatus::Member)
                && self.status_if_serving(*other).is_some()
                && !self.nodes[*other].disk.log.is_full()
                && !self.network.is_cut((node, *other))
                && !self.network.is_cut((*other, node))
        };
        self.nodes.indexes().filter(is_reached).collect()
    }

    fn has_quorum(&self, node: NodeIndex, key: &Key, op: &ClientOp) -> bool {
        let Some(status) = self.status_if_serving(node) else {
            return false;
        };
        let Some(needs) = requested_needs(&status, key, op) else {
            return false;
        };
        let needed = usize::from(needs.total);
        let reached = self.reached_by(node);

        if !matches!(op, ClientOp::Get(_)) {
            // Any node that answers may become the coordinator, and then nobody else may.
            let may_coordinate = |other: &NodeIndex| {
                self.status_if_serving(*other).is_some()
                    && !self.network.is_cut((node, *other))
                    && !self.network.is_cut((*other, node))
            };
            let mut coordinators = self.nodes.indexes().filter(may_coordinate);
            return coordinators.all(|coordinator| self.reached_by(coordinator).len() >= needed);
        }

        let list = status.cluster().ring.preference_list(key.token(), needs.n);
        let voters = Vec::from_iter(reached.iter().filter(|other| list.nodes().contains(&other.id())));
        let (homes, fallbacks): (Vec<&NodeIndex>, Vec<_>) = voters
            .into_iter()
            .partition(|other| list.homes().contains(&other.id()));
        // A home that some coordinator cannot reach may have missed the put.
        let is_current = |home: &&&NodeIndex| {
            self.nodes[***home]
                .status()
                .is_some_and(|status| status.recovering() == 0)
                && self.reached_by(***home) == reached
        };
        let homes = homes.iter().filter(is_current).count();
        let fills_reads = self.nodes[node].config.fallbacks_fill_reads;
        homes >= needed || (fills_reads && homes > 0 && homes + fallbacks.len() >= needed)
    }

    fn report_unavailable(&mut self, prober: &Prober) {
        let (key, _) = prober.request();
        let request = if prober.is_get() { "get" } else { "put" };
        let error = prober
            .last_error
            .as_ref()
            .map_or("no response".into(), ToString::to_string);
        let sentence = format!(
            "while the faults stood still from {} to {}, each {request} of {key} at {} failed ({error}), although {} \
             could be reached",
            seconds(self.scenario.duration.ns()),
            seconds(self.queue.now()),
            prober.node,
            join(self.reached_by(prober.node), "+"),
        );

        let judgement = &mut self.standstill.judgement;
        let broken = CheckResult::Broken {
            cases: 1,
            violations: 1,
            examples: vec![sentence.clone()],
        };
        prober.add_result(judgement, broken);
        let facts = Violation::of(ViolationKind::Other)
            .key(&key)
            .node(prober.node.number())
            .at_ns(self.queue.now());
        judgement.note(if prober.is_get() {
            facts.found_by(Service::Readable, sentence)
        } else {
            facts.found_by(Guarantee::Writable, sentence)
        });
    }
}
