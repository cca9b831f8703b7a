//! A deterministic simulator of Cartwheel clusters. A scenario and a seed give the same run, bit for bit, on
//! every machine with the same build.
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
//! The unchanged protocol core of the production node runs on simulated networks, disks and clocks. The
//! manual describes the format of scenario files.
//!
//! | to | use |
//! |---|---|
//! | run one seed, and get its [`Report`] | [`ScenarioFile::run`] |
//! | see each operation as it completes | [`ScenarioFile::run_observed`], [`Observers`] |
//! | generate a random scenario from a seed | [`swarm`] |
//! | run many seeds | [`fuzz`] |
//! | reduce a failing run | [`shrink`] |
//! | add a read policy | [`scenario::register_read_policy`] |
//!
//! What the manual shows is stable. The rest serves Cartwheel's own tools, and can change in any release.

mod explain;
mod oracles;
pub mod report;
mod run;
#[warn(missing_docs)]
pub mod scenario;
mod search;
pub mod streams;
pub mod trace;
mod util;
pub mod workload;
mod world;

#[doc(hidden)]
pub use cartwheel_toml::file as bounded_file;
pub use explain::{cause, page, text};
pub use report::Report;
pub use report::operations::{OperationRow, Staleness};
pub use report::timeline::TimelineEntry;
pub use run::{NodeStep, Observers, StepCause, Totals, application, replay};
pub use scenario::{Invariant, ScenarioError, ScenarioFile, latency};
pub use search::{fuzz, museum, saved_runs, shrink, swarm, triage};
pub use util::{index, parallel, words};
pub use world::nemesis;

/// Whether the simulator was compiled with optimizations.
pub const IS_OPTIMIZED: bool = option_env!("CARTWHEEL_BUILD_IS_OPTIMIZED").is_some();

/// The commit of this build. It comes from the variable `CARTWHEEL_COMMIT`, or else from git. If the sources
/// differed from it, `+uncommitted.` and a hash of the changes follow.
pub const COMMIT: Option<&str> = option_env!("CARTWHEEL_BUILD_COMMIT");

/// The version of this build, such as `0.1.2 (1a2b3c4d5e)`, with its [`COMMIT`]. A seed gives the same run
/// only in the same build.
pub const BUILD: &str = env!("CARTWHEEL_BUILD");
