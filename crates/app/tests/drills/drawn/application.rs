//! The clients of a drawn drill. Each visit gives a turn to an idle worker or sharer.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use cartwheel_app::{App, Visit};
use cartwheel_client::{Client, Error, Props};
use cartwheel_sim::streams::mix;
use cartwheel_testkit::traffic::problem::Symptom;
use cartwheel_testkit::traffic::{DATA_TYPES, Worker};
use tokio::time::Instant;

use super::cold_keys::ColdKeys;
use super::excuses::Lack;
use super::findings::{Failure, Findings};
use super::plan::{FIRST_N_VAL, PROPS_CHANGE_MS, Plan, TAIL_MS};
use super::probes;
use super::sharing::{self, Sharer};

const WORKERS: u64 = 6;
/// The time that a worker's step gets to finish before quorums stop overlapping.
const STEP_TIME: Duration = Duration::from_secs(2);
const DAY_S: u32 = 86_400;

pub struct State {
    plan: Plan,
    findings: Arc<Mutex<Findings>>,
    workers: RefCell<VecDeque<Worker>>,
    sharers: RefCell<VecDeque<Sharer>>,
    cold_keys: ColdKeys,
    has_changed_props: Cell<bool>,
    has_probed: Cell<bool>,
}

/// One visit, with what it needs to judge its answers.
pub struct Turn<'a> {
    pub visit: &'a Visit,
    pub client: &'a Client,
    pub plan: &'a Plan,
    findings: &'a Mutex<Findings>,
}

impl Turn<'_> {
    pub fn findings(&self) -> MutexGuard<'_, Findings> {
        self.findings.lock().unwrap()
    }

    pub fn fail(&self, kind: Failure, text: &str) {
        self.findings()
            .fail(kind, format!("at {:.3?}, {text}", self.visit.now()));
    }

    /// Counts an excuse and returns `true`, if one of `lacks` has applied since `began`.
    pub fn excuse(&self, lacks: &[Lack], began: Duration) -> bool {
        let is_excused = self.plan.excuses.cover(lacks, began..self.visit.now());
        self.findings().excused += u64::from(is_excused);
        is_excused
    }
}

pub fn new(plan: &Plan, findings: &Arc<Mutex<Findings>>) -> App<State> {
    let plan = plan.clone();
    let findings = Arc::clone(findings);
    let app = App::new(move || State::new(plan.clone(), Arc::clone(&findings)))
        .bucket_type(probes::PLAIN_TYPE, &Props::default())
        .setup(async |visit, state| state.set_props(visit.client(), FIRST_N_VAL, DAY_S).await)
        .visit("step", async |visit, state| {
            state.step(visit).await;
            Ok(())
        })
        .finally(async |visit, state| state.verify(visit).await);
    crate::with_data_types(app)
}

impl State {
    fn new(plan: Plan, findings: Arc<Mutex<Findings>>) -> Self {
        let workers = (0..WORKERS).map(|number| {
            let mut worker = Worker::new(format!("b{number}"), mix(plan.seed, number), Instant::now());
            worker.repeats_writes = true;
            worker
        });
        Self {
            workers: RefCell::new(workers.collect()),
            sharers: RefCell::new((0..plan.sharers).map(Sharer::new).collect()),
            cold_keys: ColdKeys::default(),
            has_probed: Cell::new(false),
            has_changed_props: Cell::new(false),
            plan,
            findings,
        }
    }

    async fn step(&self, visit: &Visit) {
        let client = visit.per_client(|| self.connect(visit));
        let turn = self.turn(visit, &client);
        self.cold_keys.step(&turn).await;

        if visit.now() >= Duration::from_millis(PROPS_CHANGE_MS) && !self.has_changed_props.replace(true) {
            let n_val = self.plan.n.try_into().unwrap();
            self.set_props(&client, n_val, 2 * DAY_S)
                .await
                .expect("the cluster is calm");
        } else if visit.now() >= probes::START && !self.has_probed.replace(true) {
            probes::run(&turn).await.expect("the cluster is calm");
        } else if visit.random(2) == 0 {
            self.work(&turn).await;
        } else {
            let Some(mut sharer) = self.sharers.borrow_mut().pop_front() else {
                return;
            };
            sharer.step(&turn).await;
            self.sharers.borrow_mut().push_back(sharer);
        }
    }

    async fn work(&self, turn: &Turn<'_>) {
        let Some(mut worker) = self.workers.borrow_mut().pop_front() else {
            return;
        };

        for _ in 0..=turn.visit.random(3) {
            // A worker's writes depend on reads, so after a stale one no dictionary could predict the key.
            let began = turn.visit.now();
            worker.is_read_only = self
                .plan
                .excuses
                .cover(&[Lack::Majority], began..began + STEP_TIME);
            // The simulator stops expiry with the traffic, which would leave a value on only some of its
            // homes.
            worker.uses_short_ttl = began < Duration::from_millis(self.plan.event_ms.end + TAIL_MS / 2);
            worker.prefers_queries = self.plan.is_catching_up(began);

            let Err(problem) = worker.step(turn.client).await else {
                continue;
            };

            let is_query = !matches!(problem.symptom, Symptom::FailedCall | Symptom::WrongAnswer);
            let has_failed = matches!(problem.symptom, Symptom::FailedCall | Symptom::FailedQuery);
            let may_have_written = !is_query && !worker.is_read_only;
            let lacks: &[Lack] = match problem.symptom {
                Symptom::FailedCall => &[Lack::Home, Lack::Quorum],
                Symptom::FailedQuery => &[Lack::Majority, Lack::FirstHome, Lack::Home, Lack::Quorum],
                Symptom::WrongAnswer | Symptom::WrongQuery => &[Lack::Majority],
            };
            let lost_two_nodes = has_failed && self.plan.restarts_twice_during(&(began..turn.visit.now()));
            turn.findings().excused += u64::from(lost_two_nodes);
            if may_have_written || !(lost_two_nodes || turn.excuse(lacks, began)) {
                turn.findings()
                    .fail(Failure::OwnKey(problem.symptom), problem.text);
            }
            if may_have_written {
                // The worker no longer knows the content of its key, so it retires.
                return;
            }
        }
        self.workers.borrow_mut().push_back(worker);
    }

    async fn verify(&self, visit: &Visit) -> Result<(), Error> {
        let turn = self.turn(visit, visit.client());
        let mut workers = self.workers.take();
        let checks = workers.iter_mut().map(|worker| worker.verify(turn.client));
        if let Err(problem) = futures_util::future::try_join_all(checks).await {
            turn.findings().fail(Failure::WrongFinalValue, problem.text);
        }

        self.cold_keys.verify(&turn).await?;
        sharing::verify(&turn, &Vec::from(self.sharers.take())).await?;
        turn.findings().is_verified = self.has_changed_props.get();
        Ok(())
    }

    /// Sets those of the two properties that the plan changes.
    async fn set_props(&self, client: &Client, n_val: u8, ttl_s: u32) -> Result<(), Error> {
        let props = Props {
            n_val: self.plan.raises_n_val.then_some(n_val),
            ttl: self.plan.changes_ttl.then_some(ttl_s),
            ..Props::default()
        };
        if props == Props::default() {
            return Ok(());
        }

        for name in DATA_TYPES {
            client.bucket_type(name).set_props(&props).await?;
        }
        for number in 0..WORKERS {
            client.bucket(format!("b{number}")).set_props(&props).await?;
        }
        Ok(())
    }

    fn connect(&self, visit: &Visit) -> Client {
        if self.plan.node_has_clients {
            return visit.client().clone();
        }

        // Applications ignore `avoided_nodes`. A simulated address has a client's number as its port, and a
        // list is used as given only if it starts with that client's first node, which has the same number.
        let mut nodes: Vec<_> = (1..=self.plan.nodes)
            .filter(|node| *node != self.plan.node)
            .collect();
        nodes.rotate_left(visit.random(self.plan.nodes - 1).try_into().unwrap());
        let addresses = nodes.iter().map(|node| format!("n{node}:{}", nodes[0]));
        Client::builder().build(addresses).unwrap()
    }

    fn turn<'a>(&'a self, visit: &'a Visit, client: &'a Client) -> Turn<'a> {
        Turn {
            visit,
            client,
            plan: &self.plan,
            findings: &self.findings,
        }
    }
}
