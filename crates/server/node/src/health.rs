//! The node's health checks.
//!
//! Once a second, `lifecycle::monitor` gathers [`Facts`], and [`verdict`] derives the outcome of each [`Check`] from
//! them. [`Health`] stores the result and logs changes. The routes, metrics, alerts, status page and
//! `cluster status` all show that result, and have no thresholds of their own. Reading it never blocks on the
//! disk or the server task.

mod damping;
pub(crate) mod disk_probe;
pub(crate) mod links;
pub(crate) mod verdict;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use self::damping::DampedOutcome;
use self::verdict::{Facts, Outcome, verdict};

/// How long outcomes stay valid. The monitor takes at most six seconds to renew them.
const AGE_MAX: Duration = Duration::from_secs(10);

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
    LinkBroken,
}

impl Check {
    const ALL: [Self; 14] = [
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
        Self::LinkBroken,
    ];

    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|check| check.name() == name)
    }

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
            Self::LinkBroken => "link_broken",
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

/// What a node's process is doing, for its supervisor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Phase {
    Starting,
    /// The node opens or repairs its store, which can rightly take hours.
    OpeningStore,
    /// The node runs, but may still be waiting for its peers.
    Running,
    /// The node cannot run for this reason.
    Degraded(String),
    Stopping,
}

/// The current outcome of each check. Shared between clones, so it outlives a node whose store has failed.
#[derive(Clone, Debug)]
pub struct Health(Arc<Mutex<Outcomes>>);

#[derive(Debug)]
struct Outcomes {
    checks: [DampedOutcome; Check::ALL.len()],
    updated_at: Instant,
    /// The last update that was not made for an unresponsive server task.
    responded_at: Instant,
    phase: Phase,
    is_departing: bool,
}

impl Outcomes {
    fn why_draining(&self) -> Option<&'static str> {
        if self.phase == Phase::Stopping {
            Some("it is about to stop")
        } else if self.is_departing {
            Some("it is leaving its cluster, or has left")
        } else {
            None
        }
    }
}

impl Default for Health {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(Outcomes {
            checks: Check::ALL.map(DampedOutcome::new),
            updated_at: Instant::now(),
            responded_at: Instant::now(),
            phase: Phase::Starting,
            is_departing: false,
        })))
    }
}

impl Health {
    pub fn phase(&self) -> Phase {
        self.0.lock().phase.clone()
    }

    pub(crate) fn set_phase(&self, phase: Phase) {
        self.0.lock().phase = phase;
    }

    /// Returns whether the node's tasks have stopped making progress, so that only a restart can help. A hung
    /// disk does not count.
    pub fn is_hung(&self) -> bool {
        self.0.lock().responded_at.elapsed() > AGE_MAX
    }

    /// Returns why clients should move to other nodes for good, although this one may still serve them.
    pub(crate) fn why_draining(&self) -> Option<&'static str> {
        self.0.lock().why_draining()
    }

    /// Runs all checks against `facts`, and logs those that start or stop failing.
    pub(crate) fn update(&self, facts: &Facts) {
        let now = Instant::now();
        let mut outcomes = self.0.lock();
        outcomes.updated_at = now;
        if !matches!(facts, Facts::Running { node: None, .. }) {
            outcomes.responded_at = now;
            outcomes.is_departing =
                matches!(facts, Facts::Running { node: Some(node), .. } if node.is_departing);
        }

        for damped in &mut outcomes.checks {
            if damped.update(verdict(damped.check, facts), now) {
                log_change(damped.check, &damped.shown);
            }
        }
    }

    pub fn report(&self) -> HealthReport {
        let outcomes = self.0.lock();
        let age = outcomes.updated_at.elapsed();

        let mut checks = Vec::new();
        for DampedOutcome { check, shown, .. } in &outcomes.checks {
            let mut outcome = at_age(*check, shown, age);
            if *check == Check::NotServing
                && !outcome.is_failed()
                && let Some(why) = outcomes.why_draining()
            {
                outcome = Outcome::Failed(why.to_owned());
            }

            let (state, message) = match outcome {
                Outcome::Passed => (CheckState::Passed, None),
                Outcome::Failed(why) => (CheckState::Failed, Some(why)),
                Outcome::Unknown(why) => (CheckState::Unknown, Some(why.to_owned())),
            };
            checks.push(CheckReport {
                name: check.name().to_owned(),
                state,
                message,
            });
        }
        HealthReport { checks }
    }
}

/// Returns what an outcome still says after `age`. A node that has stopped checking itself is not healthy.
fn at_age(check: Check, outcome: &Outcome, age: Duration) -> Outcome {
    if age <= AGE_MAX || outcome.is_failed() {
        outcome.clone()
    } else if check == Check::NotServing {
        Outcome::Failed(format!("its health checks have not run for {} s", age.as_secs()))
    } else {
        Outcome::Unknown("the last result is too old")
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

#[cfg(test)]
mod tests {
    use super::verdict::{DiskFacts, NodeFacts};
    use super::*;

    fn running(node: Option<NodeFacts>) -> Facts {
        Facts::Running {
            node,
            disk: DiskFacts::default(),
            files: Box::default(),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_silence_of_the_server_task_or_the_monitor_is_a_hang() {
        let health = Health::default();
        for (facts, is_hung) in [
            (Facts::Starting("opening its store"), false),
            (running(Some(NodeFacts::default())), false),
            (running(None), true),
            (Facts::Degraded("the disk is full".into()), false),
        ] {
            tokio::time::advance(2 * AGE_MAX).await;
            assert!(health.is_hung());
            health.update(&facts);
            assert_eq!(health.is_hung(), is_hung, "{facts:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_verdict_that_has_grown_old_fails() {
        let health = Health::default();
        let facts = running(Some(NodeFacts::default()));
        health.update(&facts);
        tokio::time::advance(AGE_MAX).await;
        assert!(health.report().takes_traffic());

        tokio::time::advance(Duration::from_secs(1)).await;
        let report = health.report();
        let failed: Vec<_> = report.failed().map(|check| check.describe("n1")).collect();
        assert_eq!(
            failed,
            ["not_serving on n1: its health checks have not run for 11 s"]
        );
        assert!(
            report
                .checks
                .iter()
                .all(|check| check.state != CheckState::Passed)
        );

        health.update(&facts);
        assert!(health.report().takes_traffic());
    }
}
