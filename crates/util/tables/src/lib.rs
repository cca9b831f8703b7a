//! Writes tables as CSV and Parquet, and reads the variants that other programs and people produce.
//!
//! [`Rows`] is the only reader, and holds one row at a time. [`requests`] interprets its rows as requests.

pub mod csv_file;
pub mod decoding;
pub mod frame;
pub mod number;
pub mod parquet_file;
pub mod requests;
mod rows;

pub use self::rows::{Place, Rows, Value};
