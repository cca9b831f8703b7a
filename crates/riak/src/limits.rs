//! Defines how large a request may be, by default. Real and simulated nodes share these numbers.

pub const BODY_BYTES_MAX: usize = 8 << 20;
pub const HEADER_BYTES_MAX: usize = 64 << 10;
/// Riak has the same limit. Each metadata field of a key is a header of its own.
pub const HEADERS_MAX: usize = 1_000;
