use bytes::Bytes;
use cartwheel_core::datatype::DataType;
use prost::Message as _;

use crate::error::{DecodeError, check_limit};
use crate::limits::RECORD_BYTES_MAX;
use crate::proto;

/// Encodes a data type the same way as in records and messages.
pub fn encode_data_type(value: &DataType) -> Bytes {
    proto::DataType::from(value).encode_to_vec().into()
}

/// Decodes a data type. Its elements are slices of `bytes`.
pub fn decode_data_type(bytes: Bytes) -> Result<DataType, DecodeError> {
    check_limit("bytes of a record", bytes.len(), RECORD_BYTES_MAX)?;
    proto::DataType::decode(bytes)?.try_into()
}
