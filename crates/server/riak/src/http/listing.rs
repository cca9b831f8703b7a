//! Lists the keys of a bucket, or the buckets of a bucket type.
//!
//! A bucket's legacy path can also return its properties.
//!
//! With `keys=true`, the response is a single object. With `keys=stream`, it is a sequence of objects:
//! `{"keys":[..]}{"keys":[..]}`. Without either, it is `{}`. Errors have the same form, `{"error":".."}`,
//! so that they can also follow a part of the list.

use std::time::Duration;

use bytes::Bytes;
use cartwheel_core::Quorum;
use cartwheel_core::bucket::Bucket;
use cartwheel_core::listing::{Entry, Listing, ListingError, Query as CoreQuery, Span};
use http::header::ACCEPT;
use http::{Method, StatusCode};
use serde_json::{Value, json};

use super::call::Head;
use super::props::BucketProps;
use super::refusal::Refusal;
use super::response::{self, Response, with};
use crate::index;
use crate::json_text::{InvalidBytes, NotUtf8};
use crate::props::OwnerProps;

const RIAK_PYTHON_ACCEPT: &str = "multipart/mixed, application/json, */*;q=0.5";

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ListTarget {
    Keys(Bucket),
    /// The bucket type whose buckets are listed.
    Buckets(Vec<u8>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResponseForm {
    /// An empty object, because the client did not ask for the items.
    Nothing,
    /// The response to a HEAD request, for which no listing runs.
    HeadOnly,
    Whole,
    /// A sequence of objects, sent while the nodes are still finding items.
    Stream,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListRequest {
    pub target: ListTarget,
    pub form: ResponseForm,
    pr: Option<Quorum>,
    timeout: Option<Duration>,
    invalid_bytes: InvalidBytes,
    /// Riak's Python client raises the error in a stream's body. After an error status, it never releases
    /// the stream's connection, and hangs when it closes.
    reads_error_from_body: bool,
    /// If set, the response also contains the bucket's properties, which must be
    /// fetched with this request first.
    pub props: Option<BucketProps>,
}

impl ListRequest {
    pub(super) fn parse(
        target: ListTarget,
        props: Option<BucketProps>,
        head: &Head,
    ) -> Result<Self, Refusal> {
        let form = match head.query.text(target.name()) {
            Some("true" | "stream") if head.method == Method::HEAD => ResponseForm::HeadOnly,
            Some("true") => ResponseForm::Whole,
            Some("stream") => ResponseForm::Stream,
            _ => ResponseForm::Nothing,
        };

        let timeout = head.query.text("timeout").map(|text| match text.parse::<i64>() {
            // A timeout of zero or less is not rejected here. The listing starts with no time left, so the
            // client gets the same response as for any other timeout.
            Ok(millis) => Ok(Duration::from_millis(u64::try_from(millis).unwrap_or(0))),
            Err(_) => Err(Refusal::Timeout(text.to_owned())),
        });

        Ok(Self {
            target,
            form,
            pr: head.query.optional_quorum("pr")?,
            timeout: timeout.transpose()?,
            invalid_bytes: head.query.invalid_bytes(),
            reads_error_from_body: form == ResponseForm::Stream
                && head
                    .headers
                    .get(ACCEPT)
                    .is_some_and(|accept| accept == RIAK_PYTHON_ACCEPT),
            props,
        })
    }

    pub fn listing(&self) -> Listing {
        let query = match &self.target {
            ListTarget::Keys(bucket) => CoreQuery::Keys {
                bucket: bucket.clone(),
                span: Span::default(),
            },
            ListTarget::Buckets(bucket_type) => CoreQuery::Buckets {
                bucket_type: Bytes::copy_from_slice(bucket_type),
            },
        };
        Listing {
            query,
            after: None,
            limit: None,
            timeout: self.timeout,
            pr: self.pr,
        }
    }

    pub fn nothing(&self) -> Response {
        self.whole("{}".into())
    }

    /// Encodes one object of a stream.
    pub fn names<'a>(&self, entries: impl Iterator<Item = &'a Entry>) -> Result<Bytes, NotUtf8> {
        self.all(None, entries)
    }

    /// Encodes the whole body: the properties of the bucket, if they are given, and all names.
    pub fn all<'a>(
        &self,
        props: Option<&OwnerProps>,
        entries: impl Iterator<Item = &'a Entry>,
    ) -> Result<Bytes, NotUtf8> {
        let names = self.invalid_bytes.list(entries.map(|entry| &entry.key))?;
        let props = self
            .props_object(props)
            .map(|object| format!(",\"props\":{}", object["props"]));
        let field = self.target.name();
        Ok(format!("{{\"{field}\":{names}{}}}", props.unwrap_or_default()).into())
    }

    /// Encodes the object with the bucket's properties that starts a stream, if the client asked for them.
    pub(crate) fn opening(&self, props: Option<&OwnerProps>) -> Option<Bytes> {
        self.props_object(props).map(|object| object.to_string().into())
    }

    fn props_object(&self, props: Option<&OwnerProps>) -> Option<Value> {
        Some(self.props.as_ref()?.json(props?))
    }

    pub fn whole(&self, body: Bytes) -> Response {
        response::json(StatusCode::OK, body)
    }

    /// Creates the head of a streamed response.
    pub fn head(&self) -> http::Response<()> {
        let mut response = self.whole(Bytes::new());
        response.headers_mut().remove(http::header::CONTENT_LENGTH);
        response.map(|_| ())
    }

    /// Encodes an error, as the whole body or at its end.
    pub fn error(reason: &str) -> Bytes {
        json!({ "error": reason }).to_string().into()
    }

    /// Creates the response for a listing that failed before the response started.
    pub fn failed(&self, error: &ListingError) -> Response {
        let status = StatusCode::SERVICE_UNAVAILABLE;
        let response = match error {
            ListingError::NoType => return response::no_such_type(),
            ListingError::NotAMember | ListingError::Overloaded { .. } => {
                response::text(status, format!("{error}\n"))
            }
            ListingError::Uncovered { .. } | ListingError::Timeout => {
                let status = if self.reads_error_from_body {
                    StatusCode::OK
                } else {
                    status
                };
                response::json(status, Self::error(index::reason(error)))
            }
        };
        with(
            crate::ErrorCode::from(error).add_to(response),
            response::ERROR,
            error.to_string().as_bytes(),
        )
    }
}

impl ListTarget {
    fn name(&self) -> &'static str {
        match self {
            Self::Keys(_) => "keys",
            Self::Buckets(_) => "buckets",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::Defaults;

    fn list(target: &str) -> Result<ListRequest, Refusal> {
        parse(http::Request::get(target))
    }

    fn parse(request: http::request::Builder) -> Result<ListRequest, Refusal> {
        let (head, ()) = request.body(()).expect("a request").into_parts();
        match super::super::Call::parse(&head, &Defaults::new(3)) {
            Ok(super::super::Call::List(list)) => Ok(list),
            Ok(other) => panic!("{other:?}"),
            Err(refusal) => Err(refusal),
        }
    }

    #[test]
    fn the_path_and_the_query_determine_the_listing() {
        let keys = list("/types/t/buckets/b%2Fc/keys?keys=stream&timeout=5").expect("the request is valid");
        let bucket = Bucket {
            bucket_type: b"t".to_vec(),
            name: b"b/c".to_vec(),
        };
        assert_eq!(
            (&keys.target, keys.form),
            (&ListTarget::Keys(bucket), ResponseForm::Stream)
        );
        assert_eq!(keys.listing().timeout, Some(Duration::from_millis(5)));
        let buckets = list("/buckets?buckets=true").expect("the request is valid");
        assert_eq!(&buckets.target, &ListTarget::Buckets(b"default".to_vec()));
        assert_eq!(buckets.form, ResponseForm::Whole);
        assert_eq!(
            list("/buckets/b/keys").expect("the request is valid").form,
            ResponseForm::Nothing
        );
        assert_eq!(
            list("/buckets/b/keys?keys=true&timeout=x"),
            Err(Refusal::Timeout("x".to_owned()))
        );
        let expired = list("/buckets/b/keys?keys=true&timeout=0").expect("the request is valid");
        assert_eq!(expired.listing().timeout, Some(Duration::ZERO));
    }

    #[test]
    fn the_older_paths_list_the_same_with_properties_unless_they_are_unwanted() {
        let keys = list("/buckets/b/keys?keys=stream").expect("the request is valid");
        assert_eq!(list("/riak/b?keys=stream&props=false"), Ok(keys.clone()));
        let with_props = list("/riak/b?keys=stream").expect("the request is valid");
        assert_eq!(
            (&with_props.target, with_props.form),
            (&keys.target, ResponseForm::Stream)
        );
        assert!(with_props.props.is_some());
        assert_eq!(list("/riak?buckets=true"), list("/buckets?buckets=true"));
        assert_eq!(
            list("/riak/b?props=false"),
            Err(Refusal::NoSuchPage),
            "neither keys nor properties"
        );
    }

    #[test]
    fn names_that_are_not_text_are_refused_unless_they_may_be_escaped() {
        let entries = [&b"a\"b"[..], b"\xff"].map(|key| Entry {
            term: Bytes::new(),
            key: Bytes::from_static(key),
        });
        let names = |target| list(target).expect("the request is valid").names(entries.iter());
        assert_eq!(names("/buckets/b/keys?keys=true"), Err(NotUtf8));
        assert_eq!(
            names("/buckets/b/keys?keys=true&names=escaped"),
            Ok(r#"{"keys":["a\"b","\udcff"]}"#.into())
        );
    }

    #[test]
    fn a_failed_listing_has_an_error_status() {
        let stream = list("/buckets/b/keys?keys=stream").expect("the request is valid");
        let overloaded = ListingError::Overloaded { limit: 128 };
        for error in [ListingError::NotAMember, overloaded, ListingError::Timeout] {
            assert_eq!(stream.failed(&error).status(), 503);
        }
        assert_eq!(
            stream.failed(&ListingError::Timeout).body(),
            r#"{"error":"timeout"}"#
        );
    }

    #[test]
    fn riaks_python_client_gets_a_streams_error_in_the_body() {
        for (form, status) in [("stream", 200), ("true", 503)] {
            let request =
                http::Request::get(format!("/buckets/b/keys?keys={form}")).header(ACCEPT, RIAK_PYTHON_ACCEPT);
            let failed = parse(request)
                .expect("the request is valid")
                .failed(&ListingError::Timeout);
            assert_eq!(failed.status(), status);
            assert_eq!(failed.body(), r#"{"error":"timeout"}"#);
        }
    }
}
