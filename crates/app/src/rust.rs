//! The builder for testing an application written in Rust.

mod errors;
mod executor;
mod new_process;
pub(crate) mod panics;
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
use self::new_process::{Restart, answer_if_asked};
pub use self::visit::Visit;
use crate::campaign::{Failure, Owner, Settings, Summary, fails_once, fuzz};
use crate::hostile;
use crate::program::{CHECK, Definition, Program, SETUP, Start, Subject};

const DEFAULT_SEEDS: Range<u64> = 0..100;

type Teardown<S> = Box<dyn Fn(&S) + Sync>;
type Function<S> = Box<dyn Fn(Rc<Visit>, Rc<S>) -> LocalBoxFuture<'static, Result<(), Error>> + Sync>;

/// A test of an application: its visits, and the checks that must pass afterwards. `S` is the state that the
/// test keeps during a run.
///
/// A *visit* is one action of a simulated client, and may make several requests. Each client in the scenario
/// performs visits one at a time, picking each at random. If a visit returns a client error, that visit ends
/// and the error is counted. A panic fails the run, even in a spawned task. So do invalid requests,
/// [`Error::Siblings`], [`Error::SiblingsDisagree`], [`Error::InvalidUpdate`] and [`Error::Value`].
/// [`Visit::propagate`] judges the application's own errors.
///
/// ```
/// use std::cell::RefCell;
///
/// // Each visit writes a different key. The state lists the keys whose writes were acknowledged.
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
#[must_use = "an `App` does nothing until `run` or `fuzz` is called"]
pub struct App<S> {
    new_state: Box<dyn Fn() -> S + Sync>,
    functions: Vec<(String, Function<S>)>,
    definition: Definition,
    client: Builder,
    threads: usize,
    failures: PathBuf,
    shrink: Duration,
    crashes: Option<f64>,
    visits_per_run: Option<u32>,
    flaw: Option<Flaw>,
    teardowns: Vec<Teardown<S>>,
    budget: Option<Duration>,
    shard: Option<(u64, u64)>,
    has_fresh_seeds: bool,
}

impl<S: 'static> App<S> {
    /// Creates a test that calls `new_state` at the start of each run. All visits in a run share the state,
    /// so use `Cell` or `RefCell` for anything that they modify.
    pub fn new(new_state: impl Fn() -> S + Sync + 'static) -> Self {
        Self {
            new_state: Box::new(new_state),
            functions: Vec::new(),
            definition: Definition {
                may_crash: true,
                ..Definition::default()
            },
            client: Client::builder(),
            threads: std::thread::available_parallelism().map_or(1, usize::from),
            failures: "fuzz-failures".into(),
            shrink: Duration::from_mins(1),
            crashes: None,
            visits_per_run: None,
            flaw: None,
            teardowns: Vec::new(),
            budget: None,
            shard: None,
            has_fresh_seeds: false,
        }
    }

    /// Adds a kind of visit. `name` appears in failure reports.
    pub fn visit(
        mut self,
        name: &str,
        visit: impl AsyncFn(&Visit, &S) -> Result<(), Error> + Send + Sync + 'static,
    ) -> Self {
        self.definition.visits.push(name.into());
        self.with(name, visit)
    }

    /// Adds a function that runs once before all visits, for example to store initial values or set
    /// properties.
    pub fn setup(
        mut self,
        setup: impl AsyncFn(&Visit, &S) -> Result<(), Error> + Send + Sync + 'static,
    ) -> Self {
        self.definition.has_setup = true;
        self.with(SETUP, setup)
    }

    /// Adds a check that runs once, after all faults have ended and all replicas have converged.
    ///
    /// Failure reports call it `check`. Unlike in a visit, a client error fails the run. Multiple checks run
    /// sequentially, as do multiple setups.
    pub fn finally(
        mut self,
        check: impl AsyncFn(&Visit, &S) -> Result<(), Error> + Send + Sync + 'static,
    ) -> Self {
        self.definition.has_check = true;
        self.with(CHECK, check)
    }

    /// Adds a function that releases the state's resources after each run, even a failed one. It cannot use a
    /// client.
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
        self.definition
            .bucket_types
            .push((name.into(), props_as_json(props)));
        self
    }

    /// Configures the clients, for example with the application's production timeouts and retries. TLS and
    /// user settings have no effect.
    pub fn client(self, client: Builder) -> Self {
        Self { client, ..self }
    }

    /// Also crashes a visit with the given `probability` before each of its requests except the first, in any
    /// scenario. Such a crash drops the visit's future, but tasks that it spawned keep running. The setup and
    /// the check never crash.
    ///
    /// Without this, the default scenarios crash visits between two writes, by letting their further requests
    /// time out. A `probability` of 0 turns that off too.
    ///
    /// # Panics
    ///
    /// Panics if `probability` is not between 0 and 1.
    #[track_caller]
    pub fn crashes(mut self, probability: f64) -> Self {
        assert!(
            (0.0..=1.0).contains(&probability),
            "crashes is {probability}; expected a probability from 0 to 1"
        );
        self.definition.may_crash = probability > 0.0;
        self.crashes = Some(probability);
        self
    }

    /// Makes every run of the default scenarios long: it begins with this many visits, most of them of one
    /// kind. By default, one run in 19 begins with 450.
    pub fn visits_per_run(self, visits: u32) -> Self {
        Self {
            visits_per_run: Some(visits),
            ..self
        }
    }

    /// Lets the visit `name` pass without any request, for example because it only clears a cache. By default,
    /// a visit that never sends one fails the test.
    pub fn allow_no_requests(mut self, name: &str) -> Self {
        self.definition.allows_no_requests.push(name.into());
        self
    }

    /// Returns the errors of invalid requests to the application like any other error. By default, the first
    /// invalid request fails the run.
    pub fn allow_invalid_requests(mut self) -> Self {
        self.definition.allows_invalid_requests = true;
        self
    }

    /// Enables a planted bug on all nodes, to show that the checkers find it.
    #[doc(hidden)]
    pub fn flaw(self, flaw: Flaw) -> Self {
        Self {
            flaw: Some(flaw),
            ..self
        }
    }

    /// Sets how many seeds run in parallel, which does not affect the result. Defaults to the number of
    /// cores.
    pub fn threads(self, threads: usize) -> Self {
        Self { threads, ..self }
    }

    /// Sets the directory in which shrunk scenarios are saved. Defaults to `fuzz-failures`.
    pub fn failures(self, directory: impl Into<PathBuf>) -> Self {
        Self {
            failures: directory.into(),
            ..self
        }
    }

    /// Sets the time limit for shrinking. Defaults to one minute.
    pub fn shrink_for(self, shrink: Duration) -> Self {
        Self { shrink, ..self }
    }

    /// Sets a time budget, after which no new seed is started. `CARTWHEEL_SECONDS` overrides it. Shrinking
    /// has [its own limit](Self::shrink_for).
    pub fn budget(self, budget: Duration) -> Self {
        Self {
            budget: Some(budget),
            ..self
        }
    }

    /// Splits the seeds into `shards` parts and runs only part number `shard`. `CARTWHEEL_SHARD`, such as
    /// `2/4`, overrides this.
    ///
    /// # Panics
    ///
    /// Panics if `shard` is not between 1 and `shards`.
    #[track_caller]
    pub fn shard(self, shard: u64, shards: u64) -> Self {
        assert!(
            (1..=shards).contains(&shard),
            "shard {shard} of {shards}; expected 1 to {shards}"
        );
        Self {
            shard: Some((shard, shards)),
            ..self
        }
    }

    /// Shifts the seeds to a random start, so that each campaign tries new ones. Equivalent to
    /// `CARTWHEEL_SEEDS=fresh`.
    pub fn fresh_seeds(self) -> Self {
        Self {
            has_fresh_seeds: true,
            ..self
        }
    }

    /// Runs the application with 100 seeds, or as many as its [budget](Self::budget) allows.
    ///
    /// Each seed generates a short scenario with long outages, stale reads and clock skew. To use these
    /// scenarios with [`fuzz`](Self::fuzz), pass `"hostile"`.
    ///
    /// # Panics
    ///
    /// Panics with a report of the shrunk run if a seed fails.
    #[track_caller]
    pub fn run(&self) -> Summary {
        expect_summary(self.try_run())
    }

    /// Like [`run`](Self::run), but returns a failure instead of panicking.
    ///
    /// # Errors
    ///
    /// See [`try_fuzz`](Self::try_fuzz).
    #[track_caller]
    pub fn try_run(&self) -> Result<Summary, Box<Failure>> {
        self.campaign(Path::new(hostile::NAME), None)
    }

    /// Runs the application once per seed, with the cluster and faults of `scenario`, which is a file or the
    /// name of a built-in scenario.
    ///
    /// # Panics
    ///
    /// Panics with a report of the shrunk run if a seed fails.
    #[track_caller]
    pub fn fuzz(&self, scenario: impl AsRef<Path>, seeds: Range<u64>) -> Summary {
        expect_summary(self.try_fuzz(scenario, seeds))
    }

    /// Like [`fuzz`](Self::fuzz), but returns a failure instead of panicking.
    ///
    /// # Errors
    ///
    /// Fails if a seed fails, the application is not deterministic, or a visit never succeeds or never
    /// sends a request.
    #[track_caller]
    pub fn try_fuzz(&self, scenario: impl AsRef<Path>, seeds: Range<u64>) -> Result<Summary, Box<Failure>> {
        self.campaign(scenario.as_ref(), Some(seeds))
    }

    #[track_caller]
    fn settings(&self, scenario: &Path, seeds: Option<Range<u64>>) -> Settings {
        let test = test_name();
        let command = match &test {
            Some(test) => cargo_test_command(test),
            None => std::env::args().collect(),
        };

        let file = std::panic::Location::caller().file();
        let scenario_text = cartwheel_scenarios::read(scenario).ok();
        let owner = Owner {
            test: test
                .as_ref()
                .map(|test| format!("{file}::{test}"))
                .unwrap_or_default(),
            application: self.definition.visits.join(", "),
            options: format!(
                "{scenario_text:?} {} {:?}",
                self.crashes.unwrap_or(0.0),
                self.flaw
            ),
        };

        Settings {
            scenario: scenario.into(),
            has_default_seeds: seeds.is_none(),
            seeds: seeds.unwrap_or(DEFAULT_SEEDS),
            has_fresh_seeds: self.has_fresh_seeds,
            seconds: self.budget.map(|budget| budget.as_secs_f64()),
            shard: self.shard,
            visits_per_run: self.visits_per_run,
            owner,
            threads: self.threads,
            failures: self.failures.clone(),
            shrink_seconds: self.shrink.as_secs_f64(),
            test: test.unwrap_or_else(|| "app".into()),
            command,
            flaw: self.flaw,
            sources: std::env::var_os("CARGO_MANIFEST_DIR")
                .map(PathBuf::from)
                .into_iter()
                .chain(std::env::current_exe())
                .collect(),
            ..Settings::default()
        }
    }

    #[track_caller]
    fn campaign(&self, scenario: &Path, seeds: Option<Range<u64>>) -> Result<Summary, Box<Failure>> {
        let settings = self.settings(scenario, seeds);
        panics::install_hook();
        let guard = simulation::Campaign::begin();

        let subject = Test {
            app: self,
            restart: Restart::new(test_name().as_deref()),
        };
        answer_if_asked(|file| on_new_thread(|| fails_once(&subject, &settings, file).ok()));

        let mut summary = on_new_thread(|| fuzz(&subject, &settings))?;
        summary.refused = guard.refusals();
        Ok(summary)
    }
}

/// The caller may be inside a tokio runtime, and each run needs its own.
fn on_new_thread<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    let result = std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().name(simulation::RUN_THREAD.into());
        thread
            .spawn_scoped(scope, work)
            .expect("a thread can be started")
            .join()
    });
    result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// The test harness names each thread after its test.
fn test_name() -> Option<String> {
    let thread = std::thread::current();
    thread.name().filter(|name| *name != "main").map(str::to_owned)
}

fn cargo_test_command(test: &str) -> Vec<String> {
    let mut command = vec!["cargo".into(), "test".into()];
    if let Ok(package) = std::env::var("CARGO_PKG_NAME") {
        command.extend(["-p".into(), package]);
    }
    command.extend([test, "--", "--exact"].map(String::from));
    command
}

#[track_caller]
#[expect(
    clippy::print_stderr,
    reason = "the test harness captures it, and shows it with `--show-output`"
)]
fn expect_summary(result: Result<Summary, Box<Failure>>) -> Summary {
    match result {
        Ok(summary) => {
            eprintln!("{summary}");
            summary
        }
        Err(failure) => panic!("{failure}\n"),
    }
}

/// An application during one campaign.
pub(crate) struct Test<'a, S> {
    app: &'a App<S>,
    restart: Restart,
}

impl<'a, S> Test<'a, S> {
    pub(crate) fn of_single_run(app: &'a App<S>) -> Self {
        Self {
            app,
            restart: Restart::IMPOSSIBLE,
        }
    }
}

impl<S: 'static> Subject for Test<'_, S> {
    fn definition(&self) -> &Definition {
        &self.app.definition
    }

    fn start(&self, start: &Start) -> Box<dyn Program + '_> {
        Box::new(Executor::new(self.app, start))
    }

    fn advice_on_errors(&self) -> &'static str {
        "return the client's error with `?`, or your own with `v.propagate(result)?`"
    }

    fn fails_in_new_process(
        &self,
        file: &Path,
        _: &dyn Fn(&dyn Subject) -> bool,
    ) -> Result<bool, &'static str> {
        self.restart.fails(file)
    }

    fn advice_on_determinism(&self) -> &'static str {
        "It may read the wall clock, generate its own random numbers, iterate over a hash table, or keep \
         state from one run to the next. Take times from the visit's `wall_clock`, and random numbers \
         from its `random`."
    }
}
