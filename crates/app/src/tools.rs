//! Items that only Cartwheel's own command and tests need. They can change in any release.

#[cfg(feature = "rust")]
mod single_run;

#[cfg(feature = "rust")]
pub use self::single_run::run_once;
#[cfg(feature = "command")]
pub use crate::command::{DEFAULT_SCENARIO, Options, Owner, Settings, fuzz as fuzz_command};
