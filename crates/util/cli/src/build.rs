//! The warning that an unoptimized binary prints before long-running or benchmarked work.

use crate::output::print_progress;

/// Returns the warning, or `None` in an optimized build.
pub fn slowness() -> Option<&'static str> {
    let warning = "this build is not optimized, and is many times slower; for real work, use `cargo \
                   build --release` and target/release/cartwheel";
    (!cartwheel_sim::IS_OPTIMIZED).then_some(warning)
}

/// Prints the warning to standard error. Call this after validating the input, so that an input error stays a
/// single line.
pub fn warn_if_slow() {
    if let Some(warning) = slowness() {
        print_progress(&format!("warning: {warning}"));
    }
}
