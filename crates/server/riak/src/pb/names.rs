//! Converts the bucket types, buckets and keys of requests.

use cartwheel_core::Key;
use cartwheel_core::bucket::Bucket;
use cartwheel_core::id::RequestId;

use super::refusal::Refusal;
use crate::vtag;

pub(crate) fn key_of(bucket_type: Option<&[u8]>, bucket: &[u8], key: &[u8]) -> Result<Key, Refusal> {
    if bucket.is_empty() {
        return Err(Refusal::EmptyBucket);
    }
    if key.is_empty() {
        return Err(Refusal::EmptyKey);
    }
    if bucket_type.is_some_and(<[u8]>::is_empty) {
        return Err(Refusal::EmptyType);
    }

    let key = Key::typed(bucket_type.unwrap_or(Key::DEFAULT_TYPE), bucket, key);
    if cartwheel_wire::key_fits(&key) {
        Ok(key)
    } else {
        Err(Refusal::KeyTooLong)
    }
}

/// Generates a key in `bucket`. Retries of the same `request` get the same key.
pub(super) fn generate_key(bucket: &Bucket, request: RequestId) -> Result<Key, Refusal> {
    key_of(
        Some(&bucket.bucket_type),
        &bucket.name,
        vtag::key_for(request).as_bytes(),
    )
}

/// Returns the bucket that a request names. Does not check the name of the bucket.
pub fn bucket_of(bucket_type: Option<&[u8]>, bucket: &[u8]) -> Bucket {
    Bucket {
        bucket_type: bucket_type.unwrap_or(Key::DEFAULT_TYPE).to_vec(),
        name: bucket.to_vec(),
    }
}
