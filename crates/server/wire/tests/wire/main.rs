mod deltas;
mod evolution;
mod golden;
mod invalid_bytes;
mod limits;
mod packed_contexts;
mod round_trip;
