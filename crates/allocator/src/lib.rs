//! Implements the memory allocator of the `cartwheel` command. It is used all the time, so it has to be optimized. It
//! therefore has a crate of its own: the crate of the command is compiled without optimization.

/// With the default allocator, a quarter of the cost of a request was allocation.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
