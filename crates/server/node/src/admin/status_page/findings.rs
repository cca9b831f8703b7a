//! What the status page tells an operator, derived from the members' summaries.

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use bytesize::ByteSize;
use cartwheel_riak::ErrorCode;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::advice::Advice;
use super::supervisor::Supervisor;
use crate::admin::cluster::{ClusterReport, MemberReport, MemberState, RingPhase};
use crate::admin::report::Report;
use crate::admin::waits::{self, Wait};
use crate::admin::{backups, notes};
use crate::health::{Check, HealthReport};
use crate::telemetry::recent_refusals::{RefusalCounts, TLS};
use cartwheel_tls::{CERTIFICATE_WARNING_DAYS, days_until};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
enum Level {
    Problem,
    Warning,
    /// Part of normal operation.
    Note,
}

#[derive(Debug, Serialize)]
pub(super) struct Finding {
    level: Level,
    lines: Vec<String>,
    advice: Option<Advice>,
    /// The health check that has failed, if any.
    check: Option<String>,
    /// The nodes whose own pages are worth opening.
    members: Vec<String>,
}

impl Finding {
    fn new(level: Level, line: String) -> Self {
        Self {
            level,
            lines: vec![line],
            advice: None,
            check: None,
            members: Vec::new(),
        }
    }

    fn with(self, advice: Advice) -> Self {
        Self {
            advice: Some(advice),
            ..self
        }
    }

    fn about(mut self, member: &str) -> Self {
        self.members.push(member.to_owned());
        self
    }
}

#[derive(Deserialize)]
struct Summary {
    status: Report,
    /// `None` from a release that does not count them.
    refused: Option<RefusalCounts>,
    last_refused_at_tls: Option<String>,
}

pub(super) struct Observations<'a> {
    cluster: &'a ClusterReport,
    nodes: &'a BTreeMap<String, Value>,
    /// The entries of `nodes` that this release can read.
    summaries: BTreeMap<&'a str, Summary>,
    supervisor: Supervisor,
}

impl<'a> Observations<'a> {
    pub fn new(
        cluster: &'a ClusterReport,
        nodes: &'a BTreeMap<String, Value>,
        supervisor: Supervisor,
    ) -> Self {
        let summaries = nodes
            .iter()
            .filter_map(|(name, summary)| Some((name.as_str(), Summary::deserialize(summary).ok()?)));
        Self {
            cluster,
            nodes,
            summaries: summaries.collect(),
            supervisor,
        }
    }

    pub fn findings(&self) -> Vec<Finding> {
        let mut findings = Vec::from_iter(self.partitions_without_home());
        findings.extend(self.failed_checks());
        findings.extend(self.ring_change());
        findings.extend(self.active().filter_map(|member| self.silence(member)));
        findings.extend(self.refusals());
        findings.extend(self.failed_handshakes());
        findings.extend(self.expiring_logins());
        for (name, summary) in &self.summaries {
            findings.extend(self.of_member(name, summary));
        }
        findings.extend(self.upkeep());

        findings.sort_by_key(|finding| finding.level);
        findings
    }

    pub fn waits(&self) -> impl Iterator<Item = Wait> {
        let waits = self
            .active()
            .filter_map(|member| waits::at_member(self.cluster, member, self.report(&member.name)));
        // A dead member holds up nothing while no change is in progress.
        waits.filter(|wait| !wait.is_stuck || self.is_changing())
    }

    fn active(&self) -> impl Iterator<Item = &MemberReport> {
        self.cluster
            .members
            .iter()
            .filter(|member| member.status.is_active())
    }

    fn report(&self, name: &str) -> Option<&Report> {
        Some(&self.summaries.get(name)?.status)
    }

    fn reports(&self) -> impl Iterator<Item = &Report> {
        self.summaries.values().map(|summary| &summary.status)
    }

    fn error(&self, name: &str) -> Option<&str> {
        self.nodes.get(name)?["error"].as_str()
    }

    fn is_changing(&self) -> bool {
        self.cluster.ring.phase != RingPhase::Settled
            || self.active().any(|member| member.status == MemberState::Leaving)
    }

    fn partitions_without_home(&self) -> Option<Finding> {
        let partitions = &self.cluster.ring.homes;
        let is_silent = |homes: &&Vec<String>| homes.iter().all(|home| self.error(home).is_some());
        let silent = partitions.iter().filter(is_silent).count();
        let line = format!("no home answers for {silent} of {} partitions", partitions.len());
        (silent > 0).then(|| Finding::new(Level::Problem, line))
    }

    /// Returns a finding if the health of `member` has not been seen.
    fn silence(&self, member: &MemberReport) -> Option<Finding> {
        let name = &member.name;
        if self.report(name).is_some() {
            return None;
        }
        let Some(error) = self.error(name) else {
            return Some(Finding::new(Level::Warning, format!("health of {name} is unknown")).about(name));
        };

        let address = member.peer.as_deref().unwrap_or("an unknown address");
        let mut line = format!("{name} does not answer at {address}: {error}");
        let hints = self.reports().flat_map(|report| &report.hints);
        let hinted: u64 = hints
            .filter(|hint| hint.home == *name)
            .map(|hint| hint.keys)
            .sum();
        if hinted > 0 {
            line = format!("{line}; hints waiting for it: {hinted}");
        }

        let step = format!(
            "{} With `cartwheel cluster`: {}.",
            self.supervisor.how_to_start(name),
            waits::remedy_for_dead(self.cluster, name)
        );
        let advice = Advice::incident(step, "CartwheelMemberDown");
        Some(Finding::new(Level::Problem, line).with(advice).about(name))
    }

    /// Returns one finding for each check, however many members fail it.
    fn failed_checks(&self) -> Vec<Finding> {
        let mut findings: BTreeMap<_, Finding> = BTreeMap::new();
        for (name, Summary { status, .. }) in &self.summaries {
            for failed in status.health.iter().flat_map(HealthReport::failed) {
                let check = Check::named(&failed.name);
                let is_routine = check.is_some_and(|check| self.is_routine(check, status));
                let level = if is_routine { Level::Note } else { Level::Problem };

                let finding = findings.entry((level, &failed.name)).or_insert_with(|| Finding {
                    level,
                    lines: Vec::new(),
                    advice: check
                        .filter(|_| !is_routine)
                        .map(|check| Advice::for_check(check, self.supervisor)),
                    check: Some(failed.name.clone()),
                    members: Vec::new(),
                });
                finding.lines.push(failed.describe(name));
                finding.members.push((*name).to_owned());
            }
        }
        findings.into_values().collect()
    }

    /// Returns whether a join or a leave that goes well explains why a node fails `check`.
    fn is_routine(&self, check: Check, report: &Report) -> bool {
        let name = &report.about.node;
        let is_new_home = self
            .active()
            .any(|member| member.name == *name && member.transfers.all > 0);
        match (check, &report.member) {
            (Check::CatchingUp, _) => report.recovering == 0,
            (Check::NotServing, MemberState::Joining) => true,
            (Check::NotServing, MemberState::Leaving) => report.serves,
            // A node that has left no longer follows the cluster, so its own page cannot vouch for it.
            (Check::NotServing, MemberState::Left) => *name != self.cluster.node,
            // The check lags behind a node that has just become a member.
            (Check::NotServing, _) => is_new_home && report.serves && report.draining.is_none(),
            _ => false,
        }
    }

    fn ring_change(&self) -> Option<Finding> {
        if !self.is_changing() {
            return None;
        }

        let mut obstacles: Vec<String> = self
            .waits()
            .filter(|wait| wait.is_stuck)
            .map(|wait| wait.text)
            .collect();
        let fetching = self
            .active()
            .filter(|member| member.transfers.done < member.transfers.all);
        let full: Vec<String> = fetching
            .filter_map(|member| waits::full_disk(self.report(&member.name)?))
            .collect();
        if !full.is_empty() {
            obstacles.push(format!("{}; {}", full.join("; "), waits::MORE_SPACE));
        }
        if obstacles.is_empty() {
            let line = "the ring is changing; `cartwheel cluster transfers --watch` follows the progress";
            return Some(Finding::new(Level::Note, line.to_owned()));
        }

        let line = format!("the ring change is stuck: {}", obstacles.join(". "));
        let step = "These are commands of `cartwheel cluster`. The change then continues by itself.";
        Some(Finding::new(Level::Problem, line).with(Advice::new(step, "cluster.md#a-stuck-change")))
    }

    /// Returns one finding for each error code.
    fn refusals(&self) -> Vec<Finding> {
        let mut by_code: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for (name, summary) in &self.summaries {
            for (code, count) in summary.refused.iter().flatten().filter(|(code, _)| *code != TLS) {
                by_code
                    .entry(code)
                    .or_default()
                    .push(format!("{count} on {name}"));
            }
        }

        let finding = |(name, counts): (&str, Vec<String>)| {
            let line = format!(
                "requests refused with `{name}` in the last minute: {}",
                counts.join(", ")
            );
            let code = name.parse().unwrap_or(ErrorCode::Failed);
            match Advice::for_failure(code, self.supervisor) {
                Some(_)
                    if matches!(code, ErrorCode::QuorumUnmet | ErrorCode::Uncovered)
                        && self.are_all_well() =>
                {
                    Finding::new(Level::Problem, line).with(Advice::after_recovery())
                }
                Some(advice) => Finding::new(Level::Problem, line).with(advice),
                None => Finding::new(Level::Warning, line).with(Advice::for_bad_request(code)),
            }
        };
        by_code.into_iter().map(finding).collect()
    }

    fn are_all_well(&self) -> bool {
        let is_well = |report: &Report| {
            report.suspected.is_empty()
                && report
                    .health
                    .iter()
                    .flat_map(HealthReport::failed)
                    .next()
                    .is_none()
        };
        self.active()
            .all(|member| self.report(&member.name).is_some_and(is_well))
    }

    fn failed_handshakes(&self) -> Option<Finding> {
        let describe = |(name, summary): (&&str, &Summary)| {
            let count = summary.refused.as_ref()?.get(TLS)?;
            let last = summary.last_refused_at_tls.as_ref()?;
            Some(format!(
                "TLS handshakes that failed on {name} in the last minute: {count}; the last was with {last}"
            ))
        };
        let mut lines = self.summaries.iter().filter_map(describe);
        let mut finding = Finding::new(Level::Warning, lines.next()?);
        finding.lines.extend(lines);
        Some(finding.with(Advice::for_handshakes()))
    }

    fn expiring_logins(&self) -> impl Iterator<Item = Finding> {
        // A renewed certificate may have reached only one node so far.
        let mut latest: BTreeMap<&String, i64> = BTreeMap::new();
        for (user, &expires) in self.reports().flat_map(|report| &report.user_certificates) {
            latest
                .entry(user)
                .and_modify(|known| *known = expires.max(*known))
                .or_insert(expires);
        }

        latest.into_iter().filter_map(|(user, expires)| {
            let tense = match days_until(expires) {
                ..0 => "has expired",
                0..CERTIFICATE_WARNING_DAYS => "expires",
                _ => return None,
            };
            let line = format!(
                "the certificate of the user {user} {tense} at {}",
                date(expires.max(0).unsigned_abs())
            );
            let advice = Advice::new("Give the user a new one.", "security.md#renew-certificates");
            Some(Finding::new(Level::Warning, line).with(advice))
        })
    }

    fn of_member(&self, name: &str, Summary { status, refused, .. }: &Summary) -> Vec<Finding> {
        let mut findings = Vec::new();
        let mut add = |level, line, advice| findings.push(Finding::new(level, line).with(advice).about(name));

        let suspected = status.suspected.iter().map(String::as_str);
        let suspected: Vec<&str> = suspected.filter(|peer| self.report(peer).is_some()).collect();
        if !suspected.is_empty() {
            let line = format!("{name} suspects {}", suspected.join(", "));
            add(
                Level::Warning,
                line,
                Advice::for_check(Check::LinkBroken, self.supervisor),
            );
        }
        if let Some(disk) = status.disk.filter(|disk| disk.damaged_files > 0) {
            let line = format!("{name} has found damaged files: {}", disk.damaged_files);
            let step = "It repairs them by itself. If this happens again, replace its disk.";
            add(
                Level::Problem,
                line,
                Advice::incident(step, "CartwheelFilesDamaged"),
            );
        }
        if let Some(memory) = status
            .memory
            .as_ref()
            .filter(|memory| memory.bytes > memory.limit_bytes / 10 * 9)
        {
            let [used, limit] = [memory.bytes, memory.limit_bytes].map(ByteSize);
            let line = format!("{name} uses {used} of {limit} of memory");
            let step = "Give it more memory, or lower its limits.";
            add(
                Level::Problem,
                line,
                Advice::incident(step, "CartwheelMemoryFills"),
            );
        }
        if let Some(line) = notes::needed_restart(name, &status.needs_restart) {
            let step = format!("Restart it once `cartwheel cluster ok-to-stop {name}` agrees.");
            add(
                Level::Warning,
                line,
                Advice::new(step, "configuration.md#change-a-setting"),
            );
        }
        if refused.is_none() {
            let line = format!("{name} runs a release that does not report refused requests");
            add(
                Level::Warning,
                line,
                Advice::new("Finish the upgrade.", "upgrades.md"),
            );
        }

        for path in &status.quarantined {
            findings.push(Finding::new(Level::Warning, notes::quarantined(name, path)));
        }
        findings
    }

    fn upkeep(&self) -> impl Iterator<Item = Finding> {
        let command = |words: &[&str]| format!("`cartwheel cluster {}`", words.join(" "));
        let mut lines = notes::waiting_to_join(self.cluster, command);
        if !self.cluster.staged.is_empty() {
            lines.push(
                "changes are staged: review them with `cartwheel cluster plan`, then `commit`".to_owned(),
            );
        }

        let releases = self
            .reports()
            .map(|report| (report.about.node.as_str(), report.version.as_str()));
        lines.extend(notes::mixed_releases(releases));
        lines.extend(notes::last_backup(&backups::last_of_summaries(self.nodes), date));
        lines.into_iter().map(|line| Finding::new(Level::Note, line))
    }
}

fn date(unix_seconds: u64) -> String {
    /// The end of the year 9999, after which formatting panics.
    const SECONDS_MAX: u64 = 253_402_300_799;
    let time = UNIX_EPOCH + Duration::from_secs(unix_seconds.min(SECONDS_MAX));
    humantime::format_rfc3339_seconds(time).to_string()
}
