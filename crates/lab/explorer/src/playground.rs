//! The explorer inside a browser, where the page also chooses the scenario.
//!
//! The playground is a single HTML file that contains the simulator. With a run [pinned](pin) in it, it
//! replays that run and compares its digest.

use cartwheel_core::flaw::Flaw;
use cartwheel_sim::page::{self, events_json};
use cartwheel_sim::{ScenarioError, ScenarioFile, swarm};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::{Explorer, OnProgress, Question, run};

/// The largest scenario that the playground accepts. One can come from anybody's link.
pub(crate) const SCENARIO_BYTES_MAX: usize = 1 << 20;

/// The placeholder in the page that `ci/site/playground.mjs` replaces with the simulator.
const SIMULATOR: &str = "@SIMULATOR@";
const DATA_START: &str = r#"<script type="application/json" id="data">"#;

/// Everything that determines a run in a given build.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct Setup {
    /// The text of the scenario file.
    pub text: String,
    /// A string, because JavaScript's numbers have only 53 bits. Empty for the scenario's own seed.
    pub seed: String,
    /// The name of a planted bug, or empty.
    pub flaw: String,
}

/// The reason why a [`Setup`] cannot run in the playground.
#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    #[error("the scenario has {bytes} bytes; the limit is {SCENARIO_BYTES_MAX}")]
    TooLong { bytes: usize },
    #[error(transparent)]
    Scenario(#[from] ScenarioError),
    #[error(
        "the scenario reads a file of requests, which a page cannot; list its visits with `cartwheel shrink`"
    )]
    NeedsFile,
    #[error("the scenario has the visits of an application, so only that application's test can run it")]
    NeedsApplication,
    #[error("the seed must be a whole number from 0 to {}", u64::MAX)]
    Seed,
    #[error("there is no planted bug called {0:?}")]
    UnknownBug(String),
    #[error("planted bugs need `replication = \"leaderless\"`")]
    BugWithLeader,
}

impl Setup {
    /// Returns the scenario with its planted bug, and the seed.
    pub fn parse(&self) -> Result<(ScenarioFile, u64), SetupError> {
        if self.text.len() > SCENARIO_BYTES_MAX {
            return Err(SetupError::TooLong {
                bytes: self.text.len(),
            });
        }

        let scenario = ScenarioFile::parse("scenario", &self.text)?;
        if scenario.workload.file.is_some() {
            return Err(SetupError::NeedsFile);
        }
        if !scenario.app_visit.is_empty() {
            return Err(SetupError::NeedsApplication);
        }

        let seed = match self.seed.trim() {
            "" => scenario.seed.unwrap_or(1),
            seed => seed.parse().map_err(|_| SetupError::Seed)?,
        };
        let bug = match self.flaw.as_str() {
            "" => None,
            _ if scenario.has_leader() => return Err(SetupError::BugWithLeader),
            name => Some(name.parse().map_err(|_| SetupError::UnknownBug(name.into()))?),
        };
        Ok((scenario.with_flaw(bug), seed))
    }
}

#[derive(Deserialize)]
struct Request {
    name: String,
    #[serde(default)]
    setup: Setup,
    #[serde(default)]
    question: Question,
}

#[derive(Debug, thiserror::Error)]
enum RequestError {
    #[error("The request is not valid: {0}")]
    Malformed(#[from] serde_json::Error),
    #[error(transparent)]
    Setup(#[from] SetupError),
    #[error(transparent)]
    Explorer(#[from] crate::Error),
}

/// The state of one web worker.
#[derive(Default)]
pub struct Playground {
    /// The run that the last request was about.
    current: Option<(Setup, Explorer)>,
}

impl Playground {
    /// Answers a JSON request with `{"ok": ..}`, or with `{"error": .., "line": ..}`.
    pub fn handle(&mut self, request: &[u8], on_progress: OnProgress<'_>) -> String {
        match self.answer(request, on_progress) {
            Ok(answer) => format!(r#"{{"ok":{answer}}}"#),
            Err(error) => {
                let line = match &error {
                    RequestError::Setup(SetupError::Scenario(error)) => error.line(),
                    _ => None,
                };
                json!({ "error": error.to_string(), "line": line }).to_string()
            }
        }
    }

    fn answer(&mut self, request: &[u8], on_progress: OnProgress<'_>) -> Result<String, RequestError> {
        let Request {
            name,
            setup,
            question,
        } = serde_json::from_slice(request)?;

        Ok(match name.as_str() {
            "page" => json!(empty_page()).to_string(),
            "catalog" => catalog(),
            // For the test that digests do not depend on the word size.
            "swarm" => json!(swarm::scenario(question.seed).run(question.seed).trace_digest).to_string(),
            "check" => {
                let (scenario, seed) = setup.parse()?;
                let seconds = scenario.duration.ns() as f64 / 1e9;
                json!({ "seed": seed.to_string(), "seconds": seconds }).to_string()
            }
            "digest" => json!(self.explorer(setup, on_progress)?.report().trace_digest).to_string(),
            "open" => self.explorer(setup, on_progress)?.with_page(|page| {
                format!(
                    r#"{{"head":{},"events":{}}}"#,
                    json!(page),
                    events_json(page.recording)
                )
            }),
            "save" => {
                let mut what_if = self.explorer(setup, on_progress)?.what_if(&question)?;
                what_if.scenario.name = "what-if".into();
                let replay = what_if.replay_command("what-if.toml");
                let text = what_if.to_file(&replay);
                json!({ "file": "what-if.toml", "text": text, "replay": replay, "lines": what_if.descriptions })
                    .to_string()
            }
            name => self
                .explorer(setup, on_progress)?
                .answer(name, &question, 1, on_progress)?,
        })
    }

    /// Returns the explorer for `setup`, and runs the scenario unless it is the current one.
    fn explorer(&mut self, setup: Setup, on_progress: OnProgress<'_>) -> Result<&Explorer, RequestError> {
        // A run with another setup is dropped here, before the new one starts.
        let current = match self.current.take().filter(|(known, _)| *known == setup) {
            Some(current) => current,
            None => {
                let (scenario, seed) = setup.parse()?;
                let report = run(&scenario, seed, on_progress);
                (setup, Explorer::new(scenario, report)?)
            }
        };
        let (_, explorer) = self.current.insert(current);
        Ok(explorer)
    }
}

fn empty_page() -> String {
    page::with_payload(
        "Cartwheel playground",
        &json!({ "playground": { "pinned": null } }),
        SIMULATOR,
    )
}

/// Returns the built-in scenarios, the names of those in the menu, and the names of the planted bugs.
fn catalog() -> String {
    let scenarios = cartwheel_scenarios::BUILT_IN
        .iter()
        .map(|scenario| json!({ "name": scenario.name, "folder": scenario.folder, "text": scenario.text }));
    let flaws = Flaw::SHOWN.iter().chain(Flaw::NOT_SHOWN).map(|flaw| flaw.name());
    let menu = Vec::from_iter(
        cartwheel_scenarios::for_users()
            .iter()
            .map(|scenario| scenario.name),
    );

    let catalog = json!({
        "scenarios": Vec::from_iter(scenarios),
        "menu": menu,
        "flaws": Vec::from_iter(flaws),
        "build": cartwheel_sim::BUILD,
    });
    catalog.to_string()
}

/// Returns a copy of `playground` that replays `setup`, and expects `digest`. Returns `None` if `playground`
/// is some other file.
pub fn pin(playground: &str, setup: &Setup, digest: &str) -> Option<String> {
    let (before, rest) = playground.split_once(DATA_START)?;
    let (data, after) = rest.split_once("</script>")?;
    if !data.starts_with(r#"{"playground":"#) {
        return None;
    }

    let pinned = json!({ "setup": setup, "digests": [digest], "view": "" });
    let data = page::embeddable(&json!({ "playground": { "pinned": pinned } }));
    Some(format!("{before}{DATA_START}{data}</script>{after}"))
}

#[cfg(test)]
mod tests;
