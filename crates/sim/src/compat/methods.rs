//! The methods of [`ScenarioFile`] and [`Scenario`].

use std::path::Path;
use std::str::FromStr;

use cartwheel_core::flaw::Flaw;
use cartwheel_core::membership::Share;
use cartwheel_core::ring::{Ring, RingError};

use super::faults::Fault;
use super::observers::{Adapter, Observers};
use super::scenario::{Scenario, ScenarioFile};
use crate::explain::cause::{Cause, Effort};
use crate::internal;
use crate::report::Report;
use crate::run::replay::{Question, ReplayError, Situation};
use crate::scenario::parse::read;
use crate::scenario::{PlantedBug, RequestFile, ScenarioError, Sites};
use crate::search::museum::PlantedBugResult;
use crate::trace::Recording;

impl ScenarioFile {
    /// Reads and validates a file, like [`Self::parse`]. If the file cannot be read, the error has no line or
    /// key.
    pub fn load(path: &Path) -> Result<Self, ScenarioError> {
        internal::Scenario::load(path).map(Self::of)
    }

    /// Parses and validates `text`. `file` is the file name used in errors.
    pub fn parse(file: &str, text: &str) -> Result<Self, ScenarioError> {
        internal::Scenario::parse(file, text).map(Self::of)
    }

    /// Parses and validates a table that was read from `file` and then modified. Errors have no line numbers.
    pub fn of_table(file: &str, table: &toml::Table) -> Result<Self, ScenarioError> {
        internal::Scenario::of_table(file, table).map(Self::of)
    }

    /// Returns the scenario as TOML. Parsing it yields the same scenario, except for `museum`.
    pub fn to_file(&self) -> String {
        self.to_open().to_file()
    }

    /// Like [`Self::to_file`], but includes the settings that have their default value.
    pub fn to_file_with_defaults(&self) -> String {
        self.to_open().to_file_with_defaults()
    }

    /// Like [`Self::to_file`], but records the seed and origin of `report`, which must come from this
    /// scenario.
    pub fn to_file_of(&self, report: &Report) -> String {
        self.to_open().to_file_of(report)
    }

    /// Checks that `text`, saved from the run of this scenario that produced `report`, reproduces that run.
    /// The error says what differs.
    pub fn check_copy(&self, text: &str, report: &Report) -> Result<(), String> {
        self.to_open().check_copy(text, report)
    }

    /// Returns this scenario with `base` replaced. Additional keys are kept, unless they refer to nodes or
    /// times that `base` does not have.
    pub fn with_base(&self, base: Scenario) -> Self {
        let mut variant = Self { base, ..self.clone() };
        let nodes = variant.cluster.nodes + variant.cluster.spares;
        let duration = variant.duration;
        variant.newer.faults.retain_mut(|(_, fault)| {
            fault.at() <= duration && fault.retain_nodes(|node| (node <= nodes).then_some(node))
        });
        Self::of(variant.to_open().into_variant())
    }

    /// Enables a planted bug on all nodes, or disables it with `None`.
    pub fn with_bug(self, bug: Option<PlantedBug>) -> Self {
        Self::of(self.to_open().with_bug(bug))
    }

    /// Like [`Self::with_bug`], for a planted bug in the core.
    pub fn with_flaw(self, flaw: Option<Flaw>) -> Self {
        self.with_bug(flaw.map(PlantedBug::Core))
    }

    /// Returns the planted bug that is enabled, if any.
    pub fn bug(&self) -> Option<PlantedBug> {
        self.to_open().bug()
    }

    /// Returns whether the scenario uses leader-based replication.
    pub fn has_leader(&self) -> bool {
        self.to_open().has_leader()
    }

    /// Supplies the contents of `workload.file`. The error says which key of the scenario conflicts with
    /// them.
    pub fn set_requests(&mut self, requests: RequestFile) -> Result<(), String> {
        let mut open = self.to_open();
        let result = open.set_requests(requests);
        *self = Self::of(open);
        result
    }

    /// Runs the simulation. For a given build, the same scenario and seed produce the same report on every
    /// machine.
    pub fn run(&self, seed: u64) -> Report {
        self.to_open().run(seed)
    }

    /// Like [`Self::run`], but calls the observers. A run [with a leader](Self::has_leader) produces no
    /// recording and no node steps.
    ///
    /// # Panics
    ///
    /// Panics if a scenario with a leader has a planted bug, or a setting that [`Self::parse`] rejects.
    pub fn run_observed<'a>(&'a self, seed: u64, observers: Observers<'a>) -> Report {
        self.to_open()
            .run_observed(seed, Adapter::new(observers).observers())
    }

    /// Runs the scenario, and returns the report and the full recording.
    pub fn run_recorded(&self, seed: u64) -> (Report, Recording) {
        self.to_open().run_recorded(seed)
    }

    /// Runs the scenario, and also returns an explicit version of it that lists every visit and fault with
    /// its time. In that version, only the network, disks and nodes still use random numbers.
    pub fn run_and_spell_out(&self, seed: u64) -> (Report, Self) {
        let (report, explicit) = self.to_open().run_and_spell_out(seed);
        (report, Self::of(explicit))
    }

    /// Runs the scenario up to the time in `question`. Returns the state of the requested key and node, and
    /// the recording so far.
    pub fn replay(&self, seed: u64, question: &Question) -> Result<(Situation, Recording), ReplayError> {
        self.to_open().replay(seed, question)
    }

    /// Runs the scenario without and with its planted bug. Returns `None` if it has no `[museum]` section.
    pub fn show_planted_bug(&self) -> Option<PlantedBugResult> {
        self.to_open().show_planted_bug()
    }

    /// Explains why the run that produced `report` failed. Returns `None` if nothing was violated.
    pub fn explain(&self, report: &Report, effort: &Effort<'_>) -> Option<Cause> {
        self.to_open().explain(report, effort)
    }
}

#[doc(hidden)]
impl ScenarioFile {
    pub fn with_listed_faults(&self, seed: u64) -> Self {
        Self::of(self.to_open().with_listed_faults(seed))
    }

    pub fn parse_for_application(file: &str, text: &str) -> Result<Self, ScenarioError> {
        internal::Scenario::parse_for_application(file, text).map(Self::of)
    }

    pub fn to_file_for_application(&self) -> String {
        self.to_open().to_file_for_application()
    }
}

impl Scenario {
    /// Like [`ScenarioFile::load`], but rejects the keys that this type cannot hold.
    pub fn load(path: &Path) -> Result<Self, ScenarioError> {
        Self::parse(&path.display().to_string(), &read(path)?)
    }

    /// Like [`ScenarioFile::parse`], but rejects the keys that this type cannot hold.
    pub fn parse(file: &str, text: &str) -> Result<Self, ScenarioError> {
        let scenario: Self =
            cartwheel_toml::parse(text).map_err(|mistake| ScenarioError::of_mistake(file, text, mistake))?;
        scenario.to_open().checked(file, text)?;
        Ok(scenario)
    }

    /// Like [`ScenarioFile::of_table`], but rejects the keys that this type cannot hold.
    #[expect(
        clippy::needless_pass_by_value,
        reason = "the released signature takes the table by value"
    )]
    pub fn of_table(file: &str, table: toml::Table) -> Result<Self, ScenarioError> {
        Self::parse(file, &table.to_string()).map_err(ScenarioError::without_line)
    }

    /// Returns the scenario as TOML. Parsing it yields the same scenario, except for `museum`.
    pub fn to_file(&self) -> String {
        self.to_open().to_file()
    }

    /// Returns the listed faults, with each `after` fault replaced by the faults in its `then`. For those,
    /// `at` is a delay.
    pub fn all_faults(&self) -> impl Iterator<Item = &Fault> {
        self.fault.iter().flat_map(|fault| match fault {
            Fault::After { then, .. } => then,
            _ => std::slice::from_ref(fault),
        })
    }

    /// Returns whether any listed or random fault may need an earlier snapshot of a running node's disk.
    pub fn may_restore_disks(&self) -> bool {
        self.to_open().may_restore_disks()
    }

    /// Returns the ring that the founding members create.
    pub fn first_ring(&self) -> Result<Ring, RingError> {
        self.to_open().first_ring()
    }

    /// Returns the weight and zone of each node.
    pub fn shares(&self) -> Vec<Share> {
        self.to_open().shares()
    }

    /// Returns the zones of all nodes and clients.
    pub fn sites(&self) -> Sites {
        self.to_open().sites()
    }

    #[doc(hidden)]
    pub fn for_application(self) -> Self {
        Self::of(self.to_open().for_application())
    }
}

impl FromStr for ScenarioFile {
    type Err = ScenarioError;

    fn from_str(text: &str) -> Result<Self, ScenarioError> {
        Self::parse("scenario", text)
    }
}

impl FromStr for Scenario {
    type Err = ScenarioError;

    fn from_str(text: &str) -> Result<Self, ScenarioError> {
        Self::parse("scenario", text)
    }
}
