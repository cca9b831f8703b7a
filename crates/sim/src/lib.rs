//! Simulates clusters deterministically: a scenario and a seed give the same run, bit for bit, on every machine.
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
//! [`ScenarioFile::run`] takes a seed, and returns a [`Report`]. [`ScenarioFile::run_observed`] also passes what happens to
//! [`Observers`]. The crate has three parts:
//!
//! - `scenario` reads, writes and checks scenario files. It uses neither of the other parts.
//! - `simulator` runs the unchanged protocol core of the production node on simulated networks, disks and clocks, while
//!   [`nemesis`] injects faults. Oracles check the promises of the cluster, and `cartwheel-check` judges the records of
//!   the clients in [`workload`]. `simulator/search` finds failing scenarios, and [`shrink`]s them.
//! - `views` contains what a run leaves for people and for other tools: a [`report`], a [`trace`], a
//!   [`replay`](mod@replay).

mod base_scenario;
mod former_names;
mod node_index;
#[warn(missing_docs)]
pub mod scenario;
mod simulator;
mod views;

#[expect(deprecated, reason = "programs for earlier releases use the old names")]
#[doc(hidden)]
pub use crate::former_names::{Lived, Moment, run_heard, run_watched};
pub use base_scenario::{replay, run, run_and_spell_out, run_observed, run_recorded};
pub use scenario::{Promise, Scenario, ScenarioError, ScenarioFile, latency};
#[doc(hidden)]
pub use simulator::application;
pub use simulator::search::{corpus, fuzz, museum, shrink, swarm};
pub use simulator::{NodeEvent, NodeStep, Observers, StepCause};
pub use simulator::{nemesis, streams, workload};
#[doc(hidden)]
pub use views::cause;
pub use views::operations::{OperationRow, Staleness};
pub use views::report::Report;
pub use views::timeline::TimelineEntry;
pub use views::{replay, report, trace};

/// The version of this build, such as `0.1.0 (91872ac5d2)`. A seed gives the same run only in the same build. Only a
/// release build from a git repository names its commit.
pub const BUILD: &str = env!("CARTWHEEL_BUILD");
