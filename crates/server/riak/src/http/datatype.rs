//! Requests for data types, `/types/T/buckets/B/datatypes[/K]`, and for Riak's legacy counters,
//! `/buckets/B/counters/K`.
//!
//! The bucket type determines the kind of the values. The node's HTTP server looks up the properties of
//! [`DataType::bucket`], passes them to [`DataType::check_bucket`], and only then reads the body.

use std::time::Duration;

use bytes::Bytes;
use cartwheel_core::bucket::{Bucket, EffectiveProps};
use cartwheel_core::datatype::{self, Kind, Op, State};
use cartwheel_core::id::RequestId;
use cartwheel_core::version::{Context, Policy};
use cartwheel_core::{Answer, ClientError, ClientOp, Condition, Key, ReadOptions, WriteOptions};
use cartwheel_wire::encode_context;
use http::header::{CONTENT_LENGTH, CONTENT_TYPE, LOCATION};
use http::{Method, StatusCode};

use super::call::{Head, attempt};
use super::condition::{self, Preconditions};
use super::fields::is_json;
use super::refusal::Refusal;
use super::response::{self, Response, set, with};
use super::route::{BucketPath, quote};
use crate::datatype::{json, kind_name, kind_of, value_of};
use crate::json_text::InvalidBytes;
use crate::serve::Unavailable;
use crate::{ErrorCode, Fill, shorten, vtag};

#[derive(Clone, Debug)]
pub struct DataType {
    path: BucketPath,
    /// `None` if the node generates the key. A read without a key finds nothing.
    key: Option<Key>,
    api: Api,
    verb: Verb,
    pub(crate) fill: Fill,
    includes_context: bool,
    invalid_bytes: InvalidBytes,
    /// The comma-separated data types that the client expects. Needed because their operations look the same
    /// in JSON.
    expected_kinds: Option<String>,
    pub timeout: Option<Duration>,
    pub(crate) attempt: u32,
    preconditions: Preconditions,
    /// The options for the read that checks an update's preconditions.
    precondition_read: Option<ReadOptions>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Api {
    /// A path with a bucket type. The bodies are JSON.
    Typed,
    /// The path of a legacy counter. The bodies are plain numbers.
    Counter,
}

#[derive(Clone, Debug)]
enum Verb {
    Read(ReadOptions),
    Change {
        options: WriteOptions,
        returns_value: bool,
        returns_context: bool,
    },
}

/// The kind of a bucket's values, and the precision that applies if they are HyperLogLogs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BucketDataType {
    kind: Kind,
    precision: u8,
}

impl DataType {
    pub(super) fn parse(
        path: BucketPath,
        key: Option<Vec<u8>>,
        api: Api,
        head: &Head,
    ) -> Result<Self, Refusal> {
        let is_change = head.method == Method::POST;
        if api == Api::Typed && is_change && !is_json(head.headers) {
            return Err(Refusal::NotAcceptable);
        }

        let key = key.map(|key| path.key(&key)).transpose()?;
        let returns_value = match api {
            Api::Typed => head.query.switch("returnbody")?.unwrap_or(false),
            Api::Counter => head.query.is_true("returnvalue"),
        };
        let includes_context = head.query.switch("include_context")?.unwrap_or(true);
        let verb = if is_change {
            Verb::Change {
                options: head.query.write_options()?,
                returns_value,
                returns_context: head.query.switch("returncontext")?.unwrap_or(false),
            }
        } else {
            Verb::Read(head.query.read_options()?)
        };

        let preconditions = if is_change {
            Preconditions::for_other_change(head.headers)?
        } else {
            Preconditions::for_read(head.headers)
        };
        let precondition_read = if is_change && !preconditions.is_empty() {
            Some(head.query.read_options()?)
        } else {
            None
        };

        let timeout = head.query.timeout_unless_zero()?;
        Ok(Self {
            path,
            key,
            api,
            verb,
            fill: head.query.fill()?,
            includes_context,
            invalid_bytes: head.query.invalid_bytes(),
            expected_kinds: head.query.text("datatype").map(str::to_owned),
            timeout,
            attempt: if is_change { attempt(head.headers)? } else { 0 },
            preconditions,
            precondition_read,
        })
    }

    /// Returns the read that is needed to check an update's preconditions, if it has any.
    pub(crate) fn read_op(&self) -> Option<ClientOp> {
        self.precondition_read.map(ClientOp::Get)
    }

    /// Returns the condition of the update that follows the read, or the final response if a precondition does not
    /// hold or the read has failed.
    pub(crate) fn condition_after(
        &self,
        request: RequestId,
        found: &Result<Answer, ClientError>,
    ) -> Result<Condition, Box<Response>> {
        match found {
            Ok(found) => self
                .preconditions
                .condition_after(request, &Context::EMPTY, found),
            Err(error) => Err(Box::new(response::failed(error))),
        }
    }

    pub fn bucket(&self) -> Bucket {
        self.path.bucket.clone()
    }

    pub fn is_change(&self) -> bool {
        matches!(self.verb, Verb::Change { .. })
    }

    pub fn shows_value(&self) -> bool {
        matches!(
            self.verb,
            Verb::Read(_)
                | Verb::Change {
                    returns_value: true,
                    ..
                }
        )
    }

    /// Returns the bucket's data type, or an error response if the bucket does not fit the request. `props`
    /// is `None` if the bucket type does not exist.
    pub fn check_bucket(&self, props: Option<&EffectiveProps>) -> Result<BucketDataType, Box<Response>> {
        let bucket_type = &self.path.bucket.bucket_type;
        let Some(props) = props else {
            let name = String::from_utf8_lossy(bucket_type);
            let response = response::text(StatusCode::NOT_FOUND, format!("Unknown bucket type: {name}\n"));
            return Err(Box::new(ErrorCode::NoSuchType.add_to(response)));
        };

        let kind = match (self.api, props.datatype) {
            (Api::Counter, _) if self.is_change() && props.policy != Policy::KeepSiblings => {
                let text = "Counters require bucket property 'allow_mult=true'";
                return Err(Box::new(wrong_type(StatusCode::CONFLICT, text)));
            }
            (Api::Counter, _) => Kind::Counter,
            (Api::Typed, _) if bucket_type == Key::DEFAULT_TYPE => {
                return Err(Box::new(ErrorCode::WrongType.add_to(self.redirect_to_counters())));
            }
            (Api::Typed, Some(datatype)) => kind_of(datatype),
            (Api::Typed, None) => {
                let text = "Bucket datatype 'undefined' is not a supported type.\n";
                return Err(Box::new(wrong_type(StatusCode::FORBIDDEN, text)));
            }
        };

        let name = kind_name(kind);
        if let Some(expected) = &self.expected_kinds
            && !expected.split(',').any(|listed| listed == name)
        {
            let text = format!("the bucket type holds the data type {name}, not {expected}\n");
            return Err(Box::new(wrong_type(StatusCode::BAD_REQUEST, &text)));
        }

        Ok(BucketDataType {
            kind,
            precision: props.hll_precision,
        })
    }

    fn redirect_to_counters(&self) -> Response {
        let text = "Counters in the default bucket-type should use the legacy URL\n";
        let key = self.key.as_ref().map(|key| quote(key.key())).unwrap_or_default();
        let location = format!("/buckets/{}/counters/{key}", quote(&self.path.bucket.name));
        with(
            response::text(StatusCode::MOVED_PERMANENTLY, text),
            LOCATION,
            location.as_bytes(),
        )
    }

    /// Returns the key, or `None` for a read without a key. If the node has to generate the key, retries of
    /// the same `request` get the same key.
    pub fn key(&self, request: RequestId) -> Result<Option<Key>, Refusal> {
        match (&self.key, &self.verb) {
            (Some(key), _) => Ok(Some(key.clone())),
            (None, Verb::Read(_)) => Ok(None),
            (None, Verb::Change { .. }) => self.path.key(vtag::key_for(request).as_bytes()).map(Some),
        }
    }

    pub fn op(&self, data_type: &BucketDataType, body: &Bytes) -> Result<ClientOp, Box<Response>> {
        let options = match &self.verb {
            Verb::Read(options) => return Ok(ClientOp::Get(*options)),
            Verb::Change { options, .. } => options.clone(),
        };

        let (op, context) = match self.api {
            Api::Counter => (Op::Counter(amount(body)?), None),
            Api::Typed => json::decode(data_type.kind, data_type.precision, body).map_err(|error| {
                let response = response::text(StatusCode::BAD_REQUEST, shorten(error.to_string()));
                Box::new(response::vary_encoding(ErrorCode::Invalid.add_to(response)))
            })?,
        };
        Ok(ClientOp::Update { op, context, options })
    }

    pub fn render(
        &self,
        data_type: &BucketDataType,
        key: &Key,
        result: &Result<Answer, ClientError>,
    ) -> Response {
        match (result, self.api) {
            (Ok(answer), _) => self.render_done(data_type, key, answer),
            (Err(ClientError::Invalid(cartwheel_core::InvalidRequest::OneValue)), _) => {
                wrong_type(StatusCode::FORBIDDEN, "Bucket must be allow_mult=true\n")
            }
            (Err(ClientError::Unfit(_)), _) => condition::overtaken(),
            (Err(error), Api::Counter) => response::failed(error),
            (Err(error), Api::Typed) => response::vary_encoding(response::failed(error)),
        }
    }

    pub fn failed(why: &Unavailable) -> Response {
        response::unavailable(why)
    }

    pub fn not_found(&self, data_type: &BucketDataType) -> Response {
        match self.api {
            Api::Counter => response::text(StatusCode::NOT_FOUND, "not found\n"),
            Api::Typed => response::json(StatusCode::NOT_FOUND, json::not_found(data_type.kind)),
        }
    }

    fn render_done(&self, data_type: &BucketDataType, key: &Key, answer: &Answer) -> Response {
        let mut response = match (&self.verb, value_of(answer, data_type.kind)) {
            (Verb::Read(_), None) => self.not_found(data_type),
            (Verb::Read(_), Some(value)) => {
                let refusal = self.preconditions.refusal_without_tag();
                refusal.unwrap_or_else(|| self.render_value(&value, &answer.context()))
            }
            (Verb::Change { .. }, Some(value)) if self.shows_value() => {
                self.render_value(&value, &answer.context())
            }
            (Verb::Change { returns_context, .. }, _)
                if *returns_context
                    && matches!(data_type.kind, Kind::Set | Kind::Map)
                    && let Some(dot) = answer.dot =>
            {
                let context = encode_context(&answer.context());
                response::json(StatusCode::OK, json::encode_receipt(&context, dot))
            }
            (Verb::Change { .. }, _) => self.empty_response(),
        };

        if self.is_change() && self.key.is_none() {
            if response.status().is_success() {
                *response.status_mut() = StatusCode::CREATED;
            }
            if response.body().is_empty() {
                set(&mut response, CONTENT_LENGTH, b"0");
            }
            let [bucket_type, bucket, key] = [key.bucket_type(), key.bucket(), key.key()].map(quote);
            let location = format!("/types/{bucket_type}/buckets/{bucket}/keys/{key}");
            set(&mut response, LOCATION, location.as_bytes());
        }
        response
    }

    fn render_value(&self, value: &datatype::DataType, context: &Context) -> Response {
        if self.api == Api::Counter
            && let State::Counter(counter) = &*value.to_state()
        {
            return response::text(StatusCode::OK, counter.value().to_string());
        }

        let context = self.includes_context.then(|| encode_context(context));
        match json::encode(value, context.as_deref(), self.invalid_bytes) {
            Ok(body) => response::json(StatusCode::OK, body),
            Err(error) => response::not_utf8(error),
        }
    }

    fn empty_response(&self) -> Response {
        let response = response::empty(StatusCode::NO_CONTENT);
        match self.api {
            Api::Counter => with(response, CONTENT_TYPE, b"text/plain"),
            Api::Typed => with(response::vary_encoding(response), CONTENT_TYPE, response::JSON),
        }
    }
}

fn wrong_type(status: StatusCode, text: &str) -> Response {
    ErrorCode::WrongType.add_to(response::text(status, text))
}

/// Parses the body of a legacy counter update: the number to add.
fn amount(body: &[u8]) -> Result<i64, Box<Response>> {
    let text = std::str::from_utf8(body).ok();
    text.and_then(|text| text.parse().ok())
        .ok_or_else(|| Box::new(ErrorCode::Invalid.add_to(response::plain_page(StatusCode::BAD_REQUEST))))
}
