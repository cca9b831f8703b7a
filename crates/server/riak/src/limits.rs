//! Default limits on the size of requests and responses, shared by real and simulated nodes.

pub const BODY_BYTES_MAX: usize = 8 << 20;
pub const HEADER_BYTES_MAX: usize = 64 << 10;
/// The same limit as Riak's. Each metadata field of a key is a separate header.
pub const HEADERS_MAX: usize = 1_000;
/// The maximum number of links and metadata entries of one value. An empty one takes two bytes in a request, and
/// about a hundred each time the value is decoded.
pub(crate) const METADATA_ENTRIES_MAX: usize = 100_000;
/// The maximum size of a listing that is not streamed.
pub const UNSTREAMED_BYTES_MAX: usize = 64 << 20;

pub(crate) const EXPIRES_AT_ALLOWED: &str =
    "a time in microseconds since 1970, which has 16 digits (ttl=0 means no expiry)";

/// Returns `false` for a time of expiry that looks like seconds, milliseconds or nanoseconds. The first two would
/// delete the key at once.
pub(crate) fn is_in_microseconds(time: u64) -> bool {
    const YEAR_2001: u64 = 10_u64.pow(15);
    const YEARS_2001_TO_2128_IN_NS: std::ops::Range<u64> = 10_u64.pow(18)..5 * 10_u64.pow(18);
    time >= YEAR_2001 && !YEARS_2001_TO_2128_IN_NS.contains(&time)
}
