//! The node's health checks.
//!
//! Once a second, `lifecycle::monitor` gathers [`Facts`], and [`verdict`] derives the outcome of each [`Check`] from
//! them. [`Health`] stores the result and logs changes. The routes, metrics, alerts, status page and
//! `cluster status` all show that result, and have no thresholds of their own. Reading it never blocks on the
//! disk or the server task.

mod damping;
pub(crate) mod disk_probe;
pub(crate) mod verdict;

use std::sync::{Arc, Mutex};

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use self::damping::DampedOutcome;
use self::verdict::{Facts, Outcome, verdict};
use crate::util::sync::lock;

/// A health check, named after the problem that it detects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Check {
    NotServing,
    NoQuorum,
    DiskHung,
    DiskFailing,
    DiskFull,
    DiskNearlyFull,
    ClockOff,
    CatchingUp,
    CertificateInvalid,
    CertificateExpiring,
    ReloadFailed,
    SettingsDiffer,
    DataLost,
}

impl Check {
    const ALL: [Self; 13] = [
        Self::NotServing,
        Self::NoQuorum,
        Self::DiskHung,
        Self::DiskFailing,
        Self::DiskFull,
        Self::DiskNearlyFull,
        Self::ClockOff,
        Self::CatchingUp,
        Self::CertificateInvalid,
        Self::CertificateExpiring,
        Self::ReloadFailed,
        Self::SettingsDiffer,
        Self::DataLost,
    ];

    fn name(self) -> &'static str {
        match self {
            Self::NotServing => "not_serving",
            Self::NoQuorum => "no_quorum",
            Self::DiskHung => "disk_hung",
            Self::DiskFailing => "disk_failing",
            Self::DiskFull => "disk_full",
            Self::DiskNearlyFull => "disk_nearly_full",
            Self::ClockOff => "clock_off",
            Self::CatchingUp => "catching_up",
            Self::CertificateInvalid => "certificate_invalid",
            Self::CertificateExpiring => "certificate_expiring",
            Self::ReloadFailed => "reload_failed",
            Self::SettingsDiffer => "settings_differ",
            Self::DataLost => "data_lost",
        }
    }
}

/// The health of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealthReport {
    pub checks: Vec<CheckReport>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckReport {
    pub name: String,
    pub state: CheckState,
    /// Why the check failed or could not run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CheckState {
    Passed,
    Failed,
    #[serde(other)]
    Unknown,
}

impl CheckReport {
    /// Returns whether a serving node that fails this check may be unable to cover for a stopped member.
    pub fn affects_quorum(&self) -> bool {
        use Check::{CertificateInvalid, DiskFailing, DiskFull, DiskHung, NoQuorum};
        [NoQuorum, DiskHung, DiskFailing, DiskFull, CertificateInvalid]
            .iter()
            .any(|check| check.name() == self.name)
    }

    /// Returns whether a node that fails this check may not come back after a stop.
    pub fn affects_restart(&self) -> bool {
        self.name == Check::ReloadFailed.name()
    }

    /// Returns whether this check concerns the whole cluster, so that all members fail it alike.
    pub fn is_cluster_wide(&self) -> bool {
        self.name == Check::DataLost.name()
    }

    /// Describes the failure of this check on `node` in one line.
    pub fn describe(&self, node: &str) -> String {
        format!(
            "{} on {node}: {}",
            self.name,
            self.message.as_deref().unwrap_or_default()
        )
    }
}

impl HealthReport {
    /// Returns the checks that have failed.
    pub fn failed(&self) -> impl Iterator<Item = &CheckReport> {
        self.checks
            .iter()
            .filter(|check| check.state == CheckState::Failed)
    }

    /// Removes the messages that can quote the users file, or point to a member without security.
    pub(crate) fn for_strangers(mut self) -> Self {
        let private = [Check::ReloadFailed, Check::SettingsDiffer].map(Check::name);
        for check in &mut self.checks {
            if check.state == CheckState::Failed && private.contains(&&*check.name) {
                check.message = Some("see `cartwheel cluster status`".to_owned());
            }
        }
        self
    }

    pub(crate) fn state(&self, check: Check) -> CheckState {
        let found = self.checks.iter().find(|found| found.name == check.name());
        found.map_or(CheckState::Unknown, |found| found.state)
    }

    /// Returns whether a load balancer should send requests to the node.
    ///
    /// A node with a bad disk or clock can still answer using the other replicas. Such a fault can also hit
    /// all nodes at once, and they must then keep serving what they can.
    pub(crate) fn takes_traffic(&self) -> bool {
        self.state(Check::NotServing) == CheckState::Passed
            && self.state(Check::NoQuorum) != CheckState::Failed
    }
}

/// The current outcome of each check. Shared between clones, so it outlives a node whose store has failed.
#[derive(Clone, Debug)]
pub(crate) struct Health(Arc<Mutex<[DampedOutcome; Check::ALL.len()]>>);

impl Default for Health {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(Check::ALL.map(DampedOutcome::new))))
    }
}

impl Health {
    /// Runs all checks against `facts`, and logs those that start or stop failing.
    pub fn update(&self, facts: &Facts) {
        let now = Instant::now();
        for damped in lock(&self.0).iter_mut() {
            if damped.update(verdict(damped.check, facts), now) {
                log_change(damped.check, &damped.shown);
            }
        }
    }

    pub fn report(&self) -> HealthReport {
        let report = |damped: &DampedOutcome| {
            let (state, message) = match &damped.shown {
                Outcome::Passed => (CheckState::Passed, None),
                Outcome::Failed(why) => (CheckState::Failed, Some(why.clone())),
                Outcome::Unknown(why) => (CheckState::Unknown, Some((*why).to_owned())),
            };
            CheckReport {
                name: damped.check.name().to_owned(),
                state,
                message,
            }
        };
        HealthReport {
            checks: lock(&self.0).iter().map(report).collect(),
        }
    }
}

fn log_change(check: Check, outcome: &Outcome) {
    // Every startup goes through these phases.
    let is_routine = matches!(check, Check::NotServing | Check::CatchingUp);
    let check = check.name();
    match outcome {
        Outcome::Failed(why) if is_routine => tracing::info!(check, why, "health check fails"),
        Outcome::Failed(why) => tracing::warn!(check, why, "health check fails"),
        Outcome::Passed => tracing::info!(check, "health check passes"),
        Outcome::Unknown(why) => tracing::info!(check, why, "health check cannot be run"),
    }
}
