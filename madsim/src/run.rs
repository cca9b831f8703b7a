//! Runs one seed, in its own simulation and thread.

use std::path::Path;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use cartwheel_check::Judgement;
use cartwheel_node::PlantedBug;
use madsim::net::NetSim;
use madsim::rand::Rng;
use madsim::runtime::{Handle, Runtime};
use serde::{Deserialize, Serialize};

use crate::cluster::{Cluster, data};
use crate::drills::Drill;
use crate::finale::{Inspector, check_healthy, read_disks};
use crate::judges::judge;
use crate::operator::keep_surveying;
use crate::plan::{Kind, Plan};
use crate::shop::{Shop, Shopper};
use crate::trace::{Trace, TraceContent};

/// The simulated time after which madsim aborts a run.
const TIME_LIMIT: Duration = Duration::from_secs(600);

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Outcome {
    /// The same seed and the same code always give the same digest.
    pub digest: u64,
    pub acked: u64,
    pub packets: u64,
    pub judgement: Judgement,
    pub told: TraceContent,
}

impl Outcome {
    /// Returns the outcome of a run that did not reach its end.
    pub(crate) fn of_crash(problem: String) -> Self {
        let mut outcome = Self::default();
        outcome.told.problems.push(problem);
        outcome
    }

    pub fn is_green(&self) -> bool {
        self.told.problems.is_empty()
    }
}

/// Runs `seed`, with the planted bug `sabotage` if given. Call this only once per process: see
/// [`apart`](crate::apart).
pub fn run(seed: u64, sabotage: Option<PlantedBug>) -> Outcome {
    // A node survives the panic of a connection's task, but the run must not.
    let (sender, panics) = mpsc::channel();
    std::panic::set_hook(Box::new(move |panic| {
        _ = sender.send(panic.to_string().replace('\n', " "));
    }));

    let data = data();
    let directory = data.path().to_owned();
    let world = std::thread::spawn(move || {
        let mut config = madsim::Config::default();
        config.net.send_latency = Plan::of(seed).latency;
        let mut runtime = Runtime::with_seed_and_config(seed, config);
        // The storage engine flushes and compacts on its own threads. That work is not observable, and
        // nothing waits for it.
        runtime.set_allow_system_thread(true);
        runtime.set_time_limit(TIME_LIMIT);
        runtime.block_on(simulate(Plan::of(seed), sabotage, &directory))
    });

    let mut outcome = world.join().unwrap_or_default();
    let problems = &mut outcome.told.problems;
    problems.splice(..0, panics.try_iter());
    outcome
}

async fn simulate(plan: Plan, sabotage: Option<PlantedBug>, data: &Path) -> Outcome {
    let trace = Trace::default();
    let mut cluster = Cluster::new(&plan, sabotage, trace.clone(), data);
    cluster.start_all();

    let shop = Arc::new(Shop::new(plan.nodes, plan.carts, trace.clone()));
    let client_machine = Handle::current()
        .create_node()
        .name("clients")
        .ip([10, 0, 1, 1].into())
        .build();
    let mut visits = Vec::new();
    for number in 0..plan.clients as u32 {
        let shopper = Shopper::new(&shop, plan.seed, number);
        let shop = Arc::clone(&shop);
        visits.push(client_machine.spawn(async move { shop.visit(shopper).await }));
    }

    let operator = client_machine.spawn(keep_surveying(plan.seed, plan.nodes, trace.clone()));

    inject_faults(&mut cluster, &plan).await;
    operator.abort();
    shop.close();
    for visit in visits {
        visit.await.expect("the clients' task is not cancelled");
    }
    trace.log("the faults are over");

    let shopper = Shopper::new(&shop, plan.seed, plan.clients as u32);
    let checks = final_checks(cluster, plan.drill, Arc::clone(&shop), shopper, trace.clone());
    match client_machine.spawn(checks).await {
        Ok(Ok(())) => {}
        Ok(Err(problem)) => trace.add_problem(problem),
        Err(error) => trace.add_problem(error),
    }

    let judgement = judge(&plan, &shop);
    for lost in &judgement.stored.lost {
        trace.add_problem(lost.describe(None));
    }
    for wrong in judgement.stored.wrong_versions() {
        trace.add_problem(&wrong.sentence);
    }
    for (guarantee, result) in judgement.broken() {
        for example in result.examples() {
            trace.add_problem(format_args!("{guarantee}: {example}"));
        }
    }

    let packets = NetSim::current().stat().msg_count;
    // Exposes any difference between two runs: consuming one random number more or fewer, for a packet or for
    // task scheduling, changes this value.
    let luck: u64 = madsim::rand::thread_rng().gen_range(0..=u64::MAX);
    trace.log(format_args!("{packets} packets; luck {luck:016x}"));

    let told = trace.told().clone();
    let acked = judgement.stored.writes.acked;
    Outcome {
        digest: told.digest(),
        acked,
        packets,
        judgement,
        told,
    }
}

/// The start or the end of a fault.
enum Action<'a> {
    Inject(&'a Kind),
    Heal(&'a Kind),
}

/// Applies the plan's faults. Returns when the load period is over and all faults have ended.
async fn inject_faults(cluster: &mut Cluster, plan: &Plan) {
    let mut agenda: Vec<(Duration, Action<'_>)> = Vec::new();
    for fault in &plan.faults {
        agenda.push((fault.at, Action::Inject(&fault.kind)));
        agenda.push((fault.at + fault.lasts, Action::Heal(&fault.kind)));
    }
    agenda.sort_by_key(|(at, _)| *at);

    let mut now = Duration::ZERO;
    for (at, action) in agenda {
        tokio::time::sleep(at - now).await;
        now = at;
        match action {
            Action::Inject(kind) => cluster.inject(kind),
            Action::Heal(kind) => cluster.heal(kind),
        }
    }
    tokio::time::sleep(plan.load.saturating_sub(now)).await;
}

/// Checks the cluster after the faults. This runs on the clients' machine, because the simulation's main
/// machine has no address.
async fn final_checks(
    mut cluster: Cluster,
    (drill, node): (Drill, usize),
    shop: Arc<Shop>,
    mut shopper: Shopper,
    trace: Trace,
) -> Result<(), String> {
    // Faults can overlap, so make sure that all nodes are running.
    cluster.start_all();
    let mut inspector = Inspector::new(&cluster);
    inspector.wait_until_settled().await?;
    trace.log("settled");

    check_healthy(&mut inspector, &shop, &mut shopper, cluster.hosts.len()).await?;

    let label = format!("the drill {drill:?} on n{}", node + 1);
    trace.log(&label);
    drill
        .run(&mut cluster, node)
        .await
        .map_err(|why| format!("{label}: {why}"))?;
    inspector = Inspector::new(&cluster);
    inspector.wait_until_settled().await?;

    shopper.reconnect();
    shop.final_reads(&mut shopper).await?;
    read_disks(&mut cluster, &shop, &trace).await
}
