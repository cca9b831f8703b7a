//! Three common application bugs, each with its fix.
//! `cargo test -p cartwheel-app --test examples -- --nocapture` prints their failure reports.
//!
//! Here, the test for a bug passes if the simulator finds it. In your own tests, call `fuzz`, which panics
//! with the report.

mod cart;
mod counter;
mod profile;

use cartwheel_app::App;

const SCENARIO: &str = "shopping-cart";

#[allow(clippy::print_stdout, reason = "the story is what the example shows")]
fn expect_story<S: 'static>(app: App<S>, words: &str) {
    let directory = tempfile::tempdir().unwrap();
    let failure = app
        .failures(directory.path())
        .try_fuzz(SCENARIO, 0..100)
        .unwrap_err();
    println!("{failure}\n");
    assert!(failure.story.contains(words) && failure.story.contains("The fault is in the application"));
    assert!((1..=6).contains(&failure.visits));
}
