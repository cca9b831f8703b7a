//! The nemesis, which generates random faults that the cluster must survive.
//!
//! A seed's faults depend on the order of all random draws, including those inside struct literals.

mod aimed;
mod budget;
pub(crate) mod coinciding;
mod follow_up;
mod premises;

use std::ops::RangeInclusive;

pub use self::budget::Budget;
pub(crate) use self::budget::lossy_nodes;
use self::budget::{NO_LOSS_LEFT, fewest_homes};
use self::follow_up::FollowUp;
pub(crate) use self::premises::Premise;
use crate::scenario::faults::{DiskDamage, Fault, FaultKind, Stall, Trigger};
use crate::scenario::file::ScenarioFile;
use crate::scenario::nemesis::{NemesisSpec, RandomFault};
use crate::scenario::{ClusterSpec, Span};
use crate::streams::{Component, Stream, Streams};

/// A generated fault, or the reason why there is none.
type Draw = Result<Fault, &'static str>;

/// What `damage_disk` damages. A repeated entry is twice as likely.
const DAMAGES: [DiskDamage; 10] = [
    DiskDamage::Page,
    DiskDamage::Page,
    DiskDamage::PageBeforeRecovery,
    DiskDamage::Segment,
    DiskDamage::BootFile,
    DiskDamage::ClusterFile,
    DiskDamage::PageBeforeRecovery,
    DiskDamage::Block,
    DiskDamage::Block,
    DiskDamage::Table,
];

/// The longest pause between the two faults of a pair.
const PAIR_GAP_NS_MAX: u64 = 20_000_000;
const DURATION_NS_MIN: u64 = 1_000_000;

const NO_SPARE: &str = "no spare node was left";
const TOO_FEW_MEMBERS: &str = "fewer than N members would have remained";
const NO_LINK: &str = "the chosen nodes had no link between them";

/// A generator of random faults within a [`Budget`]. The caller injects them.
#[derive(Debug)]
pub(crate) struct Nemesis {
    spec: NemesisSpec,
    stream: Stream,
    nodes: u32,
    /// The unused spare nodes.
    spares: RangeInclusive<u32>,
    /// The number of members after all requested membership changes.
    members: u32,
    members_min: u32,
    /// The highest value of `node_confirms` that is valid in every bucket.
    node_confirms_max: u8,
    keys: u32,
    budget: Budget,
    /// The time of the last listed fault that loses data, until it has passed.
    last_listed_loss: Option<Span>,
    /// The second fault of a pair, which is injected right after the first.
    next_fault: Option<(RandomFault, Fault)>,
    /// The node of the last generated `copy_stopped`.
    copied_node: Option<u32>,
    follow_up: Option<FollowUp>,
}

impl Nemesis {
    /// Creates a nemesis for a workload with `keys` keys.
    pub fn new(spec: NemesisSpec, cluster: &ClusterSpec, keys: u32, streams: Streams) -> Self {
        let stream = streams.stream(Component::Nemesis);
        Self {
            spec,
            stream,
            nodes: cluster.nodes,
            spares: cluster.nodes + 1..=cluster.nodes + cluster.spares,
            members: cluster.nodes,
            members_min: u32::from(cluster.n),
            node_confirms_max: cluster.n.min(2),
            keys,
            budget: Budget::new(cluster),
            last_listed_loss: None,
            next_fault: None,
            copied_node: None,
            follow_up: None,
        }
    }

    /// Adapts the limits to `scenario`, whose buckets can have fewer than N replicas, and whose listed faults
    /// use up part of the budget.
    #[must_use]
    pub fn against(mut self, scenario: &ScenarioFile) -> Self {
        self.budget = Budget::left_by(scenario);
        let loses_data = |fault: &&Fault| fault.parts().iter().any(|part| !lossy_nodes(part).is_empty());
        self.last_listed_loss = scenario
            .fault
            .iter()
            .filter(loses_data)
            .map(|fault| fault.at)
            .max();
        self.node_confirms_max = self.node_confirms_max.min(fewest_homes(scenario));
        self
    }

    pub(crate) fn advance_to(&mut self, now_ns: u64) {
        self.last_listed_loss.take_if(|at| at.ns() < now_ns);
    }

    /// Samples the time until the next fault, in nanoseconds.
    pub fn pause(&mut self) -> u64 {
        if self.next_fault.is_some() {
            return self.stream.below(PAIR_GAP_NS_MAX);
        }
        if let Some(pause_ns) = self.follow_up_pause() {
            return pause_ns;
        }
        exponential(&mut self.stream, self.spec.every)
    }

    /// Generates a fault that starts now. Returns its kind, and the fault or the reason why none can be injected.
    ///
    /// `up` lists the running nodes, numbered from 1. `down` is the number of nodes that are down but will
    /// come back.
    pub(crate) fn draw(&mut self, up: &[u32], down: usize) -> (RandomFault, Draw) {
        if let Some((kind, fault)) = self.next_fault.take() {
            return (kind, Ok(fault));
        }

        let (kind, fault) = match self.follow_up.take() {
            Some(follow_up) => self.draw_follow_up(follow_up, up, down),
            None => self.draw_fault(up, down),
        };
        if let Ok(fault) = &fault {
            self.plan_follow_up(fault);
        }
        (kind, fault)
    }

    fn draw_fault(&mut self, up: &[u32], down: usize) -> (RandomFault, Draw) {
        let lasts = self.draw_duration();
        let kind = self.draw_kind();
        let Some(&node) = up.get(self.stream.index(up.len())) else {
            return (kind, Err("no node was up"));
        };
        (kind, self.draw_of_kind(kind, lasts, node, down))
    }

    fn draw_duration(&mut self) -> Span {
        Span::from_ns(exponential(&mut self.stream, self.spec.lasts).max(DURATION_NS_MIN))
    }

    /// Generates a fault of this kind at `node`, and charges it to the budget.
    fn draw_of_kind(&mut self, kind: RandomFault, lasts: Span, node: u32, down: usize) -> Draw {
        if kind == RandomFault::After {
            return self.draw_aimed(node, down);
        }
        let fault = self.draw_settings(kind, lasts, node)?;

        // A listed loss would not wait until this one is repaired. And the cluster cannot heal while a disk is
        // lying or a second process is running.
        let can_wait = self.spec.losses_after_healing
            && self.last_listed_loss.is_none()
            && !matches!(kind, RandomFault::LyingSync | RandomFault::CopyBeside);
        match self.budget.admit(&fault, down) {
            Err(NO_LOSS_LEFT) if can_wait => {
                let waiting = Fault::once(
                    Span::default(),
                    FaultKind::After {
                        event: Trigger::Healed,
                        node: None,
                        then: vec![fault],
                    },
                );
                self.budget.admit(&waiting, down)?;
                Ok(waiting)
            }
            Err(reason) => Err(reason),
            Ok(()) => {
                if kind == RandomFault::CopyStopped {
                    self.copied_node = Some(node);
                }
                Ok(fault)
            }
        }
    }

    /// Generates a fault of this kind, with random values for its remaining settings.
    fn draw_settings(&mut self, kind: RandomFault, lasts: Span, node: u32) -> Draw {
        let at = Span::default();
        Ok(match kind {
            RandomFault::Crash => Fault::new(at, lasts, node, FaultKind::Crash),
            RandomFault::Kill => Fault::new(at, lasts, node, FaultKind::Kill),
            RandomFault::Restart => Fault::new(at, lasts, node, FaultKind::Restart),
            RandomFault::Pause => Fault::new(at, lasts, node, FaultKind::Pause),
            RandomFault::Suspend => Fault::new(at, lasts, node, FaultKind::Suspend),
            RandomFault::PowerCut => Fault::lasting(at, lasts, FaultKind::PowerCut),
            RandomFault::CrashLoop => Fault::new(
                at,
                lasts,
                node,
                FaultKind::CrashLoop {
                    every: self.draw_ms(50, 1_500),
                },
            ),
            RandomFault::ClockJump => Fault::on(
                at,
                node,
                FaultKind::ClockJump {
                    by_ms: self.stream.between(0, 120_000) as i64 - 60_000,
                },
            ),

            RandomFault::RestoreDisk
            | RandomFault::StartCopy
            | RandomFault::CopyBeside
            | RandomFault::RestoreCluster
            | RandomFault::CopyStopped
            | RandomFault::RollBack => self.draw_copy_fault(kind, lasts, node)?,

            RandomFault::WipeDisk
            | RandomFault::WipeKey
            | RandomFault::CorruptRecord
            | RandomFault::LyingSync
            | RandomFault::DamageDisk
            | RandomFault::ReadErrors
            | RandomFault::WriteErrors
            | RandomFault::SyncErrors
            | RandomFault::DiskFull
            | RandomFault::DiskStall => self.draw_disk_fault(kind, lasts, node),

            RandomFault::Join
            | RandomFault::Leave
            | RandomFault::Replace
            | RandomFault::RollingRestart
            | RandomFault::SetProps
            | RandomFault::Reshare => self.draw_operator_action(kind, node)?,

            _ => self.draw_link_fault(kind, lasts, node).ok_or(NO_LINK)?,
        })
    }

    fn draw_copy_fault(&mut self, kind: RandomFault, lasts: Span, node: u32) -> Draw {
        let at = Span::default();
        Ok(match kind {
            RandomFault::RestoreDisk => Fault::new(
                at,
                lasts,
                node,
                FaultKind::RestoreDisk {
                    back: self.draw_ms(1, 10_000),
                },
            ),
            RandomFault::StartCopy => {
                let back = self.draw_ms(1, 10_000);
                let starts = self.draw_number(0, 3);
                Fault::new(at, lasts, node, FaultKind::StartCopy { back, starts })
            }
            RandomFault::CopyBeside => Fault::new(
                at,
                lasts,
                node,
                FaultKind::CopyBeside {
                    back: self.draw_ms(1, 10_000),
                },
            ),
            RandomFault::RestoreCluster => {
                // Ask a clone, because the budget is charged only when the fault is admitted.
                let is_empty = self.stream.below(2) == 0 && self.budget.clone().may_lose_data(node);
                let empty = if is_empty { vec![node] } else { Vec::new() };
                Fault::lasting(
                    at,
                    lasts,
                    FaultKind::RestoreCluster {
                        back: Span::default(),
                        empty,
                    },
                )
            }
            RandomFault::CopyStopped => {
                let copies_all = self.stream.below(3) == 0;
                let nodes = if copies_all { Vec::new() } else { vec![node] };
                Fault::lasting(at, lasts, FaultKind::CopyStopped { nodes })
            }
            RandomFault::RollBack => {
                let node = self.copied_node.ok_or("no copy_stopped had copied a disk")?;
                Fault::lasting(at, lasts, FaultKind::RollBack { nodes: vec![node] })
            }
            _ => unreachable!("{kind:?} involves no copy of a disk"),
        })
    }

    fn draw_disk_fault(&mut self, kind: RandomFault, lasts: Span, node: u32) -> Fault {
        let at = Span::default();
        match kind {
            RandomFault::WipeDisk => Fault::new(at, lasts, node, FaultKind::WipeDisk),
            RandomFault::WipeKey => Fault::on(
                at,
                node,
                FaultKind::WipeKey {
                    carts: vec![self.draw_key()],
                },
            ),
            RandomFault::CorruptRecord => Fault::on(
                at,
                node,
                FaultKind::CorruptRecord {
                    carts: vec![self.draw_key()],
                },
            ),
            RandomFault::LyingSync => Fault::new(at, lasts, node, FaultKind::LyingSync),
            RandomFault::DamageDisk => Fault::new(
                at,
                lasts,
                node,
                FaultKind::DamageDisk {
                    what: self.pick(&DAMAGES),
                },
            ),
            RandomFault::ReadErrors => Fault::new(
                at,
                lasts,
                node,
                FaultKind::ReadErrors {
                    one_in: self.draw_number(1, 4),
                },
            ),
            RandomFault::WriteErrors => Fault::new(
                at,
                lasts,
                node,
                FaultKind::WriteErrors {
                    one_in: self.draw_number(1, 4),
                },
            ),
            RandomFault::SyncErrors => Fault::new(
                at,
                lasts,
                node,
                FaultKind::SyncErrors {
                    one_in: self.draw_number(1, 4),
                },
            ),
            RandomFault::DiskFull => Fault::new(at, lasts, node, FaultKind::DiskFull),
            RandomFault::DiskStall => {
                let what = self.pick(&[Stall::Everything, Stall::Writes, Stall::Syncs]);
                Fault::new(at, lasts, node, FaultKind::DiskStall { what })
            }
            _ => unreachable!("{kind:?} is not a disk fault"),
        }
    }

    fn draw_operator_action(&mut self, kind: RandomFault, node: u32) -> Draw {
        let at = Span::default();
        Ok(match kind {
            RandomFault::Join => Fault::on(at, self.take_spare().ok_or(NO_SPARE)?, FaultKind::Join),
            RandomFault::Leave => {
                self.remove_member()?;
                Fault::on(at, node, FaultKind::Leave)
            }
            RandomFault::Replace => self.replacement(at, node)?,
            RandomFault::RollingRestart => {
                let every = self.draw_ms(100, 1_500);
                let lasts = self.draw_ms(10, every.ns() / 1_000_000);
                Fault::lasting(at, lasts, FaultKind::RollingRestart { every })
            }
            RandomFault::SetProps => {
                if let Some(other) = self.draw_peer(node) {
                    self.next_fault = Some((kind, self.draw_props(other)));
                }
                self.draw_props(node)
            }
            RandomFault::Reshare => {
                let weight = self.draw_number(1, 4) as u16;
                let zone = self.draw_number(0, 3);
                Fault::on(at, node, FaultKind::Reshare { weight, zone })
            }
            _ => unreachable!("{kind:?} is not an operator's action"),
        })
    }

    /// Generates a network fault, or returns `None` if the chosen nodes have no link between them.
    fn draw_link_fault(&mut self, kind: RandomFault, lasts: Span, node: u32) -> Option<Fault> {
        let at = Span::default();
        Some(match kind {
            RandomFault::Partition => Fault::lasting(
                at,
                lasts,
                FaultKind::Partition {
                    side: self.draw_side()?,
                },
            ),
            RandomFault::Flapping => {
                let every = self.draw_ms(20, 1_000);
                Fault::lasting(
                    at,
                    lasts,
                    FaultKind::Flapping {
                        side: self.draw_side()?,
                        every,
                    },
                )
            }
            RandomFault::PartialPartition => Fault::lasting(
                at,
                lasts,
                FaultKind::PartialPartition {
                    pairs: self.draw_pairs()?,
                },
            ),
            RandomFault::SlowNode => Fault::new(
                at,
                lasts,
                node,
                FaultKind::SlowNode {
                    factor: self.draw_number(2, 200),
                },
            ),
            RandomFault::OneWay => Fault::lasting(
                at,
                lasts,
                FaultKind::OneWay {
                    from: vec![node],
                    to: vec![self.draw_peer(node)?],
                },
            ),
            RandomFault::DropAcks => Fault::lasting(
                at,
                lasts,
                FaultKind::DropAcks {
                    from: vec![node],
                    to: vec![self.draw_peer(node)?],
                },
            ),
            RandomFault::LateLink => {
                let from = vec![node];
                let to = vec![self.draw_peer(node)?];
                let percent = self.draw_number(5, 100);
                let by = self.draw_ms(50, 5_000);
                Fault::lasting(
                    at,
                    lasts,
                    FaultKind::LateLink {
                        from,
                        to,
                        percent,
                        by,
                    },
                )
            }
            _ => unreachable!("{kind:?} is not a link fault"),
        })
    }

    fn pick<T: Copy>(&mut self, from: &[T]) -> T {
        from[self.stream.index(from.len())]
    }

    fn draw_number(&mut self, min: u64, max: u64) -> u32 {
        self.stream.between(min, max) as u32
    }

    fn draw_ms(&mut self, min: u64, max: u64) -> Span {
        Span::from_ms(self.stream.between(min, max))
    }

    fn draw_key(&mut self) -> u32 {
        self.stream.below(u64::from(self.keys)) as u32
    }

    /// Returns a property change at `node`. It is often paired with an almost simultaneous one at another
    /// node.
    fn draw_props(&mut self, node: u32) -> Fault {
        let node_confirms = Some(self.stream.between(0, u64::from(self.node_confirms_max)) as u8);
        Fault::on(
            Span::default(),
            node,
            FaultKind::SetProps {
                bucket: 0,
                of_type: false,
                n_val: None,
                node_confirms,
                allow_mult: None,
                last_write_wins: None,
            },
        )
    }

    /// Takes a spare node, which counts as a member from then on.
    fn take_spare(&mut self) -> Option<u32> {
        let spare = self.spares.next()?;
        self.members += 1;
        Some(spare)
    }

    /// Counts a member as gone. Fails if the cluster would drop below N.
    fn remove_member(&mut self) -> Result<(), &'static str> {
        if self.members <= self.members_min {
            return Err(TOO_FEW_MEMBERS);
        }
        self.members -= 1;
        Ok(())
    }

    /// Replaces `node` with a spare, or removes it if there is none. Either can lose the data on `node`.
    fn replacement(&mut self, at: Span, node: u32) -> Draw {
        if !self.budget.may_lose_data(node) {
            return Err(NO_LOSS_LEFT);
        }

        match self.take_spare() {
            Some(with) => {
                // `take_spare` has counted the spare as a new member, but it only takes the place of `node`.
                self.members -= 1;
                Ok(Fault::on(at, node, FaultKind::Replace { with }))
            }
            None => {
                self.remove_member()?;
                Ok(Fault::on(at, node, FaultKind::Remove))
            }
        }
    }

    fn draw_kind(&mut self) -> RandomFault {
        let weights = self.spec.weights();
        let drawn = self
            .stream
            .weighted(weights.iter().map(|(.., weight)| u64::from(*weight)));
        drawn.map_or(RandomFault::Crash, |index| weights[index].0)
    }

    /// Picks one side of a partition. Returns `None` if either side would be empty.
    fn draw_side(&mut self) -> Option<Vec<u32>> {
        let mut side = Vec::new();
        for node in 1..=self.nodes {
            if self.stream.below(2) == 1 {
                side.push(node);
            }
        }
        (!side.is_empty() && side.len() < self.nodes as usize).then_some(side)
    }

    /// Picks a random node. Returns `None` if it is `node` itself.
    fn draw_peer(&mut self, node: u32) -> Option<u32> {
        let other = self.stream.between(1, u64::from(self.nodes)) as u32;
        (other != node).then_some(other)
    }

    /// Picks pairs of nodes, each with probability 1/3.
    fn draw_pairs(&mut self) -> Option<Vec<[u32; 2]>> {
        let mut pairs = Vec::new();
        for one in 1..=self.nodes {
            for other in one + 1..=self.nodes {
                if self.stream.below(3) == 0 {
                    pairs.push([one, other]);
                }
            }
        }
        (!pairs.is_empty()).then_some(pairs)
    }
}

/// Samples an exponentially distributed duration, in nanoseconds.
fn exponential(stream: &mut Stream, mean: Span) -> u64 {
    (-libm::log(stream.unit()) * mean.ns() as f64) as u64
}
