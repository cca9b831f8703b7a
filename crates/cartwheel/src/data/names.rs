//! Finds the bucket that a user means. Commands print `TYPE/BUCKET`, but the name of a bucket can contain a slash too.

use cartwheel_node::data::{PageRequest, UserBytes};

use super::bucket_name;
use super::pages::Pages;
use crate::cluster::client::Client;

/// Splits `TYPE/BUCKET` if that bucket has keys, and the one of the default type with this whole name has none.
pub async fn split_printed(
    client: &Client,
    bucket_type: &UserBytes,
    name: &UserBytes,
) -> Option<(UserBytes, UserBytes)> {
    let at = name.0.iter().position(|byte| *byte == b'/')?;
    let parts = (name.0[..at].into(), name.0[at + 1..].into());
    let is_printed = *bucket_type == UserBytes::default_type()
        && !has_keys(client, bucket_type, name).await?
        && has_keys(client, &parts.0, &parts.1).await?;
    is_printed.then_some(parts)
}

async fn has_keys(client: &Client, bucket_type: &UserBytes, bucket: &UserBytes) -> Option<bool> {
    let mut pages = Pages::new(client, "keys", PageRequest::first(bucket_type.clone(), Some(bucket.clone())));
    Some(!pages.next::<Vec<UserBytes>>().await.ok()??.is_empty())
}

pub fn no_keys(bucket_type: &UserBytes, bucket: &UserBytes) -> String {
    let name = bucket_name(bucket_type, bucket);
    format!("there is no bucket {name} with keys; `cartwheel bucket list` shows those of each --type")
}
