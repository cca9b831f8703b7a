//! POST requests for `KEY/touch`, which renew an expiry.

use std::time::Duration;

use cartwheel_core::{Answer, ClientError, ClientOp, Key, WriteOptions};
use http::StatusCode;

use super::call::Head;
use super::refusal::Refusal;
use super::response::{self, Response};
use super::route::BucketPath;

#[derive(Clone, Debug)]
pub struct Touch {
    pub key: Key,
    options: WriteOptions,
    pub timeout: Option<Duration>,
}

impl Touch {
    pub(super) fn parse(path: &BucketPath, key: &[u8], head: &Head) -> Result<Self, Refusal> {
        super::condition::refuse_all(head.headers)?;
        Ok(Self {
            key: path.key(key)?,
            options: head.query.write_options()?,
            timeout: head.query.timeout()?,
        })
    }

    pub fn op(&self) -> ClientOp {
        ClientOp::Touch(self.options.clone())
    }

    pub fn render(&self, result: &Result<Answer, ClientError>) -> Response {
        match result {
            Ok(_) => response::vary_encoding(response::empty(StatusCode::NO_CONTENT)),
            Err(ClientError::Unfit(_)) => response::text(StatusCode::NOT_FOUND, "not found\n"),
            Err(ClientError::NoType) => response::no_type(&self.key),
            Err(error) => response::failed(error),
        }
    }
}
