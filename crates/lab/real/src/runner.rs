//! Injects the faults of a scenario and its nemesis into real nodes, and heals them.

use std::collections::BTreeMap;
use std::time::Duration;

use cartwheel_node::MemberState;
use cartwheel_sim::ScenarioFile;
use cartwheel_sim::index::NodeIndex;
use cartwheel_sim::latency::Latency;
use cartwheel_sim::scenario::{Fault, FaultKind, Span};
use cartwheel_sim::streams::{Component, Streams};

use crate::PlayError;
use crate::clients::ClientTasks;
use crate::counter_collector::CounterCollector;
use crate::link_faults::{Link, LinkFault};
use crate::node::Node;
use crate::operator::{Change, Operator};
use crate::outages::OutageLog;
use crate::report::{FaultLog, Report};
use crate::test_cluster::TestCluster;

const CHECK_INTERVAL_NS: u64 = 200_000_000;
const OPERATOR_INTERVAL_NS: u64 = 500_000_000;
/// How long a fault waits for the counters of the node that it is about to stop.
const LAST_READING_MAX: Duration = Duration::from_millis(20);

/// A scheduled step of the run. `node` is an index, and `starts` is how often that node had started when the
/// action was scheduled.
#[derive(Debug)]
enum Action {
    InjectFault(Box<Fault>),
    Start { node: usize, starts: u32 },
    EndLinkFault(Vec<Link>, LinkFault),
    Resume { node: usize, starts: u32 },
    FreeDisk { node: usize },
    CheckNodes,
    RunOperator,
}

/// Returns the scenario's explicit faults and those of its nemesis. The nemesis's choices depend on which
/// nodes are up, so finding them takes a simulated run.
pub fn faults(scenario: &ScenarioFile, seed: u64) -> Vec<Fault> {
    match scenario.nemesis {
        Some(_) => scenario.run_and_spell_out(seed).1.fault,
        None => scenario.fault.clone(),
    }
}

pub struct Runner<'a> {
    pub scenario: &'a ScenarioFile,
    pub test_cluster: TestCluster,
    pub client_tasks: ClientTasks,
    pub operator: Operator,
    /// Pending actions, keyed by nanoseconds since the start and a sequence number.
    schedule: BTreeMap<(u64, u64), Action>,
    actions_scheduled: u64,
    /// The due time of the current action. Later actions are scheduled relative to it, so that delays do not
    /// accumulate.
    now_ns: u64,
    pub fault_log: FaultLog,
    pub outages: OutageLog,
    pub counters: CounterCollector,
    pub seed: u64,
    pub progress: &'a dyn Fn(&str),
}

impl<'a> Runner<'a> {
    pub fn new(
        scenario: &'a ScenarioFile,
        seed: u64,
        test_cluster: TestCluster,
        client_tasks: ClientTasks,
        progress: &'a dyn Fn(&str),
    ) -> Self {
        Self {
            scenario,
            client_tasks,
            operator: Operator::default(),
            schedule: BTreeMap::new(),
            actions_scheduled: 0,
            now_ns: 0,
            fault_log: FaultLog::default(),
            outages: OutageLog::default(),
            counters: CounterCollector::default(),
            test_cluster,
            seed,
            progress,
        }
    }

    pub async fn run(mut self, faults: Vec<Fault>) -> Result<Report, PlayError> {
        let mut collectors = self
            .counters
            .start(self.test_cluster.nodes.iter().map(|node| node.http));
        let running_clients = self.client_tasks.start();

        for fault in faults {
            self.schedule_fault(fault.at.ns(), fault);
        }
        self.schedule_at(0, Action::CheckNodes);
        self.schedule_at(0, Action::RunOperator);
        self.apply_packet_loss()?;

        let duration_ns = self.scenario.duration.ns();
        while let Some(((at, _), action)) = self.schedule.pop_first()
            && at < duration_ns
        {
            self.client_tasks.sleep_until(at).await;
            self.now_ns = at;
            self.run_action(action).await?;
        }
        self.client_tasks.sleep_until(duration_ns).await;

        (self.progress)("healing faults and stopping clients");
        self.end_all_faults().await?;
        // Propagates client panics. Otherwise a run without any writes would pass.
        running_clients.join_all().await;
        collectors.abort_all();
        self.finish().await
    }

    fn schedule_at(&mut self, ns: u64, action: Action) {
        self.actions_scheduled += 1;
        self.schedule.insert((ns, self.actions_scheduled), action);
    }

    fn schedule_fault(&mut self, ns: u64, fault: Fault) {
        self.schedule_at(ns, Action::InjectFault(Box::new(fault)));
    }

    fn schedule_after(&mut self, span: Span, action: Action) {
        self.schedule_at(self.now_ns + span.ns(), action);
    }

    async fn run_action(&mut self, action: Action) -> Result<(), PlayError> {
        let cluster = &mut self.test_cluster;
        match action {
            Action::InjectFault(fault) => self.inject(&fault).await?,
            // The action is obsolete if the node has restarted since, or a later fault keeps it away longer.
            Action::Start { node, starts } | Action::Resume { node, starts }
                if cluster.nodes[node].starts != starts || cluster.nodes[node].back_at_ns > self.now_ns => {}
            Action::Start { node, .. } if cluster.is_in_use[node] => cluster.start_node(node)?,
            Action::Start { .. } => {}
            Action::Resume { node, .. } => cluster.nodes[node].resume(),
            Action::EndLinkFault(links, link_fault) => self.remove_link_fault(&links, link_fault)?,
            Action::FreeDisk { node } => cluster.nodes[node].free_disk(),
            Action::CheckNodes => {
                self.restart_stopped_nodes()?;
                self.schedule_at(self.client_tasks.now_ns() + CHECK_INTERVAL_NS, Action::CheckNodes);
            }
            Action::RunOperator => {
                self.operator.run_next(cluster).await;
                self.update_members().await;
                self.schedule_at(
                    self.client_tasks.now_ns() + OPERATOR_INTERVAL_NS,
                    Action::RunOperator,
                );
            }
        }
        Ok(())
    }

    /// Points the clients at the current members, as an operator would reconfigure a load balancer.
    async fn update_members(&self) {
        if self.operator.has_committed
            && let Some((_, report)) = self.test_cluster.report().await
        {
            let nodes = &self.test_cluster.nodes;
            let members = report
                .members
                .iter()
                .filter(|member| member.status == MemberState::Member);
            let positions =
                members.filter_map(|member| nodes.iter().position(|node| node.name == member.name));
            self.client_tasks
                .state()
                .clients
                .learn_members(positions.map(NodeIndex::from_position).collect());
        }
    }

    fn restart_stopped_nodes(&mut self) -> Result<(), PlayError> {
        for number in 0..self.test_cluster.nodes.len() {
            let node = &mut self.test_cluster.nodes[number];
            let Some(exit_status) = node.take_exit_status() else {
                continue;
            };

            let message = format!(
                "{} exited with {exit_status}: {}",
                node.name,
                node.last_log_line()
            );
            self.log(&message);
            self.fault_log.unexpected_exits.push(message);
            self.test_cluster.start_node(number)?;
        }
        Ok(())
    }

    fn log(&self, what: &str) {
        let seconds = self.client_tasks.elapsed().as_secs_f64();
        (self.progress)(&format!("{seconds:>8.3} s  {what}"));
    }

    async fn inject(&mut self, fault: &Fault) -> Result<(), PlayError> {
        let name = fault.name();
        let began_ns = self.client_tasks.now_ns();
        let result = self.try_to_inject(fault).await?;

        // A restore without a snapshot is skipped, but has still stopped its node.
        if matches!(result, InjectionResult::Injected) || matches!(fault.kind, FaultKind::RestoreDisk { .. })
        {
            let end_ns = match fault.kind {
                FaultKind::DiskFull => self.now_ns + fault.lasts.ns(),
                _ => fault
                    .nodes()
                    .first()
                    .map_or(0, |node| self.node(*node).back_at_ns),
            };
            self.outages
                .on_fault(fault, &(began_ns..=self.client_tasks.now_ns()), end_ns);
        }

        match result {
            InjectionResult::Injected => {
                self.fault_log.record_injected(name);
                self.log(&cartwheel_sim::trace::fault_in_words(fault));
            }
            InjectionResult::NoTarget => self.fault_log.record_missed(name),
            InjectionResult::Skipped(why) => self.fault_log.record_skipped(name, why),
        }
        Ok(())
    }

    async fn try_to_inject(&mut self, fault: &Fault) -> Result<InjectionResult, PlayError> {
        let network = &self.test_cluster.network;
        let can_cut = network.can_cut();
        let can_detour = network.can_detour();

        Ok(match &fault.kind {
            FaultKind::Crash | FaultKind::Kill => self.crash(fault.target(), fault.lasts).await,
            FaultKind::Restart => self.restart(fault.target(), fault.lasts).await,
            FaultKind::WipeDisk => self.wipe_disk(fault.target(), fault.lasts).await?,
            FaultKind::RestoreDisk { .. } => self.restore_disk(fault.target(), fault.lasts).await?,
            FaultKind::CrashLoop { every } => {
                let crash = |lasts| Fault::new(Span::default(), lasts, fault.target(), FaultKind::Crash);
                self.repeat_fault(fault.lasts, *every, crash)
            }
            FaultKind::RollingRestart { every } => self.inject_in_turn(*every, |node| {
                Fault::new(Span::default(), fault.lasts, node, FaultKind::Restart)
            }),
            FaultKind::PowerCut => self.inject_in_turn(Span::default(), |node| {
                Fault::new(Span::default(), fault.lasts, node, FaultKind::Crash)
            }),
            FaultKind::Pause | FaultKind::Suspend => self.pause_node(fault.target(), fault.lasts),
            FaultKind::DiskFull if self.node(fault.target()).machine.small_disk => {
                self.node(fault.target())
                    .fill_disk()
                    .map_err(PlayError::machine("filling a disk"))?;
                self.schedule_after(
                    fault.lasts,
                    Action::FreeDisk {
                        node: index(fault.target()),
                    },
                );
                InjectionResult::Injected
            }
            FaultKind::ClockJump { by_ms } if self.node(fault.target()).machine.clock_ms.is_some() => {
                self.node(fault.target())
                    .jump_clock(*by_ms)
                    .map_err(PlayError::machine("setting a clock"))?;
                InjectionResult::Injected
            }
            FaultKind::Flapping { side, every } if can_cut => {
                let cut = |lasts| {
                    Fault::lasting(
                        Span::default(),
                        lasts,
                        FaultKind::Partition { side: side.clone() },
                    )
                };
                self.repeat_fault(fault.lasts, *every, cut)
            }
            FaultKind::Partition { .. } | FaultKind::PartialPartition { .. } | FaultKind::OneWay { .. }
                if can_cut =>
            {
                self.inject_link_fault(fault)?
            }
            FaultKind::SlowNode { .. } | FaultKind::LateLink { .. } if can_detour => {
                self.inject_link_fault(fault)?
            }
            FaultKind::Join | FaultKind::Leave | FaultKind::Replace { .. } | FaultKind::Remove => {
                self.change_members(fault).await?
            }
            _ => InjectionResult::Skipped(skip_reason(fault)),
        })
    }

    async fn restart(&mut self, node: u32, lasts: Span) -> InjectionResult {
        self.read_last_counters(node).await;
        let was_up = self.node(node).stop().await;
        self.schedule_start(node, lasts, was_up)
    }

    async fn wipe_disk(&mut self, node: u32, lasts: Span) -> Result<InjectionResult, PlayError> {
        let result = self.crash(node, lasts).await;
        self.node(node)
            .delete_data()
            .map_err(PlayError::machine("wiping a disk"))?;
        Ok(result)
    }

    async fn restore_disk(&mut self, node: u32, lasts: Span) -> Result<InjectionResult, PlayError> {
        let result = self.crash(node, lasts).await;
        let node = self.node(node);
        let is_restored = node
            .restore_backup()
            .map_err(PlayError::machine("restoring a disk"))?;
        if is_restored {
            return Ok(result);
        }

        // Make a copy now, so that the next fault of this kind has one to restore.
        node.back_up().map_err(PlayError::machine("copying a disk"))?;
        Ok(InjectionResult::Skipped("there was no copy of the disk yet"))
    }

    /// Schedules a fault for each node that is in use, at intervals of `every`.
    fn inject_in_turn(&mut self, every: Span, fault: impl Fn(u32) -> Fault) -> InjectionResult {
        let members = (1..)
            .zip(self.test_cluster.is_in_use.clone())
            .filter(|(_, is_in_use)| *is_in_use);
        for (turn, (node, _)) in (0_u64..).zip(members) {
            self.schedule_fault(self.now_ns + turn * every.ns(), fault(node));
        }
        InjectionResult::Injected
    }

    /// Pauses a node. Overlapping pauses add up, as in the simulator.
    fn pause_node(&mut self, number: u32, lasts: Span) -> InjectionResult {
        let node = &mut self.test_cluster.nodes[index(number)];
        if !node.pause() {
            return InjectionResult::NoTarget;
        }

        node.back_at_ns = node.back_at_ns.max(self.now_ns) + lasts.ns();
        let end_ns = node.back_at_ns;
        let resume = Action::Resume {
            node: index(number),
            starts: node.starts,
        };
        self.schedule_at(end_ns, resume);
        InjectionResult::Injected
    }

    fn node(&mut self, number: u32) -> &mut Node {
        &mut self.test_cluster.nodes[index(number)]
    }

    fn name(&self, number: u32) -> String {
        self.test_cluster.nodes[index(number)].name.clone()
    }

    async fn read_last_counters(&self, number: u32) {
        let node = &self.test_cluster.nodes[index(number)];
        if node.is_running() && !node.is_paused {
            _ = tokio::time::timeout(LAST_READING_MAX, self.counters.read(node.http)).await;
        }
    }

    async fn crash(&mut self, node: u32, lasts: Span) -> InjectionResult {
        self.read_last_counters(node).await;
        let was_up = self.node(node).kill().await;
        self.schedule_start(node, lasts, was_up)
    }

    /// Schedules a restart. A node that was already down restarts when the later of the two faults ends, as
    /// in the simulator.
    fn schedule_start(&mut self, number: u32, lasts: Span, was_up: bool) -> InjectionResult {
        let is_in_use = self.test_cluster.is_in_use[index(number)];
        let end_ns = self.now_ns + lasts.ns();
        let node = self.node(number);
        if !was_up && (!is_in_use || end_ns <= node.back_at_ns) {
            return InjectionResult::NoTarget;
        }

        node.back_at_ns = end_ns;
        let start = Action::Start {
            node: index(number),
            starts: node.starts,
        };
        self.schedule_at(end_ns, start);
        InjectionResult::Injected
    }

    /// Injects a fault once per `every` for `lasts`. Each one lasts half of `every`.
    fn repeat_fault(&mut self, lasts: Span, every: Span, fault: impl Fn(Span) -> Fault) -> InjectionResult {
        for time in 0..lasts.ns().div_ceil(every.ns().max(1)) {
            let fault = fault(Span::from_ns(every.ns() / 2));
            self.schedule_fault(self.now_ns + time * every.ns(), fault);
        }
        InjectionResult::Injected
    }

    fn apply_packet_loss(&mut self) -> Result<(), PlayError> {
        let per_million = (self.scenario.network.loss.value() * 1e6) as u32;
        if per_million == 0 {
            return Ok(());
        }
        if !self.test_cluster.network.can_detour() {
            self.fault_log.record_skipped("loss", NO_DETOUR);
            return Ok(());
        }

        self.add_link_fault(&self.links(|_, _| true), LinkFault::Lossy { per_million })?;
        self.fault_log.record_injected("loss");
        Ok(())
    }

    fn add_link_fault(&mut self, links: &[Link], link_fault: LinkFault) -> Result<(), PlayError> {
        let began_ns = self.client_tasks.now_ns();
        self.test_cluster
            .network
            .add_fault(links, link_fault)
            .map_err(PlayError::machine("injecting link faults"))?;
        self.outages
            .on_link_fault(links, link_fault, &(began_ns..=self.client_tasks.now_ns()));
        Ok(())
    }

    fn remove_link_fault(&mut self, links: &[Link], link_fault: LinkFault) -> Result<(), PlayError> {
        let began_ns = self.client_tasks.now_ns();
        self.test_cluster
            .network
            .remove_fault(links, link_fault)
            .map_err(PlayError::machine("restoring links"))?;
        self.outages
            .on_link_fault_end(links, link_fault, &(began_ns..=self.client_tasks.now_ns()));
        Ok(())
    }

    fn inject_link_fault(&mut self, fault: &Fault) -> Result<InjectionResult, PlayError> {
        match &fault.kind {
            FaultKind::Partition { side } => {
                let links = self.links(|from, to| side.contains(&from) != side.contains(&to));
                self.disrupt(links, LinkFault::Cut, fault.lasts)
            }
            FaultKind::PartialPartition { pairs } => {
                let links = self.links(|a, b| pairs.contains(&[a, b]) || pairs.contains(&[b, a]));
                self.disrupt(links, LinkFault::Cut, fault.lasts)
            }
            FaultKind::OneWay { from, to } => {
                let links = self.links(|a, b| from.contains(&a) && to.contains(&b));
                self.disrupt(links, LinkFault::Cut, fault.lasts)
            }
            FaultKind::SlowNode { factor } => {
                // Real links have almost no latency, so scale the scenario's latency instead.
                let one_way = mean(&self.scenario.network.latency, Streams::new(self.seed));
                let slow = LinkFault::Slow(one_way.saturating_mul(*factor - 1));
                let links = self.links(|from, to| from == fault.target() || to == fault.target());
                self.disrupt(links, slow, fault.lasts)
            }
            FaultKind::LateLink {
                from,
                to,
                percent,
                by,
            } => {
                let late = LinkFault::Late {
                    percent: *percent,
                    by: by.duration(),
                };
                let links = self.links(|a, b| from.contains(&a) && to.contains(&b));
                self.disrupt(links, late, fault.lasts)
            }
            _ => Ok(InjectionResult::NoTarget),
        }
    }

    fn disrupt(
        &mut self,
        links: Vec<Link>,
        link_fault: LinkFault,
        lasts: Span,
    ) -> Result<InjectionResult, PlayError> {
        if links.is_empty() {
            return Ok(InjectionResult::NoTarget);
        }
        self.add_link_fault(&links, link_fault)?;
        self.schedule_after(lasts, Action::EndLinkFault(links, link_fault));
        Ok(InjectionResult::Injected)
    }

    /// Returns the directed links between distinct nodes that match `filter`. The filter gets the scenario's
    /// 1-based node numbers, but the result is 0-based.
    fn links(&self, filter: impl Fn(u32, u32) -> bool) -> Vec<Link> {
        let nodes = self.test_cluster.nodes.len() as u32;
        let all = (0..nodes).flat_map(|from| (0..nodes).map(move |to| (from, to)));
        all.filter(|(from, to)| from != to && filter(from + 1, to + 1))
            .collect()
    }

    async fn change_members(&mut self, fault: &Fault) -> Result<InjectionResult, PlayError> {
        let change = match &fault.kind {
            FaultKind::Join => {
                self.start_spare(fault.target())?;
                let share = self.scenario.shares().swap_remove(index(fault.target()));
                Change::Join {
                    node: self.name(fault.target()),
                    weight: share.weight.to_string(),
                    zone: share.zone,
                }
            }
            FaultKind::Leave => Change::Leave(self.name(fault.target())),
            FaultKind::Replace { with } => {
                self.start_spare(*with)?;
                let dead = !self.node(fault.target()).is_running();
                if dead {
                    self.kill_permanently(fault.target()).await;
                }
                Change::Replace {
                    node: self.name(fault.target()),
                    with: self.name(*with),
                    dead,
                }
            }
            FaultKind::Remove => {
                self.kill_permanently(fault.target()).await;
                Change::Remove(self.name(fault.target()))
            }
            _ => return Ok(InjectionResult::NoTarget),
        };

        self.operator.pending.push(change);
        Ok(InjectionResult::Injected)
    }

    fn start_spare(&mut self, node: u32) -> Result<(), PlayError> {
        self.test_cluster.is_in_use[index(node)] = true;
        self.test_cluster.start_node(index(node))
    }

    async fn kill_permanently(&mut self, node: u32) {
        self.test_cluster.is_in_use[index(node)] = false;
        self.node(node).kill().await;
    }

    async fn end_all_faults(&mut self) -> Result<(), PlayError> {
        let cluster = &mut self.test_cluster;
        let began_ns = self.client_tasks.now_ns();
        cluster
            .network
            .clear_faults()
            .map_err(PlayError::machine("restoring links"))?;
        self.outages
            .on_healed_network(&(began_ns..=self.client_tasks.now_ns()));

        for number in 0..cluster.nodes.len() {
            cluster.nodes[number].free_disk();
            cluster.nodes[number].resume();
            if cluster.is_in_use[number] {
                cluster.start_node(number)?;
            }
        }
        Ok(())
    }
}

enum InjectionResult {
    Injected,
    /// The fault's node is already down, or the fault matches no link.
    NoTarget,
    Skipped(&'static str),
}

/// Converts a 1-based node number into an index.
fn index(node: u32) -> usize {
    node as usize - 1
}

const NO_DETOUR: &str = "requires network namespaces and TAP devices";

/// Estimates the mean by sampling, because the distributions have no common formula.
fn mean(latency: &Latency, streams: Streams) -> Duration {
    const DRAWS: u64 = 1_000;
    let mut draws = streams.stream(Component::Luck);
    Duration::from_nanos((0..DRAWS).map(|_| latency.sample(&mut draws) / DRAWS).sum())
}

fn skip_reason(fault: &Fault) -> &'static str {
    match &fault.kind {
        FaultKind::WipeKey { .. } | FaultKind::CorruptRecord { .. } => {
            "the engine's files hold many records in one block"
        }
        FaultKind::DropAcks { .. } => "a real link cannot drop only the replies",
        FaultKind::SlowNode { .. } | FaultKind::LateLink { .. } => NO_DETOUR,
        FaultKind::Partition { .. }
        | FaultKind::PartialPartition { .. }
        | FaultKind::OneWay { .. }
        | FaultKind::Flapping { .. } => "requires network namespaces",
        FaultKind::SetProps { .. }
        | FaultKind::SetQuorums { .. }
        | FaultKind::ResetProps { .. }
        | FaultKind::SetType { .. } => "runs on real nodes do not set properties",
        FaultKind::RaiseN { .. } | FaultKind::Reshare { .. } | FaultKind::Cancel { .. } => {
            "runs on real nodes do not raise N, change shares or cancel changes"
        }
        FaultKind::After { .. } => "a real node's events cannot be observed in time",
        FaultKind::StartCopy { .. }
        | FaultKind::CopyBeside { .. }
        | FaultKind::CopyStopped { .. }
        | FaultKind::RollBack { .. }
        | FaultKind::RestoreCluster { .. } => "runs on real nodes copy disks only for restore_disk",
        FaultKind::ClockJump { .. } => "libfaketime is not installed",
        FaultKind::DiskFull => "requires root, to mount a small disk for the node",
        FaultKind::RestoreDisk { .. }
        | FaultKind::LyingSync
        | FaultKind::DamageDisk { .. }
        | FaultKind::SyncErrors { .. }
        | FaultKind::ReadErrors { .. }
        | FaultKind::WriteErrors { .. }
        | FaultKind::DiskStall { .. } => "the nodes use the machine's real disk",
        _ => "runs on real nodes do not support this fault",
    }
}
