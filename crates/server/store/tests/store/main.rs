//! Tests that use the store the way a node's driver does.

mod boots;
mod corruption;
mod crash_images;
mod damage;
mod directory;
mod displaced;
mod durability;
mod full;
mod hints;
mod index;
mod kept;
mod kill;
mod large_values;
mod pages;
mod reading;
mod restores;
mod stepped;
mod support;
mod tombstones;
mod trees;
mod writer;
