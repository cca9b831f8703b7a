//! Converts secondary index queries to listings, and their results to responses.

use bytes::Bytes;
use cartwheel_core::bucket::Bucket;
use cartwheel_core::listing::{Entry, Listing};
use cartwheel_core::{Answer, ClientOp, Key, ReadOptions};
use cartwheel_wire::encode_context;

use super::get::timeout;
use super::message::{IndexQueryType, RpbGetResp, RpbIndexObject, RpbIndexReq, RpbIndexResp};
use super::names::bucket_of;
use super::refusal::Refusal;
use super::versions::{self, Extent};
use crate::TermFilter;
use crate::content::Pair;
use crate::index::{self, IndexRequest, Kind, TermSelector};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Index {
    bucket: Bucket,
    index_request: IndexRequest,
    pub listing: Listing,
    returns_terms: bool,
    pub is_streamed: bool,
    pub has_bodies: bool,
    term_regex: Option<Bytes>,
}

impl Index {
    pub fn new(request: &RpbIndexReq) -> Result<Self, Refusal> {
        if request.bucket.is_empty() {
            return Err(Refusal::EmptyBucket);
        }
        if request.cover_context.is_some() {
            return Err(Refusal::Unsupported("a coverage plan"));
        }

        let bucket = bucket_of(request.bucket_type.as_deref(), &request.bucket);
        let invalid = |error: index::QueryError| Refusal::Invalid(format!("Invalid query: {error}"));
        let index_request =
            IndexRequest::new(bucket.clone(), &request.index, &term_selector(request)?).map_err(invalid)?;

        let term_regex = request.term_regex.clone().filter(|text| !text.is_empty());
        if term_regex.is_some() && index_request.kind == Some(Kind::Int) {
            let why = "Can not use term regular expression in integer query";
            return Err(Refusal::Invalid(why.to_owned()));
        }
        if request.max_results == Some(0) {
            return Err(Refusal::Invalid(
                "Invalid max_results 0: it must be positive".to_owned(),
            ));
        }

        let after = request.continuation.as_deref().filter(|token| !token.is_empty());
        let listing = Listing {
            query: index_request.query.clone(),
            after: after
                .map(index::decode_continuation)
                .transpose()
                .map_err(invalid)?,
            limit: request.max_results,
            timeout: timeout(request.timeout.filter(|millis| *millis > 0))?,
            pr: None,
        };

        Ok(Self {
            bucket,
            returns_terms: request.return_terms == Some(true) && index_request.has_terms,
            index_request,
            listing,
            is_streamed: request.stream == Some(true),
            has_bodies: request.return_body == Some(true),
            term_regex,
        })
    }

    pub fn term_filter(&self) -> Result<Option<TermFilter>, Refusal> {
        let compile = |pattern| TermFilter::new(pattern, &self.listing.query).map_err(Refusal::Invalid);
        self.term_regex.as_deref().map(compile).transpose()
    }

    /// Returns the continuation for the next page, if a page of `entries` entries is full.
    pub fn continuation(&self, entries: usize, last: Option<&Entry>) -> Option<Bytes> {
        let is_full = self.listing.limit.is_some_and(|max| entries >= max as usize);
        if !is_full {
            return None;
        }
        last.map(|last| index::continuation(last).into())
    }

    pub fn found(&self, entries: &[Entry]) -> RpbIndexResp {
        if self.returns_terms {
            let pair = |entry: &Entry| Pair {
                key: self.index_request.term(entry),
                value: Some(entry.key.clone()),
            };
            return RpbIndexResp {
                results: entries.iter().map(pair).collect(),
                ..RpbIndexResp::default()
            };
        }

        let keys = entries.iter().map(|entry| entry.key.clone()).collect();
        RpbIndexResp {
            keys,
            ..RpbIndexResp::default()
        }
    }

    /// Returns the key of an entry, and the operation that reads its object.
    pub fn read(&self, entry: &Entry) -> (Key, ClientOp) {
        let key = Key::typed(&self.bucket.bucket_type, &self.bucket.name, &entry.key);
        (key, ClientOp::Get(ReadOptions::default()))
    }

    /// Returns `None` if the object was deleted after the index query found it.
    pub fn object(key: &Key, answer: &Answer) -> Result<Option<RpbIndexObject>, Refusal> {
        if !answer.siblings.is_found() {
            return Ok(None);
        }

        let object = RpbGetResp {
            content: versions::contents(answer, Extent::Whole)?,
            vclock: Some(encode_context(&answer.context())),
            ..RpbGetResp::default()
        };
        Ok(Some(RpbIndexObject {
            key: Bytes::copy_from_slice(key.key()),
            object,
        }))
    }
}

fn term_selector(request: &RpbIndexReq) -> Result<TermSelector, Refusal> {
    let text = |bytes: &Option<Bytes>| {
        bytes
            .as_deref()
            .map_or("undefined".into(), String::from_utf8_lossy)
            .into_owned()
    };

    match IndexQueryType::try_from(request.qtype) {
        Ok(IndexQueryType::Eq) => match &request.key {
            Some(key) => Ok(TermSelector::Eq(key.clone())),
            // The index of all keys needs no term.
            None if request.index == index::BUCKET_FIELD => Ok(TermSelector::Eq(Bytes::new())),
            None => Err(Refusal::Invalid("Invalid equality query undefined".to_owned())),
        },
        Ok(IndexQueryType::Range) => match (&request.range_min, &request.range_max) {
            (Some(min), Some(max)) => Ok(TermSelector::Range(min.clone(), max.clone())),
            (min, max) => Err(Refusal::Invalid(format!(
                "Invalid range query: {} -> {}",
                text(min),
                text(max)
            ))),
        },
        Err(_) => Err(Refusal::Invalid(format!("Invalid query type {}", request.qtype))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(index: &str, min: &'static str, max: &'static str) -> RpbIndexReq {
        RpbIndexReq {
            bucket: "b".into(),
            index: Bytes::copy_from_slice(index.as_bytes()),
            qtype: IndexQueryType::Range.into(),
            range_min: Some(min.into()),
            range_max: Some(max.into()),
            ..RpbIndexReq::default()
        }
    }

    #[test]
    fn a_full_page_has_a_continuation_and_decoded_terms() {
        let paged = RpbIndexReq {
            return_terms: Some(true),
            max_results: Some(1),
            ..request("n_int", "-2", "9")
        };
        let index = Index::new(&paged).expect("the request is valid");
        let entry = Entry {
            term: Kind::Int.encode(b"-2").expect("an integer"),
            key: "k".into(),
        };
        let found = index.found(std::slice::from_ref(&entry));
        assert_eq!(found.results, [Pair::new(b"-2", b"k")]);
        let continuation = index.continuation(1, Some(&entry)).expect("the page is full");
        let next = RpbIndexReq {
            continuation: Some(continuation),
            ..paged
        };
        assert_eq!(
            Index::new(&next).expect("the request is valid").listing.after,
            Some(entry)
        );
    }

    #[test]
    fn invalid_queries_are_refused() {
        let refusal_text = |request: &RpbIndexReq| {
            Index::new(request)
                .expect_err("the request is invalid")
                .to_string()
        };
        assert_eq!(
            refusal_text(&request("bad", "1", "2")),
            "Invalid query: {unknown_field_type,<<\"bad\">>}"
        );
        let half = RpbIndexReq {
            range_max: None,
            ..request("f_bin", "1", "2")
        };
        assert_eq!(refusal_text(&half), "Invalid range query: 1 -> undefined");
        let eq = RpbIndexReq {
            qtype: IndexQueryType::Eq.into(),
            ..request("f_bin", "1", "2")
        };
        assert_eq!(refusal_text(&eq), "Invalid equality query undefined");
        let zero_timeout = RpbIndexReq {
            timeout: Some(0),
            ..request("f_bin", "1", "2")
        };
        assert_eq!(
            Index::new(&zero_timeout).map(|index| index.listing.timeout),
            Ok(None)
        );
    }
}
