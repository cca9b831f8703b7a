//! These tests use the store in the same way as the driver of a node.

mod boots;
mod corruption;
mod crash_images;
mod damage;
mod directory;
mod durability;
mod full;
mod hints;
mod index;
mod kept;
mod kill;
mod large_values;
mod pages;
mod reading;
mod stepped;
mod support;
mod tombstones;
mod trees;
mod writer;
