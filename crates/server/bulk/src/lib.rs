//! The parts of `cartwheel export` and `cartwheel import` that touch every byte. They are a separate crate
//! because they must be optimized, and the command's own crate is not.

pub mod distinct;
pub mod fuzzing;
pub mod input;
pub mod json;
pub mod merge;
pub mod plain;
