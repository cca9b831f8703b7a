//! Views of a run for people and for other tools: reports, HTML pages, recordings, and the cluster state at a
//! given time.

pub mod cause;
#[doc(hidden)]
pub mod page;
pub(crate) mod text;
