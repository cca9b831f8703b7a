//! Replays a saved failure in a new process of the same test, which has no state from earlier runs.

use std::cell::Cell;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// The environment variables with the scenario that the new process runs, and the file for its verdict.
const SCENARIO: &str = "CARTWHEEL_CONFIRM_SCENARIO";
const VERDICT: &str = "CARTWHEEL_CONFIRM_VERDICT";

const TIME_MAX: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(10);

thread_local! {
    static HAS_RUN_CAMPAIGN: Cell<bool> = const { Cell::new(false) };
}

/// How to get to a campaign again in a new process.
pub struct Restart(Result<(PathBuf, String), &'static str>);

impl Restart {
    pub const IMPOSSIBLE: Self = Self(Err("only a test of `cargo test` can be started again"));

    /// Must be called once for each campaign, on the thread of `test`.
    pub fn new(test: Option<&str>) -> Self {
        if HAS_RUN_CAMPAIGN.replace(true) {
            return Self(Err("that would repeat the earlier campaigns of this test"));
        }

        // Any other program could take the arguments for something else.
        let is_test = |binary: &PathBuf| {
            binary
                .parent()
                .is_some_and(|directory| directory.ends_with("deps"))
        };
        match (std::env::current_exe().ok().filter(is_test), test) {
            (Some(binary), Some(test)) => Self(Ok((binary, test.into()))),
            _ => Self::IMPOSSIBLE,
        }
    }

    /// Returns whether the scenario in `file` fails in a new process.
    pub fn fails(&self, file: &Path) -> Result<bool, &'static str> {
        let (binary, test) = self.0.as_ref().map_err(|why| *why)?;
        let cannot_start = |_| "the test could not be started again";
        let directory = tempfile::tempdir().map_err(cannot_start)?;
        let verdict = directory.path().join("verdict");

        let mut child = Command::new(binary)
            .args([test, "--exact", "--include-ignored"])
            .env(SCENARIO, file)
            .env(VERDICT, &verdict)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .map_err(cannot_start)?;
        let began = Instant::now();
        while matches!(child.try_wait(), Ok(None)) && began.elapsed() < TIME_MAX {
            std::thread::sleep(POLL);
        }
        _ = child.kill();
        _ = child.wait();

        let verdict = fs::read_to_string(verdict).unwrap_or_default();
        verdict
            .parse()
            .map_err(|_| "the restarted test did not finish the run")
    }
}

/// If this process was started by [`Restart::fails`], answers with `fails`, and ends the test.
pub fn answer_if_asked(fails: impl FnOnce(&Path) -> Option<bool>) {
    let (Some(file), Some(verdict)) = (std::env::var_os(SCENARIO), std::env::var_os(VERDICT)) else {
        return;
    };

    // A test that catches the unwinding must not answer for its next campaign.
    if fs::File::create_new(&verdict).is_ok()
        && let Some(has_failed) = fails(Path::new(&file))
    {
        _ = fs::write(verdict, has_failed.to_string());
    }
    // Unlike an exit, this runs the test's destructors.
    std::panic::resume_unwind(Box::new(()));
}
