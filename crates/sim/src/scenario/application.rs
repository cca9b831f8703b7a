//! Adapts a scenario for running an application.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::key_error::KeyError;
use super::{KindSpec, Probability, RequestMix, ScenarioError, Span};
use crate::scenario::expect::ExpectSpec;
use crate::scenario::faults::Fault;
use crate::scenario::file::ScenarioFile;

/// The timeouts and limits, which default to those of a real node. Background work keeps the simulator's pace,
/// which the `settle` times of scenarios assume.
const REAL_KEYS: [&str; 6] = [
    "request_timeout",
    "replica_timeout",
    "past_entries_max",
    "siblings_bytes_max",
    "data_type_bytes_max",
    "digest_reply_bytes_min",
];

/// The sections that an application uses only in part or not at all, each with the keys that it uses.
const PARTLY_USED: [(&str, &[&str]); 5] = [
    ("workload", &["clients", "think", "rate", "rate_changes"]),
    ("expect", &["lost_writes_max", "diverged_keys_max"]),
    ("visit", &[]),
    ("listing", &[]),
    ("judge_every", &[]),
];

/// An `[[app_visit]]` section: one action of an application's client. If the client is still busy at that
/// time, the visit starts as soon as it is free.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AppVisit {
    /// When the visit is due, relative to the start of the run.
    pub at: Span,
    /// The client, numbered from 1.
    pub client: u32,
    /// The name of the application's function to call.
    pub name: String,
    /// The visit's ID, which should be unique within the run.
    pub id: u64,
    /// The seed for the visit's random numbers.
    #[serde(default)]
    pub seed: u32,
    /// How long the client pauses in the middle of this visit.
    pub pause: Option<Span>,
    /// The response after which it pauses, counting from 1, which is the default.
    pub pause_after: Option<u32>,
    /// The number of acknowledged writes after which the client crashes, when it is about to write again.
    pub crash_after_writes: Option<u32>,
    /// The request that times out without reaching the cluster, counting from 1.
    pub lose_request: Option<u32>,
    /// The write that takes effect but times out, counting from 1.
    pub lose_response: Option<u32>,
}

impl AppVisit {
    /// Returns whether it lists a crash, or the loss of a request or a response.
    pub fn may_be_cut_off(&self) -> bool {
        self.crash_after_writes
            .or(self.lose_request)
            .or(self.lose_response)
            .is_some()
    }

    /// Removes the pause, the crash, and the loss of a request or a response.
    pub fn clear_faults(&mut self) {
        self.pause = None;
        self.pause_after = None;
        self.crash_after_writes = None;
        self.lose_request = None;
        self.lose_response = None;
    }
}

impl ScenarioFile {
    /// Like [`Self::parse`] followed by `ScenarioFile::for_application`, but with a real node's timeouts and
    /// limits as defaults.
    pub fn parse_for_application(file: &str, text: &str) -> Result<Self, ScenarioError> {
        let mut scenario = Self::parse(file, text)?;
        if scenario.has_leader() {
            let error = KeyError::new(
                "cluster.replication",
                "leader; allowed for an application: leaderless",
            );
            return Err(ScenarioError::at_key(file, text, error));
        }
        scenario.adopt_real(text, |key| REAL_KEYS.contains(&key));

        // These keys apply only to the built-in clients.
        let workload = &mut scenario.workload;
        workload.file = None;
        workload.routing = None;
        workload.backoff = None;
        workload.backoff_max = None;
        workload.value_bytes = None;
        workload.value_bytes_sigma = None;
        workload.warmup = None;
        workload.avoided_nodes = None;
        workload.request_ids = None;

        Ok(scenario.for_application())
    }

    /// Replaces the faults and the application's visits, and checks that they fit the cluster and the clients.
    pub fn with_schedule(mut self, faults: Vec<Fault>, visits: Vec<AppVisit>) -> Result<Self, ScenarioError> {
        self.fault = faults;
        self.app_visit = visits;
        self.check()
            .map_err(|error| ScenarioError::at_key(&self.name, "", error))?;
        Ok(self)
    }

    /// Returns the keys that differ from their defaults, but have no effect on an application.
    pub fn keys_ignored_by_applications(&self) -> Vec<String> {
        // A `toml::Table` cannot hold a seed of 2^63 or more.
        let mut unseeded = Self {
            seed: None,
            ..self.clone()
        };
        unseeded
            .workload
            .clients_max
            .take_if(|max| *max == super::derived::CLIENTS_MAX);
        let file: toml::Table = unseeded.to_file().parse().expect("a scenario is written as TOML");

        let mut ignored = Vec::new();
        for (section, used) in PARTLY_USED {
            let Some(value) = file.get(section) else { continue };
            if used.is_empty() {
                ignored.push(section.to_owned());
            } else if let Some(table) = value.as_table() {
                let unused = stated_keys(table, &self.workload.kind).filter(|key| !used.contains(key));
                ignored.extend(unused.map(|key| format!("{section}.{key}")));
            }
        }
        ignored
    }

    /// Returns text that [`Self::parse_for_application`] parses back into this scenario.
    pub fn to_file_for_application(&self) -> String {
        self.text(&self.default_values(&REAL_KEYS))
    }

    /// Drops the listed visits, the unusual requests, the listings, the museum entry, the checkpoints, and
    /// all expectations except those about lost writes and diverged keys. A YCSB or data type workload
    /// becomes a cart workload with the same clients and pacing.
    pub(crate) fn for_application(mut self) -> Self {
        // These kinds affect more than the visits: YCSB has a load phase, and data types are judged
        // differently.
        let never = Probability::default();
        if let KindSpec::Ycsb { .. } | KindSpec::DataTypes { .. } = self.workload.kind {
            self.workload.kind = KindSpec::Cart {
                remove: never,
                blind: never,
            };
        }
        self.workload.requests = RequestMix::default();
        self.workload.clients_max = None;
        self.workload.preload = None;

        let expect = ExpectSpec {
            lost_writes_min: 0,
            stale_reads_max: None,
            availability_min: never,
            happened: BTreeMap::new(),
            ..self.expect
        };

        // An application can send an old context at any time, so the run must remember all writes.
        Self {
            visit: Vec::new(),
            listing: None,
            museum: None,
            judge_every: Span::default(),
            expect,
            ..self
        }
    }
}

/// Returns the keys of `section` and of its subsection for `kind`. Omits the subsection's name and the number
/// of keys, which are written even if the user has not stated them.
fn stated_keys<'a>(section: &'a toml::Table, kind: &KindSpec) -> impl Iterator<Item = &'a str> {
    let always_written = [kind.name(), kind.keys_name()];
    let subsection = section.get(kind.name()).and_then(toml::Value::as_table);
    section
        .keys()
        .chain(subsection.into_iter().flat_map(toml::Table::keys))
        .map(String::as_str)
        .filter(move |key| !always_written.contains(key))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_without_an_effect_on_an_application_are_named() {
        let ignored = |text| {
            ScenarioFile::parse("a.toml", text)
                .unwrap()
                .keys_ignored_by_applications()
        };
        assert_eq!(
            ignored("cluster.w = 1\nworkload.cart = { clients = 2, carts = 1, rate = 5 }"),
            [""; 0]
        );
        let text = "workload.value_bytes = 900\nworkload.cart.delete = 0.5\nexpect.availability_min = 0.5\n\
                    listing.every = '1s'";
        assert_eq!(
            ignored(text),
            [
                "workload.value_bytes",
                "workload.delete",
                "expect.availability_min",
                "listing"
            ]
        );
    }
}
