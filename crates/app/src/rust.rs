//! Defines an application in Rust: its visits, and what each of them gets.

mod crashes;
mod executor;
mod panics;
mod place;
mod world;

use std::cell::RefCell;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cartwheel_client::simulation::props_as_json;
use cartwheel_client::{Builder, Client, Error, Props};
use cartwheel_core::flaw::Flaw;
use cartwheel_sim::internal::application::Ticket;
use cartwheel_sim::streams::Draws;
use futures_util::future::LocalBoxFuture;
use tokio::time::Instant;

use self::executor::{Executor, tick};
use self::world::Outbox;
use crate::campaign::{Failure, Settings, Summary, fuzz};
use crate::program::{Action, CHECK, Definition, Program, SETUP, Subject};

type Function<S> = Box<dyn Fn(Rc<Visit>, Rc<S>) -> LocalBoxFuture<'static, Result<(), Error>> + Sync>;

/// The visits of an application, and what must hold after them. `S` is what the test remembers during a run.
///
/// Each client of the scenario makes one visit after the other, and draws each at random. An error of the client that a visit returns
/// ends that visit, and is counted. A panic fails the run, also in a spawned task. So do an invalid request, [`Error::Siblings`] and
/// [`Error::Value`].
///
/// ```
/// use std::cell::RefCell;
///
/// // Each visit writes a key of its own. The state of a run is the list of those that were acknowledged.
/// let app = cartwheel_app::App::new(RefCell::<Vec<String>>::default)
///     .visit("order", async |v, orders| {
///         let order = v.id().to_string();
///         v.client().bucket("orders").put(order.clone(), "milk").await?;
///         orders.borrow_mut().push(order);
///         Ok(())
///     })
///     .finally(async |v, orders| {
///         for order in orders.take() {
///             assert!(v.client().bucket("orders").get(order).await?.is_found());
///         }
///         Ok(())
///     });
/// app.fuzz("tie-by-arrival", 0..1);
/// ```
#[must_use = "nothing runs before `fuzz`"]
pub struct App<S> {
    new_state: Box<dyn Fn() -> S + Sync>,
    functions: Vec<(String, Function<S>)>,
    definition: Definition,
    client: Builder,
    threads: usize,
    failures: PathBuf,
    shrink: Duration,
    crashes: f64,
    flaw: Option<Flaw>,
}

/// One visit of one client.
pub struct Visit {
    client: Client,
    number: usize,
    id: u64,
    random: RefCell<Draws>,
    run_began: Instant,
    outbox: Outbox,
}

impl<S: 'static> App<S> {
    /// Each run gets a new state from `new_state`. All its visits share it, so use `Cell` or `RefCell` for what they change.
    pub fn new(new_state: impl Fn() -> S + Sync + 'static) -> Self {
        Self {
            new_state: Box::new(new_state),
            functions: Vec::new(),
            definition: Definition::default(),
            client: Client::builder(),
            threads: std::thread::available_parallelism().map_or(1, usize::from),
            failures: "fuzz-failures".into(),
            shrink: Duration::from_mins(1),
            crashes: 0.0,
            flaw: None,
        }
    }

    /// Adds a kind of visit. Stories show its name.
    pub fn visit(
        mut self,
        name: &str,
        visit: impl AsyncFn(&Visit, &S) -> Result<(), Error> + Send + Sync + 'static,
    ) -> Self {
        self.definition.visits.push(name.into());
        self.with(name, visit)
    }

    /// Runs once before all visits, for example to store first values or to set properties.
    pub fn setup(
        mut self,
        setup: impl AsyncFn(&Visit, &S) -> Result<(), Error> + Send + Sync + 'static,
    ) -> Self {
        self.definition.has_setup = true;
        self.with(SETUP, setup)
    }

    /// Runs once after all faults have ended and all copies agree. Stories call it `check`. An error fails the run too. Several
    /// checks run one after the other, and so do several setups.
    pub fn finally(
        mut self,
        check: impl AsyncFn(&Visit, &S) -> Result<(), Error> + Send + Sync + 'static,
    ) -> Self {
        self.definition.has_check = true;
        self.with(CHECK, check)
    }

    fn with(
        mut self,
        name: &str,
        function: impl AsyncFn(&Visit, &S) -> Result<(), Error> + Send + Sync + 'static,
    ) -> Self {
        let function = Arc::new(function);
        let boxed: Function<S> = Box::new(move |visit, state| {
            let function = Arc::clone(&function);
            Box::pin(async move { function(&visit, &state).await })
        });
        self.functions.push((name.into(), boxed));
        self
    }

    /// Creates and activates a bucket type at the start of each run.
    pub fn bucket_type(mut self, name: &str, props: &Props) -> Self {
        self.definition.bucket_types.push((name.into(), props_as_json(props)));
        self
    }

    /// Gives the clients the timeouts and retries that the application has in production. TLS and users have no effect.
    pub fn client(self, client: Builder) -> Self {
        Self { client, ..self }
    }

    /// Lets a visit crash with this `probability` before each of its requests but the first. This finds updates of several keys that
    /// are left half done. The future of the visit is dropped, and the tasks that it has spawned go on. The setup and the check never
    /// crash.
    ///
    /// # Panics
    ///
    /// It panics unless `probability` is from 0 to 1.
    #[track_caller]
    pub fn crashes(self, probability: f64) -> Self {
        assert!(
            (0.0..=1.0).contains(&probability),
            "crashes is {probability}; allowed: a probability from 0 to 1"
        );
        Self { crashes: probability, ..self }
    }

    /// Gives the application the errors of its invalid requests, like any others. By default, the first such request fails the run.
    pub fn allow_invalid_requests(mut self) -> Self {
        self.definition.allows_invalid_requests = true;
        self
    }

    /// Plants a bug in all nodes, to show that the judges find it.
    #[doc(hidden)]
    pub fn flaw(self, flaw: Flaw) -> Self {
        Self { flaw: Some(flaw), ..self }
    }

    /// Sets the number of seeds that run at the same time. By default, all cores are used. The number does not affect the result.
    pub fn threads(self, threads: usize) -> Self {
        Self { threads, ..self }
    }

    /// Sets the directory for the shrunk scenario. The default is `fuzz-failures`.
    pub fn failures(self, directory: impl Into<PathBuf>) -> Self {
        Self { failures: directory.into(), ..self }
    }

    /// Sets the maximum time for shrinking. The default is one minute.
    pub fn shrink_for(self, shrink: Duration) -> Self {
        Self { shrink, ..self }
    }

    /// Runs the application with each of `seeds`, on the cluster and with the faults of `scenario`: a file, or a built-in name.
    ///
    /// # Panics
    ///
    /// It panics with the shrunk story if a seed fails.
    #[track_caller]
    pub fn fuzz(&self, scenario: impl AsRef<Path>, seeds: Range<u64>) -> Summary {
        match self.try_fuzz(scenario, seeds) {
            Ok(summary) => summary,
            Err(failure) => panic!("{failure}\n"),
        }
    }

    /// Runs the application like [`fuzz`](Self::fuzz).
    ///
    /// # Errors
    ///
    /// It fails if a seed does, if the application is not deterministic, if a visit never succeeds, or if no request reaches the cluster.
    pub fn try_fuzz(&self, scenario: impl AsRef<Path>, seeds: Range<u64>) -> Result<Summary, Box<Failure>> {
        // Rust's tests run on threads with their names.
        let test = std::thread::current().name().filter(|name| *name != "main").map(str::to_owned);
        let package = std::env::var("CARGO_PKG_NAME").into_iter().flat_map(|name| ["-p".into(), name]);
        let command = match &test {
            Some(test) => {
                ["cargo".into(), "test".into()].into_iter().chain(package).chain([test.clone()]).collect()
            }
            None => std::env::args().collect(),
        };
        let settings = Settings {
            scenario: scenario.as_ref().into(),
            seeds,
            threads: self.threads,
            failures: self.failures.clone(),
            shrink_seconds: self.shrink.as_secs_f64(),
            test: test.unwrap_or_else(|| "app".into()),
            command,
            flaw: self.flaw,
        };
        panics::install_hook();
        // The caller may be within a runtime of tokio, and each run needs its own.
        let result = std::thread::scope(|scope| scope.spawn(|| fuzz(self, &settings)).join());
        result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }
}

impl<S: 'static> Subject for App<S> {
    fn definition(&self) -> &Definition {
        &self.definition
    }

    fn start(&self, seed: u64, nodes: &[Vec<u32>], locate: Option<Ticket>) -> Box<dyn Program + '_> {
        Box::new(Executor::new(self, seed, nodes, locate))
    }

    fn advice_on_determinism(&self) -> &'static str {
        "It may read the wall clock, draw random numbers of its own, follow the order of a hash table, or keep state from one run to \
         the next. Take times from the visit's `now`, and random numbers from its `random`."
    }
}

impl Visit {
    /// Returns the client that makes this visit. It stays the same from one of its visits to the next.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// No other visit of the run has this number, so it can name an item or an order. It is 0 in the setup and in the check.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Draws a number below `bound`, or 0 if that is 0. The numbers of a visit stay the same when other visits are left out.
    pub fn random(&self, bound: u64) -> u64 {
        self.random.borrow_mut().below(bound)
    }

    /// Returns the simulated time since the start of the run.
    pub fn now(&self) -> Duration {
        self.run_began.elapsed()
    }

    /// Lets simulated time pass. The timers of `tokio::time` do so too, but can be late by a hundredth.
    pub async fn sleep(&self, duration: Duration) {
        let [now_ns, ns] = [self.now(), duration].map(|it| u64::try_from(it.as_nanos()).unwrap_or(u64::MAX));
        self.outbox.push(tick(now_ns, now_ns.saturating_add(ns)));
        tokio::time::sleep(duration).await;
    }

    /// Adds a line to the story.
    pub fn note(&self, text: impl Into<String>) {
        self.outbox.push(Action::Note { client: self.number, text: text.into() });
    }
}
