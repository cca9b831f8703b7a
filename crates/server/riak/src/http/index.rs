//! Secondary index queries: `/buckets/B/index/FIELD/V1[/V2]`.

use bytes::Bytes;
use cartwheel_core::bucket::Bucket;
use cartwheel_core::listing::{Entry, Listing, ListingError};
use http::header::CONTENT_TYPE;
use http::{Method, StatusCode};
use serde_json::json;

use super::call::Head;
use super::query::Query;
use super::refusal::Refusal;
use super::response::{self, Response, with};
use crate::TermFilter;
use crate::index::{self, IndexRequest, Kind, QueryError, TermSelector};
use crate::json_text::{InvalidBytes, NotUtf8};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Index {
    pub bucket: Bucket,
    index_request: IndexRequest,
    returns_terms: bool,
    pub is_streamed: bool,
    pub is_head: bool,
    pub listing: Listing,
    term_regex: Option<Vec<u8>>,
    invalid_bytes: InvalidBytes,
}

impl Index {
    pub(super) fn parse(
        bucket: Bucket,
        field: &[u8],
        values: Vec<Vec<u8>>,
        head: &Head,
    ) -> Result<Self, Refusal> {
        let selector = match <[Vec<u8>; 2]>::try_from(values) {
            Ok([from, to]) => TermSelector::Range(from.into(), to.into()),
            Err(one) => TermSelector::Eq(one.into_iter().next().unwrap_or_default().into()),
        };
        let to_refusal = |error: QueryError| Refusal::IndexQuery(error.to_string());
        let index_request = IndexRequest::new(bucket.clone(), field, &selector).map_err(to_refusal)?;

        let term_regex = head.query.bytes("term_regex");
        if term_regex.is_some() && index_request.kind == Some(Kind::Int) {
            return Err(Refusal::TermRegex(
                "Can not use term regular expressions on integer queries".to_owned(),
            ));
        }

        let returns_terms = flag(&head.query, "return_terms")? && index_request.has_terms;
        let is_streamed = flag(&head.query, "stream")?;

        // In a query string, `+` stands for a space. A client may have sent the continuation without
        // percent-encoding it.
        let after = head
            .query
            .text("continuation")
            .map(|token| token.replace(' ', "+").into_bytes());
        let listing = Listing {
            query: index_request.query.clone(),
            limit: max_results(&head.query)?,
            after: after
                .as_deref()
                .map(index::decode_continuation)
                .transpose()
                .map_err(to_refusal)?,
            timeout: head.query.timeout_unless_zero()?,
            pr: head.query.optional_quorum("pr")?,
        };

        // This parameter has no effect, but an invalid value is rejected.
        flag(&head.query, "pagination_sort")?;

        let is_head = head.method == Method::HEAD;
        Ok(Self {
            bucket,
            index_request,
            returns_terms,
            is_streamed,
            is_head,
            listing,
            term_regex,
            invalid_bytes: head.query.invalid_bytes(),
        })
    }

    pub fn term_filter(&self) -> Result<Option<TermFilter>, Refusal> {
        let compile = |pattern| TermFilter::new(pattern, &self.listing.query).map_err(Refusal::TermRegex);
        self.term_regex.as_deref().map(compile).transpose()
    }

    /// Returns the continuation for the next page, if a page of `entries` entries is full.
    pub fn continuation(&self, entries: usize, last: Option<&Entry>) -> Option<String> {
        let is_full = self.listing.limit.is_some_and(|max| entries >= max as usize);
        if !is_full {
            return None;
        }
        last.map(index::continuation)
    }

    fn json_field<'a>(&self, entries: impl Iterator<Item = &'a Entry>) -> Result<String, NotUtf8> {
        if !self.returns_terms {
            let keys = self.invalid_bytes.list(entries.map(|entry| &entry.key))?;
            return Ok(format!("\"keys\":{keys}"));
        }

        let mut pairs = Vec::new();
        for entry in entries {
            let term = self.invalid_bytes.string(&self.index_request.term(entry))?;
            let key = self.invalid_bytes.string(&entry.key)?;
            pairs.push(format!("{{{term}:{key}}}"));
        }
        Ok(format!("\"results\":[{}]", pairs.join(",")))
    }

    /// Creates the response for a query that is not streamed.
    pub fn whole(&self, entries: &[Entry]) -> Result<Response, NotUtf8> {
        let continuation = self.continuation(entries.len(), entries.last());
        let continuation = continuation
            .map(|token| format!("\"continuation\":\"{token}\","))
            .unwrap_or_default();
        let field = self.json_field(entries.iter())?;
        Ok(response::json(
            StatusCode::OK,
            format!("{{{continuation}{field}}}"),
        ))
    }

    /// Creates the response for a query that failed before the response started.
    pub fn failed(&self, error: &ListingError) -> Response {
        let response = match error {
            ListingError::NoType => {
                let bucket_type = String::from_utf8_lossy(&self.bucket.bucket_type).into_owned();
                response::refused(&Refusal::UnknownType(bucket_type))
            }
            ListingError::Timeout => response::refused(&Refusal::TimedOut),
            error => response::text(
                StatusCode::SERVICE_UNAVAILABLE,
                format!("{}\n", index::reason(error)),
            ),
        };
        with(
            crate::ErrorCode::from(error).add_to(response),
            response::ERROR,
            error.to_string().as_bytes(),
        )
    }

    /// Creates the head of a streamed response, whose body is a sequence of parts and then [`Self::end`].
    pub fn head(&self, boundary: &str) -> http::Response<()> {
        let content_type = format!("multipart/mixed;boundary={boundary}");
        let response = with(
            response::empty(StatusCode::OK),
            CONTENT_TYPE,
            content_type.as_bytes(),
        );
        response::vary_encoding(response).map(|_| ())
    }

    pub fn part<'a>(
        &self,
        boundary: &str,
        entries: impl Iterator<Item = &'a Entry>,
    ) -> Result<Bytes, NotUtf8> {
        Ok(part(boundary, &format!("{{{}}}", self.json_field(entries)?)))
    }

    pub(crate) fn continuation_part(&self, boundary: &str, continuation: &str) -> Bytes {
        part(boundary, &json!({ "continuation": continuation }))
    }

    pub(crate) fn error_part(&self, boundary: &str, reason: &str) -> Bytes {
        part(boundary, &json!({ "error": reason }))
    }

    pub fn end(&self, boundary: &str) -> Bytes {
        format!("\r\n--{boundary}--\r\n").into()
    }
}

fn part(boundary: &str, body: &impl std::fmt::Display) -> Bytes {
    format!("\r\n--{boundary}\r\nContent-Type: application/json\r\n\r\n{body}").into()
}

fn flag(query: &Query<'_>, name: &'static str) -> Result<bool, Refusal> {
    let value = query.text(name).unwrap_or("false");
    match value.to_ascii_lowercase().as_str() {
        "false" => Ok(false),
        "true" => Ok(true),
        _ => Err(Refusal::Parameter {
            name,
            value: value.to_owned(),
            allowed: "a boolean",
        }),
    }
}

fn max_results(query: &Query<'_>) -> Result<Option<u32>, Refusal> {
    let name = "max_results";
    let Some(text) = query.text(name) else {
        return Ok(None);
    };
    match text.parse() {
        Ok(max) if max > 0 => Ok(Some(max)),
        _ => Err(Refusal::Parameter {
            name,
            value: text.to_owned(),
            allowed: "a positive integer",
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::Defaults;

    fn index(target: &str) -> Result<Index, Refusal> {
        let (head, ()) = http::Request::get(target)
            .body(())
            .expect("a request")
            .into_parts();
        match super::super::Call::parse(&head, &Defaults::new(3)) {
            Ok(super::super::Call::Index(index)) => Ok(*index),
            Ok(other) => panic!("{other:?}"),
            Err(refusal) => Err(refusal),
        }
    }

    fn refusal_text(target: &str) -> String {
        index(target).expect_err("the request is invalid").to_string()
    }

    fn entry(number: &str, key: &str) -> Entry {
        let term = Kind::Int.encode(number.as_bytes()).expect("an integer");
        Entry {
            term,
            key: Bytes::copy_from_slice(key.as_bytes()),
        }
    }

    #[test]
    fn responses_match_riaks() {
        let entries = [entry("-1", "a"), entry("5", "b")];
        let body = |target: &str| {
            let response = index(target)
                .expect("the request is valid")
                .whole(&entries)
                .expect("text");
            String::from_utf8(response.body().to_vec()).expect("text")
        };
        assert_eq!(body("/buckets/x/index/n_int/-1/9"), "{\"keys\":[\"a\",\"b\"]}");
        let return_terms = body("/buckets/x/index/n_int/-1/9?return_terms=true");
        assert_eq!(return_terms, "{\"results\":[{\"-1\":\"a\"},{\"5\":\"b\"}]}");
        assert_eq!(
            body("/buckets/x/index/n_int/5?return_terms=true"),
            "{\"keys\":[\"a\",\"b\"]}"
        );
        let page = body("/types/t/buckets/x/index/n_int/-1/9?max_results=2");
        let continuation = index::continuation(&entries[1]);
        assert_eq!(
            page,
            format!("{{\"continuation\":\"{continuation}\",\"keys\":[\"a\",\"b\"]}}")
        );
        assert!(!body("/buckets/x/index/n_int/-1/9?max_results=3").contains("continuation"));
    }

    #[test]
    fn a_streamed_response_matches_riaks() {
        let streamed = index("/buckets/x1/index/b_bin/a/z?stream=true").expect("the request is valid");
        let entries = [
            Entry {
                term: "aa".into(),
                key: "i2".into(),
            },
            Entry {
                term: "bb".into(),
                key: "i2".into(),
            },
        ];
        let body = [
            streamed.part("B", entries.iter()).expect("text"),
            streamed.end("B"),
        ]
        .concat();
        assert_eq!(
            String::from_utf8_lossy(&body),
            "\r\n--B\r\nContent-Type: application/json\r\n\r\n{\"keys\":[\"i2\",\"i2\"]}\r\n--B--\r\n"
        );
        assert_eq!(
            streamed.head("B").headers()["content-type"],
            "multipart/mixed;boundary=B"
        );
    }

    #[test]
    fn a_continuation_is_accepted_with_and_without_percent_encoding() {
        let last = Entry {
            term: "a~~>".into(),
            key: "a~~>".into(),
        };
        let continuation = index::continuation(&last);
        assert!(continuation.contains('+'), "{continuation}");
        for text in [continuation.replace('+', "%2B"), continuation] {
            let next = index(&format!("/buckets/x/index/f_bin/a/b?continuation={text}"))
                .expect("the request is valid");
            assert_eq!(next.listing.after.as_ref(), Some(&last), "{text}");
        }
    }

    #[test]
    fn a_pattern_keeps_its_bytes() {
        let index = index("/buckets/b/index/f_bin/a/z?x&term%5Fregex=M%FC+%2B=&term_regex=b")
            .expect("the request is valid");
        assert_eq!(index.term_regex.as_deref(), Some(&b"M\xfc +="[..]));
    }

    #[test]
    fn invalid_queries_are_refused_with_riaks_texts() {
        let bad_field = refusal_text("/buckets/p1/index/f_bad/1");
        assert_eq!(bad_field, "Invalid query: {unknown_field_type,<<\"f_bad\">>}\n");
        assert_eq!(
            refusal_text("/buckets/b/index/f_bin/1?max_results=0"),
            "Invalid \"max_results\". \"0\" is not a positive integer"
        );
        assert_eq!(
            refusal_text("/buckets/b/index/f_bin/1?return_terms=x"),
            "Invalid \"return_terms\". \"x\" is not a boolean"
        );
        assert!(refusal_text("/buckets/b/index/f_bin/1?continuation=x").contains("invalid_continuation"));
        assert!(refusal_text("/buckets/b/index/n_int/1/2?term_regex=.").contains("integer queries"));
    }
}
