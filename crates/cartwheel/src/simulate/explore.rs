//! `cartwheel explore` serves the page for a run, and reruns the scenario with the changes that the page
//! requests.

mod export;
mod runs;
mod server;

use std::path::PathBuf;

use anyhow::{Result, bail};
use cartwheel_cli::files::protect_scenario;
use cartwheel_cli::output::{CommandResult, print_line};
use cartwheel_core::flaw::Flaw;
use cartwheel_explorer::Explorer;
use cartwheel_lab::arguments::{flaws, refuse_leader};
use cartwheel_lab::settings::{ScenarioPath, Settings};
use cartwheel_lab::sim::with_progress;
use cartwheel_sim::page::Badge;
use cartwheel_sim::{Observers, ScenarioFile};

use self::export::Export;
use self::runs::{Run, Runs};

#[derive(clap::Args)]
#[command(after_help = "Exit status: 0 after Ctrl-C or an export, 2 on bad input.")]
pub struct Args {
    #[command(flatten)]
    scenario: ScenarioPath,
    #[command(flatten)]
    settings: Settings,
    /// Random seed. Defaults to the seed in the file, or 1.
    #[arg(long)]
    seed: Option<u64>,
    /// Plant a known bug in every node to see its effects.
    ///
    /// Most are bugs that other systems have had, and some were Cartwheel's own. `cartwheel sim list museum`
    /// describes them.
    #[arg(long, value_parser = flaws())]
    flaw: Option<Flaw>,
    /// Port to listen on at 127.0.0.1. Defaults to any free port.
    #[arg(long, default_value_t = 0, hide_default_value = true)]
    port: u16,
    /// Directory to save modified runs in; existing files are never overwritten.
    #[arg(long, value_name = "DIR", default_value = ".")]
    save: PathBuf,
    /// Write one HTML file that replays this run offline, instead of starting a server.
    ///
    /// The file contains the simulator as WebAssembly, the scenario and the expected trace digest. Released
    /// binaries include that simulator. For other builds, run `just playground`, and set CARTWHEEL_PLAYGROUND
    /// to the file that it writes.
    #[arg(long, value_name = "FILE.html", conflicts_with_all = ["port", "save"])]
    export: Option<PathBuf>,
}

pub fn run(args: Args) -> CommandResult {
    let file = args.scenario.required()?;
    protect_scenario(file, &args.export)?;
    let scenario = args.settings.load(file)?.with_flaw(args.flaw);
    let seed = args.seed.or(scenario.seed).unwrap_or(1);

    if let Some(path) = &args.export {
        let export = Export::prepare(file, &args.settings, seed, args.flaw)?;
        return export.write(path, simulate(&scenario, seed)?.report());
    }

    refuse_leader(&scenario, "`cartwheel explore`")?;
    if args.save.exists() && !args.save.is_dir() {
        bail!("--save {}: not a directory", args.save.display());
    }
    let listener = server::bind(args.port)?;

    let run = Run::new(simulate(&scenario, seed)?)?;
    server::serve(listener, Runs::new(run), args.save)
}

fn simulate(scenario: &ScenarioFile, seed: u64) -> Result<Explorer> {
    let report = with_progress(scenario, |now_ns| {
        let mut observers = Observers::default();
        observers.now_ns = Some(now_ns);
        scenario.run_observed(seed, observers)
    });
    let explorer = Explorer::new(scenario.clone(), report)?;

    let Badge { label, headline, .. } = Badge::of_run(explorer.report());
    print_line(&format!("verdict       {label}: {headline}"));
    Ok(explorer)
}
