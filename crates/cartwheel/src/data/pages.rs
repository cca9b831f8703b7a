//! Paginated requests, so that neither side holds more than one page in memory.

use cartwheel_node::data::{Page, PageRequest};
use serde::de::DeserializeOwned;

use crate::common::client::Client;

pub struct Pages<'a> {
    client: &'a Client,
    path: String,
    /// The next request, or `None` after the last page.
    request: Option<PageRequest>,
}

impl<'a> Pages<'a> {
    /// `what` is the path after `/cartwheel/data/`.
    pub fn new(client: &'a Client, what: &str, request: PageRequest) -> Self {
        Self { client, path: format!("/cartwheel/data/{what}"), request: Some(request) }
    }

    pub async fn next<T: DeserializeOwned>(&mut self) -> Result<Option<T>, String> {
        let Some(request) = self.request.take() else { return Ok(None) };
        let Page { found, next } = self.client.post_repeatable(&self.path, &request).await?;
        self.request = next.map(|after| PageRequest { after: Some(after), ..request });
        Ok(Some(found))
    }
}
