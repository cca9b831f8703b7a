//! DELETE requests for a key. The node writes a tombstone, like any other value.

use std::time::Duration;

use cartwheel_core::id::RequestId;
use cartwheel_core::version::{Context, Value};
use cartwheel_core::{Answer, ClientError, ClientOp, Condition, Key, ReadOptions, WriteOptions};
use http::StatusCode;
use http::header::CONTENT_TYPE;

use super::call::{Head, attempt};
use super::condition::{self, Preconditions};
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
        let preconditions = Preconditions::for_write(head.headers);
        let key = path.key(key)?;
        let context = fields::context(head.headers, fields::VCLOCK)?;
        let (read, mut write) = head.query.delete_options()?;
        write.condition = condition::not_modified(head.headers)?;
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
        let response = match result {
            // Preconditions are ignored for a request that would fail without them.
            Ok(found)
                if self.context.is_none()
                    && !found.siblings.is_found()
                    && found.siblings.by_request(request).is_none() =>
            {
                response::not_found(found)
            }
            Ok(found) => match self.options_after(request, found) {
                Ok(options) => {
                    return Ok(match self.context.clone() {
                        Some(context) => tombstone(context, options),
                        None => found.delete(options),
                    });
                }
                Err(failed) => *failed,
            },
            Err(ClientError::NoType) => response::no_type(&self.key),
            Err(error) => response::failed(error),
        };
        Err(Box::new(response::vary_encoding(response)))
    }

    fn options_after(&self, request: RequestId, found: &Answer) -> Result<WriteOptions, Box<Response>> {
        let mut options = self.write.clone();
        if self.is_conditional() {
            let context = self.context.clone().unwrap_or_default();
            let condition = match self.preconditions.condition_after(request, &context, found)? {
                // Two deletes of one value must not both succeed because another has been written meanwhile.
                Condition::Exists if found.siblings.by_request(request).is_none() => {
                    Condition::NotModified(found.context())
                }
                Condition::Exists => Condition::NotModified(context),
                condition => condition,
            };
            options.condition.get_or_insert(condition);
        }
        Ok(options)
    }

    pub fn write_op(&self, context: Context) -> ClientOp {
        tombstone(context, self.write.clone())
    }

    pub fn render(&self, result: &Result<Answer, ClientError>) -> Response {
        if matches!(result, Err(ClientError::Unfit(_))) && self.write.condition.is_none() {
            return condition::overtaken();
        }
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

fn tombstone(context: Context, options: WriteOptions) -> ClientOp {
    ClientOp::Put {
        context,
        value: Value::Tombstone,
        options,
    }
}
