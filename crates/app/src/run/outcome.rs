//! What one run of an application has shown.

use std::collections::BTreeMap;

use cartwheel_sim::application::Ticket;
use cartwheel_sim::{Report, ScenarioFile};

use crate::gateway::Traffic;
use crate::hostile::Size;
use crate::met::Met;
use crate::program::Mistake;
use crate::story::Story;

pub struct Outcome {
    /// Whether the application's check judges writes that a single-value bucket discards.
    pub may_discard_writes: bool,
    pub report: Report,
    /// The scenario, expanded into the run's explicit visits and faults.
    pub expanded: ScenarioFile,
    /// The first failure of the application.
    pub mistake: Option<Blame>,
    /// The request to blame, if that failure is an invalid request.
    pub invalid: Option<InvalidSend>,
    /// When the setup completed.
    pub setup_ns: Option<u64>,
    pub tallies: BTreeMap<String, Tally>,
    pub story: Story,
}

impl Outcome {
    /// Returns where the application has failed. For an invalid request, that is the line that sends it.
    pub fn place<'a>(&'a self, mistake: &'a Mistake) -> &'a str {
        let places = self
            .invalid
            .as_ref()
            .map(|invalid| self.story.places_of(invalid.ticket));
        places.and_then(<[String]>::first).unwrap_or(&mistake.place)
    }
}

pub struct Blame {
    /// What failed, as the report calls it: a visit such as `add #2`, or something else, such as `teardown`.
    pub who: String,
    pub mistake: Mistake,
    /// Whether one of the visit's requests had failed, or been given up.
    pub follows_error: bool,
}

pub struct InvalidSend {
    pub visit_name: String,
    pub ticket: Ticket,
}

/// Totals for all visits with the same name.
#[derive(Clone, Debug, Default)]
pub struct Tally {
    pub done: u64,
    /// The number of visits that ended with a client error.
    pub errors: u64,
    pub crashes: u64,
    pub traffic: Traffic,
    /// The size of each visit whose requests were all answered.
    pub sizes: Vec<Size>,
    pub first_error: Option<String>,
    /// Requests that failed after all retries, whether or not the visit handled the error.
    pub met: BTreeMap<Met, u64>,
}
