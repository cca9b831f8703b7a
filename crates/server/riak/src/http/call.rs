//! Parses the head of an HTTP request into the call that it asks for.

use cartwheel_core::bucket::Bucket;
use cartwheel_core::id::RequestId;
use http::request::Parts;
use http::{HeaderMap, HeaderName, Method};

use super::condition::Preconditions;
use super::datatype::{Api, DataType};
use super::delete::Delete;
use super::get::Get;
use super::index::Index;
use super::listing::{ListRequest, ListTarget};
use super::props::BucketProps;
use super::put::Put;
use super::query::Query;
use super::refusal::Refusal;
use super::resources::Resources;
use super::route::Route;
use super::touch::Touch;
use crate::props::Owner;

/// The cluster's settings that parsing and responding depend on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Defaults {
    pub n: u8,
}

impl Defaults {
    pub const fn new(n: u8) -> Self {
        Self { n }
    }
}

/// The parts of a request's head other than its path.
pub(super) struct Head<'a> {
    pub method: &'a Method,
    pub headers: &'a HeaderMap,
    pub query: Query<'a>,
}

/// A parsed request head. Puts, data type updates and property changes also need the request body.
#[derive(Clone, Debug)]
pub enum Call {
    Ping,
    Resources(Resources),
    Get(Get),
    Put(Box<Put>),
    Delete(Delete),
    Touch(Touch),
    DataType(DataType),
    Props(BucketProps),
    List(ListRequest),
    Index(Box<Index>),
}

impl Call {
    /// Parses the head of a request, so that an invalid request is rejected before its body is read.
    pub fn parse(head: &Parts, defaults: &Defaults) -> Result<Self, Refusal> {
        let route = Route::parse(head.uri.path())?;
        route.check_method(&head.method)?;

        let query = Query::parse(head.uri.query(), defaults);
        let head = &Head {
            method: &head.method,
            headers: &head.headers,
            query,
        };
        let call = Self::of_route(route, head)?;

        // Properties and listings have neither an entity tag nor a date, so their preconditions need no read.
        if matches!(call, Self::Props(_) | Self::List(_) | Self::Index(_)) {
            let preconditions = if head.method.is_safe() {
                Preconditions::for_read(head.headers)
            } else {
                Preconditions::for_other_change(head.headers)?
            };
            if let Some(response) = preconditions.refusal_without_tag() {
                return Err(Refusal::Precondition(response.status()));
            }
        }
        Ok(call)
    }

    fn of_route(route: Route, head: &Head) -> Result<Self, Refusal> {
        Ok(match (route, head.method) {
            (Route::Ping, _) => Self::Ping,
            (Route::Root, _) => Self::Resources(Resources::parse(head.headers)?),
            (Route::OldBucket(path) | Route::Bucket(path), &Method::POST) => {
                Self::Put(Box::new(Put::parse(path, None, head)?))
            }
            (Route::OldBucket(path), &Method::PUT) | (Route::Props(path), _) => {
                Self::Props(BucketProps::parse(Owner::Bucket(path.bucket), head)?)
            }
            (Route::OldBucket(path), _) => Self::show_old_bucket(path.bucket, head)?,
            (Route::Bucket(path), _) => {
                Self::List(ListRequest::parse(ListTarget::Keys(path.bucket), None, head)?)
            }
            (Route::Buckets(bucket_type), _) => {
                Self::List(ListRequest::parse(ListTarget::Buckets(bucket_type), None, head)?)
            }
            (Route::Index(path, field, values), _) => {
                Self::Index(Box::new(Index::parse(path.bucket, &field, values, head)?))
            }
            (Route::TypeProps(name), _) => Self::Props(BucketProps::parse(Owner::Type(name), head)?),
            (Route::DataType(path, key), _) => Self::DataType(DataType::parse(path, key, Api::Typed, head)?),
            (Route::Counter(path, key), _) => {
                Self::DataType(DataType::parse(path, Some(key), Api::Counter, head)?)
            }
            (Route::Object(path, key), &Method::PUT | &Method::POST) => {
                Self::Put(Box::new(Put::parse(path, Some(key), head)?))
            }
            (Route::Object(path, key), &Method::DELETE) => Self::Delete(Delete::parse(&path, &key, head)?),
            (Route::Touch(path, key), _) => Self::Touch(Touch::parse(&path, &key, head)?),
            (Route::Object(path, key), _) => Self::Get(Get::parse(&path, &key, head)?),
        })
    }

    /// Parses a read of a bucket at its legacy path. The response contains the properties, the keys, or both.
    fn show_old_bucket(bucket: Bucket, head: &Head) -> Result<Self, Refusal> {
        let props = match head.query.text("props") {
            Some("false") => None,
            _ => Some(BucketProps::parse(Owner::Bucket(bucket.clone()), head)?),
        };
        match (head.query.text("keys"), props) {
            (Some("true" | "stream"), props) => Ok(Self::List(ListRequest::parse(
                ListTarget::Keys(bucket),
                props,
                head,
            )?)),
            (_, Some(props)) => Ok(Self::Props(props)),
            (_, None) => Err(Refusal::NoSuchPage),
        }
    }
}

/// Parses the `X-Cartwheel-Request-Id` header, which contains 32 hexadecimal digits. The client chooses the
/// ID and reuses it for retries, so that the request is not executed twice.
pub fn request_id(headers: &HeaderMap) -> Result<Option<RequestId>, Refusal> {
    let Some(header) = headers.get(const { HeaderName::from_static("x-cartwheel-request-id") }) else {
        return Ok(None);
    };

    let digits = header.to_str().map_err(|_| Refusal::RequestId)?;
    if digits.len() != 32 || !digits.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Err(Refusal::RequestId);
    }
    u128::from_str_radix(digits, 16)
        .map(|id| Some(RequestId(id)))
        .map_err(|_| Refusal::RequestId)
}

/// Parses the `X-Cartwheel-Attempt` header: the number of earlier attempts that a node may have executed. It
/// is ignored unless the client also sends a request ID.
pub(super) fn attempt(headers: &HeaderMap) -> Result<u32, Refusal> {
    let Some(header) = headers.get(const { HeaderName::from_static("x-cartwheel-attempt") }) else {
        return Ok(0);
    };

    let text = String::from_utf8_lossy(header.as_bytes());
    let invalid = |_| Refusal::Parameter {
        name: "X-Cartwheel-Attempt",
        value: text.to_string(),
        allowed: "a number from 0 to 4294967295",
    };
    let attempt = text.parse().map_err(invalid)?;

    if request_id(headers)?.is_none() {
        return Ok(0);
    }
    Ok(attempt)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(header: &'static str) -> Result<Option<RequestId>, Refusal> {
        let name = http::HeaderName::from_static("x-cartwheel-request-id");
        request_id(&HeaderMap::from_iter([(
            name,
            http::HeaderValue::from_static(header),
        )]))
    }

    #[test]
    fn a_request_id_is_32_digits_and_no_sign() {
        assert_eq!(id("000000000000000000000000000000ff"), Ok(Some(RequestId(255))));
        assert_eq!(id("+00000000000000000000000000000ff"), Err(Refusal::RequestId));
        assert_eq!(id("ff"), Err(Refusal::RequestId));
    }
}
