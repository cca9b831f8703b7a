//! Writes tables as CSV and Parquet, and reads the variants that other programs and people produce.
//!
//! Every reader holds one row at a time. [`Rows`] reads both formats, and [`requests`] interprets its rows as requests.

pub mod csv_file;
pub mod decoding;
pub mod frame;
pub mod number;
pub mod parquet_file;
pub mod requests;
mod rows;
pub mod signature;

pub use self::rows::{Place, Rows, Value};
