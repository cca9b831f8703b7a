//! The settings that can change while a node runs, and the reload that changes them.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use cartwheel_core::{BackgroundLimits, Config};
use cartwheel_store::ScrubSettings;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::timeout;

use super::founders::Founders;
use super::{ConfigFile, LogLevel, Settings};
use cartwheel_runtime::blocking;
use cartwheel_runtime::reload::READ_TIMEOUT;

/// The keys behind [`LiveSettings`].
const LIVE_KEYS: [&str; 8] = [
    "log_level",
    "background_latency_target_ms",
    "background_window_ms",
    "background_rate_min",
    "background_rate_max",
    "background_pause_factor",
    "scrub_interval_ms",
    "scrub_bytes_per_second",
];

/// The keys that the data directory records, so that a restart with other values would fail.
const FIXED_KEYS: [&str; 3] = ["cluster", "node", "partitions"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LiveSettings {
    pub log_level: LogLevel,
    pub(crate) background: BackgroundLimits,
    pub(crate) scrub: ScrubSettings,
}

impl LiveSettings {
    fn of(file: &ConfigFile, core: &Config) -> Self {
        let interval = match file.scrub_interval_ms {
            0 => None,
            ms => Some(Duration::from_millis(ms)),
        };
        Self {
            log_level: file.log_level.unwrap_or_default(),
            background: BackgroundLimits::of(core),
            scrub: ScrubSettings {
                interval,
                bytes_per_second: file.scrub_bytes_per_second,
            },
        }
    }
}

/// The result of a reload (`POST /cartwheel/reload`).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReloadReport {
    /// The settings that have changed, and are now in effect.
    pub applied: Vec<String>,
    /// The settings that differ from those in effect, and that only a restart applies.
    pub needs_restart: Vec<String>,
}

/// Where a configuration was loaded from.
#[derive(Clone)]
pub(super) struct Source {
    pub path: PathBuf,
    pub environment: Arc<[(String, String)]>,
}

/// A handle that reads a node's configuration again. Clones share the same state.
#[derive(Clone)]
pub struct Reloader {
    pub(super) source: Option<Source>,
    founders_at_start: Founders,
    live: watch::Sender<LiveSettings>,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    /// Every setting by its key, with the defaults.
    in_effect: BTreeMap<String, Value>,
    needs_restart: Vec<String>,
    error: Option<String>,
}

/// Omits the source, because the environment can hold secrets.
impl std::fmt::Debug for Reloader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Reloader")
    }
}

impl Reloader {
    pub(super) fn new(file: &ConfigFile, core: &Config) -> Self {
        let state = State {
            in_effect: by_key(&file.with_defaults(core)),
            ..State::default()
        };
        Self {
            source: None,
            founders_at_start: Founders::of(file),
            live: watch::Sender::new(LiveSettings::of(file, core)),
            state: Arc::new(Mutex::new(state)),
        }
    }

    pub fn subscribe(&self) -> watch::Receiver<LiveSettings> {
        self.live.subscribe()
    }

    pub(crate) fn present(&self) -> LiveSettings {
        *self.live.borrow()
    }

    /// Returns [`ReloadReport::needs_restart`] of the last successful reload.
    pub fn needs_restart(&self) -> Vec<String> {
        self.state.lock().needs_restart.clone()
    }

    /// Returns why the last reload has failed, if it has.
    pub(crate) fn error(&self) -> Option<String> {
        self.state.lock().error.clone()
    }

    /// Reads the file again, applies the settings that can change, and logs the result. An invalid file changes
    /// nothing.
    pub async fn reload(&self) -> Result<ReloadReport, String> {
        let report = match self.read().await.and_then(|settings| self.adopt(&settings)) {
            Ok(report) => report,
            Err(why) => {
                let error = format!("the previous settings are still in use: {why}");
                tracing::error!(error, "the configuration was not reloaded");
                self.state.lock().error = Some(format!("{error}; correct that, and reload again"));
                return Err(error);
            }
        };

        tracing::info!(applied = report.applied.join(", "), "reloaded the configuration");
        for setting in &report.needs_restart {
            tracing::warn!(setting, "this setting has changed, but needs a restart");
        }
        Ok(report)
    }

    /// Returns the founders that the next start would find in the file. An unreadable one counts as unchanged.
    pub(crate) async fn founders(&self) -> Founders {
        match self.read().await {
            Ok(settings) => Founders::of(&settings.file),
            Err(_) => self.founders_at_start.clone(),
        }
    }

    async fn read(&self) -> Result<Settings, String> {
        let Some(Source { path, environment }) = self.source.clone() else {
            return Err("this node was not started from a file".to_owned());
        };

        let hangs = format!("reading {} hangs; check the mount", path.display());
        let load = blocking(move || Settings::load_with(&path, environment.iter().cloned()));
        match timeout(READ_TIMEOUT, load).await {
            Ok(loaded) => loaded.map_err(|error| error.to_string()),
            Err(_) => Err(hangs),
        }
    }

    fn adopt(&self, settings: &Settings) -> Result<ReloadReport, String> {
        let mut state = self.state.lock();
        let new = by_key(&settings.with_defaults());
        let mut changed: Vec<String> = state.in_effect.keys().chain(new.keys()).cloned().collect();
        changed.retain(|key| state.in_effect.get(key) != new.get(key));
        changed.sort();
        changed.dedup();
        if let Some(key) = changed.iter().find(|key| FIXED_KEYS.contains(&key.as_str())) {
            return Err(format!("{key} = {} can never change", state.in_effect[key]));
        }

        let mut report = ReloadReport::default();
        for key in changed {
            if LIVE_KEYS.contains(&key.as_str()) {
                state.in_effect.insert(key.clone(), new[&key].clone());
                report.applied.push(key);
            } else {
                report.needs_restart.push(key);
            }
        }

        state.needs_restart.clone_from(&report.needs_restart);
        state.error = None;
        self.live
            .send_replace(LiveSettings::of(&settings.file, &settings.core));
        Ok(report)
    }
}

fn by_key(file: &ConfigFile) -> BTreeMap<String, Value> {
    // JSON cannot hold a path that is not UTF-8, as that of the file's own directory can be.
    let mut file = file.clone();
    for path in file.paths() {
        *path = path.to_string_lossy().into_owned().into();
    }
    serde_json::from_value(json!(file)).expect("a struct is an object")
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "cluster = 'c'\nnode = 'n1'\ndata = 'd'\nn = 1\nhttp = '127.0.0.1:1'\n\
                        peer = '127.0.0.1:2'\nmember = [{ name = 'n1', peer = '127.0.0.1:2' }]\n";

    /// Loads [`FILE`], and reloads it with each of `additions` in turn.
    async fn reload_with(additions: &[&str]) -> (Reloader, Result<ReloadReport, String>) {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("node.toml");
        std::fs::write(&path, FILE).unwrap();
        let reloader = Settings::load(&path).unwrap().reloader;

        let mut result = Ok(ReloadReport::default());
        for addition in additions {
            std::fs::write(&path, format!("{FILE}{addition}")).unwrap();
            result = reloader.reload().await;
        }
        (reloader, result)
    }

    #[tokio::test]
    async fn each_live_key_changes_the_live_settings() {
        let before = reload_with(&[]).await.0.present();
        for key in LIVE_KEYS {
            let value = match key {
                "log_level" => "'debug'",
                "background_pause_factor" => "7",
                _ => "7777",
            };
            let (reloader, report) = reload_with(&[&format!("{key} = {value}")]).await;
            assert_eq!(report.unwrap().applied, [key]);
            assert_ne!(reloader.present(), before, "{key}");
        }
    }

    #[tokio::test]
    async fn other_settings_are_named_until_they_are_undone() {
        let edit = "log_level = 'warn'\nriak_defaults = true\nw = 'one'";
        let report = reload_with(&[edit, edit]).await.1.unwrap();
        assert_eq!(report.needs_restart, ["riak_defaults", "w"]);
        assert!(report.applied.is_empty());

        let (reloader, report) = reload_with(&[edit, "w = 'quorum'"]).await;
        assert_eq!(report.unwrap().applied, ["log_level"]);
        assert!(reloader.needs_restart().is_empty());
    }

    #[tokio::test]
    async fn no_restart_is_advised_that_would_fail() {
        let error = reload_with(&["partitions = 512"]).await.1.unwrap_err();
        assert!(error.contains("can never change"), "{error}");
    }

    #[tokio::test]
    async fn an_invalid_file_changes_nothing_and_is_reported_until_the_next_reload() {
        let invalid = "log_level = 'debug'\nbackground_rate_max = 0";
        let (reloader, report) = reload_with(&[invalid]).await;
        assert!(report.unwrap_err().contains("background_rate_max"));
        assert_eq!(reloader.present().log_level, LogLevel::Info);
        assert!(reloader.error().is_some());

        assert_eq!(reload_with(&[invalid, ""]).await.0.error(), None);
    }
}
