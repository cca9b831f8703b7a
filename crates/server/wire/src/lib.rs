//! Binary encodings of the core's types: peer messages, disk records and keys, the cluster state, client
//! contexts, and inputs for the flight recorder.
//!
//! The format is protobuf, because the bytes outlive the release that wrote them: a cluster's nodes are
//! upgraded one at a time, and later releases read the disks of earlier ones. The files in `proto/` define
//! the format, and a test in `ci/protos` compares the layouts with them. It evolves by these rules:
//!
//! - Fields are only added, never removed. A reader ignores unknown fields.
//! - A *choice* is a field with several variants, such as the kind of a message, result or value. A reader
//!   rejects unknown variants with [`DecodeError::UnknownMessage`] or [`DecodeError::UnknownCode`]. Success
//!   is always encoded explicitly, so that a reader never mistakes a new kind of failure for an
//!   acknowledgement.
//! - The meaning of a field number never changes (see `tests/wire/golden.rs`).
//!
//! This crate does not trust its input. Every length and count has a limit in [`limits`], no input causes a
//! panic, and the results uphold the invariants of the core's types. The values and key parts of a decoded
//! message are slices of the receive buffer, so holding on to a value keeps the entire buffer in memory.

#[macro_use]
mod codec;

mod cluster;
mod context;
mod datatype;
mod delta;
mod error;
mod index;
mod input;
mod key;
mod large_cache;
mod layout;
pub mod limits;
mod message;
mod record;
mod split_message;

pub use cluster::{decode_cluster, encode_cluster};
pub use context::{decode_context, encode_context, encode_packed_context, encode_plain_context};
pub use datatype::{decode_data_type, encode_data_type};
pub use delta::{
    BASES_BYTES_MAX, DeltaPlan, DeltaReader, DeltaWriter, decode_record_with_delta, encode_record_delta,
    has_large_value, is_delta,
};
pub use error::{DecodeError, EncodeError};
pub use index::{decode_index_key, encode_index_key, index_entry_bytes, index_key_fits, index_prefix};
pub use input::{
    decode_boot, decode_config, decode_input, encode_boot, encode_config, encode_input, put_input,
};
pub use key::{decode_key, encode_key, key_fits};
pub use large_cache::LargeCache;
pub use layout::common::{decode_quorum, encode_quorum};
pub use message::{decode_message, encode_message, put_message, put_message_head};
pub use record::{bytes_after_siblings, decode_record, encode_record, encode_record_after};
pub use split_message::{LargeValue, LengthSlot, SplitMessage, write_padded_varint};
