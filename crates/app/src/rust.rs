//! Defines an application in Rust: its visits, and how it is tested.

mod crashes;
mod executor;
mod panics;
mod place;
mod visit;
mod world;

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cartwheel_client::simulation::{self, props_as_json};
use cartwheel_client::{Builder, Client, Error, Props};
use cartwheel_core::flaw::Flaw;
use futures_util::future::LocalBoxFuture;

use self::executor::Executor;
pub use self::visit::Visit;
use crate::campaign::{Failure, Owner, Settings, Summary, fuzz};
use crate::hostile;
use crate::program::{CHECK, Definition, Program, SETUP, Start, Subject};

const DEFAULT_SEEDS: Range<u64> = 0..100;

type Teardown<S> = Box<dyn Fn(&S) + Sync>;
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
    teardowns: Vec<Teardown<S>>,
    budget: Option<Duration>,
    shard: Option<(u64, u64)>,
    has_fresh_seeds: bool,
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
            teardowns: Vec::new(),
            budget: None,
            shard: None,
            has_fresh_seeds: false,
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

    /// Runs after each run, also one that has failed, to release what its state holds. It cannot use a client.
    pub fn teardown(mut self, teardown: impl Fn(&S) + Sync + 'static) -> Self {
        self.teardowns.push(Box::new(teardown));
        self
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

    /// Begins no further seed after this time. `CARTWHEEL_SECONDS` overrides it. Shrinking has [its own time](Self::shrink_for).
    pub fn budget(self, budget: Duration) -> Self {
        Self { budget: Some(budget), ..self }
    }

    /// Runs only one in `shards` of the seeds. `CARTWHEEL_SHARD`, such as `2/4`, overrides it.
    ///
    /// # Panics
    ///
    /// It panics unless `shard` is from 1 to `shards`.
    #[track_caller]
    pub fn shard(self, shard: u64, shards: u64) -> Self {
        assert!((1..=shards).contains(&shard), "shard {shard} of {shards}; allowed: 1 to {shards}");
        Self { shard: Some((shard, shards)), ..self }
    }

    /// Moves the seeds to a random start, so that each campaign tries new ones. `CARTWHEEL_SEEDS=fresh` does the same.
    pub fn fresh_seeds(self) -> Self {
        Self { has_fresh_seeds: true, ..self }
    }

    /// Runs the application with 100 seeds, or with as many as its [budget](Self::budget) allows. Each seed draws a short scenario with
    /// long outages, stale reads and wrong clocks. [`fuzz`](Self::fuzz) knows these scenarios as `"hostile"`.
    ///
    /// # Panics
    ///
    /// It panics with the shrunk story if a seed fails.
    #[track_caller]
    pub fn run(&self) -> Summary {
        expect_summary(self.try_run())
    }

    /// Runs the application like [`run`](Self::run).
    ///
    /// # Errors
    ///
    /// It fails like [`try_fuzz`](Self::try_fuzz).
    #[track_caller]
    pub fn try_run(&self) -> Result<Summary, Box<Failure>> {
        self.campaign(Path::new(hostile::NAME), None)
    }

    /// Runs the application with each of `seeds`, on the cluster and with the faults of `scenario`: a file, or a built-in name.
    ///
    /// # Panics
    ///
    /// It panics with the shrunk story if a seed fails.
    #[track_caller]
    pub fn fuzz(&self, scenario: impl AsRef<Path>, seeds: Range<u64>) -> Summary {
        expect_summary(self.try_fuzz(scenario, seeds))
    }

    /// Runs the application like [`fuzz`](Self::fuzz).
    ///
    /// # Errors
    ///
    /// It fails if a seed does, if the application is not deterministic, if a visit never succeeds, or if no request reaches the cluster.
    #[track_caller]
    pub fn try_fuzz(&self, scenario: impl AsRef<Path>, seeds: Range<u64>) -> Result<Summary, Box<Failure>> {
        self.campaign(scenario.as_ref(), Some(seeds))
    }

    #[track_caller]
    fn campaign(&self, scenario: &Path, seeds: Option<Range<u64>>) -> Result<Summary, Box<Failure>> {
        // Rust's tests run on threads with their names.
        let test = std::thread::current().name().filter(|name| *name != "main").map(str::to_owned);
        let package = std::env::var("CARGO_PKG_NAME").into_iter().flat_map(|name| ["-p".into(), name]);
        let command = match &test {
            Some(test) => {
                let filter = [test.clone(), "--".into(), "--exact".into()];
                ["cargo".into(), "test".into()].into_iter().chain(package).chain(filter).collect()
            }
            None => std::env::args().collect(),
        };
        let file = std::panic::Location::caller().file();
        let owner = Owner {
            test: test.as_ref().map(|test| format!("{file}::{test}")).unwrap_or_default(),
            application: self.definition.visits.join(", "),
            options: format!(
                "{:?} {} {:?}",
                cartwheel_scenarios::read(scenario).ok(),
                self.crashes,
                self.flaw
            ),
        };
        let settings = Settings {
            scenario: scenario.into(),
            has_default_seeds: seeds.is_none(),
            seeds: seeds.unwrap_or(DEFAULT_SEEDS),
            has_fresh_seeds: self.has_fresh_seeds,
            seconds: self.budget.map(|budget| budget.as_secs_f64()),
            shard: self.shard,
            owner,
            threads: self.threads,
            failures: self.failures.clone(),
            shrink_seconds: self.shrink.as_secs_f64(),
            test: test.unwrap_or_else(|| "app".into()),
            command,
            flaw: self.flaw,
        };
        panics::install_hook();
        let guard = simulation::Campaign::begin();
        // The caller may be within a runtime of tokio, and each run needs its own.
        let result = std::thread::scope(|scope| {
            let thread = std::thread::Builder::new().name(simulation::RUN_THREAD.into());
            thread.spawn_scoped(scope, || fuzz(self, &settings)).expect("a thread can be started").join()
        });
        let mut summary = result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
        summary.refused = guard.refusals();
        Ok(summary)
    }
}

#[track_caller]
#[expect(clippy::print_stderr, reason = "the test harness captures it, and shows it with `--show-output`")]
fn expect_summary(result: Result<Summary, Box<Failure>>) -> Summary {
    match result {
        Ok(summary) => {
            eprintln!("{summary}");
            summary
        }
        Err(failure) => panic!("{failure}\n"),
    }
}

impl<S: 'static> Subject for App<S> {
    fn definition(&self) -> &Definition {
        &self.definition
    }

    fn start(&self, start: &Start) -> Box<dyn Program + '_> {
        Box::new(Executor::new(self, start))
    }

    fn advice_on_determinism(&self) -> &'static str {
        "It may read the wall clock, draw random numbers of its own, follow the order of a hash table, or keep state from one run to \
         the next. Take times from the visit's `wall_clock`, and random numbers from its `random`."
    }
}
