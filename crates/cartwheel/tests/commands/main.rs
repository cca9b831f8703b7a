//! Tests the commands that need no cluster, with the built binary.

mod bench;
mod corpus;
mod empty_folder;
mod experiments;
mod failed_writes;
mod first_steps;
mod fuzz;
mod oversized;
mod replay;
mod reports;
mod spellings;
mod sweep;
mod unoptimized;

/// `CARTWHEEL_BINARY` selects another build, such as an optimized one.
fn binary() -> String {
    std::env::var("CARTWHEEL_BINARY").unwrap_or_else(|_| env!("CARGO_BIN_EXE_cartwheel").to_owned())
}

/// Returns standard error without the unoptimized-build warning.
fn messages(stderr: &[u8]) -> String {
    let text = String::from_utf8_lossy(stderr);
    text.split_inclusive('\n')
        .filter(|line| !line.starts_with(unoptimized::WARNING))
        .collect()
}

/// Returns `text` on one line, with single spaces, so that a test does not depend on where lines are broken.
fn unwrapped(text: &str) -> String {
    Vec::from_iter(text.split_whitespace()).join(" ")
}
