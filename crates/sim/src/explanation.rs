//! Views of a run for people and for other tools: reports, HTML pages, recordings, and the cluster state at a
//! given time.

pub mod cause;
pub mod operations;
pub mod replay;
pub mod report;
pub mod timeline;
pub mod trace;
pub mod words;
