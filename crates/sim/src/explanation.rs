//! Presents a run to people and to other tools: as reports, pages, recordings, and as the state at a given time.

pub mod cause;
pub mod operations;
pub mod replay;
pub mod report;
pub mod timeline;
pub mod trace;
pub mod words;
