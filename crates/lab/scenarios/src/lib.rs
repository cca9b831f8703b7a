//! Scenario loading, from files or from the built-in scenarios that `build.rs` embeds from `sim-scenarios`.

use std::borrow::Cow;
use std::io::ErrorKind;
use std::path::Path;

use cartwheel_sim::ScenarioFile;

pub struct BuiltInScenario {
    /// The name of the file's folder. Empty for files directly in `sim-scenarios`.
    pub folder: &'static str,
    pub name: &'static str,
    pub text: &'static str,
}

pub static BUILT_IN: &[BuiltInScenario] = include!(concat!(env!("OUT_DIR"), "/scenarios.rs"));

/// The folders whose scenarios are meant for users, in the order in which they are listed. The others test
/// Cartwheel itself.
const FOLDERS_FOR_USERS: [&str; 7] = [
    "lessons",
    "",
    "studies",
    "sweeps",
    "claims",
    "datatypes",
    "workloads",
];

const LESSONS: [&str; 6] = [
    "lesson-partitioning",
    "lesson-quorums",
    "lesson-versions",
    "lesson-hints",
    "lesson-merkle",
    "lesson-gossip",
];

/// Returns the scenarios that are meant for users, starting with the lessons in their order.
pub fn for_users() -> Vec<&'static BuiltInScenario> {
    let mut found = Vec::new();
    for folder in FOLDERS_FOR_USERS {
        found.extend(BUILT_IN.iter().filter(|scenario| scenario.folder == folder));
    }
    found.sort_by_key(|scenario| {
        LESSONS
            .iter()
            .position(|name| *name == scenario.name)
            .unwrap_or(LESSONS.len())
    });
    found
}

/// The minimum similarity for suggesting a built-in name in place of a mistyped one.
const SIMILARITY_MIN: f64 = 0.8;

/// Loads a scenario. Rejects one that contains an application's visits.
pub fn load(path: &Path) -> Result<ScenarioFile, String> {
    parse(path, &read(path)?)
}

pub fn load_for_application(path: &Path) -> Result<ScenarioFile, String> {
    ScenarioFile::parse_for_application(&path.display().to_string(), &read(path)?)
        .map_err(|error| error.to_string())
}

/// Reads the scenario file at `path`, falling back to the built-in scenario of that name.
pub fn read(path: &Path) -> Result<Cow<'static, str>, String> {
    match cartwheel_sim::bounded_file::read_to_string(path) {
        Ok(text) => match ScenarioFile::refuse_empty(&path.display().to_string(), &text) {
            Ok(()) => Ok(text.into()),
            Err(error) => Err(error.to_string()),
        },
        Err(error) if is_missing(&error) => match find(path) {
            Some(scenario) => Ok(scenario.text.into()),
            None => Err(format!(
                "{}: cannot read it: {error}; {}",
                path.display(),
                suggestion(path)
            )),
        },
        Err(error) => Err(format!("{}: cannot read it: {error}", path.display())),
    }
}

/// Loads and validates all scenario files in `directory`, falling back to the built-in folder of that name.
pub fn load_all(directory: &Path) -> Result<Vec<ScenarioFile>, String> {
    let error_message = |error| format!("{}: cannot list it: {error}", directory.display());
    let entries = match std::fs::read_dir(directory) {
        Err(error) if is_missing(&error) => {
            let built_in = load_folder(directory)?;
            return if built_in.is_empty() {
                Err(error_message(error))
            } else {
                Ok(built_in)
            };
        }
        entries => entries.map_err(error_message)?,
    };

    let mut files = Vec::new();
    for entry in entries {
        let path = entry.map_err(error_message)?.path();
        if path.extension().is_some_and(|extension| extension == "toml") {
            files.push(path);
        }
    }
    files.sort();
    files.iter().map(|file| load(file)).collect()
}

pub fn load_folder(name: &Path) -> Result<Vec<ScenarioFile>, String> {
    let scenarios = BUILT_IN
        .iter()
        .filter(|scenario| Path::new(scenario.folder) == name);
    scenarios
        .map(|scenario| parse(Path::new(scenario.name), scenario.text))
        .collect()
}

/// Returns the name, the folder and the first sentence of `about` for each built-in scenario.
pub fn list() -> Result<Vec<[String; 3]>, String> {
    let row = |BuiltInScenario { folder, name, text }: &BuiltInScenario| {
        let about = parse(Path::new(name), text)?
            .about
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ");
        let sentence = about.split_once(". ").map_or(&*about, |(sentence, _)| sentence);
        Ok([name, folder, sentence.trim_end_matches('.')].map(str::to_owned))
    };
    BUILT_IN.iter().map(row).collect()
}

/// Returns the file of the built-in scenario `name`.
pub fn text(name: &str) -> Result<&'static str, String> {
    let name = Path::new(name);
    let found = find(name).map(|scenario| scenario.text);
    found.ok_or_else(|| {
        format!(
            "{}: no built-in scenario has this name; {}",
            name.display(),
            suggestion(name)
        )
    })
}

/// Parses a scenario. Rejects one that contains an application's visits.
pub fn parse(path: &Path, text: &str) -> Result<ScenarioFile, String> {
    let file = path.display().to_string();
    let scenario = ScenarioFile::parse(&file, text).map_err(|error| with_example(&error.to_string()))?;
    if !scenario.app_visit.is_empty() {
        return Err(format!(
            "{file}: it has the visits of an application; run its test with CARTWHEEL_REPLAY set to this file"
        ));
    }
    Ok(scenario)
}

/// Points the author of a file with a word for which there is no advice, or with several mistakes, to one that works.
fn with_example(error: &str) -> String {
    const EXAMPLE: &str = "`cartwheel help sim run` has an example";
    if error.contains('\n') {
        format!("{} mistakes; {EXAMPLE}\n{error}", error.lines().count())
    } else if error.contains("expected one of") || error.contains("the usual ones") {
        format!("{error}; {EXAMPLE}")
    } else {
        error.to_owned()
    }
}

fn is_missing(error: &std::io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::IsADirectory)
}

fn find(name: &Path) -> Option<&'static BuiltInScenario> {
    BUILT_IN.iter().find(|scenario| Path::new(scenario.name) == name)
}

fn suggestion(path: &Path) -> String {
    let name = path.file_stem().unwrap_or_default().to_string_lossy();
    let similarity = |scenario: &BuiltInScenario| strsim::jaro_winkler(&name, scenario.name);
    let nearest = BUILT_IN
        .iter()
        .max_by(|a, b| similarity(a).total_cmp(&similarity(b)));
    match nearest {
        Some(nearest) if similarity(nearest) >= SIMILARITY_MIN => {
            format!("there is a built-in scenario {}", nearest.name)
        }
        _ => "`cartwheel sim list` shows the built-in scenarios".into(),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn each_built_in_scenario_has_a_unique_name_and_is_valid() {
        let names: BTreeSet<&str> = BUILT_IN.iter().map(|scenario| scenario.name).collect();
        assert_eq!(names.len(), BUILT_IN.len());
        assert!(names.contains("shopping-cart"));
        assert!(list().is_ok_and(|rows| rows.len() == BUILT_IN.len()));
    }

    #[test]
    fn a_mistyped_name_gets_the_nearest_one() {
        for name in [
            "shoping-cart",
            "shopping-cart.toml",
            "scenarios/shopping-cart.toml",
            "shopping-carts",
        ] {
            let error = read(Path::new(name)).unwrap_err();
            assert!(
                error.ends_with("there is a built-in scenario shopping-cart"),
                "{error}"
            );
        }
        assert!(read(Path::new("my-own.toml")).is_err_and(|error| error.contains("`cartwheel sim list`")));
    }
}
