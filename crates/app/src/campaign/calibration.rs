//! Measures what the generated scenarios need to know about an application: how long its setup takes, and how many
//! requests its visits send. Both are measured with seed 0, so that all shards and replays get the same result.

use cartwheel_sim::ScenarioFile;

use super::verdict::Kind;
use super::{Campaign, Failure};
use crate::hostile::{self, Test};
use crate::run::Outcome;
use crate::story::Story;

impl Campaign<'_> {
    /// Runs the first seed twice, after the measurements if the scenarios are generated.
    pub(super) fn run_first(&self, seed: u64) -> Result<Outcome, Box<Failure>> {
        if self.scenario.is_none() {
            let probe = self.measure()?;
            if seed == 0 && self.settings.visits_per_run.is_none() {
                return Ok(probe);
            }
        }
        self.run_twice(&self.scenario_of(seed), seed)
    }

    /// Returns the run of seed 0, whose scenario does not depend on the visits' sizes.
    fn measure(&self) -> Result<Outcome, Box<Failure>> {
        let mut probe = self.run_twice(&self.probe(), 0)?;

        // A failure that does not replay exactly may not happen again.
        let is_precious = !self.is_exact() && Kind::of(&probe).is_some();
        if self.subject.definition().has_setup && hostile::is_long(probe.setup_ns) && !is_precious {
            let without_faults = ScenarioFile {
                fault: Vec::new(),
                ..self.probe()
            };
            let calm = self.run(&without_faults, 0, Story::default());
            self.setup_ns.get_or_init(|| calm.setup_ns.unwrap_or(0));
            probe = self.run_twice(&self.probe(), 0)?;
        }

        let sizes = probe
            .tallies
            .iter()
            .map(|(name, tally)| (name.clone(), tally.sizes.clone()));
        self.sizes.get_or_init(|| sizes.collect());
        Ok(probe)
    }

    fn probe(&self) -> ScenarioFile {
        let scenario = hostile::scenario(
            0,
            Test {
                visits_per_run: None,
                ..self.test()
            },
        );
        scenario
            .expect("the settings have been checked")
            .with_flaw(self.settings.flaw)
    }
}
