//! The final checks of a run, and the assembly of its report.

use cartwheel_check::Judgement;

use crate::report::DivergedKey;
use crate::report::experiment::figures_of;
use crate::report::{Measurements, Report};
use crate::run::Simulator;
use crate::scenario::KindSpec;
use crate::scenario::invariant::Invariant;
use crate::util::words::counted;

impl Simulator<'_> {
    /// Sends the observers their remaining output, and checks the run.
    pub fn finish(mut self, seed: u64) -> Report {
        self.audience.emit_last_part(&self.queue, self.end_ns());
        self.audience
            .emit_results(self.scenario, seed, &self.clients, &self.faults);

        let (gets, puts) = self.clients.requests();
        let (_, mut records) = self.records();
        records.check_disks();
        let diverged = records.diverged_keys();
        let unfinished = self.unfinished();
        let progress = match self.host {
            Some(_) => Judgement::default(),
            None => self.oracle.progress.judge(self.scenario, &gets, &puts),
        };
        let judgement = self.final_judgement(&diverged, &progress);

        let findings = &self.oracle.findings;
        let totals = &self.oracle.totals;
        let counts = self.meter.take_counts();
        let mut report = Report {
            judgement,
            build: crate::BUILD.into(),
            missed_faults: self.faults.log.missed_faults(),
            oracles: Invariant::ALL
                .iter()
                .map(|invariant| (invariant.to_string(), findings.result(*invariant)))
                .collect(),
            scenario: self.scenario.name.clone(),
            seed,
            flaw: self.scenario.flaw.map(|flaw| flaw.to_string()),
            simulated_ns: self.queue.now(),
            events: self.queue.events(),
            messages_sent: self.network.sent,
            gets,
            puts,
            hints_left: self.nodes.hints_left(),
            unfinished,
            has_data_types: matches!(self.scenario.workload.kind, KindSpec::DataTypes { .. })
                || self.scenario.workload.ledger_writers > Some(0)
                || self.oracle.evidence.is_of_application,
            has_one_value_bucket: !findings.one_value.is_empty(),
            measurements: Measurements {
                unused_fault_kinds: self.faults.log.unused_kinds(),
                faults: self.faults.log.periods(self.scenario),
                experiment: figures_of(&self.experiment),
                unread_settings: self.experiment.unread_settings(),
                first_loss_us: self.oracle.evidence.destroyed.first_loss_ns.map(|ns| ns / 1_000),
                oracles_off: self.scenario.oracles_off().to_vec(),
                is_idle: self.host.is_none()
                    && self
                        .oracle
                        .progress
                        .is_idle(self.scenario, gets.attempted + puts.attempted),
                lack_of_progress: progress
                    .violations
                    .first()
                    .map(|violation| violation.sentence.clone()),
                ..self
                    .meter
                    .measurements(self.scenario, &self.nodes, &self.network, &self.clients)
            },
            acked_writes: totals.acked,
            lost_writes: totals.lost,
            lost: totals
                .first_lost
                .iter()
                .map(|lost| lost.sentence.clone())
                .collect(),
            ..self.meter.into_report(self.queue.now())
        };
        report.counters = counts;
        report.add_linearizability(self.scenario, &self.clients);

        let mut report = report.judge(diverged, self.scenario, self.clients.keys().len() as u64);
        // Data type updates are added only now, so that they do not count as cases of `NoLostAck`.
        report.acked_writes += report.measurements.acked_changes;
        report
    }

    /// Runs the checkers, and adds the verdicts of the checkpoints and the oracles' violations.
    fn final_judgement(&mut self, diverged: &[DivergedKey], progress: &Judgement) -> Judgement {
        let listings =
            self.calls
                .listings
                .final_listings(self.scenario, &self.clients, &self.rest.final_reads);
        let earlier = self.checkpoints.take_judgement(&self.rest.final_reads);

        let checks_service = self.host.is_none();
        let (_, mut records) = self.records();
        let mut judgement = records.judge_guarantees(listings);
        let violations = records.violations(diverged);
        if checks_service {
            let log = std::mem::take(&mut records.oracle.evidence.excuses.service.log);
            judgement.add(&records.judge_service(&log));
        }
        judgement.add(progress);
        judgement.add(&self.standstill.judgement);
        judgement.add(&earlier);
        judgement.violations.extend(violations);

        let findings = &self.oracle.findings;
        for (exemption, uses) in &findings.exemptions {
            judgement.exempt(*exemption, *uses);
        }
        for (reason, cases) in &findings.skipped {
            judgement.skip(*reason, *cases);
        }
        judgement
    }

    fn unfinished(&self) -> Vec<String> {
        let mut work = Vec::new();
        if !self.rest.is_over {
            work.extend(self.pending_work().map(|work| work.description));
        }
        if work.is_empty() && !self.rest.is_over && self.homes_agree() {
            work.push("no check found the cluster idle, with all its listings done".into());
        }

        let ring = self.nodes.latest_ring();
        for key in self.ledger.keys() {
            if self.scenario.cluster.anti_entropy && !self.nodes.homes_agree_on(&ring, key) {
                work.push(format!("the homes of {key} differ"));
            }
        }

        let unread = self.rest.final_reads.missing();
        if unread > 0 {
            let keys = counted(unread, "key");
            work.push(format!("{keys} cannot be read"));
        }
        work.extend(self.clients.file_error().map(str::to_owned));
        work
    }
}
