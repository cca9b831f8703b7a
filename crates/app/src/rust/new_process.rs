//! Replays a saved failure in a new process of the same test, which has no state from earlier runs.

use std::backtrace::Backtrace;
use std::cell::Cell;
use std::fs;
use std::path::Path;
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

const NO_TEST: &str =
    "only a test of `cargo test` can be started again, and only if its symbols are not stripped";

/// How to get to a campaign again in a new process: the name of its test, and the calls that have led to it.
pub struct Restart(Result<(String, Backtrace), &'static str>);

impl Restart {
    pub const IMPOSSIBLE: Self = Self(Err(NO_TEST));

    /// Must be called once for each campaign, on the thread of `test`.
    pub fn new(test: Option<&str>) -> Self {
        if HAS_RUN_CAMPAIGN.replace(true) {
            return Self(Err("that would repeat the earlier campaigns of this test"));
        }

        // Capturing is cheap. Only a failure pays for looking up the symbols.
        Self(
            test.map(|test| (test.into(), Backtrace::force_capture()))
                .ok_or(NO_TEST),
        )
    }

    /// Returns whether the scenario in `file` fails in a new process.
    pub fn fails(&self, file: &Path) -> Result<bool, &'static str> {
        let (test, callers) = self.0.as_ref().map_err(|why| *why)?;
        // Any other program could take the arguments for something else.
        if !has_test_harness(callers) {
            return Err(NO_TEST);
        }

        let cannot_start = |_| "the test could not be started again";
        let binary = std::env::current_exe().map_err(cannot_start)?;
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

/// Returns whether the standard test harness is among `callers`. The path of the binary cannot tell, because
/// Cargo does not specify it.
fn has_test_harness(callers: &Backtrace) -> bool {
    let text = callers.to_string();
    [": test::run_test", ": test::__rust_begin_short_backtrace"]
        .iter()
        .any(|function| text.contains(function))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_is_told_from_a_thread_that_only_has_a_name() {
        assert!(has_test_harness(&Backtrace::force_capture()));

        let thread = std::thread::Builder::new().name("worker".into());
        let restart = thread.spawn(|| Restart::new(Some("worker"))).unwrap();
        assert_eq!(restart.join().unwrap().fails("saved.toml".as_ref()), Err(NO_TEST));
    }
}
