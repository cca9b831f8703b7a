//! See `cartwheel_node::fuzzing::link`.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| cartwheel_node::fuzzing::link(bytes));
