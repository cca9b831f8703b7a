use bytes::Bytes;
use cartwheel_core::datatype::DataType;

use crate::codec;
use crate::error::{DecodeError, check_limit};
use crate::limits::RECORD_BYTES_MAX;

/// Encodes a data type the same way as in records and messages.
pub fn encode_data_type(value: &DataType) -> Bytes {
    codec::encode(value).into()
}

/// Decodes a data type. Its elements are slices of `bytes`.
#[expect(
    clippy::needless_pass_by_value,
    reason = "all decoders take their bytes alike"
)]
pub fn decode_data_type(bytes: Bytes) -> Result<DataType, DecodeError> {
    check_limit("bytes of a record", bytes.len(), RECORD_BYTES_MAX)?;
    codec::decode(&bytes)
}
