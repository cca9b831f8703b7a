#![allow(
    clippy::needless_pass_by_value,
    reason = "quickcheck passes arguments by value"
)]

#[expect(dead_code, reason = "shared with the encoding tests, which need all of it")]
#[path = "../../../wire/tests/wire/arbitrary.rs"]
mod arbitrary;
mod format;
mod laws;
mod rings;
mod simulated;
