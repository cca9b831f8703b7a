//! The response to a listing or an index query over HTTP, either in one piece or as a stream of chunks.

use bytes::Bytes;
use cartwheel_core::Quorum;
use cartwheel_core::listing::{Entry, Listing, ListingError};
use http::HeaderValue;
use http::header::CONTENT_LENGTH;

use super::boxed_response;
use crate::TermFilter;
use crate::http::{Index, ListRequest, Refusal, Response, ResponseForm, refused};
use crate::limits::UNSTREAMED_BYTES_MAX;
use crate::props::OwnerProps;
use crate::serve::Node;

/// A valid request for a listing. The caller runs the listing, and passes the entries in.
pub struct ListingCall {
    pub listing: Listing,
    pub filter: Option<TermFilter>,
    pub pr: Option<Quorum>,
    /// Whether the entries so far lack a majority of some partition's homes. The caller sets this.
    pub is_partial: bool,
    kind: Kind,
    streamed: usize,
    last: Option<Entry>,
    has_failed: bool,
}

enum Kind {
    Names(Box<ListRequest>, Option<Box<OwnerProps>>),
    Index { index: Box<Index>, boundary: String },
}

impl ListingCall {
    /// Prepares a listing of keys or buckets. The error is the response, if it needs no listing.
    pub async fn of_names(node: &impl Node, list: ListRequest) -> Result<Self, Box<Response>> {
        match list.form {
            ResponseForm::Nothing => return Err(list.nothing().into()),
            ResponseForm::HeadOnly => return Err(of_unknown_length(list.nothing()).into()),
            ResponseForm::Whole | ResponseForm::Stream => {}
        }

        let props = match &list.props {
            Some(call) => node.props(&call.owner).await.map_err(|why| call.failed(&why))?,
            None => None,
        };
        Ok(Self::new(
            list.listing(),
            None,
            Kind::Names(Box::new(list), props.map(Box::new)),
        ))
    }

    /// Prepares an index query. The error is the response, if it needs no listing.
    ///
    /// `random` separates the parts of a stream. If nobody can guess it, it will not occur in the data.
    pub fn of_index(index: Box<Index>, random: u128) -> Result<Self, Box<Response>> {
        let filter = index.term_filter().map_err(|refusal| boxed_response(&refusal))?;
        if index.is_head {
            return Err(of_unknown_length(index.whole(&[])).into());
        }

        let boundary = format!("{random:032x}");
        Ok(Self::new(
            index.listing.clone(),
            filter,
            Kind::Index { index, boundary },
        ))
    }

    fn new(listing: Listing, filter: Option<TermFilter>, kind: Kind) -> Self {
        let pr = match &kind {
            Kind::Names(list, _) => list.pr,
            Kind::Index { index, .. } => index.pr,
        };
        Self {
            listing,
            filter,
            pr,
            is_partial: false,
            kind,
            streamed: 0,
            last: None,
            has_failed: false,
        }
    }

    pub fn is_streamed(&self) -> bool {
        match &self.kind {
            Kind::Names(list, _) => list.form == ResponseForm::Stream,
            Kind::Index { index, .. } => index.is_streamed,
        }
    }

    pub fn whole(&self, entries: &[Entry]) -> Response {
        let mut response = match &self.kind {
            Kind::Names(list, props) => list.whole(list.all(props.as_deref(), entries.iter())),
            Kind::Index { index, .. } => index.whole(entries),
        };
        if self.is_partial {
            response = response.map(|body| marked(&body));
            let length = response.body().len();
            response.headers_mut().insert(CONTENT_LENGTH, length.into());
        }
        self.with_header(response)
    }

    fn with_header<T>(&self, mut response: http::Response<T>) -> http::Response<T> {
        if self.is_partial {
            response
                .headers_mut()
                .insert("x-cartwheel-partial", HeaderValue::from_static("true"));
        }
        response
    }

    pub fn failed(&self, error: &ListingError) -> Response {
        match &self.kind {
            Kind::Names(list, _) => list
                .refusal(error)
                .unwrap_or_else(|| list.whole(list.error(error))),
            Kind::Index { index, .. } => index.failed(error),
        }
    }

    pub fn too_long() -> Response {
        refused(&Refusal::ListTooLong {
            limit: UNSTREAMED_BYTES_MAX,
        })
    }

    /// Returns the head of a stream, with its opening chunk if it has one. The status cannot change later, so
    /// this needs the `first` part, whose error may become the whole response.
    pub fn begin_stream(
        &self,
        first: &Result<Vec<Entry>, ListingError>,
    ) -> Result<http::Response<Option<Bytes>>, Box<Response>> {
        match (&self.kind, first) {
            (Kind::Names(list, _), Err(error)) if list.refusal(error).is_some() => {
                Err(self.failed(error).into())
            }
            (Kind::Names(list, props), _) => Ok(self
                .with_header(list.head())
                .map(|()| list.opening(props.as_deref()))),
            (Kind::Index { .. }, Err(error)) => Err(self.failed(error).into()),
            (Kind::Index { index, boundary }, Ok(_)) => {
                Ok(self.with_header(index.head(boundary)).map(|()| None))
            }
        }
    }

    /// Returns the chunk for the next part of a stream.
    pub fn chunk(&mut self, part: &Result<Vec<Entry>, ListingError>) -> Option<Bytes> {
        self.has_failed = part.is_err();
        Some(match (&self.kind, part) {
            (Kind::Names(list, _), Ok(entries)) => list.names(entries.iter()),
            (Kind::Names(list, _), Err(error)) => list.error(error),
            (Kind::Index { index, boundary }, Ok(entries)) => {
                self.last = Some(entries.last()?.clone());
                self.streamed += entries.len();
                index.part(boundary, entries.iter())
            }
            (Kind::Index { index, boundary }, Err(error)) => index.error_part(boundary, error),
        })
    }

    /// Returns the chunks that end a stream.
    pub fn last_chunks(&self) -> Vec<Bytes> {
        // Riak's clients expect a list in every object, so the mark comes with an empty one.
        let mut chunks = Vec::new();
        if self.is_partial && !self.has_failed {
            chunks.push(marked(&match &self.kind {
                Kind::Names(list, _) => list.names([].iter()),
                Kind::Index { index, boundary } => index.part(boundary, [].iter()),
            }));
        }

        let Kind::Index { index, boundary } = &self.kind else {
            return chunks;
        };
        if !self.has_failed
            && let Some(continuation) = index.continuation(self.streamed, self.last.as_ref())
        {
            chunks.push(index.continuation_part(boundary, &continuation));
        }
        chunks.push(index.end(boundary));
        chunks
    }
}

/// Removes the body and the length from the response to a HEAD request, since only the listing would tell them.
fn of_unknown_length(mut response: Response) -> Response {
    response.headers_mut().remove(CONTENT_LENGTH);
    response.map(|_| Bytes::new())
}

/// Adds the field `partial` to the JSON object that ends `text`.
fn marked(text: &[u8]) -> Bytes {
    let open = text.strip_suffix(b"}").expect("a listing ends with an object");
    [open, br#","partial":true}"#].concat().into()
}
