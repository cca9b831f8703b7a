//! Loading of scenarios together with their request files.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, Error, Result, anyhow};
use cartwheel_cli::files;
use cartwheel_cli::output::{print_progress, progress_bar};
pub use cartwheel_scenarios::{list, load_folder, parse, text};
use cartwheel_sim::ScenarioFile;
use cartwheel_sim::scenario::{ListedRequest, Origin, RequestFile, RequestKind, Span};
use cartwheel_tables::requests::{Request, Requests, Verb};

pub fn read(path: &Path) -> Result<String> {
    Ok(cartwheel_scenarios::read(path).map_err(Error::msg)?.into_owned())
}

pub fn load(path: &Path) -> Result<ScenarioFile> {
    files::protect_input(path, "the scenario");
    let scenario = cartwheel_scenarios::load(path).map_err(Error::msg)?;
    warn_of_other_build(&scenario);
    RequestFiles::in_folder(files::directory(path)).attach(scenario)
}

pub fn warn_of_other_build(scenario: &ScenarioFile) {
    if let Some(text) = scenario.origin.as_ref().and_then(Origin::other_build) {
        print_origin(&text);
    }
}

pub fn warn_of_empty_nodes(scenario: &ScenarioFile) {
    let cluster = &scenario.cluster;
    if let empty @ 1.. = cluster
        .nodes
        .saturating_sub(cluster.partitions * u32::from(cluster.n))
    {
        print_progress(&format!(
            "warning: {empty} of {} nodes are no home of any key; raise or remove `partitions`",
            cluster.nodes
        ));
    }
}

pub fn print_origin(text: &str) {
    print_progress(&format!(
        "origin        {}",
        text.replace('\n', "\n              ")
    ));
}

pub fn load_all(directory: &Path) -> Result<Vec<ScenarioFile>> {
    let mut files = RequestFiles::in_folder(directory);
    cartwheel_scenarios::load_all(directory)
        .map_err(Error::msg)?
        .into_iter()
        .map(|scenario| files.attach(scenario))
        .collect()
}

/// A cache of request files, so that each is scanned only once however many scenarios refer to it.
pub struct RequestFiles<'a> {
    /// The base for relative paths.
    folder: &'a Path,
    scanned: BTreeMap<PathBuf, RequestFile>,
}

impl<'a> RequestFiles<'a> {
    pub const fn in_folder(folder: &'a Path) -> Self {
        Self {
            folder,
            scanned: BTreeMap::new(),
        }
    }

    /// Returns the digests of all scanned files, or `None` if there are none.
    pub fn digests(&self) -> Option<String> {
        let digests: BTreeSet<u64> = self.scanned.values().map(RequestFile::digest).collect();
        digests
            .iter()
            .map(|digest| format!("{digest:016x}"))
            .reduce(|all, digest| all + " " + &digest)
    }

    /// Attaches the scenario's request file. Makes its path absolute, so that a copy of the scenario in
    /// another folder still finds it.
    pub fn attach(&mut self, mut scenario: ScenarioFile) -> Result<ScenarioFile> {
        let Some(file) = &mut scenario.workload.file else {
            return Ok(scenario);
        };

        let path = self.folder.join(&*file);
        let path = path.strip_prefix(".").unwrap_or(&path);
        let absolute = std::path::absolute(path).map_err(|error| anyhow!("workload.file: {error}"))?;
        let not_text = || {
            format!(
                "{}: a scenario cannot refer to a path that is not UTF-8",
                absolute.display()
            )
        };
        *file = absolute.to_str().with_context(not_text)?.to_owned();

        let requests = match self.scanned.entry(absolute) {
            Entry::Occupied(known) => known.get().clone(),
            Entry::Vacant(new) => new.insert(scan(path).map_err(Error::msg)?).clone(),
        };
        scenario.set_requests(requests).map_err(Error::msg)?;
        Ok(scenario)
    }
}

fn scan(path: &Path) -> Result<RequestFile, String> {
    files::protect_requests(path);
    let path = path.to_owned();
    let is_scanned = AtomicBool::new(false);
    RequestFile::scan(path.display().to_string(), move || {
        let requests = Requests::open(&path)?;
        let is_first_pass = !is_scanned.swap(true, Ordering::Relaxed);
        Ok(if is_first_pass {
            Box::new(with_diagnostics(&path, requests).map(|request| request.map(to_listed)))
        } else {
            Box::new(requests.map(|request| request.map(to_listed)))
        })
    })
}

/// Wraps `requests` to show progress, and to warn about an assumed time unit and the first suspicious key.
fn with_diagnostics(
    path: &Path,
    requests: Requests,
) -> impl Iterator<Item = Result<Request, String>> + use<> {
    const PROGRESS_LINES: u64 = 1 << 14;
    let name = path.display().to_string();
    if let Some(assumption) = requests.assumption() {
        print_progress(&format!("warning: {name}: {assumption}"));
    }

    let bar = progress_bar(None, "{spinner} checking {msg}: {human_pos} lines").with_message(name.clone());
    let mut has_warned = false;
    requests.inspect(move |request| {
        let Ok(request) = request else { return };
        if request.line.is_multiple_of(PROGRESS_LINES) {
            bar.set_position(request.line);
        }
        if !has_warned && let Some(doubt) = request.doubt() {
            bar.suspend(|| print_progress(&format!("warning: {name}:{}: {doubt}", request.line)));
            has_warned = true;
        }
    })
}

fn to_listed(request: Request) -> ListedRequest {
    let kind = match request.verb {
        Verb::Get => RequestKind::Get,
        Verb::Put => RequestKind::Put,
        Verb::Delete => RequestKind::Delete,
    };
    let at = Span::from_ns(request.at_ns);
    ListedRequest::new(at, request.key, kind, request.size_bytes, request.line)
}
