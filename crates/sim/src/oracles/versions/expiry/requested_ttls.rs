//! Every `ttl` property that an application has requested. A node may use any of them while they propagate.

use std::collections::BTreeSet;

use cartwheel_core::{AdminOp, Key};

/// Entries are `(bucket type, bucket, seconds)`. The bucket is `None` for the whole type.
#[derive(Debug, Default)]
pub struct RequestedTtls(BTreeSet<(Vec<u8>, Option<Vec<u8>>, u32)>);

impl RequestedTtls {
    /// Records and returns the `ttl` that `op` sets.
    pub fn add(&mut self, op: &AdminOp) -> Option<u32> {
        let (bucket_type, bucket, ttl) = match op {
            AdminOp::SetProps { bucket, props } => (&bucket.bucket_type, Some(&bucket.name), props.ttl?),
            AdminOp::ResetProps { bucket } => (&bucket.bucket_type, Some(&bucket.name), 0),
            AdminOp::CreateType { name, props } | AdminOp::SetTypeProps { name, props } => {
                (name, None, props.ttl?)
            }
            _ => return None,
        };
        self.0.insert((bucket_type.clone(), bucket.cloned(), ttl));
        Some(ttl)
    }

    pub fn of(&self, key: &Key) -> impl Iterator<Item = u32> {
        let of_type = self
            .0
            .iter()
            .filter(|(bucket_type, ..)| bucket_type == key.bucket_type());
        of_type
            .filter(|(_, bucket, _)| bucket.as_ref().is_none_or(|name| name == key.bucket()))
            .map(|(.., ttl)| *ttl)
    }
}
