//! Chooses random faults that the cluster must survive.

mod follow_up;

use std::ops::RangeInclusive;

use cartwheel_core::Quorum;

use self::follow_up::FollowUp;
use crate::scenario::{ClusterSpec, DiskDamage, Fault, FaultKind, NemesisSpec, Scenario, Span};
use crate::simulator::streams::{Component, Stream, Streams};

/// The faults that a cluster must survive with its N, R and W. Within this budget, every red verdict is a bug.
///
/// - Acknowledged writes are on the disks of W different nodes, so at most W - 1 nodes may lose data in one run. W is
///   the lowest value of all buckets: if some keys have only one home, no node may lose data. Without anti-entropy,
///   nodes do not find out what a disk has lost, so no node may lose data then either.
/// - Crashes without a loss of the disk lose no data. But W nodes must be up for writes to succeed. At most `nodes - W`
///   nodes may therefore be down at the same time (one of three, for N = 3 and W = 2).
/// - A paused node counts as down for as long as the pause lasts, and a node in a crash loop for as long as the loop
///   lasts. A rolling restart counts as one node that is down.
/// - Full and failing disks are unlimited. They lose no data: the node reports the error, and acknowledges nothing.
/// - All network faults and wrong clocks are unlimited.
#[derive(Clone, Debug)]
pub struct Budget {
    lossy_nodes_max: usize,
    down_max: usize,
    lossy_nodes: Vec<u32>,
}

impl Budget {
    /// Returns the budget of a cluster in which all buckets have N homes.
    pub fn new(cluster: &ClusterSpec) -> Self {
        let w = cluster.w.0.resolve(Quorum::Majority, cluster.n).unwrap_or(1);
        Self {
            lossy_nodes_max: if cluster.anti_entropy { usize::from(w) - 1 } else { 0 },
            down_max: (cluster.nodes as usize).saturating_sub(usize::from(w)),
            lossy_nodes: Vec::new(),
        }
    }

    /// Returns the budget of a scenario, in which some buckets can have fewer homes than N.
    pub fn of(scenario: &Scenario) -> Self {
        let cluster = &scenario.cluster;
        let homes_min = fewest_homes(scenario);
        let w = match cluster.w.0 {
            Quorum::Count(count) => Quorum::Count(count.min(homes_min)),
            quorum => quorum,
        };
        let w = w.resolve(Quorum::Majority, homes_min).unwrap_or(1);
        let of_cluster = Self::new(cluster);
        let lossy_nodes_max = of_cluster.lossy_nodes_max.min(usize::from(w) - 1);
        Self { lossy_nodes_max, ..of_cluster }
    }

    /// If the result is true, the budget counts `node` as a node that has lost data.
    pub fn may_lose_data(&mut self, node: u32) -> bool {
        if self.lossy_nodes.contains(&node) {
            return true;
        }
        let is_allowed = self.lossy_nodes.len() < self.lossy_nodes_max;
        if is_allowed {
            self.lossy_nodes.push(node);
        }
        is_allowed
    }

    pub fn may_go_down(&self, down: usize) -> bool {
        down < self.down_max
    }

    /// Checks whether `fault` may strike while `down` nodes are down. If it can lose data, the budget counts its node.
    fn allows(&mut self, fault: &Fault, down: usize) -> bool {
        (fault.downtime().is_none() || self.may_go_down(down))
            && lossy_node(fault).is_none_or(|node| self.may_lose_data(node))
    }

    /// Checks whether the cluster must survive the faults that `scenario` lists.
    pub fn covers(mut self, scenario: &Scenario) -> bool {
        self.lossy_nodes_max = self.lossy_nodes_max.min(Self::of(scenario).lossy_nodes_max);
        let loses_little = scenario.fault.iter().filter_map(lossy_node).all(|node| self.may_lose_data(node));
        let downtimes: Vec<(Span, Span)> = scenario.fault.iter().filter_map(Fault::downtime).collect();
        let down_at =
            |when: Span| downtimes.iter().filter(|(from, until)| *from <= when && when < *until).count();
        let (members, n) = (scenario.cluster.nodes, u32::from(scenario.cluster.n));
        let count = |is_counted: fn(&Fault) -> bool| {
            scenario.fault.iter().filter(|fault| is_counted(fault)).count() as u32
        };
        let left = count(|fault| matches!(fault, Fault::Leave { .. } | Fault::Remove { .. }));
        loses_little
            && downtimes.iter().all(|(from, _)| down_at(*from) <= self.down_max)
            && members + count(|fault| matches!(fault, Fault::Join { .. })) >= left + n
    }
}

fn lossy_node(fault: &Fault) -> Option<u32> {
    match fault {
        Fault::WipeDisk { node, .. }
        | Fault::RestoreDisk { node, .. }
        | Fault::StartCopy { node, .. }
        | Fault::CopyBeside { node, .. }
        | Fault::WipeKey { node, .. }
        | Fault::CorruptRecord { node, .. }
        | Fault::LyingSync { node, .. }
        | Fault::DamageDisk { node, .. }
        | Fault::Replace { node, .. }
        | Fault::Remove { node, .. } => Some(*node),
        _ => None,
    }
}

fn fewest_homes(scenario: &Scenario) -> u8 {
    let set = scenario.fault.iter().filter_map(|fault| match fault {
        Fault::SetBucketProps { n_val, .. } => *n_val,
        _ => None,
    });
    set.fold(scenario.cluster.n, u8::min)
}

/// Draws random faults within a [`Budget`]. The caller has to inject them.
#[derive(Debug)]
pub struct Nemesis {
    spec: NemesisSpec,
    stream: Stream,
    nodes: u32,
    /// The spare nodes that are not used yet.
    spares: RangeInclusive<u32>,
    /// The number of members after all requested membership changes.
    members: u32,
    members_min: u32,
    /// The highest value of `node_confirms` that is valid in every bucket.
    node_confirms_max: u8,
    keys: u32,
    budget: Budget,
    next_fault: Option<Fault>,
    follow_up: Option<FollowUp>,
}

impl Nemesis {
    /// `keys` is the number of keys in the workload.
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
            next_fault: None,
            follow_up: None,
        }
    }

    /// Adapts the limits to the buckets of `scenario`, which can have fewer homes than N.
    #[must_use]
    pub fn against(mut self, scenario: &Scenario) -> Self {
        self.budget = Budget::of(scenario);
        self.node_confirms_max = self.node_confirms_max.min(fewest_homes(scenario));
        self
    }

    /// Draws the time until the next fault, in nanoseconds.
    pub fn pause(&mut self) -> u64 {
        if self.next_fault.is_some() {
            return self.stream.below(20_000_000);
        }
        self.follow_up_pause().unwrap_or_else(|| exponential(&mut self.stream, self.spec.every))
    }

    /// Draws the next fault, which begins now. It returns `None` if the budget does not allow the drawn fault. `up`
    /// lists the running nodes, counted from 1. `down` is the number of other nodes, which are down but will run again.
    pub fn strike(&mut self, up: &[u32], down: usize) -> Option<Fault> {
        if let Some(fault) = self.next_fault.take() {
            return Some(fault);
        }
        let fault = match self.follow_up.take() {
            Some(follow_up) => self.draw_follow_up(follow_up, up, down),
            None => self.draw_fault(up, down),
        }?;
        self.plan_follow_up(&fault);
        Some(fault)
    }

    fn draw_fault(&mut self, up: &[u32], down: usize) -> Option<Fault> {
        let lasts = self.draw_duration();
        let kind = self.draw_kind();
        let node = *up.get(self.stream.index(up.len()))?;
        self.fault(kind, lasts, node, down)
    }

    fn draw_duration(&mut self) -> Span {
        Span::from_ns(exponential(&mut self.stream, self.spec.lasts).max(1_000_000))
    }

    /// Returns `None` if the budget does not allow the fault.
    fn fault(&mut self, kind: FaultKind, lasts: Span, node: u32, down: usize) -> Option<Fault> {
        let fault = self.draw_settings(kind, lasts, node)?;
        self.budget.allows(&fault, down).then_some(fault)
    }

    fn draw_settings(&mut self, kind: FaultKind, lasts: Span, node: u32) -> Option<Fault> {
        const DAMAGES: [DiskDamage; 4] =
            [DiskDamage::Page, DiskDamage::Segment, DiskDamage::BootFile, DiskDamage::ClusterFile];
        let at = Span::default();
        Some(match kind {
            FaultKind::Crash => Fault::Crash { at, lasts, node },
            FaultKind::Kill => Fault::Kill { at, lasts, node },
            FaultKind::WipeDisk => Fault::WipeDisk { at, lasts, node },
            FaultKind::Restart => Fault::Restart { at, lasts, node },
            FaultKind::RestoreDisk => Fault::RestoreDisk { at, lasts, node, back: self.draw_ms(1, 10_000) },
            FaultKind::StartCopy => {
                let (back, starts) = (self.draw_ms(1, 10_000), self.draw_number(0, 3));
                Fault::StartCopy { at, lasts, node, back, starts }
            }
            FaultKind::CopyBeside => Fault::CopyBeside { at, lasts, node, back: self.draw_ms(1, 10_000) },
            FaultKind::WipeKey => Fault::WipeKey { at, node, carts: vec![self.draw_key()] },
            FaultKind::CorruptRecord => Fault::CorruptRecord { at, node, carts: vec![self.draw_key()] },
            FaultKind::ClockJump => {
                Fault::ClockJump { at, node, by_ms: self.stream.between(0, 120_000) as i64 - 60_000 }
            }
            FaultKind::Join => Fault::Join { at, node: self.take_spare()? },
            FaultKind::Leave => self.may_leave().then_some(Fault::Leave { at, node })?,
            FaultKind::Replace => self.replacement(at, node)?,
            FaultKind::Pause => Fault::Pause { at, lasts, node },
            FaultKind::Suspend => Fault::Suspend { at, lasts, node },
            FaultKind::CrashLoop => Fault::CrashLoop { at, lasts, node, every: self.draw_ms(50, 1_500) },
            FaultKind::RollingRestart => {
                let every = self.draw_ms(100, 1_500);
                Fault::RollingRestart { at, lasts: self.draw_ms(10, every.ns() / 1_000_000), every }
            }
            FaultKind::LyingSync => Fault::LyingSync { at, lasts, node },
            FaultKind::DamageDisk => {
                Fault::DamageDisk { at, lasts, node, what: DAMAGES[self.stream.index(DAMAGES.len())] }
            }
            FaultKind::ReadErrors => Fault::ReadErrors { at, lasts, node, one_in: self.draw_number(1, 4) },
            FaultKind::WriteErrors => Fault::WriteErrors { at, lasts, node, one_in: self.draw_number(1, 4) },
            FaultKind::SyncErrors => Fault::SyncErrors { at, lasts, node, one_in: self.draw_number(1, 4) },
            FaultKind::DiskFull => Fault::DiskFull { at, lasts, node },
            FaultKind::Partition => Fault::Partition { at, lasts, side: self.draw_side()? },
            FaultKind::Flapping => {
                let every = self.draw_ms(20, 1_000);
                Fault::Flapping { at, lasts, side: self.draw_side()?, every }
            }
            FaultKind::PartialPartition => Fault::PartialPartition { at, lasts, pairs: self.draw_pairs()? },
            FaultKind::SlowNode => Fault::SlowNode { at, lasts, node, factor: self.draw_number(2, 200) },
            FaultKind::OneWay | FaultKind::DropAcks | FaultKind::LateLink => {
                let (from, to) = (vec![node], vec![self.draw_peer(node)?]);
                match kind {
                    FaultKind::OneWay => Fault::OneWay { at, lasts, from, to },
                    FaultKind::DropAcks => Fault::DropAcks { at, lasts, from, to },
                    _ => {
                        let (percent, by) = (self.draw_number(5, 100), self.draw_ms(50, 5_000));
                        Fault::LateLink { at, lasts, from, to, percent, by }
                    }
                }
            }
            FaultKind::SetProps => {
                self.next_fault = self.draw_peer(node).map(|other| self.props(other));
                self.props(node)
            }
        })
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

    /// Returns a change of properties at `node`. Often another operator makes one elsewhere at almost the same time.
    fn props(&mut self, node: u32) -> Fault {
        let node_confirms = Some(self.stream.between(0, u64::from(self.node_confirms_max)) as u8);
        let (at, bucket, n_val, allow_mult, last_write_wins) = (Span::default(), 0, None, None, None);
        Fault::SetBucketProps { at, node, bucket, n_val, node_confirms, allow_mult, last_write_wins }
    }

    /// The node counts as a member from now on.
    fn take_spare(&mut self) -> Option<u32> {
        let spare = self.spares.next()?;
        self.members += 1;
        Some(spare)
    }

    /// At least N members must remain. If the result is true, one member less is counted.
    fn may_leave(&mut self) -> bool {
        let may = self.members > self.members_min;
        self.members -= u32::from(may);
        may
    }

    /// Replaces `node` by a spare node, or removes it if there is none. Either can lose the data of `node`.
    fn replacement(&mut self, at: Span, node: u32) -> Option<Fault> {
        if !self.budget.may_lose_data(node) {
            return None;
        }
        match self.take_spare() {
            Some(with) => {
                self.members -= 1;
                Some(Fault::Replace { at, node, with })
            }
            None => self.may_leave().then_some(Fault::Remove { at, node }),
        }
    }

    fn draw_kind(&mut self) -> FaultKind {
        let weights = self.spec.weights();
        let drawn = self.stream.weighted(weights.iter().map(|(.., weight)| u64::from(*weight)));
        drawn.map_or(FaultKind::Crash, |at| weights[at].0)
    }

    /// Returns `None` if one side of the partition would be empty.
    fn draw_side(&mut self) -> Option<Vec<u32>> {
        let side: Vec<u32> = (1..=self.nodes).filter(|_| self.stream.below(2) == 1).collect();
        (!side.is_empty() && side.len() < self.nodes as usize).then_some(side)
    }

    /// Returns `None` if the drawn node is `node` itself.
    fn draw_peer(&mut self, node: u32) -> Option<u32> {
        let other = self.stream.between(1, u64::from(self.nodes)) as u32;
        (other != node).then_some(other)
    }

    /// Each pair is included with a probability of one third.
    fn draw_pairs(&mut self) -> Option<Vec<[u32; 2]>> {
        let nodes = self.nodes;
        let all = (1..=nodes).flat_map(|one| (one + 1..=nodes).map(move |other| [one, other]));
        let pairs: Vec<[u32; 2]> = all.filter(|_| self.stream.below(3) == 0).collect();
        (!pairs.is_empty()).then_some(pairs)
    }
}

fn exponential(stream: &mut Stream, mean: Span) -> u64 {
    (-libm::log(stream.unit()) * mean.ns() as f64) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fewer_than_w_nodes_may_lose_data() {
        let scenario: crate::Scenario = r#"
            name = "t"
            about = "t"
            duration = "1s"
            settle = "1s"
            cluster = { nodes = 5, n = 5, w = 3 }
            workload.cart = { clients = 1, carts = 1, think = { fixed = { value = "1ms" } } }
        "#
        .parse()
        .unwrap();
        let mut budget = Budget::new(&scenario.cluster);
        assert!(budget.may_lose_data(4) && budget.may_lose_data(2) && budget.may_lose_data(4));
        assert!(!budget.may_lose_data(1), "W = 3 survives the loss of two nodes' data");
        assert!(budget.may_go_down(1) && !budget.may_go_down(2));
        let (at, lasts, one_in) = (Span::default(), Span::from_ms(500), 1);
        let failing = |node| Fault::WriteErrors { at, lasts, node, one_in };
        let all_fail = crate::Scenario { fault: (1..=5).map(failing).collect(), ..scenario.clone() };
        assert!(Budget::new(&scenario.cluster).covers(&all_fail), "a disk that says no loses nothing");
    }
}
