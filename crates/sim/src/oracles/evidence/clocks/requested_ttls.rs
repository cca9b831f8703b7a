//! Every `ttl` property that an application has requested. A node may use any of them while they propagate.

use std::collections::BTreeSet;

use cartwheel_core::bucket::NumberProp;
use cartwheel_core::{AdminOp, Key};

#[derive(Debug, Default)]
pub struct RequestedTtls(BTreeSet<RequestedTtl>);

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct RequestedTtl {
    bucket_type: Vec<u8>,
    /// `None` for the whole type.
    bucket: Option<Vec<u8>>,
    seconds: u32,
}

impl RequestedTtls {
    /// Records and returns the `ttl` that `op` sets.
    pub fn add(&mut self, op: &AdminOp) -> Option<u32> {
        let (bucket_type, bucket, ttl) = match op {
            AdminOp::SetProps { bucket, props } => (
                &bucket.bucket_type,
                Some(&bucket.name),
                props.numbers[NumberProp::Ttl]?,
            ),
            AdminOp::ResetProps { bucket } => (&bucket.bucket_type, Some(&bucket.name), 0),
            AdminOp::CreateType { name, props } | AdminOp::SetTypeProps { name, props } => {
                (name, None, props.numbers[NumberProp::Ttl]?)
            }
            _ => return None,
        };

        self.0.insert(RequestedTtl {
            bucket_type: bucket_type.clone(),
            bucket: bucket.cloned(),
            seconds: ttl,
        });
        Some(ttl)
    }

    pub fn of(&self, key: &Key) -> impl Iterator<Item = u32> {
        self.0
            .iter()
            .filter(|ttl| ttl.bucket_type == key.bucket_type())
            .filter(|ttl| ttl.bucket.as_ref().is_none_or(|name| name == key.bucket()))
            .map(|ttl| ttl.seconds)
    }
}
