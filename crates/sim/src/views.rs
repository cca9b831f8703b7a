//! Presents a run to people and to other tools: as reports, pages, recordings, and as the state at a given time.

#![allow(missing_docs, reason = "fields without a comment contain what their names say")]

pub mod replay;
pub mod report;
pub mod timeline;
pub mod trace;
pub mod words;
