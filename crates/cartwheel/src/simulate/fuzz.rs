//! `cartwheel fuzz` runs many seeds, to find one that breaks a promise.

mod findings;
mod junit;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use cartwheel_sim::internal::corpus::Corpus;
use cartwheel_sim::internal::fuzz::{Campaign, FailurePolicy, Shard, fuzz, fuzz_with_corpus};
use cartwheel_sim::internal::{Counter, Scenario};
use cartwheel_sim::report::{FeaturePairs, Ruling};
use cartwheel_sim::scenario::PlantedBug;
use cartwheel_sim::{BUILD, Report};

use self::findings::{Failure, Findings, StopReason};
use super::arguments::{SwarmArgs, flaws, refuse_leader, seeds, shard, threads};
use super::shrink::shrink_within;
use super::watch::{OrderedLines, Watch};
use super::why::WhyArgs;
use super::{rerun, scenario, shrink, watch, why};
use crate::common::build::warn_if_slow;
use crate::common::files;
use crate::common::output::{CommandResult, print_line, print_progress, progress_bar, shell_path};

#[derive(clap::Args)]
#[command(
    after_help = "Exit status: 0 if all seeds are as expected, 1 if a seed fails or nothing was checked, 2 on bad input. On SIGINT or \
                  SIGTERM, the command writes what it has found, and then ends by that signal."
)]
pub struct Args {
    /// Run this scenario (a file, or a built-in name) with each seed. By default, each seed determines its own cluster, network, workload
    /// and faults (the general swarm).
    #[arg(long, conflicts_with = "swarm")]
    scenario: Option<PathBuf>,
    #[command(flatten)]
    swarm: SwarmArgs,
    /// The seeds, as FROM..TO (without TO), or as a number of seeds from 0 on.
    #[arg(long, default_value = "0..100", value_parser = seeds)]
    seeds: Range<u64>,
    /// Run only every Nth seed, starting with the Ith, so that N machines can share the work.
    #[arg(long, value_name = "I/N", value_parser = shard)]
    shard: Option<Shard>,
    /// Start no further seed after this time, such as 10m.
    #[arg(long, value_parser = humantime::parse_duration)]
    budget: Option<Duration>,
    /// The number of threads. By default, all cores are used. The number does not affect the findings.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    threads: Option<u16>,
    /// Continue after a seed has failed, and report all seeds that fail.
    #[arg(long)]
    keep_going: bool,
    /// Plant a bug in every node, to check that the simulator finds it. Real systems of this family had these bugs.
    #[arg(long, value_parser = flaws())]
    flaw: Option<PlantedBug>,
    /// Learn from earlier runs: save each run that reached something new as a scenario file in this directory, and mutate the faults of
    /// saved runs for half of the seeds. The run of a seed then depends on the runs before it.
    #[arg(long, value_name = "DIR", conflicts_with = "swarm")]
    corpus: Option<PathBuf>,
    /// The directory for failures. The first seed that fails is shrunk to a small scenario file there.
    #[arg(long, default_value = "fuzz-failures")]
    failures: PathBuf,
    /// The maximum time for shrinking; 0s turns it off.
    #[arg(long, default_value = "1m", value_parser = humantime::parse_duration)]
    shrink: Duration,
    #[command(flatten)]
    why: WhyArgs,
    /// Write a JUnit report with a test case for each seed that fails, and one for the whole campaign.
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
    /// Print annotations of failures for GitHub's log. This is the default if GITHUB_ACTIONS is set. With --json or --digests, they go to
    /// standard error.
    #[arg(long)]
    github: bool,
    /// Print only a line `SEED DIGEST` for each seed, in the order of the seeds. The sum of each exemption goes to standard error.
    #[arg(long, conflicts_with = "json")]
    digests: bool,
    /// Also name the counters that stayed at 0 in all runs, and the pairs of features that never met on one key or at one moment.
    #[arg(long)]
    details: bool,
    /// Print the findings as JSON.
    #[arg(long)]
    json: bool,
}

/// The mutants that have failed, by their seeds.
type Mutants = BTreeMap<u64, Scenario>;

pub fn run(args: &Args) -> CommandResult {
    let scenario = args.scenario.as_deref().map(scenario::load).transpose()?;
    for (option, is_given) in [("--flaw", args.flaw.is_some()), ("--corpus", args.corpus.is_some())] {
        scenario.iter().filter(|_| is_given).try_for_each(|scenario| refuse_leader(scenario, option))?;
    }
    args.scenario.iter().try_for_each(|path| files::protect_scenario(path, &args.junit))?;
    // The file is checked now, so that a wrong path is not reported only after hours of work.
    args.junit.as_deref().map_or(Ok(()), files::prepare)?;
    let mut corpus = args.corpus.as_deref().map(Corpus::load).transpose()?;
    for mistake in corpus.iter().flat_map(Corpus::skipped) {
        print_progress(&format!("skipped       a damaged file of the corpus: {mistake}"));
    }
    watch::catch_signals()?;
    warn_if_slow();
    let (began, watch) = (Instant::now(), Watch::default());
    let (campaign, totals) = search(args, scenario.as_ref(), corpus.as_mut(), &watch);
    let mut findings = collect_findings(args, &campaign, totals, began.elapsed());
    findings.unfinished = watch.unfinished();
    if !args.prints_data() {
        print_summary(args, &findings);
    } else if findings.stopped_by == Some(StopReason::Signal) {
        findings.stop_note().iter().for_each(print_progress);
    }
    let written = write_files(args, scenario.as_ref(), corpus.as_ref(), &campaign.mutants, &mut findings);
    if args.json {
        print_line(&findings.to_json());
    } else if args.digests {
        for (exemption, uses) in &campaign.judgement.exemptions {
            print_progress(&format!("exemption     {uses} {}", exemption.name()));
        }
    }
    if args.github || std::env::var_os("GITHUB_ACTIONS").is_some() {
        // GitHub reads both streams. Programs that read the results read only standard output.
        let print: fn(&String) = if args.prints_data() { print_progress } else { print_line };
        findings.github_annotations().iter().for_each(print);
    }
    written?;
    if let Some(reason) = findings.nothing_checked().filter(|_| args.prints_data()) {
        print_progress(&reason);
    }
    Ok(ExitCode::from(u8::from(!campaign.failures.is_empty() || campaign.has_checked_nothing())))
}

impl Args {
    fn prints_data(&self) -> bool {
        self.json || self.digests
    }
}

fn collect_findings<'a>(
    args: &Args,
    campaign: &'a Campaign,
    ProgressTotals { missed_faults, linearizable, pairs, .. }: ProgressTotals,
    took: Duration,
) -> Findings<'a> {
    let seeds_planned = args.shard.unwrap_or(Shard::WHOLE).count(&args.seeds);
    let failures = campaign.failures.iter().map(|report| Failure {
        report,
        cause: findings::cause(report),
        replay: replay_command(args, campaign.mutants.contains_key(&report.seed), report.seed),
        mutant: campaign.mutants.get(&report.seed).map(Scenario::to_file),
        shrunk: None,
        why: None,
    });
    let stopped_by = if campaign.seeds == seeds_planned {
        None
    } else if watch::signal().is_some() {
        Some(StopReason::Signal)
    } else if campaign.failures.is_empty() || args.keep_going {
        Some(StopReason::Budget)
    } else {
        Some(StopReason::Failure)
    };
    Findings {
        campaign,
        failures: failures.collect(),
        seeds_planned,
        stopped_by,
        unfinished: Vec::new(),
        missed_faults,
        linearizable,
        missing_pairs: pairs.missing(),
        took,
    }
}

/// The files include a small scenario for the first failure.
fn write_files(
    args: &Args,
    scenario: Option<&Scenario>,
    corpus: Option<&Corpus>,
    mutants: &Mutants,
    findings: &mut Findings<'_>,
) -> Result<(), String> {
    let write_junit =
        |findings: &Findings<'_>| args.junit.as_deref().map_or(Ok(()), |path| junit::write(path, findings));
    save_corpus(args, corpus)?;
    for report in &findings.campaign.failures {
        let Some(mutant) = mutants.get(&report.seed) else { continue };
        let path = mutant_path(args, report.seed);
        let text = mutant.to_file_of(report);
        files::write(&path, &text)?;
        if watch::signal().is_none() {
            rerun::check(&path, &text, mutant, report);
        }
    }
    // A CI system may kill this process while it shrinks. The report is therefore written before, and once more with the shrunk scenario. A
    // pipe gets only the final report.
    let will_explain = !findings.failures.is_empty() && watch::signal().is_none();
    if !will_explain || args.junit.as_deref().is_some_and(files::is_replaceable) {
        write_junit(findings)?;
    }
    if let Some(failure) = findings.failures.first_mut().filter(|_| will_explain) {
        shrink_and_explain(args, scenario, mutants, failure)?;
        write_junit(findings)?;
    }
    Ok(())
}

fn save_corpus(args: &Args, corpus: Option<&Corpus>) -> Result<(), String> {
    let (Some(corpus), Some(dir)) = (corpus, &args.corpus) else { return Ok(()) };
    let new = corpus.write_new(dir)?;
    let mut checks = corpus.check_new(dir);
    while watch::signal().is_none()
        && let Some((path, result)) = checks.next()
    {
        result.unwrap_or_else(|why| rerun::warn(&path, &why));
    }
    if !args.prints_data() {
        let (kept, covered, dir) = (corpus.kept().len(), corpus.covered(), dir.display());
        print_line(&format!(
            "corpus        {kept} runs in {dir}, {new} of them new; together, their counters reach {covered} powers of two"
        ));
    }
    Ok(())
}

/// The cause is that of the shrunk run, if there is one. A run that only misses an expected event has neither.
fn shrink_and_explain(
    args: &Args,
    scenario: Option<&Scenario>,
    mutants: &Mutants,
    failure: &mut Failure<'_>,
) -> Result<(), String> {
    let report = failure.report;
    let failing = match mutants.get(&report.seed) {
        Some(mutant) => mutant.clone(),
        None => scenario_of_seed(args, scenario, report.seed),
    };
    let small = (!args.shrink.is_zero()).then(|| shrink_within(&failing, report.seed, args.shrink)).flatten();
    if let Some(result) = &small {
        let path = args.failures.join(format!("{}.toml", files::name_of_run(&report.scenario, report.seed)));
        let file = failure.shrunk.insert(shrink::write(report.seed, result, &path)?);
        if !args.prints_data() {
            shrink::print_summary(result, file);
        }
    }
    failure.why = match small {
        Some(small) => args.why.explain(&small.scenario, &small.report),
        None => args.why.explain(&failing, report),
    };
    failure.why.iter().filter(|_| !args.prints_data()).for_each(|cause| print_line(&why::text(cause)));
    Ok(())
}

fn scenario_of_seed(args: &Args, scenario: Option<&Scenario>, seed: u64) -> Scenario {
    let swarm = || args.swarm.scenario(seed);
    scenario.cloned().unwrap_or_else(swarm).with_bug(args.flaw)
}

fn mutant_path(args: &Args, seed: u64) -> PathBuf {
    args.failures.join(format!("mutant-{seed}.toml"))
}

fn search(
    args: &Args,
    scenario: Option<&Scenario>,
    corpus: Option<&mut Corpus>,
    watch: &Watch,
) -> (Campaign, ProgressTotals) {
    let shard = args.shard.unwrap_or(Shard::WHOLE);
    let seeds = shard.seeds(args.seeds.clone());
    let template = "{bar:30} {pos}/{len} seeds, {per_sec}, {msg}, {eta} left";
    let bar = progress_bar(Some(shard.count(&args.seeds)), template);
    let on_failure = if args.keep_going { FailurePolicy::KeepGoing } else { FailurePolicy::Stop };
    let end = args.budget.and_then(|budget| Instant::now().checked_add(budget));
    let totals = Mutex::new(ProgressTotals::default());
    let threads = threads(args.threads);
    let new_scenario = |seed| scenario_of_seed(args, scenario, seed);
    let digests = Mutex::new(OrderedLines::new(seeds.clone()));
    let run = |scenario: &Scenario, seed| {
        let report = watch.run(&format!("seed {seed}"), scenario, seed)?;
        if !report.expectations_hold {
            // The file of a mutant is written only at the end.
            let replay = (*scenario == new_scenario(seed))
                .then(|| format!(" Replay: {}", replay_command(args, false, seed)));
            let line = format!(
                "found         seed {seed}: {}.{}",
                findings::cause(&report),
                replay.unwrap_or_default()
            );
            bar.suspend(|| print_progress(&line));
        }
        Some(report)
    };
    let after_each = |report: &Report| {
        if args.digests
            && let Ok(mut digests) = digests.lock()
        {
            bar.suspend(|| digests.add(report.seed, format!("{} {}", report.seed, report.trace_digest)));
        }
        if let Ok(mut totals) = totals.lock() {
            totals.add(report);
            // In the swarm, each seed has other faults.
            for sentence in
                report.missed_faults.iter().filter(|_| scenario.is_some() && args.corpus.is_none())
            {
                *totals.missed_faults.entry(sentence.clone()).or_default() += 1;
            }
            if let Some(ruling) = report.oracles.get(Report::LINEARIZABLE) {
                totals.linearizable.0 += ruling.cases();
                totals.linearizable.1 += ruling.violations();
            }
            bar.inc(1);
            bar.set_message(totals.to_text(bar.elapsed()));
        }
        end.is_none_or(|end| Instant::now() < end)
    };
    let campaign = watch.during(&bar, || match corpus {
        Some(corpus) => fuzz_with_corpus(seeds, threads, on_failure, corpus, new_scenario, run, after_each),
        None => fuzz(seeds, threads, on_failure, |seed| run(&new_scenario(seed), seed), after_each),
    });
    bar.finish_and_clear();
    digests.into_inner().into_iter().for_each(OrderedLines::finish);
    (campaign, totals.into_inner().unwrap_or_default())
}

#[derive(Default)]
struct ProgressTotals {
    simulated_ns: u128,
    failures: u64,
    counters: BTreeSet<Counter>,
    pairs: FeaturePairs,
    missed_faults: BTreeMap<String, u64>,
    linearizable: (u64, u64),
}

impl ProgressTotals {
    fn add(&mut self, report: &Report) {
        self.simulated_ns += u128::from(report.simulated_ns);
        self.failures += u64::from(!report.expectations_hold);
        self.pairs.add(&report.measurements.pairs);
        self.counters.extend(report.counts().into_keys());
    }

    fn to_text(&self, took: Duration) -> String {
        let hours = self.simulated_ns as f64 / 3.6e12 / took.as_secs_f64().max(1e-9);
        let (reached, all) = (self.counters.len(), Counter::ALL.len());
        format!("{hours:.2} simulated h/s, {reached}/{all} counters above 0, {} failed", self.failures)
    }
}

fn print_summary(args: &Args, findings: &Findings<'_>) {
    let name = match &args.scenario {
        Some(path) => path.display().to_string(),
        None => args.swarm.name_and_command().0.into(),
    };
    let campaign = findings.campaign;
    for Failure { report, cause, replay, .. } in &findings.failures {
        print_line(&format!("seed {} fails: {}", report.seed, findings::unmet_expectations(report)));
        print_line(&format!("  {cause}."));
        print_line(&format!("  replay: {replay}"));
    }
    let (seeds, hours) = (findings.seeds(), findings.simulated_hours());
    // Changes of data types are not counted, so a zero would mislead.
    let writes = match campaign.acked_writes {
        0 => String::new(),
        count => format!(", {count} acknowledged writes"),
    };
    print_line(&format!(
        "ran           {seeds} of {name}: {hours:.2} simulated hours, {} events{writes}",
        campaign.events
    ));
    let wall = findings.took.as_secs_f64().max(1e-9);
    let [hours, events, seeds] = [hours, campaign.events as f64, campaign.seeds as f64].map(|it| it / wall);
    print_line(&format!(
        "speed         {wall:.1} s of wall time; each second {hours:.3} simulated hours, {events:.0} events, {seeds:.1} seeds"
    ));
    print_line(&format!("build         cartwheel {BUILD}"));
    campaign.judgement.to_string().lines().for_each(|line| print_line(&line));
    let (cases, violations) = findings.linearizable;
    if cases > 0 {
        let ruling = match violations {
            0 => Ruling::Held { cases },
            _ => Ruling::Broken { cases, violations, examples: Vec::new() },
        };
        print_line(&format!(
            "{:13} The responses for each key fit one order: {ruling}",
            Report::LINEARIZABLE
        ));
    }
    for (sentence, seeds) in &findings.missed_faults {
        print_line(&format!("missed        in {seeds} of {} seeds, {sentence}", campaign.seeds));
    }
    let unreached: Vec<String> = campaign.never_happened().map(Counter::name).collect();
    match unreached.len() {
        0 => {}
        _ if args.details => print_line(&format!("never         {}", unreached.join(", "))),
        count => print_line(&format!(
            "never         {count} of {} counters stayed at 0; --details names them",
            Counter::ALL.len()
        )),
    }
    if args.details {
        print_pairs(&findings.missing_pairs);
    }
    let result = match findings.failures.len() {
        0 if findings.stopped_by == Some(StopReason::Signal) && campaign.seeds > 0 => {
            "no seed has failed so far".into()
        }
        0 => findings.nothing_checked().unwrap_or("every seed is as expected").into(),
        1 => "1 seed fails".into(),
        failed => format!("{failed} seeds fail"),
    };
    let note = findings.stop_note().map(|note| format!("; {note}")).unwrap_or_default();
    print_line(&format!("result        {result}{note}"));
}

fn print_pairs(missing: &[[&str; 2]]) {
    let allowed = FeaturePairs::default().missing().len();
    print_line(&format!("pairs         {} of {allowed} pairs of features have met", allowed - missing.len()));
    for pairs in missing.chunk_by(|a, b| a[0] == b[0]) {
        let partners: Vec<&str> = pairs.iter().map(|pair| pair[1]).collect();
        print_line(&format!("never met     {} with {}", pairs[0][0], partners.join(", ")));
    }
}

fn replay_command(args: &Args, is_mutant: bool, seed: u64) -> String {
    let flaw = args.flaw.map(|flaw| format!(" --flaw {flaw}")).unwrap_or_default();
    let mutant = is_mutant.then(|| mutant_path(args, seed));
    let run = match mutant.as_ref().or(args.scenario.as_ref()) {
        Some(path) => format!("run {}", shell_path(path)),
        None => args.swarm.name_and_command().1.to_owned(),
    };
    format!("cartwheel sim {run} --seed {seed}{flaw}")
}
