//! Paginated requests, so that neither side holds a whole bucket in memory.

use std::sync::atomic::Ordering;

use anyhow::{Result, bail};
use cartwheel_node::data::{KeyLine, PARTIAL_QUERY, Page, PageRequest, UserBytes};
use cartwheel_riak::ErrorCode;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

use super::doubts;
use super::names::Bucket;
use crate::common::client::{Client, to_json};

pub struct Pages<'a> {
    client: &'a Client,
    path: String,
    /// The next request, or `None` after the last page.
    request: Option<PageRequest>,
}

impl<'a> Pages<'a> {
    pub fn new(client: &'a Client, what: &str, request: PageRequest) -> Self {
        let mut path = format!("/cartwheel/data/{what}");
        if client.allows_partial == Some(true) {
            path = format!("{path}?{PARTIAL_QUERY}");
        }
        Self {
            client,
            path,
            request: Some(request),
        }
    }

    pub async fn next<T: DeserializeOwned>(&mut self) -> Result<Option<T>> {
        self.next_with(|body| serde_json::from_slice(body)).await
    }

    async fn next_with<T>(&mut self, parse: fn(&[u8]) -> serde_json::Result<Page<T>>) -> Result<Option<T>> {
        let Some(request) = self.request.take() else {
            return Ok(None);
        };

        let response = self
            .client
            .send_repeatable(&self.path, to_json(&request))
            .await?
            .response;
        if response.status().is_server_error() && ErrorCode::of_response(&response) == ErrorCode::Uncovered {
            bail!(doubts::lack_of_replicas(self.client));
        }

        let Page {
            found,
            next,
            partial,
            data_lost,
        } = self.client.decode_with(&response, parse)?;
        self.client.saw_lost_data.fetch_or(data_lost, Ordering::Relaxed);
        self.client
            .saw_partial_listing
            .fetch_or(partial, Ordering::Relaxed);
        doubts::check_listings(self.client)?;

        self.request = next.map(|after| PageRequest {
            after: Some(after),
            ..request
        });
        Ok(Some(found))
    }
}

/// Requests each page while the caller handles the previous one. The last message is `Ok(None)` or an error.
pub fn prefetch_export(client: Client, request: PageRequest) -> mpsc::Receiver<Result<Option<Vec<KeyLine>>>> {
    let (sender, receiver) = mpsc::channel(1);
    tokio::spawn(async move {
        let mut pages = Pages::new(&client, "export", request);
        while let Ok(slot) = sender.reserve().await {
            let page = pages.next_with(cartwheel_bulk::json::decode_page).await;
            let is_last = !matches!(page, Ok(Some(_)));
            slot.send(page);
            if is_last {
                break;
            }
        }
    });
    receiver
}

/// The part of a cluster that an export covers. `None` stands for all.
#[derive(Serialize, Deserialize)]
pub struct Scope {
    #[serde(rename = "type")]
    pub bucket_type: Option<UserBytes>,
    pub bucket: Option<UserBytes>,
}

impl From<Bucket> for Scope {
    fn from(bucket: Bucket) -> Self {
        Self {
            bucket_type: Some(bucket.bucket_type),
            bucket: Some(bucket.name),
        }
    }
}

impl Scope {
    pub fn only_bucket(&self) -> Option<Bucket> {
        Some(Bucket {
            bucket_type: self.bucket_type.clone()?,
            name: self.bucket.clone()?,
        })
    }

    /// Returns whether the scope covers a bucket, or the bucket type itself if `bucket` is `None`.
    pub fn contains(&self, bucket_type: &[u8], bucket: Option<&[u8]>) -> bool {
        let has_type = self.bucket_type.as_ref().is_none_or(|only| only.0 == bucket_type);
        let has_bucket = match (&self.bucket, bucket) {
            (Some(only), Some(bucket)) => only.0 == bucket,
            _ => true,
        };
        has_type && has_bucket
    }
}

/// Returns the cluster's buckets within `scope`.
pub async fn buckets(client: &Client, scope: &Scope) -> Result<Vec<Bucket>> {
    if let Some(bucket) = scope.only_bucket() {
        return Ok(vec![bucket]);
    }

    let mut types = vec![scope.bucket_type.clone().unwrap_or_else(UserBytes::default_type)];
    if scope.bucket_type.is_none() {
        for line in client.props().await? {
            if line.active == Some(true) {
                types.push(line.bucket_type);
            }
        }
    }

    let mut buckets = Vec::new();
    for bucket_type in types {
        let mut pages = Pages::new(client, "buckets", PageRequest::first(bucket_type.clone(), None));
        while let Some(names) = pages.next::<Vec<UserBytes>>().await? {
            buckets.extend(names.into_iter().map(|name| Bucket {
                bucket_type: bucket_type.clone(),
                name,
            }));
        }
    }
    Ok(buckets)
}
