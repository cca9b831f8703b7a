//! What the tests of several crates share. This crate is not published.

pub mod arbitrary;
pub mod riak;
pub mod traffic;
