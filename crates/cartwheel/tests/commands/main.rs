//! Tests the commands that need no cluster, with the built binary.

mod bench;
mod empty_folder;
mod fuzz;
mod sweep;
