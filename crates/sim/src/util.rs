//! Small types and formatting that all layers use.

pub(crate) mod lookup;
pub(crate) mod node_index;
pub mod parallel;
pub mod words;
