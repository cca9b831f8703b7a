//! Small types and formatting that all layers use.

pub mod index;
pub(crate) mod lookup;
pub mod parallel;
pub mod words;
