//! Everything that happens to a data directory before its workers start: opening, upgrades and repairs.

mod copies;
pub mod open;
pub mod read_back;
pub mod rebuild;
pub mod repair;
pub mod staging;
pub mod upgrade;
