//! A single run of an application, which goes through these phases:
//!
//! 1. It creates the application's bucket types, and waits for the nodes to learn of them.
//! 2. It runs the setup, if there is one, and waits again, because the setup may have changed properties.
//! 3. The clients perform their visits, while the simulator injects faults.
//! 4. Background tasks that outlast the visits are suspended, so that the replicas can converge.
//! 5. It runs the check, if there is one, and lets the background tasks continue.
//!
//! After the first failure, the application gets no further input.

mod outcome;
mod preparation;
mod time_limits;

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_core::bucket::{Props, TypeError};
use cartwheel_core::listing::{Entry, Indexer};
use cartwheel_core::membership::PlanError;
use cartwheel_sim::application::{self, AppInput, Application, Cluster, Ticket};
use cartwheel_sim::index::{ClientIndex, NodeIndex};
use cartwheel_sim::scenario::AppVisit;
use cartwheel_sim::{Observers, ScenarioFile};

pub use self::outcome::{Blame, InvalidSend, Outcome, Tally};
use self::preparation::Waiting;
use crate::clocks::Clock;
use crate::gateway::{Change, Changes, Gateway, InvalidRequest, Pause, Position};
use crate::hostile::Size;
use crate::met::Met;
use crate::program::{
    Action, CHECK, Definition, Ending, Event, Mistake, Program, Route, SETUP, Start, Subject, Task,
};
use crate::story::{Story, one_line};

/// Internal tickets, far above any that a program uses.
const PREPARATION: Ticket = 1 << 61;
const WATCH: Ticket = PREPARATION + 1;

const SECOND_NS: u64 = 1_000_000_000;
const VISIT_NS_MAX: u64 = 600 * SECOND_NS;
/// Caps a request's timeout, which the application chooses. It is well above the time limit of a visit, so
/// a visit reaches that limit before it can notice the cap.
const TIMEOUT_NS_MAX: u64 = 2 * VISIT_NS_MAX;
const CHECK_SLEEP_NS_MAX: u64 = 400 * 86_400 * SECOND_NS;

/// A deviation from the run that the scenario and seed determine, used to find out what a failure depends on.
#[derive(Clone, Debug, Default)]
pub enum Variation {
    #[default]
    None,
    NoCrashes,
    Requests(Changes),
    /// The successful listing with this index returns these entries.
    Listing(usize, Vec<Entry>),
}

impl Variation {
    pub fn change_at(&self, position: Position) -> Option<&Change> {
        match self {
            Self::Requests(changes) => changes.get(&position),
            _ => None,
        }
    }
}

struct Run<'a> {
    definition: &'a Definition,
    program: Box<dyn Program + 'a>,
    gateway: Gateway<'a>,
    story: Story,
    founders: u32,
    clocks: Vec<Clock>,
    types: &'a [(String, Props)],
    waiting: Option<Waiting>,
    /// The current visit of each busy client, and its start time.
    tasks: BTreeMap<usize, (Task, u64)>,
    /// The visit that each client started last, to which its requests are attributed.
    latest_tasks: BTreeMap<usize, Task>,
    /// The clients whose latest visit has met a failed request.
    troubled: BTreeSet<usize>,
    may_crash: bool,
    /// The clients whose latest visit has crashed.
    crashed: BTreeSet<usize>,
    last_end_ns: u64,
    setup_ns: Option<u64>,
    /// `Some` while background tasks are suspended. Their inputs wait here until the check starts.
    held_inputs: Option<Vec<AppInput>>,
    /// The last request of the setup or the check, if it was invalid. Test code may send one on purpose, so
    /// it fails the run only if the task ends with an error before it sends another.
    unjudged_invalid: Option<InvalidRequest>,
    is_watching: bool,
    /// How often the run has skipped ahead to the check's next timer.
    skips: u32,
    invalid: Option<InvalidSend>,
    mistake: Option<Blame>,
    tallies: BTreeMap<String, Tally>,
}

/// Runs `subject` with one seed.
///
/// `types` are the subject's bucket types. Of `recorder`, only the fields about recordings are used.
pub fn run(
    subject: &dyn Subject,
    types: &[(String, Props)],
    scenario: &ScenarioFile,
    seed: u64,
    story: Story,
    variation: Variation,
    recorder: Observers<'_>,
) -> Outcome {
    let definition = subject.definition();
    // A command's failure may never happen again.
    let story = if definition.is_command {
        Story::recording()
    } else {
        story
    };
    let clients = scenario.workload.clients as usize;
    let start = Start {
        seed,
        nodes: known_nodes(scenario),
        clocks: (0..clients)
            .map(|client| Clock::draw(scenario, seed, client))
            .collect(),
        locates: story.locates,
        allows_crashes: !matches!(variation, Variation::NoCrashes),
    };
    let mut run = Run {
        definition,
        program: subject.start(&start),
        gateway: Gateway::new(definition, scenario.cluster.n, variation),
        story,
        founders: scenario.cluster.nodes,
        clocks: start.clocks,
        types,
        waiting: Some(Waiting {
            since_ns: 0,
            needs_setup: definition.has_setup,
        }),
        tasks: BTreeMap::new(),
        latest_tasks: BTreeMap::new(),
        troubled: BTreeSet::new(),
        may_crash: definition.may_crash && start.allows_crashes,
        crashed: BTreeSet::new(),
        last_end_ns: 0,
        setup_ns: None,
        held_inputs: None,
        unjudged_invalid: None,
        is_watching: false,
        skips: 0,
        invalid: None,
        mistake: None,
        tallies: BTreeMap::new(),
    };

    let mut observers = Observers::default();
    observers.on_recording = recorder.on_recording.map(|callback| callback as _);
    observers.wants_whole_recording = recorder.wants_whole_recording;
    let (report, expanded) = application::run(scenario, seed, &mut run, observers);

    if let Some(Mistake { place, message, .. }) = run.program.finish() {
        run.fail("teardown".into(), &place, message);
    }
    for client in 0..clients {
        run.count_traffic(client);
    }

    let Run {
        mistake,
        invalid,
        setup_ns,
        tallies,
        story,
        ..
    } = run;
    let may_discard_writes = definition.has_check && scenario.expect.lost_writes_max.is_none();
    Outcome {
        may_discard_writes,
        report,
        expanded,
        mistake,
        invalid,
        setup_ns,
        tallies,
        story,
    }
}

/// Returns the nodes that each client knows: the founding members in its zone, or all of them if its zone has
/// none. The list is rotated so that clients start with different nodes.
fn known_nodes(scenario: &ScenarioFile) -> Vec<Vec<u32>> {
    let sites = scenario.sites();
    let founders = 0..scenario.cluster.nodes;
    let of_client = |client: usize| {
        let zone = sites.zone_of_client(ClientIndex::from_position(client));
        let is_near = |node: &u32| sites.zone_of_node(NodeIndex::new(*node)) == zone;
        let has_near_nodes = founders.clone().any(|node| is_near(&node));
        let mut nodes: Vec<u32> = founders
            .clone()
            .filter(|node| is_near(node) || !has_near_nodes)
            .collect();
        let first = client % nodes.len();
        nodes.rotate_left(first);
        nodes
    };
    (0..scenario.workload.clients as usize).map(of_client).collect()
}

impl Application for Run<'_> {
    fn visits(&self) -> &[String] {
        &self.definition.visits
    }

    fn indexer(&self) -> Indexer {
        cartwheel_riak::index::entries
    }

    fn is_busy(&self) -> bool {
        self.mistake.is_none() && (self.waiting.is_some() || self.has_work())
    }

    fn handle(&mut self, cluster: &mut Cluster<'_, '_>, input: AppInput) {
        if self.mistake.is_some() {
            return;
        }

        match input {
            AppInput::Start | AppInput::Woken(PREPARATION) => {
                if self.prepare(cluster) {
                    self.begin(cluster, Task::setup_or_check(SETUP));
                }
            }
            AppInput::Changed(PREPARATION, Err(PlanError::Type(error)))
                if error != TypeError::AlreadyActive =>
            {
                self.fail("a bucket type".into(), "its creation", error.to_string());
            }
            AppInput::Woken(WATCH) => self.watch(cluster),
            AppInput::Visit(visit) => self.begin_visit(cluster, visit),
            AppInput::Converged if self.definition.has_check && !self.has_setup_failed() => {
                self.begin(cluster, Task::setup_or_check(CHECK));
                for input in self.held_inputs.take().unwrap_or_default() {
                    self.handle(cluster, input);
                }
            }
            input => match &mut self.held_inputs {
                Some(held) => held.push(input),
                None => self.pass_to_gateway(cluster, input),
            },
        }
    }
}

impl Run<'_> {
    fn begin_visit(&mut self, cluster: &mut Cluster<'_, '_>, mut visit: AppVisit) {
        let client = visit.client as usize - 1;
        if !self.may_crash {
            visit.crash_after_writes = None;
        }
        self.gateway.faults.begin(client, &visit);
        if let Some(duration) = visit.pause {
            let pause = Pause {
                responses_left: visit.pause_after.unwrap_or(1),
                duration_ns: duration.ns(),
            };
            self.gateway.pauses.insert(client, pause);
        }

        let task = Task {
            client,
            name: visit.name,
            id: visit.id,
            seed: visit.seed,
            follows_crash: self.crashed.remove(&client),
        };
        self.begin(cluster, task);
    }

    fn pass_to_gateway(&mut self, cluster: &mut Cluster<'_, '_>, input: AppInput) {
        let reply = self.gateway.handle(cluster, &mut self.story, input);
        self.check_requests(cluster);

        if let Some((ticket, reply)) = reply
            && self.mistake.is_none()
        {
            self.step(cluster, Event::Reply(ticket, reply));
        }
    }

    fn has_setup_failed(&self) -> bool {
        self.tallies.get(SETUP).is_some_and(|tally| tally.done == 0)
    }

    fn begin(&mut self, cluster: &mut Cluster<'_, '_>, task: Task) {
        let error_ns = if task.is_setup_or_check() {
            0
        } else {
            self.clocks[task.client].error_ns(cluster.now_ns())
        };
        self.story.begin_task(cluster.now_ns(), &task, error_ns);

        // The client's requests so far belong to its previous visit.
        self.count_traffic(task.client);
        self.gateway.begin_task(&task);
        self.troubled.remove(&task.client);
        self.latest_tasks.insert(task.client, task.clone());
        self.tasks.insert(task.client, (task.clone(), cluster.now_ns()));

        if !self.is_watching {
            self.is_watching = true;
            cluster.wake(WATCH, SECOND_NS);
        }
        self.step(cluster, Event::Begin(task));
    }

    fn count_client_error(&mut self, now_ns: u64, client: usize, met: Met) {
        self.troubled.insert(client);
        if met.ends_retries() {
            self.gateway.faults.on_last_attempt(client);
        }
        if self.gateway.faults.has_crashed(client) {
            return;
        }

        if met.ends_retries() {
            self.story.note_given_up(now_ns, client, met);
        }
        if let Some(task) = self.latest_tasks.get(&client) {
            let tally = self.tallies.entry(task.name.clone()).or_default();
            *tally.met.entry(met).or_default() += 1;
        }
    }

    fn has_work(&self) -> bool {
        !self.tasks.is_empty() || self.held_inputs.is_none() && !self.gateway.is_idle()
    }

    fn count_traffic(&mut self, client: usize) {
        if let Some(traffic) = self.gateway.traffic.remove(&client)
            && let Some(task) = self.latest_tasks.get(&client)
        {
            let tally = self.tallies.entry(task.name.clone()).or_default();
            tally.traffic += traffic;
            if traffic.requests > 0 && traffic.answers == traffic.requests {
                tally.sizes.push(Size {
                    requests: traffic.requests,
                    writes: traffic.writes,
                });
            }
        }
    }

    /// Fails the run on an invalid request, before a visit can swallow the error. The setup and the check are
    /// test code, which may expect the error.
    fn check_requests(&mut self, cluster: &Cluster<'_, '_>) {
        let Some(request) = self.gateway.first_invalid.take() else {
            return;
        };
        if let Some((task, _)) = self.tasks.get(&request.client)
            && [SETUP, CHECK].contains(&&*task.name)
        {
            self.unjudged_invalid = Some(request);
        } else {
            self.fail_for_invalid_request(cluster, request);
        }
    }

    /// Fails the run because of an invalid request, unless the test allows those.
    fn fail_for_invalid_request(
        &mut self,
        cluster: &Cluster<'_, '_>,
        InvalidRequest { ticket, client, why }: InvalidRequest,
    ) {
        if let Some(task) = self.latest_tasks.get(&client)
            && !self.definition.allows_invalid_requests
            && self.mistake.is_none()
        {
            self.story.note(cluster.now_ns(), client, || {
                "FAILS with an invalid request".into()
            });
            self.invalid = Some(InvalidSend {
                visit_name: task.name.clone(),
                ticket,
            });
            self.fail(task.label(), "an invalid request", one_line(&why));
        }
    }

    /// Records a failure, unless there is an earlier one.
    fn fail(&mut self, who: String, place: &str, message: String) {
        self.mistake.get_or_insert(Blame {
            who,
            mistake: Mistake::new(place, message),
            follows_error: false,
        });
    }

    /// Passes `event` to the application, and carries out its actions.
    fn step(&mut self, cluster: &mut Cluster<'_, '_>, event: Event) {
        for action in self.program.step(cluster.now_ns(), event) {
            match action {
                Action::Send {
                    ticket,
                    client,
                    node,
                    request,
                    timeout_ns,
                } => {
                    self.unjudged_invalid = None;
                    self.gateway.send(
                        cluster,
                        &mut self.story,
                        Route { ticket, client, node },
                        request,
                        timeout_ns.map(|ns| ns.min(TIMEOUT_NS_MAX)),
                    );
                    self.check_requests(cluster);
                }
                #[cfg(feature = "command")]
                Action::Anonymous(ticket) => _ = self.story.anonymous.insert(ticket),
                Action::Abandon(ticket) => {
                    self.troubled.extend(self.gateway.client_of(ticket));
                    self.gateway.abandon(cluster, &mut self.story, ticket);
                }
                Action::Sleep(ticket, ns) => self.gateway.sleep(cluster, ticket, ns.min(CHECK_SLEEP_NS_MAX)),
                Action::Note { client, text } => {
                    self.story
                        .note(cluster.now_ns(), client, || format!("notes: {text}"));
                }
                Action::Met { client, met } => self.count_client_error(cluster.now_ns(), client, met),
                Action::Places(ticket, places) => self.story.note_places(ticket, places),
                Action::Fail(Mistake { place, message, .. }) => {
                    self.story.note_failed_task(cluster.now_ns());
                    self.fail("a task".into(), &place, message);
                }
                Action::End { client, ending } => self.end(cluster, client, ending),
            }
        }
    }

    /// Returns how a visit has ended. After a crash, only a failure counts.
    fn end_faults(&mut self, now_ns: u64, client: usize, ending: Ending) -> Ending {
        let has_crashed = self.gateway.faults.has_crashed(client);
        self.gateway.faults.end(client);
        match ending {
            Ending::Failed(_) => return ending,
            _ if has_crashed => {}
            Ending::Crashed => self.story.note_crash(now_ns, client),
            _ => return ending,
        }
        self.crashed.insert(client);
        Ending::Crashed
    }

    fn end(&mut self, cluster: &mut Cluster<'_, '_>, client: usize, ending: Ending) {
        let Some((task, began_ns)) = self.tasks.remove(&client) else {
            return;
        };

        if !task.is_setup_or_check() {
            let clock = &self.clocks[client];
            for at_ns in clock.jumps(began_ns, cluster.now_ns()) {
                self.story
                    .note_clock(at_ns, client, "jumps to", clock.error_ns(at_ns));
            }
        }
        self.story.end_task(cluster.now_ns(), &task, &ending);
        self.last_end_ns = cluster.now_ns();
        self.gateway.pauses.remove(&client);
        let ending = self.end_faults(cluster.now_ns(), client, ending);

        // Test code that ends with the error of its invalid request did not expect it.
        if let Some(request) = self.unjudged_invalid.take()
            && matches!(ending, Ending::Error(_))
        {
            self.fail_for_invalid_request(cluster, request);
        }

        let tally = self.tallies.entry(task.name.clone()).or_default();
        let is_done = matches!(ending, Ending::Done);
        match ending {
            Ending::Done => tally.done += 1,
            Ending::Crashed => tally.crashes += 1,
            Ending::Error(error) => {
                self.story.note(cluster.now_ns(), client, || {
                    format!("ends with an error: {error}")
                });
                tally.errors += 1;
                tally.first_error.get_or_insert_with(|| error.clone());
                if task.name == CHECK {
                    self.fail(
                        task.label(),
                        "a request",
                        format!("the client failed, although the cluster had healed: {error}"),
                    );
                }
            }
            Ending::Failed(mistake) => {
                self.story.note(cluster.now_ns(), client, || "FAILS".into());
                self.mistake.get_or_insert(Blame {
                    who: task.label(),
                    mistake,
                    follows_error: self.troubled.contains(&client),
                });
            }
        }

        match &*task.name {
            // The setup may have changed properties, so wait for the nodes to agree again. If a fault aborted
            // the setup, the visits would run without its data, so they never start.
            SETUP if is_done => {
                self.setup_ns = Some(cluster.now_ns());
                self.waiting = Some(Waiting {
                    since_ns: cluster.now_ns(),
                    needs_setup: false,
                });
                cluster.wake(PREPARATION, 0);
            }
            SETUP | CHECK => {}
            _ => {
                cluster.count_visit(is_done);
                cluster.resume(ClientIndex::from_position(client));
            }
        }
    }
}
