//! One run of a story under one schedule. Steps take no time, and run in the order in which they arise. Time
//! advances when none are left.

mod faults;
mod steps;
mod words;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use cartwheel_core::bucket::Props;
use cartwheel_core::id::{CallId, NodeId, RequestId};
use cartwheel_core::replica::Write;
use cartwheel_core::retry::RetryPolicy;
use cartwheel_core::ring::{Ring, RingEpoch};
use cartwheel_core::time::Instant;
use cartwheel_core::version::Dot;
use cartwheel_core::{AdminOp, AdminRequest, Input, Key, Outbox};

pub use self::steps::Step;
use super::client::Client;
use super::deviation::{Deviation, Placement, Schedule};
use super::machine::{Disk, Machine, PARTITIONS};
use super::story::{Action, Line, Story};

/// The time between two lines of a story.
const GAP: Duration = Duration::from_millis(1);
const HEALING_TIME_MAX: Duration = Duration::from_secs(120);
const BUCKET_TYPE: &[u8] = b"stories";

/// A bootstrapped cluster. Each run starts its nodes on copies of these disks.
pub struct Setting {
    pub story: Story,
    ring: Ring,
    key: Key,
    disks: Vec<Disk>,
}

impl Setting {
    pub fn new(story: Story) -> Self {
        let homes_of = |partition| (partition..partition + 3).map(|home| NodeId(home % story.nodes + 1));
        let homes = (0..u64::from(PARTITIONS)).flat_map(homes_of).collect();
        let ring = Ring::from_homes(RingEpoch::FIRST, PARTITIONS, homes, None).unwrap();
        let mut keys = (0..=u8::MAX).map(|name| Key::typed(BUCKET_TYPE, b"carts", &[name]));
        let key = keys.find(|key| ring.partition(key.token()).0 == 0).unwrap();
        let empty = Self {
            story,
            ring,
            key,
            disks: vec![Disk::default(); story.nodes as usize],
        };
        let mut world = World::new(&empty, Placement::MainSteps, &[]);
        world.start_all();
        let props = Props {
            datatype: story.datatype,
            ..Props::default()
        };
        let create = AdminOp::CreateType {
            name: BUCKET_TYPE.into(),
            props,
        };
        for op in [
            create,
            AdminOp::ActivateType {
                name: BUCKET_TYPE.into(),
            },
        ] {
            world.handle(1, Input::Admin(AdminRequest { call: CallId(0), op }));
            world.pass(Duration::from_secs(10));
        }
        let disks = world.machines.into_iter().map(|machine| machine.disk).collect();
        Self { disks, ..empty }
    }
}

pub struct World<'a> {
    pub setting: &'a Setting,
    placement: Placement,
    /// The deviations that are still to come.
    schedule: &'a [(u32, Deviation)],
    may_deviate: bool,
    step_number: u32,
    /// The deviations that could follow this run's last one.
    pub further_deviations: Schedule,
    now: Instant,
    machines: Vec<Machine>,
    outbox: Outbox,
    /// The pending steps, each with the node that takes it.
    steps: VecDeque<(u64, Step)>,
    overtaken: VecDeque<(Instant, u64, Step)>,
    held: Vec<(u64, Step)>,
    calls: u64,
    /// The last of these read the key through each node after the cluster has healed.
    pub clients: Vec<Client>,
    /// Every dot that a store has issued. Used only for exemptions.
    pub executions: Vec<(Dot, Arc<Write>)>,
    pub has_settled: bool,
    /// A readable account of the run, or `None` if none is needed.
    pub log: Option<String>,
}

impl<'a> World<'a> {
    pub fn new(setting: &'a Setting, placement: Placement, schedule: &'a [(u32, Deviation)]) -> Self {
        let machine = |disk: &Disk| Machine {
            disk: disk.clone(),
            ..Machine::default()
        };
        Self {
            setting,
            placement,
            schedule,
            may_deviate: false,
            step_number: 0,
            further_deviations: Vec::new(),
            now: Instant(1_000_000_000),
            machines: setting.disks.iter().map(machine).collect(),
            outbox: Outbox::new(),
            steps: VecDeque::new(),
            overtaken: VecDeque::new(),
            held: Vec::new(),
            calls: 0,
            clients: Vec::new(),
            executions: Vec::new(),
            has_settled: false,
            log: None,
        }
    }

    pub fn run(&mut self) {
        self.start_all();
        for line in self.setting.story.lines {
            self.play(*line);
        }
        self.await_clients();
        assert!(self.schedule.is_empty(), "the replay diverged from the first run");
        self.may_deviate = false;
        self.recover();
        let limit = self.now + HEALING_TIME_MAX;
        self.run_until(|world| world.is_settled() || world.now > limit);
        self.has_settled = self.is_settled();
        let log = self.log.take();
        for node in self.nodes() {
            self.play(Line::Given(node, Action::Get));
        }
        self.await_clients();
        self.log = log;
    }

    fn play(&mut self, line: Line) {
        match line {
            Line::Together(..) => {}
            Line::Meanwhile(..) => self.pass(GAP),
            _ => self.await_clients(),
        }
        self.may_deviate = !matches!(line, Line::Given(..));
        if matches!(line, Line::Then(..) | Line::Wait(_)) {
            let has_expiry = self.setting.story.has_expiry();
            self.steps
                .extend(self.nodes().map(|node| (node, Step::Clock { has_expiry })));
        }
        match line {
            Line::Given(node, action)
            | Line::Then(node, action)
            | Line::Together(node, action)
            | Line::Meanwhile(node, action) => {
                let number = self.clients.len() as u128 + 1;
                let id = match self.setting.story.retries {
                    RetryPolicy::Never => RequestId::anonymous(number),
                    _ => RequestId(number),
                };
                self.clients
                    .push(Client::new(self.setting.story, id, node, action, self.now));
                self.wake_client(self.clients.len() - 1);
            }
            Line::Wait(time) => {
                self.note(|_| format!("{time:?} pass"));
                self.pass(time);
            }
            Line::Recover => self.recover(),
        }
    }

    fn nodes(&self) -> std::ops::RangeInclusive<u64> {
        1..=self.setting.story.nodes
    }

    fn machine(&mut self, node: u64) -> &mut Machine {
        &mut self.machines[node as usize - 1]
    }

    fn start_all(&mut self) {
        self.nodes().for_each(|node| self.start(node));
        self.run_until(Self::is_settled);
    }

    /// Returns whether all nodes are serving, the homes agree, and nothing is left that could bring them
    /// another version.
    fn is_settled(&self) -> bool {
        let digest = |machine: &Machine| {
            machine
                .disk
                .records
                .values()
                .next()
                .map(|record| record.siblings.digest())
        };
        let is_idle = |machine: &Machine| {
            let status = machine.node.as_ref().map(|node| node.status());
            status.is_some_and(|status| status.serves() && status.requests_running() == 0)
        };
        let (homes, fallbacks) = self.machines.split_at(3);
        self.overtaken.is_empty()
            && self.machines.iter().all(is_idle)
            && homes.iter().all(|home| digest(home) == digest(&homes[0]))
            && fallbacks.iter().all(|fallback| fallback.disk.records.is_empty())
    }

    fn await_clients(&mut self) {
        self.run_until(|world| world.clients.iter().all(|client| client.wakes_at.is_none()));
        self.pass(GAP);
    }

    fn pass(&mut self, time: Duration) {
        let end = self.now + time;
        self.run_until(|world| world.next_time().is_none_or(|next| next > end));
        self.now = end;
    }

    fn next_time(&self) -> Option<Instant> {
        let nodes = self.machines.iter().filter_map(Machine::next_timeout);
        let clients = self.clients.iter().filter_map(|client| client.wakes_at);
        nodes
            .chain(clients)
            .chain(self.overtaken.front().map(|(at, ..)| *at))
            .min()
    }

    fn run_until(&mut self, is_done: impl Fn(&Self) -> bool) {
        for _ in 0..1_000_000 {
            if let Some((node, step)) = self.steps.pop_front() {
                match self.deviation_before(node, &step) {
                    Some(deviation) => self.deviate(node, step, deviation),
                    None => self.take(node, step),
                }
                continue;
            }
            self.read_clocks();
            if !self.steps.is_empty() {
                continue;
            }
            if is_done(self) {
                return;
            }
            self.advance_time();
        }
        panic!("the run does not end");
    }

    fn advance_time(&mut self) {
        let now = self
            .now
            .max(self.next_time().expect("a node or a client waits for something"));
        self.now = now;
        while let Some((_, node, step)) = self.overtaken.pop_front_if(|(at, ..)| *at <= now) {
            self.steps.push_back((node, step));
        }
        for node in self.nodes() {
            if self.machine(node).next_timeout().is_some_and(|at| at <= now) {
                self.handle(node, Input::Timeout);
            }
        }
        for client in 0..self.clients.len() {
            if self.clients[client].wakes_at.is_some_and(|at| at <= now) {
                self.wake_client(client);
            }
        }
    }
}
