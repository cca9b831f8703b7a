//! The runs that the server offers: the user's own, and the built-in lessons, which link to each other.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::OnceLock;

use anyhow::Result;
use bytes::Bytes;
use cartwheel_explorer::Explorer;
use cartwheel_scenarios::{BUILT_IN, BuiltInScenario};

pub struct Run {
    pub explorer: Explorer,
    pub page: Bytes,
}

impl Run {
    pub fn new(explorer: Explorer) -> Result<Self> {
        let mut page = Vec::new();
        explorer.with_page(|content| content.write(&mut page))?;
        Ok(Self {
            explorer,
            page: page.into(),
        })
    }

    fn of_lesson(lesson: &BuiltInScenario) -> Result<Self> {
        let scenario =
            cartwheel_scenarios::parse(Path::new(lesson.name), lesson.text).map_err(anyhow::Error::msg)?;
        let report = scenario.run(scenario.seed.unwrap_or(1));
        Self::new(Explorer::new(scenario, report)?)
    }
}

pub struct Runs {
    own: Run,
    lessons: BTreeMap<&'static str, (&'static BuiltInScenario, OnceLock<Run>)>,
}

impl Runs {
    pub fn new(own: Run) -> Self {
        let lessons = BUILT_IN
            .iter()
            .filter(|scenario| scenario.folder == "lessons")
            .map(|lesson| (lesson.name, (lesson, OnceLock::new())))
            .collect();
        Self { own, lessons }
    }

    pub fn own(&self) -> &Run {
        &self.own
    }

    /// Returns the run that `path` belongs to, and the rest of the path. A lesson's paths start with its name
    /// and a slash. Its first use blocks while it is simulated.
    pub fn resolve<'a>(&self, path: &'a str) -> Option<(&Run, &'a str)> {
        let Some((name, rest)) = path.split_once('/') else {
            return Some((&self.own, path));
        };

        let (lesson, run) = self.lessons.get(name)?;
        let run =
            run.get_or_init(|| Run::of_lesson(lesson).expect("the built-in lessons are valid and short"));
        Some((run, rest))
    }
}
