//! Contains what the commands for all audiences share. It uses none of them.

pub mod access;
pub mod build;
pub mod client;
pub mod files;
pub mod output;
pub mod signals;
pub mod survey;
pub mod table;
