#![allow(
    clippy::needless_pass_by_value,
    reason = "quickcheck passes arguments by value"
)]

mod format;
mod laws;
mod rings;
mod simulated;
