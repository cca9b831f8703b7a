//! DELETE requests for a key. The node writes a tombstone, like any other value.

use std::time::Duration;

use cartwheel_core::id::RequestId;
use cartwheel_core::version::{Context, Value};
use cartwheel_core::{Answer, ClientError, ClientOp, Key, ReadOptions, WriteOptions};
use http::StatusCode;
use http::header::CONTENT_TYPE;

use super::call::{Head, attempt};
use super::condition::Preconditions;
use super::fields;
use super::refusal::Refusal;
use super::response::{self, Response, with};
use super::route::BucketPath;

/// A parsed delete. If the client sends no context, the node has to read the key first. A tombstone without a
/// context would not replace any of the existing versions.
#[derive(Clone, Debug)]
pub struct Delete {
    pub key: Key,
    context: Option<Context>,
    /// Always 0 without a context, because each attempt may then delete different versions.
    pub(crate) attempt: u32,
    read: ReadOptions,
    write: WriteOptions,
    pub timeout: Option<Duration>,
    preconditions: Preconditions,
}

impl Delete {
    pub(super) fn parse(path: &BucketPath, key: &[u8], head: &Head) -> Result<Self, Refusal> {
        let preconditions = Preconditions::for_other_change(head.headers)?;
        let key = path.key(key)?;
        let context = fields::context(head.headers, fields::VCLOCK)?;
        let (read, write) = head.query.delete_options()?;
        let attempt = if context.is_some() {
            attempt(head.headers)?
        } else {
            0
        };

        Ok(Self {
            key,
            context,
            attempt,
            read,
            write,
            timeout: head.query.timeout()?,
            preconditions,
        })
    }

    /// Returns the client's context if it is enough to delete the key. Returns `None` if the node has to read
    /// the key first, because the client sent no context or there are preconditions to check.
    pub fn context(&self) -> Option<&Context> {
        if self.is_conditional() {
            return None;
        }
        self.context.as_ref()
    }

    pub fn is_conditional(&self) -> bool {
        !self.preconditions.is_empty()
    }

    pub fn read_op(&self) -> ClientOp {
        ClientOp::Get(self.read)
    }

    /// Returns the write of the tombstone, given the result of the read, or the final response as an
    /// error. An earlier attempt of the same `request` may already have deleted the key.
    pub fn write_op_after(
        &self,
        request: RequestId,
        result: &Result<Answer, ClientError>,
    ) -> Result<ClientOp, Box<Response>> {
        let write = |answer: &Answer| match &self.context {
            Some(context) => self.write_op(context.clone()),
            None => answer.delete(self.write.clone()),
        };
        let response = match result {
            Ok(answer) if answer.siblings.by_request(request).is_some() => return Ok(write(answer)),
            // Preconditions are ignored for a request that would fail without them.
            Ok(answer) if self.context.is_none() && !answer.siblings.is_found() => {
                response::not_found(answer)
            }
            Ok(answer) => match self.preconditions.refusal(answer) {
                Some(failed) => failed,
                None => return Ok(write(answer)),
            },
            Err(ClientError::NoType) => response::no_type(&self.key),
            Err(error) => response::failed(error),
        };
        Err(Box::new(response::vary_encoding(response)))
    }

    pub fn write_op(&self, context: Context) -> ClientOp {
        ClientOp::Put {
            context,
            value: Value::Tombstone,
            options: self.write.clone(),
        }
    }

    pub fn render(&self, result: &Result<Answer, ClientError>) -> Response {
        response::vary_encoding(match result {
            Ok(_) => with(
                response::empty(StatusCode::NO_CONTENT),
                CONTENT_TYPE,
                b"text/html",
            ),
            Err(ClientError::NoType) => response::no_type(&self.key),
            Err(error) => response::failed(error),
        })
    }
}
