//! Executes the visits of one run on a tokio runtime that is driven by the simulator's clock.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use cartwheel_client::simulation::set_world;
use cartwheel_client::{Client, Error};
use cartwheel_sim::application::Ticket;
use cartwheel_sim::streams::Draws;
use futures_util::future::{AbortHandle, LocalBoxFuture, abortable};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use tokio::runtime::{self, Handle, Runtime};
use tokio::task::coop::unconstrained;
use tokio::task::yield_now;
use tokio::time::{Instant, advance};

use super::errors::mistake_in;
use super::visit::Instances;
use super::world::{CLIENT, Outbox, SimulatedWorld, address};
use super::{App, Visit, panics};
use crate::clocks::Clock;
use crate::program::{Action, CHECK, Ending, Event, Mistake, Program, Request, SETUP, Start, Task};

/// Tokio does not expose when its next timer is due, so while a visit or task is running, its clock advances
/// in steps of its timer resolution. The steps grow while nothing happens, which delays a timer by at most
/// 1%.
const TICK_NS: u64 = 1_000_000;
/// The ticket bit that marks a tick. The remaining bits hold its time.
const TICK: Ticket = 1 << 60;

/// Returns the action that fires the timers due at `due_ns`.
pub fn tick(now_ns: u64, due_ns: u64) -> Action {
    // The cap keeps the time clear of the `TICK` bit, even after rounding up.
    let due_ns = due_ns.min(TICK / 2).next_multiple_of(TICK_NS);
    Action::Sleep(TICK | due_ns, due_ns - now_ns)
}

/// How many turns spawned tasks get per step. Any remaining work waits for the next tick.
const TURNS: usize = 8;

/// Runs the functions that share a task's name in order, until one returns an error.
async fn run_parts(
    parts: Vec<LocalBoxFuture<'static, Result<(), Error>>>,
    allows_invalid_requests: bool,
) -> Ending {
    for part in parts {
        let Err(error) = part.await else { continue };
        return match mistake_in(&error, allows_invalid_requests) {
            Some(place) => Ending::Failed(Mistake::new(place, error.to_string())),
            None => Ending::Error(error.to_string()),
        };
    }
    Ending::Done
}

pub struct Executor<'a, S> {
    app: &'a App<S>,
    visits: FuturesUnordered<LocalBoxFuture<'static, Action>>,
    /// The means to kill the latest visit of each client.
    kills: BTreeMap<usize, AbortHandle>,
    state: Rc<S>,
    clients: Vec<Client>,
    clocks: Vec<Arc<Clock>>,
    instances: Vec<Instances>,
    crashes: f64,
    outbox: Outbox,
    began: Instant,
    now_ns: u64,
    last_action_ns: u64,
    next_tick_ns: u64,
    runtime: Runtime,
}

impl<'a, S: 'static> Executor<'a, S> {
    pub fn new(app: &'a App<S>, start: &Start) -> Self {
        let Start {
            seed,
            nodes,
            clocks,
            locates,
            allows_crashes,
        } = start;
        let outbox = Outbox::new(*locates);
        let of_blocking_tasks = outbox.clone();
        let runtime = runtime::Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .on_thread_start(move || panics::report_to(Some(of_blocking_tasks.clone())))
            .build()
            .expect("building a runtime without I/O cannot fail");

        let entered = runtime.enter();
        set_world(Some(Rc::new(SimulatedWorld::new(outbox.clone(), *seed, nodes))));
        let mut clients = Vec::new();
        for (client, nodes) in nodes.iter().enumerate() {
            let addresses = nodes.iter().map(|node| address(client, *node));
            let built = app.client.clone().build(addresses);
            clients.push(built.unwrap_or_else(|error| panic!("invalid client settings: {error}")));
        }
        let state = Rc::new((app.new_state)());
        let began = Instant::now();
        drop(entered);

        Self {
            app,
            visits: FuturesUnordered::new(),
            kills: BTreeMap::new(),
            state,
            clients,
            clocks: clocks.iter().cloned().map(Arc::new).collect(),
            instances: clocks.iter().map(|_| Instances::default()).collect(),
            crashes: app.crashes.filter(|_| *allows_crashes).unwrap_or(0.0),
            outbox,
            began,
            now_ns: 0,
            last_action_ns: 0,
            next_tick_ns: 0,
            runtime,
        }
    }

    fn begin(&mut self, task: Task) {
        let Task {
            client,
            name,
            id,
            seed,
            follows_crash,
        } = task;
        if follows_crash {
            self.instances[client].clear();
        }

        let random = Draws::from(u64::from(seed)).into();
        let outbox = self.outbox.clone();
        let is_setup_or_check = [SETUP, CHECK].contains(&&*name);
        let instances = if is_setup_or_check {
            Instances::default()
        } else {
            self.instances[client].clone()
        };
        let visit = Rc::new(Visit {
            client: self.clients[client].clone(),
            number: client,
            id,
            random,
            run_began: self.began,
            clock: if is_setup_or_check {
                Arc::default()
            } else {
                Arc::clone(&self.clocks[client])
            },
            instances,
            allows_invalid_requests: self.app.definition.allows_invalid_requests,
            outbox,
        });

        let functions = self.app.functions.iter().filter(|(of, _)| *of == name);
        let parts = Vec::from_iter(
            functions.map(|(_, function)| function(Rc::clone(&visit), Rc::clone(&self.state))),
        );
        let running = run_parts(parts, self.app.definition.allows_invalid_requests);

        let crashes = if is_setup_or_check { 0.0 } else { self.crashes };
        let running =
            AssertUnwindSafe(with_crashes(running, self.outbox.clone(), crashes, seed)).catch_unwind();
        let (running, kill) = abortable(running);
        self.kills.insert(client, kill);
        let ended = CLIENT.scope(client, running).map(move |result| {
            let result = result.unwrap_or(Ok(Ending::Crashed));
            let ending = result.unwrap_or_else(|_| Ending::Failed(panics::take_last()));
            Action::End { client, ending }
        });
        self.visits.push(Box::pin(ended));
    }

    /// Advances tokio's clock to `now_ns`, and polls the visits and the tasks that they have spawned.
    fn advance_to(&mut self, now_ns: u64) {
        let passed = Duration::from_nanos(now_ns - self.now_ns);
        self.now_ns = now_ns;

        let visits = &mut self.visits;
        let outbox = &self.outbox;
        let work = async {
            advance(passed).await;
            for _ in 0..TURNS {
                poll_fn(|context| {
                    while let Poll::Ready(Some(end)) = visits.poll_next_unpin(context) {
                        outbox.push(end);
                    }
                    Poll::Ready(())
                })
                .await;
                if Handle::current().metrics().num_alive_tasks() == 0 {
                    break;
                }
                yield_now().await;
            }
        };

        panics::report_to(Some(outbox.clone()));
        self.runtime.block_on(unconstrained(work));
        panics::report_to(None);
    }

    /// Returns the next tick, unless nothing is waiting or a pending tick comes soon enough.
    fn schedule_tick(&mut self, now_ns: u64) -> Option<Action> {
        let idle_ns = now_ns - self.last_action_ns;
        let due_ns = (now_ns + 1 + idle_ns / 100).next_multiple_of(TICK_NS);
        let is_waiting = !self.visits.is_empty() || self.runtime.metrics().num_alive_tasks() > 0;
        let is_scheduled = now_ns < self.next_tick_ns && self.next_tick_ns <= due_ns;
        if !is_waiting || is_scheduled {
            return None;
        }

        self.next_tick_ns = due_ns;
        Some(tick(now_ns, due_ns))
    }
}

impl<S: 'static> Program for Executor<'_, S> {
    fn step(&mut self, now_ns: u64, event: Event) -> Vec<Action> {
        match event {
            Event::Begin(task) => {
                self.last_action_ns = now_ns;
                self.begin(task);
            }
            Event::Reply(ticket, reply) => self.outbox.reply(ticket, reply),
            Event::Kill(client) => self.kills[&client].abort(),
        }
        self.advance_to(now_ns);

        let mut actions = self.outbox.take();
        actions.extend(panics::take_caught().map(Action::Fail));
        if !actions.is_empty() {
            self.last_action_ns = now_ns;
        }
        actions.extend(self.schedule_tick(now_ns));
        actions
    }

    fn finish(&mut self) -> Option<Mistake> {
        let _entered = self.runtime.enter();
        // A running visit may still borrow the state.
        self.visits.clear();

        panics::report_to(Some(self.outbox.clone()));
        for teardown in &self.app.teardowns {
            _ = std::panic::catch_unwind(AssertUnwindSafe(|| teardown(&self.state)));
        }
        panics::report_to(None);
        panics::take_caught()
    }
}

impl<S> Drop for Executor<'_, S> {
    fn drop(&mut self) {
        set_world(None);
    }
}

/// Crashes a visit between two of its requests.
///
/// The crash is determined by the visit's `seed`, so it still happens when other visits are removed.
pub async fn with_crashes(
    visit: impl Future<Output = Ending>,
    outbox: Outbox,
    probability: f64,
    seed: u32,
) -> Ending {
    // Inverted, because the visit's own random numbers use the seed as is.
    let mut draws = Draws::from(!u64::from(seed));
    let mut has_sent = false;
    let mut crashes_before = |action: &Action| {
        let Action::Send {
            request: Request::Frame(_),
            ..
        } = action
        else {
            return false;
        };
        if !has_sent {
            has_sent = true;
            return false;
        }
        draws.unit() < probability
    };

    let mut visit = pin!(visit);
    poll_fn(|context| {
        let first = outbox.len();
        match visit.as_mut().poll(context) {
            Poll::Pending if outbox.cut(first, &mut crashes_before) => Poll::Ready(Ending::Crashed),
            poll => poll,
        }
    })
    .await
}
