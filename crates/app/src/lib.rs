//! Tests your application code against a simulated Cartwheel cluster with injected faults.
//!
//! The code under test takes an ordinary [`cartwheel_client::Client`] and needs no changes. Describe the test
//! with an [`App`]: each *visit* is one action of a simulated client, and may make several requests. A
//! failing run is shrunk to a few visits and reported with the values that they read and wrote. See
//! `docs/use/testing.md` for the manual.
//!
//! ```
//! use std::cell::Cell;
//!
//! use cartwheel_app::App;
//! use cartwheel_client::{Client, Error};
//!
//! /// Buggy: taking the highest sibling loses concurrent clicks.
//! async fn count_click(client: &Client) -> Result<u64, Error> {
//!     let add_one = |counts: Vec<u64>| counts.into_iter().max().unwrap_or(0) + 1;
//!     client.bucket("stats").update_json("clicks", add_one).await
//! }
//!
//! let app = App::new(Cell::<u64>::default)
//!     .visit("click", async |v, clicks| {
//!         count_click(v.client()).await?;
//!         clicks.set(clicks.get() + 1);
//!         Ok(())
//!     })
//!     .finally(async |v, clicks| {
//!         assert!(count_click(v.client()).await? > clicks.get(), "clicks were lost");
//!         Ok(())
//!     });
//! # let directory = tempfile::tempdir().unwrap();
//! # let app = app.failures(directory.path());
//! // `run` would panic with the failure report.
//! let failure = app.try_run().unwrap_err();
//! assert_eq!(failure.visits, 2, "{failure}");
//! ```

mod campaign;
mod clocks;
#[cfg(feature = "command")]
mod command;
mod gateway;
mod hostile;
mod met;
#[doc(hidden)]
pub mod process;
mod program;
mod run;
#[cfg(feature = "rust")]
mod rust;
mod story;
#[doc(hidden)]
pub mod tools;

pub use campaign::{Failure, Summary};
#[cfg(feature = "rust")]
pub use rust::{App, Visit};
