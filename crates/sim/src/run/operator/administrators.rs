//! Simulated administrators, who keep changing users, grants and properties, each time at a random node.
//!
//! The core does not interpret users. Here a user is an entry of two bytes, for its password and its groups, and a
//! grant is an empty entry. No key is in the buckets, so their properties do not affect the workload.

use cartwheel_core::bucket::NumberProp;
use cartwheel_core::bucket::{Bucket, Datatype, Props, UnknownProps};
use cartwheel_core::id::CallId;
use cartwheel_core::membership::{Cluster, MetadataChanges, MetadataValue, PlanError};
use cartwheel_core::{AdminOp, AdminReply, AdminRequest, Key, Quorum};

use super::{Command, Console};
use crate::scenario::counter::Counter;
use crate::scenario::file::ScenarioFile;
use crate::streams::{Component, Stream};
use crate::util::index::NodeIndex;
use crate::world::event_queue::Event;
use crate::world::nodes::Nodes;

const ADMINISTRATORS: usize = 2;
const NAME: &[u8] = b"settings";
const USERS: usize = 2;
/// A change has failed once this many nodes have served, but not made it. One fault can excuse only one.
const FAILED_NODES_MAX: usize = 2;

#[derive(Debug)]
pub(crate) struct Administrators {
    stream: Stream,
    mean_pause_ns: u64,
    each: [Administrator; ADMINISTRATORS],
    /// The numbers in the users' names. A user who was deleted by force gets a successor.
    users: [usize; USERS],
}

#[derive(Debug, Default)]
struct Administrator {
    task: Option<Task>,
    /// Tells the current timer from earlier ones.
    timer: u32,
}

#[derive(Debug)]
struct Task {
    intent: Intent,
    node: NodeIndex,
    /// The request in flight, with the number of the node's start.
    call: Option<(CallId, u32)>,
    failed_nodes: usize,
}

#[derive(Clone, Debug)]
enum Intent {
    Props(Box<AdminOp>),
    /// Sets one byte of a user, or adds the user.
    SetUser {
        user: usize,
        field: usize,
        value: u8,
    },
    /// Grants if there is no grant, and otherwise revokes.
    ToggleGrant {
        user: usize,
    },
    DeleteUser {
        user: usize,
    },
    DeleteUserByForce {
        user: usize,
    },
}

impl Administrators {
    pub fn start(console: &mut Console<'_>) -> Option<Self> {
        let every = console
            .scenario
            .workload
            .settings_every
            .filter(|every| !every.is_zero())?;
        let mut administrators = Self {
            stream: console.nodes.streams.stream(Component::Administrators),
            mean_pause_ns: every.ns(),
            each: Default::default(),
            users: std::array::from_fn(|user| user),
        };
        for index in 0..ADMINISTRATORS {
            administrators.wake(console, index, every.ns());
        }
        Some(administrators)
    }

    pub fn is_waiting(&self, nodes: &Nodes) -> bool {
        let mut tasks = self.each.iter().flat_map(|each| &each.task);
        tasks.any(|task| {
            task.call
                .is_some_and(|(_, start)| nodes[task.node].runs_since(start))
        })
    }

    pub fn on_timer(&mut self, console: &mut Console<'_>, index: usize, timer: u32) -> Option<Command> {
        if self.each[index].timer != timer {
            return None;
        }
        if self.each[index]
            .task
            .as_ref()
            .is_some_and(|task| task.call.is_some())
        {
            self.on_failure(console, index);
            return None;
        }
        if !console.queue.is_fault_phase() {
            return None;
        }

        let mut task = match self.each[index].task.take() {
            Some(task) => task,
            None => self.draw_task(console),
        };
        let process = &console.nodes[task.node];
        let status = process.up_since(console.queue.now()).and(process.status());
        let Some(status) = status.filter(|status| status.serves()) else {
            task.node = next_node(console, task.node);
            self.each[index].task = Some(task);
            self.wake(console, index, self.mean_pause_ns / 8 + 1);
            return None;
        };

        let call = console.calls.next_id();
        let command = (
            task.node,
            AdminRequest {
                call,
                op: task.intent.op(status.cluster()),
            },
        );
        task.call = Some((call, process.starts));
        self.each[index].task = Some(task);

        let timeout = 3 * process.config.request_timeout;
        self.wake(console, index, timeout.as_nanos() as u64);
        Some(command)
    }

    pub fn on_reply(&mut self, console: &mut Console<'_>, reply: &AdminReply) {
        let waits = |each: &Administrator| {
            each.task
                .as_ref()
                .is_some_and(|task| task.call.is_some_and(|(call, _)| call == reply.call))
        };
        let Some(index) = self.each.iter().position(waits) else {
            return;
        };

        match reply.result {
            Ok(_) | Err(PlanError::Props(_) | PlanError::Type(_)) => {
                if reply.result.is_ok() {
                    console.meter.count(Counter::SettingsChanged);
                }
                self.finish_task(console, index);
            }
            Err(PlanError::Outdated | PlanError::Overwritten | PlanError::NotAMember) => {
                self.retry(console, index);
            }
            Err(_) => self.on_failure(console, index),
        }
    }

    fn on_failure(&mut self, console: &mut Console<'_>, index: usize) {
        let Some(task) = &mut self.each[index].task else {
            return;
        };
        task.failed_nodes += 1;
        task.node = next_node(console, task.node);

        // A node that has stopped may have made the deletion, which must not be forced twice.
        if matches!(task.intent, Intent::DeleteUserByForce { .. }) {
            self.finish_task(console, index);
        } else if task.failed_nodes == FAILED_NODES_MAX {
            console.meter.count(Counter::SettingsFailed);
            self.finish_task(console, index);
        } else {
            self.retry(console, index);
        }
    }

    fn retry(&mut self, console: &mut Console<'_>, index: usize) {
        if let Some(task) = &mut self.each[index].task {
            task.call = None;
        }
        self.wake(console, index, 1);
    }

    /// Half of the changes follow their predecessor at once, and so race with its spread.
    fn finish_task(&mut self, console: &mut Console<'_>, index: usize) {
        self.each[index].task = None;
        let pause_ns = self.stream.below(2) * self.stream.below(4 * self.mean_pause_ns);
        self.wake(console, index, pause_ns + 1_000);
    }

    fn wake(&mut self, console: &mut Console<'_>, index: usize, after_ns: u64) {
        self.each[index].timer += 1;
        let timer = self.each[index].timer;
        console
            .queue
            .schedule(after_ns, Event::Administrator { index, timer });
    }

    fn draw_task(&mut self, console: &Console<'_>) -> Task {
        let stream = &mut self.stream;
        let node = NodeIndex::new(stream.index(console.nodes.indexes().count()) as u32);
        let slot = stream.index(USERS);
        let user = self.users[slot];

        let intent = match stream.below(32) {
            0 => {
                self.users[slot] += USERS;
                Intent::DeleteUserByForce { user }
            }
            1..4 => Intent::DeleteUser { user },
            4..7 => Intent::ToggleGrant { user },
            7..16 => Intent::SetUser {
                user,
                field: stream.index(2),
                value: stream.bits() as u8,
            },
            _ => Intent::Props(Box::new(draw_props_op(stream, console.scenario))),
        };
        Task {
            intent,
            node,
            call: None,
            failed_nodes: 0,
        }
    }
}

fn next_node(console: &Console<'_>, node: NodeIndex) -> NodeIndex {
    let later = console.nodes.indexes().find(|other| *other > node);
    later.unwrap_or(NodeIndex::FIRST)
}

impl Intent {
    fn op(&self, cluster: &Cluster) -> AdminOp {
        let name = |kind: &str, user: usize| format!("{kind}-{user}").into_bytes();
        let changes: MetadataChanges = match *self {
            Self::Props(ref op) => return AdminOp::clone(op),
            Self::SetUser { user, field, value } => {
                let name = name("user", user);
                let mut bytes = cluster.metadata_of(&name).unwrap_or(&[0, 0]).to_vec();
                bytes[field] = value;
                vec![(name, Some(MetadataValue(bytes)))]
            }
            Self::ToggleGrant { user } => {
                let name = name("grant", user);
                let value = cluster
                    .metadata_of(&name)
                    .is_none()
                    .then(|| MetadataValue(Vec::new()));
                vec![(name, value)]
            }
            Self::DeleteUser { user } | Self::DeleteUserByForce { user } => {
                let names = [name("user", user), name("grant", user)].into_iter();
                names
                    .filter(|name| cluster.metadata_of(name).is_some())
                    .map(|name| (name, None))
                    .collect()
            }
        };

        let is_forced = matches!(self, Self::DeleteUserByForce { .. });
        AdminOp::SetMetadata {
            changes,
            base: (!is_forced).then(|| cluster.metadata_digest()),
        }
    }
}

fn draw_props_op(stream: &mut Stream, scenario: &ScenarioFile) -> AdminOp {
    let props = draw_property(stream, scenario);
    let name = NAME.to_vec();
    let bucket = Bucket {
        bucket_type: Key::DEFAULT_TYPE.to_vec(),
        name: NAME.to_vec(),
    };

    match stream.below(16) {
        0 => AdminOp::ResetProps { bucket },
        1 | 2 => {
            let kinds = [(None, None), (None, Some(true)), (Some(Datatype::Hll), None)];
            let (datatype, write_once) = kinds[stream.index(kinds.len())];
            let props = Props {
                datatype,
                write_once,
                ..props
            };
            AdminOp::CreateType { name, props }
        }
        3 | 4 => AdminOp::ActivateType { name },
        5..8 => AdminOp::SetTypeProps { name, props },
        _ => AdminOp::SetProps { bucket, props },
    }
}

fn draw_property(stream: &mut Stream, scenario: &ScenarioFile) -> Props {
    let count = stream.between(1, scenario.cluster.n.into()) as u8;
    let quorum = Some(
        [
            Quorum::Count(count),
            Quorum::Majority,
            Quorum::All,
            Quorum::Default,
        ][stream.index(4)],
    );
    let flag = Some(stream.below(2) == 0);
    let number = stream.between(1, 1_000_000) as u32;

    let mut props = Props::default();
    match stream.below(16) {
        // Only anti-entropy can finish a change of the number of homes.
        0 if scenario.cluster.anti_entropy => props.n_val = Some(count),
        1 => props.r = quorum,
        2 => props.w = quorum,
        3 => props.pr = quorum,
        4 => props.pw = quorum,
        5 => props.dw = quorum,
        6 => props.node_confirms = Some(count),
        7 => props.notfound_ok = flag,
        8 => props.basic_quorum = flag,
        9 => props.allow_mult = flag,
        10 => props.last_write_wins = flag,
        11 => props.hll_precision = Some(stream.between(4, 16) as u8),
        12 | 13 => {
            props.others = UnknownProps::from_iter([(b"own".to_vec(), number.to_string().into_bytes())]);
        }
        _ => props.numbers[NumberProp::Ttl] = Some(number),
    }
    props
}
