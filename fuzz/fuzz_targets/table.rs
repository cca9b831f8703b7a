//! See `cartwheel_bulk::fuzzing::table`.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| cartwheel_bulk::fuzzing::table(bytes));
