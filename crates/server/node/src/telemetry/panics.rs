//! Logging of panics.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::{panic, thread};

use tracing::Level;

/// Sends all panics of the process to the logger, as errors.
///
/// The default hook writes to standard error, which breaks a log in JSON, and blocks if nobody reads it.
pub fn log_panics() {
    let default_hook = panic::take_hook();
    panic::set_hook(Box::new(move |panic| {
        if !tracing::enabled!(Level::ERROR) {
            default_hook(panic);
            return;
        }

        let backtrace = Backtrace::capture();
        let has_backtrace = backtrace.status() == BacktraceStatus::Captured;
        tracing::error!(
            thread = thread::current().name(),
            location = panic.location().map(display),
            error = panic.payload_as_str(),
            backtrace = has_backtrace.then(|| display(&backtrace)),
            "panicked"
        );
    }));
}
