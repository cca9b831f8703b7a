//! Converts requests for all keys or buckets to listings.

use bytes::Bytes;
use cartwheel_core::Key;
use cartwheel_core::listing::{Listing, ListingError, Query, Span};

use super::get::timeout;
use super::message::{RpbListBucketsReq, RpbListKeysReq};
use super::names::bucket_of;
use super::refusal::Refusal;
use crate::index;

pub fn list_keys(request: &RpbListKeysReq) -> Result<Listing, Refusal> {
    let bucket = bucket_of(request.bucket_type.as_deref(), &request.bucket);
    if bucket.name.is_empty() {
        return Err(Refusal::EmptyBucket);
    }

    let query = Query::Keys {
        bucket,
        span: Span::default(),
    };
    Ok(Listing {
        query,
        after: None,
        limit: None,
        timeout: timeout(request.timeout)?,
        pr: None,
    })
}

pub fn list_buckets(request: &RpbListBucketsReq) -> Result<Listing, Refusal> {
    let bucket_type = request
        .bucket_type
        .clone()
        .unwrap_or(Bytes::from_static(Key::DEFAULT_TYPE));
    let query = Query::Buckets { bucket_type };
    Ok(Listing {
        query,
        after: None,
        limit: None,
        timeout: timeout(request.timeout)?,
        pr: None,
    })
}

pub(crate) fn listing_refusal(query: &Query, error: &ListingError) -> Refusal {
    let text = match error {
        ListingError::NoType => {
            format!(
                "No bucket-type named '{}'",
                String::from_utf8_lossy(query.bucket_type())
            )
        }
        // Clients recognize this text from other requests, and try another node.
        ListingError::NotAMember => error.to_string(),
        error => index::reason(error).to_owned(),
    };
    Refusal::Other(error.into(), text)
}
