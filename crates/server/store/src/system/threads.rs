//! The only place where the store starts threads, so that none can end unnoticed.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::thread::{Builder, JoinHandle};

/// Starts a thread for `work`. If that panics, `on_panic` must fail the store.
#[expect(clippy::disallowed_methods, reason = "each thread gets its owner here")]
pub fn spawn(
    task: &'static str,
    work: impl FnOnce() + Send + 'static,
    on_panic: impl FnOnce() + Send + 'static,
) -> io::Result<JoinHandle<()>> {
    Builder::new().name(task.into()).spawn(move || {
        let work = || tracing::debug_span!("task", task).in_scope(work);
        if let Err(panic) = catch_unwind(AssertUnwindSafe(work)) {
            tracing::error!(
                task,
                "the thread `{task}` panicked; this is a bug, please report it with this log"
            );
            on_panic();
            resume_unwind(panic);
        }
    })
}
