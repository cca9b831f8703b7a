//! `cartwheel fuzz` runs many seeds in search of one that violates a guarantee or invariant.

mod findings;
pub mod github;
pub mod junit;
mod program;
mod search;
mod summary;
mod triage;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Error, Result, ensure};
use cartwheel_campaign::{Plan, Request, Shard};
use cartwheel_cli::build::warn_if_slow;
use cartwheel_cli::files;
use cartwheel_cli::output::{CommandResult, print_line, print_progress, shell_path, success_if};
use cartwheel_core::flaw::Flaw;
use cartwheel_sim::ScenarioFile;
use cartwheel_sim::fuzz::Campaign;
use cartwheel_sim::text::row;

use self::findings::{Findings, StopReason};
use self::triage::Triage;
use crate::arguments::{Seeds, Source, SwarmArgs, campaign_seeds, flaw_option, flaws, refuse_leader, shard};
use crate::settings::{ScenarioPath, Settings};
use crate::watch;
use crate::watch::Watch;
use crate::why::WhyArgs;

const SEEDS_DEFAULT: u64 = 100;

#[derive(clap::Args)]
#[command(
    mut_group("any_scenario", |group| group.conflicts_with("swarm")),
    after_help = "Without a scenario, each seed generates its own cluster, network, workload and faults \
                  (the swarm).\n\n\
                  CARTWHEEL_SEEDS, CARTWHEEL_SHARD and CARTWHEEL_SECONDS override --seeds, --shard and --budget. \
                  No seed starts after CARTWHEEL_DEADLINE, in seconds since 1970.\n\n\
                  Exit status: 0 if all seeds behave as expected, 1 if a seed fails, nothing was \
                  checked, or no run read a setting of [experiment], 2 on bad input. On SIGINT or SIGTERM, the command writes its findings so far \
                  and then terminates with that signal."
)]
pub struct Args {
    #[command(flatten)]
    pub scenario: ScenarioPath,
    #[command(flatten)]
    pub settings: Settings,
    #[command(flatten)]
    swarm: SwarmArgs,
    /// Seeds to run, as FROM..TO (excluding TO) or as a count starting from 0. `fresh` runs new seeds until
    /// --budget ends, or 100 without it. Defaults to 0..100.
    #[arg(long, value_parser = campaign_seeds)]
    pub seeds: Option<Seeds>,
    /// Only run every Nth seed, starting with the Ith, to split the work across N machines.
    #[arg(long, value_name = "I/N", value_parser = shard)]
    pub shard: Option<Shard>,
    /// Do not start new seeds after this much time, such as 10m. The first seed always runs.
    #[arg(long, value_parser = humantime::parse_duration)]
    pub budget: Option<Duration>,
    /// Number of threads; does not affect the findings. Defaults to the number of cores, or to one copy of
    /// your own program.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    pub threads: Option<u16>,
    /// Continue after a failure, and group the failing seeds by check and kind of cause.
    #[arg(long)]
    pub keep_going: bool,
    /// Plant a known bug in every node to check that the simulator finds it.
    ///
    /// Most are bugs that other systems have had, and some were Cartwheel's own. `cartwheel sim list museum`
    /// describes them.
    #[arg(long, value_parser = flaws())]
    flaw: Option<Flaw>,
    /// Directory for failures; the first seed of each group is shrunk to a small scenario file there.
    #[arg(long, default_value = "fuzz-failures")]
    pub failures: PathBuf,
    /// Total time limit for shrinking, across all groups; 0s disables shrinking.
    #[arg(long, default_value = "1m", value_parser = humantime::parse_duration)]
    pub shrink: Duration,
    /// Total time limit for grouping failures by cause, explaining them, and measuring how often they recur.
    #[arg(long, default_value = "1m", value_parser = humantime::parse_duration)]
    triage: Duration,
    #[command(flatten)]
    why: WhyArgs,
    /// Write a JUnit report with one test case per failing seed and one for the whole campaign. Your own program
    /// gets one test case in all.
    #[arg(long, value_name = "FILE")]
    pub junit: Option<PathBuf>,
    /// Write the first failing run, after shrinking, as an HTML page that opens at its cause.
    #[arg(long, value_name = "FILE.html")]
    pub report: Option<PathBuf>,
    /// Print failures as GitHub Actions annotations; on by default if GITHUB_ACTIONS is set.
    ///
    /// With --json or --digests, annotations go to standard error.
    #[arg(long)]
    github: bool,
    /// Only print one `SEED DIGEST` line per seed, in seed order.
    ///
    /// The total number of uses of each exemption (a known limit that excuses a violation) goes to standard
    /// error.
    #[arg(long, conflicts_with = "json")]
    digests: bool,
    /// Also print each checker's verdict, the speed, and coverage gaps.
    ///
    /// Coverage gaps are counters that stayed at 0 in all runs, protocol states that no run reached, and
    /// pairs of features that never coincided on one key or at one moment.
    #[arg(long)]
    details: bool,
    /// Print the findings as JSON.
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub program: program::ProgramArgs,
}

pub fn run(args: &Args) -> CommandResult {
    ensure!(
        !args.has_program(),
        "tests of your own code need the program `cartwheel`; in a clone, `cargo run -- fuzz -- COMMAND` runs that"
    );

    let source = Source::load(args.scenario.path(), args.swarm, &args.settings)?;
    args.check(source.file())?;

    watch::catch_signals()?;
    warn_if_slow();
    let began = Instant::now();
    let watch = Watch::default();
    let plan = Plan::new(&args.request()).map_err(Error::msg)?;
    if plan.is_fresh {
        print_progress(&row("seeds", format!("fresh, from {}", plan.seeds.start)));
    }
    let mut campaign = search::search(args, &plan, &source, &watch);
    if source.file().is_some()
        && let Some(report) = campaign.failures.first_mut()
    {
        args.scenario_of_seed(&source, report.seed)
            .diagnose_settle(report);
    }

    let mut findings = Findings::new(
        args,
        &plan,
        &source,
        &campaign,
        began.elapsed(),
        watch.unfinished(),
    );
    if args.prints_data()
        && findings.stopped_by == Some(StopReason::Signal)
        && let Some(note) = findings.stop_note()
    {
        print_progress(&note);
    }
    let written = triage_and_write(args, &source, &mut findings);

    if args.json {
        print_line(&findings.to_json());
    } else if args.digests {
        print_exempt_and_skipped(&campaign);
        for (label, text) in findings.limits() {
            print_progress(&row(label, text));
        }
    }
    args.annotate(&github::annotations(&findings));
    written?;

    if args.prints_data()
        && let Some(reason) = findings.nothing_checked()
    {
        print_progress(&reason);
    }
    Ok(success_if(
        campaign.failures.is_empty() && findings.nothing_checked().is_none(),
    ))
}

fn print_exempt_and_skipped(campaign: &Campaign) {
    for (exemption, uses) in &campaign.judgement.exemptions {
        print_progress(&format!("exemption     {uses} {}", exemption.name()));
    }
    for (reason, cases) in &campaign.judgement.skipped {
        print_progress(&format!("skipped       {cases} {}", reason.name()));
    }
}

impl Args {
    fn check(&self, scenario: Option<&ScenarioFile>) -> Result<()> {
        if let Some(scenario) = scenario {
            if self.flaw.is_some() {
                refuse_leader(scenario, "--flaw")?;
            }
            if self.report.is_some() {
                refuse_leader(scenario, "--report")?;
            }
        }

        let outputs = || self.junit.iter().chain(&self.report);
        if let Some(path) = self.scenario.path() {
            files::protect_scenario(path, outputs())?;
        }
        // Check the paths now, rather than reporting a typo after hours of work.
        for path in outputs() {
            files::prepare(path)?;
        }
        Ok(())
    }

    pub fn has_program(&self) -> bool {
        !self.program.command.is_empty()
    }

    pub fn request(&self) -> Request {
        let is_fresh = matches!(self.seeds, Some(Seeds::Fresh)) || cartwheel_campaign::wants_fresh_seeds();
        Request {
            seeds: match &self.seeds {
                Some(Seeds::Range(range)) => range.clone(),
                _ => 0..SEEDS_DEFAULT,
            },
            // `--budget` alone only limits the default seeds of a scenario.
            has_default_seeds: is_fresh
                || self.seeds.is_none() && (self.budget.is_none() || self.has_program()),
            is_fresh,
            seconds: self.budget.map(|budget| budget.as_secs_f64()),
            shard: self.shard.unwrap_or(Shard::WHOLE),
        }
    }

    /// Returns the arguments that select the scenario at `path`. Only the user's own file needs `--set`,
    /// because the files that a campaign writes already contain those settings.
    fn select(&self, path: &Path) -> String {
        if Some(path) == self.scenario.path() {
            self.settings.with_path(path)
        } else {
            shell_path(path)
        }
    }

    pub fn annotate(&self, annotations: &[String]) {
        if !self.github && std::env::var_os("GITHUB_ACTIONS").is_none() {
            return;
        }

        for annotation in annotations {
            // GitHub reads both streams, whereas programs that parse the results read only standard output.
            if self.prints_data() {
                print_progress(annotation);
            } else {
                print_line(annotation);
            }
        }
    }

    /// Returns whether standard output is reserved for machine-readable results.
    fn prints_data(&self) -> bool {
        self.json || self.digests
    }

    fn scenario_of_seed(&self, source: &Source<'_>, seed: u64) -> ScenarioFile {
        source.scenario(seed).with_flaw(self.flaw)
    }

    fn replay_command(&self, source: &Source<'_>, seed: u64) -> String {
        format!(
            "cartwheel sim {} --seed {seed}{}",
            source.subcommand(),
            flaw_option(self.flaw)
        )
    }
}

/// Completes the findings, writes their files, and prints each part of the summary as soon as it is known.
///
/// Continues after an error, so that no finding is lost, and returns the first error.
fn triage_and_write(args: &Args, source: &Source<'_>, findings: &mut Findings<'_>) -> Result<()> {
    let mut written = Ok(());

    // A CI system may kill this process during triage, so the report is also written beforehand. A pipe gets
    // only the final report.
    if !findings.failures.is_empty()
        && let Some(path) = &args.junit
        && files::is_replaceable(path)
    {
        written = junit::write(path, findings);
    }

    let mut triage = Triage::new(args, source, findings.campaign);
    findings.set_groups(triage.group());
    if !args.prints_data() {
        summary::print_result(args, findings);
    }
    written = written.and(examine_groups(args, &mut triage, findings));

    if !args.prints_data() {
        summary::print_totals(args, findings);
    }
    if let Some(path) = &args.junit {
        written = written.and(junit::write(path, findings));
    }
    if let Some(path) = &args.report {
        written = written.and(triage.write_page(path, findings.failures.first()));
    }
    written
}

/// The first group is examined even if no time is left. An error does not stop the later groups.
fn examine_groups(args: &Args, triage: &mut Triage<'_>, findings: &mut Findings<'_>) -> Result<()> {
    let mut written = Ok(());
    for index in 0..findings.groups.len() {
        if watch::signal().is_none() && (index == 0 || triage.has_time()) {
            let groups_left = findings.groups.len() - index;
            let group = &mut findings.groups[index];
            let failure = &mut findings.failures[group.members[0]];
            written = written.and(triage.examine(group, failure, groups_left));
        }
        if !args.prints_data() {
            summary::print_group(findings, index);
        }
    }
    written
}
