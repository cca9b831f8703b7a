//! See `cartwheel_store::fuzzing::layers`.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let dir = tempfile::tempdir().expect("a temporary directory");
    cartwheel_store::fuzzing::layers(bytes, dir.path());
});
