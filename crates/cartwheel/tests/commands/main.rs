//! Tests the commands that need no cluster, with the built binary.

mod bench;
mod empty_folder;
mod failed_writes;
mod fuzz;
mod sweep;

/// `CARTWHEEL_BINARY` selects another build, such as an optimized one.
fn binary() -> String {
    std::env::var("CARTWHEEL_BINARY").unwrap_or_else(|_| env!("CARGO_BIN_EXE_cartwheel").to_owned())
}
