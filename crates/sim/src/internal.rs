//! Items for Cartwheel's other crates only. They can change in any release.
//!
//! Most are types that must stay extensible, and the functions that take them. Their public counterparts are
//! in `compat`.

pub use crate::explain::cause;
pub use crate::report::experiment::{Statistic, experiment_figures};
pub use crate::report::states::{ReachedStates, Situation, State};
pub use crate::report::timeline::FaultPeriod;
pub use crate::report::unmeasured::why_unmeasured;
pub use crate::run::{NodeStep, Observers, StepCause, application};
pub use crate::scenario::counter::Counter;
pub use crate::scenario::expect::ExpectSpec;
pub use crate::scenario::faults::{DiskDamage, Fault, Stall, Trigger};
pub use crate::scenario::file::Scenario;
pub use crate::scenario::nemesis::{FaultKind, NemesisSpec};
pub use crate::scenario::promise::Promise;
pub use crate::scenario::suggestions::sections_with;
pub use crate::scenario::vocabulary::spellings_of;
pub use crate::search::{corpus, fuzz, saved_runs, shrink, swarm, triage};
pub use crate::trace::describe::fault as fault_in_words;
pub use crate::trace::fault_name::fault_name;
pub use crate::util::parallel;
pub use crate::workload::transcript::Transcript;
pub use crate::world::nemesis;

/// The sections of a text report, for commands that combine them with their own rows.
pub mod text {
    pub use crate::explain::text::checks::{broken, example, exemptions, judges};
    pub use crate::explain::text::faults::{injected, injected_briefly, whole_faults};
    pub use crate::explain::text::measurements::busy_clients;
    pub use crate::explain::text::verdict::verdict;
    pub use crate::explain::text::{details, overview, row};
    pub use crate::util::words::{and, milliseconds, plural};
}

/// Whether the simulator was compiled with optimizations.
pub const IS_OPTIMIZED: bool = option_env!("CARTWHEEL_BUILD_IS_OPTIMIZED").is_some();
