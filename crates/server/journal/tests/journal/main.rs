//! Tests of the journal on an in-memory directory that loses power, fails and corrupts data.

mod crash_images;
mod damage;
mod operation;
mod support;
