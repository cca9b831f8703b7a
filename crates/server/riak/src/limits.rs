//! Default limits on the size of requests and responses, shared by real and simulated nodes.

pub const BODY_BYTES_MAX: usize = 8 << 20;
pub const HEADER_BYTES_MAX: usize = 64 << 10;
/// The same limit as Riak's. Each metadata field of a key is a separate header.
pub const HEADERS_MAX: usize = 1_000;
/// The maximum size of a listing that is not streamed.
pub const UNSTREAMED_BYTES_MAX: usize = 64 << 20;
