//! The memory allocator of the `cartwheel` command. It is a separate crate because it must be optimized, and
//! the command's own crate is compiled without optimization.

/// With the default allocator, allocation accounts for a quarter of the cost of a request.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
