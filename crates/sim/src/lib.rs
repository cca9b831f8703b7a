//! Simulates clusters deterministically: a scenario and a seed give the same run, bit for bit, on every
//! machine with the same build.
//!
//! ```
//! let text = r#"
//!     name = "crash"
//!     about = "One of three nodes crashes."
//!     duration = "2s"
//!     settle = "30s"
//!     cluster = { nodes = 3 }
//!     workload.cart = { clients = 3, carts = 2, think = { fixed = { value = "50ms" } } }
//!     fault = [{ crash = { at = "500ms", lasts = "1s", node = 1 } }]
//! "#;
//! let scenario = cartwheel_sim::ScenarioFile::parse("crash.toml", text)?;
//! let report = scenario.run(42);
//! assert!(report.acked_writes > 0 && report.lost_writes == 0);
//! assert_eq!(report.trace_digest, scenario.run(42).trace_digest);
//! # Ok::<(), cartwheel_sim::ScenarioError>(())
//! ```
//!
//! [`ScenarioFile::run`] takes a seed, and returns a [`Report`]. [`ScenarioFile::run_observed`] also passes
//! what happens to [`Observers`]. Four modules handle one run:
//!
//! - `scenario` describes it: it reads, writes and checks scenario files.
//! - `simulator` runs it: the unchanged protocol core of the production node gets simulated networks, disks
//!   and clocks, the clients of a [`workload`], and the faults of the [`nemesis`].
//! - `judging` judges it: oracles check the promises of the cluster, and `cartwheel-check` rules on what the
//!   clients saw.
//! - `explanation` explains it to people and other tools: as a [`report`], a cause, a [`trace`] or a
//!   [`replay`](mod@replay).
//!
//! `search` stands above them. It draws the [`swarm`], [`fuzz`]es many runs, and [`shrink`]s those that fail.

mod compat;
mod explanation;
#[doc(hidden)]
pub mod internal;
mod judging;
mod node_index;
#[warn(missing_docs)]
pub mod scenario;
mod search;
mod simulator;

#[expect(deprecated, reason = "programs for earlier releases call them")]
pub use compat::deprecated::{replay, run, run_and_spell_out, run_observed, run_recorded};
#[expect(deprecated, reason = "programs for earlier releases use the old names")]
#[doc(hidden)]
pub use compat::former_names::{Lived, Moment, run_heard, run_watched};
pub use compat::observers::{NodeEvent, NodeStep, Observers, StepCause};
#[doc(hidden)]
pub use compat::{application, cause};
pub use compat::{corpus, fuzz, nemesis, shrink, swarm};
pub use explanation::operations::{OperationRow, Staleness};
pub use explanation::report::Report;
pub use explanation::timeline::TimelineEntry;
#[doc(hidden)]
pub use explanation::words::counted;
pub use explanation::{replay, report, trace};
pub use scenario::{Promise, Scenario, ScenarioError, ScenarioFile, latency};
pub use search::museum;
pub use simulator::{streams, workload};

/// The commit of this build. A release build takes it from git, and any build from the variable
/// `CARTWHEEL_COMMIT`.
pub const COMMIT: Option<&str> = option_env!("CARTWHEEL_BUILD_COMMIT");

/// The version of this build, such as `0.1.2 (1a2b3c4d5e)`, with its [`COMMIT`]. A seed gives the same run
/// only in the same build.
pub const BUILD: &str = env!("CARTWHEEL_BUILD");
