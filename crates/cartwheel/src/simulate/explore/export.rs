//! `--export` writes a copy of the playground that replays one run.

use std::borrow::Cow;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, Result, anyhow};
use cartwheel_cli::output::{CommandResult, print_line};
use cartwheel_core::flaw::Flaw;
use cartwheel_explorer::playground::{Setup, pin};
use cartwheel_lab::record::write_file;
use cartwheel_lab::scenario;
use cartwheel_lab::settings::Settings;
use cartwheel_sim::Report;

/// The path of a playground to use instead of the built-in one.
const VARIABLE: &str = "CARTWHEEL_PLAYGROUND";
/// Empty unless `build.rs` was given a playground.
const BUILT_IN: &str = include_str!(concat!(env!("OUT_DIR"), "/playground.html"));

pub struct Export {
    playground: Cow<'static, str>,
    setup: Setup,
}

impl Export {
    /// Fails early if this build or this scenario cannot be exported.
    pub fn prepare(scenario: &Path, settings: &Settings, seed: u64, flaw: Option<Flaw>) -> Result<Self> {
        let flaw = flaw.map(|flaw| flaw.to_string()).unwrap_or_default();
        let text = scenario::read(scenario)?;
        let text = if settings.set.is_empty() {
            text
        } else {
            settings.apply(scenario, &text)?.to_string()
        };

        let setup = Setup {
            text,
            seed: seed.to_string(),
            flaw,
        };
        setup.parse().map_err(|error| anyhow!("--export: {error}"))?;

        Ok(Self {
            playground: playground()?,
            setup,
        })
    }

    pub fn write(&self, path: &Path, report: &Report) -> CommandResult {
        let page = pin(&self.playground, &self.setup, &report.trace_digest)
            .with_context(|| format!("{VARIABLE} is not a playground; `just playground` builds one"))?;
        write_file(path, |out| out.write_all(page.as_bytes()))?;
        print_line(&format!(
            "exported      {}; it expects the trace digest {}",
            path.display(),
            report.trace_digest
        ));
        Ok(ExitCode::SUCCESS)
    }
}

fn playground() -> Result<Cow<'static, str>> {
    match std::env::var_os(VARIABLE).filter(|path| !path.is_empty()) {
        Some(path) => match cartwheel_sim::bounded_file::read_to_string(&path) {
            Ok(page) => Ok(page.into()),
            Err(error) => Err(anyhow!("{VARIABLE}={}: cannot read it: {error}", path.display())),
        },
        None if BUILT_IN.is_empty() => Err(anyhow!(
            "--export: this build does not include the simulator as WebAssembly. Run `just \
                playground` in the same checkout, and set {VARIABLE}=target/playground.html. Released \
                binaries and `just dist` include it"
        )),
        None => Ok(BUILT_IN.into()),
    }
}
