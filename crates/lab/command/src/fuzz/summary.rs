//! The human-readable summary of a campaign: the result, then each group of failures, then the totals.

use cartwheel_cli::output::print_line;
use cartwheel_sim::fuzz::Campaign;
use cartwheel_sim::report::{CheckResult, Checker, FeaturePairs, Guarantee, ReachedStates, percent};
use cartwheel_sim::scenario::Counter;
use cartwheel_sim::text::{self, row};
use cartwheel_sim::words::{milliseconds, plural};
use cartwheel_sim::{BUILD, Report};

use super::Args;
use super::findings::{Findings, StopReason};
use crate::rows::{print_cause, print_command, print_row, print_rows};
use crate::watch;

/// How many missed faults are listed without `--details`.
const MISSED_MAX: usize = 2;

fn headline(findings: &Findings<'_>) -> String {
    if let Some(reason) = findings.nothing_checked() {
        return reason;
    }

    let name = &findings.subject;
    let seeds = plural(findings.campaign.seeds, "seed", "seeds");
    match &findings.failures[..] {
        [] => format!("no failure in {seeds} of {name}"),
        [failure] => {
            format!(
                "seed {} of {name} fails ({})",
                failure.report.seed,
                findings.groups[0].kind.check()
            )
        }
        failures => {
            let groups = plural(findings.groups.len() as u64, "group", "groups");
            format!("{} of {seeds} of {name} fail, in {groups}", failures.len())
        }
    }
}

pub fn print_result(args: &Args, findings: &Findings<'_>) {
    print_row("result", headline(findings));
    for (label, text) in findings.limits() {
        print_row(label, text);
    }

    if let Some(first) = findings.failures.first()
        && first.report.measurements.settle_needed_us.is_some()
    {
        print_rows(text::verdict(first.report));
    }
    if args.budget.is_some() && findings.stopped_by.is_none() && findings.failures.is_empty() {
        print_row(
            "budget",
            "the seeds ran out before --budget did; --seeds fresh uses all of it",
        );
    }

    // The failure itself matters more than the fact that it stopped the campaign, so that note comes later.
    if findings.stopped_by != Some(StopReason::Failure) {
        print_stop_reason(findings);
    }
    print_rows(findings.unfinished.iter().map(|run| row("unfinished", run)));
}

pub fn print_group(findings: &Findings<'_>, index: usize) {
    let group = &findings.groups[index];
    let failure = findings.first_of(group);
    let has_heading = findings.failures.len() > 1;
    if has_heading {
        print_line(&"");
        print_row(&format!("group {}", index + 1), findings.describe(group));
    }

    if let Some(shrunk) = &failure.shrunk {
        print_row("shrunk", &shrunk.summary);
    }
    match &failure.why {
        Some(cause) => print_cause(cause),
        None => print_row("cause", format!("{}.", failure.cause)),
    }
    match &failure.shrunk {
        Some(shrunk) => {
            shrunk.print_commands();
            print_command("original run", &failure.replay);
        }
        None => print_command("replay", &failure.replay),
    }

    if let Some(recurrence) = group.recurrence {
        print_row("recurs", recurrence);
    }
    if let Some(retest) = &group.retest {
        print_command("test a fix", &retest.command);
    }
    if !group.is_examined {
        let reason = if watch::signal().is_some() {
            "the campaign was stopped"
        } else {
            "--shrink and --triage left no time"
        };
        print_row("not examined", reason);
    }
    if has_heading && index + 1 == findings.groups.len() {
        print_line(&"");
    }
}

pub fn print_totals(args: &Args, findings: &Findings<'_>) {
    let campaign = findings.campaign;
    if findings.stopped_by == Some(StopReason::Failure) {
        print_stop_reason(findings);
    }

    let faults = text::whole_faults(campaign.happened.clone(), &campaign.parts_of_faults);
    if args.details {
        print_rows([text::injected(&faults)]);
        print_rows(missed_faults(campaign, 1));
        print_rows(service(campaign));
        print_rows(all_checks(campaign));
        print_rows(expected_red(campaign));
        print_rows(coverage(campaign));
        print_row("speed", speed(findings));
    } else if campaign.seeds > 0 {
        print_rows([text::injected_briefly(&faults)]);
        let mut missed = missed_faults(campaign, campaign.seeds);
        if missed.len() > MISSED_MAX {
            let more = row("", format!("... and {} more", missed.len() - MISSED_MAX));
            missed.splice(MISSED_MAX.., [more]);
        }
        print_rows(missed);
        print_rows(service(campaign));
        if findings.failures.is_empty() {
            print_rows(checks(campaign));
        }
    }

    print_row("ran", size(findings));
    print_row("build", format!("cartwheel {BUILD}"));
}

fn print_stop_reason(findings: &Findings<'_>) {
    if let Some(reason) = findings.stop_reason() {
        print_row("stopped", reason);
    }
}

/// Returns a row for each fault that was missed in at least `seeds_min` seeds.
fn missed_faults(campaign: &Campaign, seeds_min: u64) -> Vec<String> {
    let all = plural(campaign.seeds, "seed", "seeds");
    let missed = campaign
        .missed_fault_rows
        .iter()
        .filter(|(_, seeds)| **seeds >= seeds_min);
    missed
        .map(|(sentence, seeds)| row("missed", format!("in {seeds} of {all}, {sentence}")))
        .collect()
}

fn service(campaign: &Campaign) -> Vec<String> {
    let mut availability = percent(campaign.requests_succeeded as f64 / campaign.requests as f64);
    if campaign.requests > 0 {
        availability += &format!(" of {}", plural(campaign.requests, "request", "requests"));
    }
    let [gets, puts] = campaign
        .p99_us_max
        .map(|max_us| max_us.map_or("unknown".into(), milliseconds));
    if let Some((seed, failures)) = campaign.final_failures.first_key_value() {
        let all = plural(campaign.seeds, "seed", "seeds");
        let count = campaign.final_failures.len();
        availability +=
            &format!("; {count} of {all} ended with failing requests: in seed {seed}, {failures}");
    }
    vec![
        row("availability", availability),
        row(
            "latency",
            format!("highest p99 of a seed: get {gets}, put {puts}"),
        ),
    ]
}

/// Returns a few rows that summarize the checks of a campaign without failures.
fn checks(campaign: &Campaign) -> Vec<String> {
    let judgement = &campaign.judgement;
    let name = |judge| match judge {
        Checker::Guarantee(Guarantee::Kept) if campaign.lost_writes > 0 => {
            "Kept (apart from the allowed cases)".into()
        }
        _ => judge.to_string(),
    };
    let mut cases = Vec::from_iter(
        judgement
            .results()
            .map(|(judge, result)| (name(judge), result.cases())),
    );
    if let Some(result) = linearizability(campaign) {
        let remark = if result.violations() > 0 {
            " (apart from the expected violations)"
        } else {
            ""
        };
        cases.push((format!("{}{remark}", Report::LINEARIZABLE), result.cases()));
    }

    let mut rows = Vec::new();
    let (held, unchecked): (Vec<_>, Vec<_>) = cases.into_iter().partition(|(_, cases)| *cases > 0);
    for (label, checks, why) in [
        ("held", held, ""),
        ("not checked", unchecked, ": no run had a case for that"),
    ] {
        if !checks.is_empty() {
            let names = Vec::from_iter(checks.into_iter().map(|(name, _)| name));
            rows.push(row(label, names.join(", ") + why));
        }
    }
    rows.extend(allowed(campaign));
    rows
}

/// Returns rows for the violations that were excused or expected.
fn allowed(campaign: &Campaign) -> Vec<String> {
    const EXCUSES_MAX: usize = 3;

    let mut rows = cartwheel_sim::text::exemptions(&campaign.judgement);
    if rows.len() > EXCUSES_MAX {
        let text = format!(
            "cases that fall under {} documented limits; --details lists them",
            rows.len()
        );
        rows = vec![row("excused", text)];
    }
    if campaign.expected_red > 0 {
        let seeds = plural(campaign.expected_red, "seed is", "seeds are");
        rows.push(row(
            "expected",
            format!("{seeds} red on purpose, as with last-write-wins; see --details"),
        ));
    }
    rows
}

fn expected_red(campaign: &Campaign) -> Option<String> {
    if campaign.expected_red == 0 {
        return None;
    }

    let seeds = plural(
        campaign.expected_red,
        "seed is red as its",
        "seeds are red as their",
    );
    let losses = match campaign.expected_losses {
        0 => String::new(),
        count => format!(", with {}", plural(count, "lost write", "lost writes")),
    };
    Some(row("expected", format!("{seeds} scenario allows{losses}")))
}

fn all_checks(campaign: &Campaign) -> Vec<String> {
    let mut rows = text::judges(&campaign.judgement, campaign.lost_writes);
    if let Some(verdict) = linearizability(campaign) {
        let text = format!("The responses for each key fit one order: {verdict}");
        rows.push(row(Report::LINEARIZABLE, text));
    }
    rows
}

fn linearizability(campaign: &Campaign) -> Option<CheckResult> {
    match campaign.linearizable {
        (0, _) => None,
        (cases, 0) => Some(CheckResult::Held { cases }),
        (cases, violations) => Some(CheckResult::Broken {
            cases,
            violations,
            examples: Vec::new(),
        }),
    }
}

/// Returns rows about the counters, protocol states and pairs of features that no run reached.
fn coverage(campaign: &Campaign) -> Vec<String> {
    let mut rows = Vec::new();
    let unreached = Vec::from_iter(campaign.never_happened().map(Counter::name));
    if !unreached.is_empty() {
        rows.push(row("never", unreached.join(", ")));
    }

    let unreached = campaign.states.missing();
    let all = ReachedStates::default().missing().len();
    let reached = all - unreached.len();
    rows.push(row(
        "states",
        format!("{reached} of {all} states of the protocol were reached"),
    ));
    if !unreached.is_empty() {
        rows.push(row("not reached", unreached.join(", ")));
    }

    let missing = campaign.pairs.missing();
    let allowed = FeaturePairs::default().missing().len();
    let covered = allowed - missing.len();
    rows.push(row(
        "pairs",
        format!("{covered} of {allowed} feature pairs were covered"),
    ));
    for pairs in missing.chunk_by(|[one, _], [other, _]| one == other) {
        let [feature, _] = pairs[0];
        let partners = Vec::from_iter(pairs.iter().map(|[_, partner]| *partner)).join(", ");
        rows.push(row("never met", format!("{feature} with {partners}")));
    }
    rows
}

fn size(findings: &Findings<'_>) -> String {
    let campaign = findings.campaign;
    let simulated = match campaign.simulated_hours() {
        hours @ 1.0.. => format!("{hours:.2} simulated hours"),
        hours => format!("{:.1} simulated seconds", hours * 3_600.0),
    };
    let writes = plural(campaign.acked_writes, "acknowledged write", "acknowledged writes");
    let events = plural(campaign.events, "event", "events");
    format!(
        "{simulated} in {:.1} s, {events}, {writes}",
        findings.took.as_secs_f64()
    )
}

fn speed(findings: &Findings<'_>) -> String {
    let wall = findings.took.as_secs_f64().max(1e-9);
    let hours = findings.campaign.simulated_hours() / wall;
    let events = findings.campaign.events as f64 / wall;
    let seeds = findings.campaign.seeds as f64 / wall;
    format!("per second: {hours:.3} simulated hours, {events:.0} events, {seeds:.1} seeds")
}
