//! The methods of [`ScenarioFile`] and [`Scenario`].

use std::path::Path;
use std::str::FromStr;

use cartwheel_core::flaw::Flaw;
use cartwheel_core::membership::Share;
use cartwheel_core::ring::{Ring, RingError};

use super::faults::Fault;
use super::observers::{Adapter, Observers};
use super::scenario::{Scenario, ScenarioFile};
use crate::cause::{Cause, Effort};
use crate::museum::PlantedBugResult;
use crate::replay::{Question, ReplayError, Situation};
use crate::scenario::parse::read;
use crate::scenario::{PlantedBug, RequestFile, ScenarioError, Sites};
use crate::trace::Recording;
use crate::{Report, internal};

impl ScenarioFile {
    /// Reads a file, and checks it like [`Self::parse`]. An unreadable file gives an error without a line or a key.
    pub fn load(path: &Path) -> Result<Self, ScenarioError> {
        internal::Scenario::load(path).map(Self::of)
    }

    /// Reads and checks `text`, which is the content of `file`.
    pub fn parse(file: &str, text: &str) -> Result<Self, ScenarioError> {
        internal::Scenario::parse(file, text).map(Self::of)
    }

    /// Reads and checks a table that was read from `file` and then changed. Errors therefore contain no line numbers.
    pub fn of_table(file: &str, table: &toml::Table) -> Result<Self, ScenarioError> {
        internal::Scenario::of_table(file, table).map(Self::of)
    }

    /// Returns the text of the file. Reading it gives this scenario again, without `museum`.
    pub fn to_file(&self) -> String {
        self.to_open().to_file()
    }

    /// Returns the text like [`Self::to_file`], but also with the values that are defaults.
    pub fn to_file_with_defaults(&self) -> String {
        self.to_open().to_file_with_defaults()
    }

    /// Returns the text like [`Self::to_file`], with the seed and the origin of `report`, which must come from this scenario.
    pub fn to_file_of(&self, report: &Report) -> String {
        self.to_open().to_file_of(report)
    }

    /// Reads and runs `text`, which was written for the run of this scenario that gave `report`. An error says what differs.
    pub fn check_copy(&self, text: &str, report: &Report) -> Result<(), String> {
        self.to_open().check_copy(text, report)
    }

    /// Returns a variant of this scenario with the same further keys, as far as `base` has their nodes and times.
    pub fn with_base(&self, base: Scenario) -> Self {
        let mut variant = Self { base, ..self.clone() };
        let nodes = variant.cluster.nodes + variant.cluster.spares;
        let duration = variant.duration;
        variant.newer.faults.retain_mut(|(_, fault)| {
            fault.at() <= duration && fault.retain_nodes(|node| (node <= nodes).then_some(node))
        });
        Self::of(variant.to_open().into_variant())
    }

    /// Plants a bug in all nodes, or removes it.
    pub fn with_bug(self, bug: Option<PlantedBug>) -> Self {
        Self::of(self.to_open().with_bug(bug))
    }

    /// Plants a bug of the core in all nodes, or removes any bug.
    pub fn with_flaw(self, flaw: Option<Flaw>) -> Self {
        self.with_bug(flaw.map(PlantedBug::Core))
    }

    /// Returns the bug that all nodes of a run have.
    pub fn bug(&self) -> Option<PlantedBug> {
        self.to_open().bug()
    }

    /// Returns whether the scenario runs the design with a leader.
    pub fn has_leader(&self) -> bool {
        self.to_open().has_leader()
    }

    /// Sets the content of the file that `workload.file` names. An error says which key of the scenario does not fit it.
    pub fn set_requests(&mut self, requests: RequestFile) -> Result<(), String> {
        let mut open = self.to_open();
        let result = open.set_requests(requests);
        *self = Self::of(open);
        result
    }

    /// Simulates the whole run. The same scenario and seed give the same report on every machine with the same build.
    pub fn run(&self, seed: u64) -> Report {
        self.to_open().run(seed)
    }

    /// Runs the scenario like [`Self::run`], and calls the observers. A run [with a leader](Self::has_leader) makes no recording,
    /// and has no steps of nodes.
    ///
    /// # Panics
    ///
    /// Panics if a scenario with a leader has a planted bug, or something that [`Self::parse`] refuses.
    pub fn run_observed<'a>(&'a self, seed: u64, observers: Observers<'a>) -> Report {
        self.to_open().run_observed(seed, Adapter::new(observers).observers())
    }

    /// Runs the scenario, and returns the whole recording with the report.
    pub fn run_recorded(&self, seed: u64) -> (Report, Recording) {
        self.to_open().run_recorded(seed)
    }

    /// Runs the scenario, and also returns an explicit one, which lists every visit and fault with its time. When that runs, only
    /// the network, the disks and the nodes still use random numbers.
    pub fn run_and_spell_out(&self, seed: u64) -> (Report, Self) {
        let (report, explicit) = self.to_open().run_and_spell_out(seed);
        (report, Self::of(explicit))
    }

    /// Runs the scenario until the time in `question`. Returns the state of its key and node, and the recording so far.
    pub fn replay(&self, seed: u64, question: &Question) -> Result<(Situation, Recording), ReplayError> {
        self.to_open().replay(seed, question)
    }

    /// Runs the scenario of a planted bug without the bug and with it. Returns `None` if the scenario names no planted bug.
    pub fn show_planted_bug(&self) -> Option<PlantedBugResult> {
        self.to_open().show_planted_bug()
    }

    /// Explains the run that gave `report`. Returns `None` if nothing is broken.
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
    /// Reads a file like [`ScenarioFile::load`], but refuses the keys that this type cannot hold.
    pub fn load(path: &Path) -> Result<Self, ScenarioError> {
        Self::parse(&path.display().to_string(), &read(path)?)
    }

    /// Reads `text` like [`ScenarioFile::parse`], but refuses the keys that this type cannot hold.
    pub fn parse(file: &str, text: &str) -> Result<Self, ScenarioError> {
        let scenario: Self =
            cartwheel_toml::parse(text).map_err(|mistake| ScenarioError::of_mistake(file, text, mistake))?;
        scenario.to_open().checked(file, text)?;
        Ok(scenario)
    }

    /// Reads a table like [`ScenarioFile::of_table`], but refuses the keys that this type cannot hold.
    #[expect(clippy::needless_pass_by_value, reason = "callers of earlier releases pass the table itself")]
    pub fn of_table(file: &str, table: toml::Table) -> Result<Self, ScenarioError> {
        Self::parse(file, &table.to_string()).map_err(ScenarioError::without_line)
    }

    /// Returns the text of a scenario file. Reading it gives this scenario again, without `museum`.
    pub fn to_file(&self) -> String {
        self.to_open().to_file()
    }

    /// Returns the listed faults. Those in `then` take the place of their `after` fault, and their `at` is a delay.
    pub fn all_faults(&self) -> impl Iterator<Item = &Fault> {
        self.fault.iter().flat_map(|fault| match fault {
            Fault::After { then, .. } => then,
            _ => std::slice::from_ref(fault),
        })
    }

    /// Returns whether a fault that needs an old copy of a running node's disk is listed, or can be drawn by the nemesis.
    pub fn may_restore_disks(&self) -> bool {
        self.to_open().may_restore_disks()
    }

    /// Returns the ring that the founders create.
    pub fn first_ring(&self) -> Result<Ring, RingError> {
        self.to_open().first_ring()
    }

    /// Returns the weight and the zone of each node.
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
