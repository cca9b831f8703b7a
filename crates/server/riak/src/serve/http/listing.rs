//! The response to a listing or an index query over HTTP, either in one piece or as a stream of chunks.

use bytes::Bytes;
use cartwheel_core::listing::{Entry, Listing, ListingError};
use http::HeaderValue;
use http::header::CONTENT_LENGTH;

use super::boxed_response;
use crate::TermFilter;
use crate::http::{Index, ListRequest, Refusal, Response, ResponseForm, not_utf8, refused};
use crate::index::reason;
use crate::json_text::NotUtf8;
use crate::limits::UNSTREAMED_BYTES_MAX;
use crate::props::OwnerProps;
use crate::serve::Node;

/// A valid request for a listing. The caller runs the listing, and passes the entries in.
pub struct ListingCall {
    pub listing: Listing,
    pub filter: Option<TermFilter>,
    /// Whether the entries so far lack a majority of some partition's homes. The caller sets this.
    pub is_partial: bool,
    kind: Kind,
    streamed: usize,
    last: Option<Entry>,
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
            return Err(of_unknown_length(index.whole(&[]).unwrap_or_else(not_utf8)).into());
        }

        let boundary = format!("{random:032x}");
        Ok(Self::new(
            index.listing.clone(),
            filter,
            Kind::Index { index, boundary },
        ))
    }

    fn new(listing: Listing, filter: Option<TermFilter>, kind: Kind) -> Self {
        Self {
            listing,
            filter,
            is_partial: false,
            kind,
            streamed: 0,
            last: None,
        }
    }

    pub fn is_streamed(&self) -> bool {
        match &self.kind {
            Kind::Names(list, _) => list.form == ResponseForm::Stream,
            Kind::Index { index, .. } => index.is_streamed,
        }
    }

    pub fn whole(&self, entries: &[Entry]) -> Response {
        let encoded = match &self.kind {
            Kind::Names(list, props) => list
                .all(props.as_deref(), entries.iter())
                .map(|body| list.whole(body)),
            Kind::Index { index, .. } => index.whole(entries),
        };
        let mut response = match encoded {
            Ok(response) => response,
            Err(error) => return not_utf8(error),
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
            Kind::Names(list, _) => list.failed(error),
            Kind::Index { index, .. } => index.failed(error),
        }
    }

    pub fn too_long() -> Response {
        refused(&Refusal::ListTooLong {
            limit: UNSTREAMED_BYTES_MAX,
        })
    }

    /// Returns the head of a stream, with its first chunks. The status cannot change later, so this needs the
    /// `first` entries, which are empty only if there are no others. The error is the whole response.
    pub fn begin_stream(&mut self, first: &[Entry]) -> Result<http::Response<Vec<Bytes>>, Box<Response>> {
        let first = self.encode(first).map_err(not_utf8)?;
        let (head, opening) = match &self.kind {
            Kind::Names(list, props) => (list.head(), list.opening(props.as_deref())),
            Kind::Index { index, boundary } => (index.head(boundary), None),
        };
        Ok(self
            .with_header(head)
            .map(|()| opening.into_iter().chain(first).collect()))
    }

    /// Returns the chunk for the next part of a stream. The error is a last chunk, after which the caller must
    /// cut off the response, because many clients look at neither its end nor that chunk.
    pub fn chunk(&mut self, part: Result<&[Entry], &ListingError>) -> Result<Option<Bytes>, Bytes> {
        let why = match part.map(|entries| self.encode(entries)) {
            Ok(Ok(chunk)) => return Ok(chunk),
            Ok(Err(error)) => error.to_string(),
            Err(error) => reason(error).to_owned(),
        };
        Err(match &self.kind {
            Kind::Names(..) => ListRequest::error(&why),
            // A client sees a part only once the next delimiter has arrived.
            Kind::Index { index, boundary } => [index.error_part(boundary, &why), index.end(boundary)]
                .concat()
                .into(),
        })
    }

    fn encode(&mut self, entries: &[Entry]) -> Result<Option<Bytes>, NotUtf8> {
        if let Some(last) = entries.last() {
            self.last = Some(last.clone());
            self.streamed += entries.len();
        } else if matches!(self.kind, Kind::Index { .. }) {
            return Ok(None);
        }
        self.list_of(entries).map(Some)
    }

    fn list_of(&self, entries: &[Entry]) -> Result<Bytes, NotUtf8> {
        match &self.kind {
            Kind::Names(list, _) => list.names(entries.iter()),
            Kind::Index { index, boundary } => index.part(boundary, entries.iter()),
        }
    }

    /// Returns the chunks that end a successful stream.
    pub fn last_chunks(&self) -> Vec<Bytes> {
        // Riak's clients expect a list in every object, so the mark comes with an empty one.
        let mut chunks = Vec::new();
        if self.is_partial {
            chunks.push(marked(&self.list_of(&[]).expect("an empty list is text")));
        }

        let Kind::Index { index, boundary } = &self.kind else {
            return chunks;
        };
        if let Some(continuation) = index.continuation(self.streamed, self.last.as_ref()) {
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
