mod arbitrary;
mod evolution;
mod golden;
mod invalid_bytes;
mod limits;
mod round_trip;
