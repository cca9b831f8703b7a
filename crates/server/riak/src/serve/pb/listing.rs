//! The response to a listing or an index query over protocol buffers: one message, or a stream of them.

use bytes::{Bytes, BytesMut};
use cartwheel_core::Quorum;
use cartwheel_core::listing::{Entry, Listing, ListingError};

use crate::TermFilter;
use crate::pb::message::{
    RpbIndexBodyResp, RpbIndexReq, RpbIndexResp, RpbListBucketsReq, RpbListBucketsResp, RpbListKeysReq,
    RpbListKeysResp,
};
use crate::pb::{Index, Refusal, frame, list_buckets, list_keys, listing_refusal, within_n};
use crate::serve::{Node, Step};

/// A valid request for a listing. The caller runs the listing, and passes the entries in.
pub struct ListingCall {
    pub listing: Listing,
    pub filter: Option<TermFilter>,
    /// Whether the entries so far lack a majority of some partition's homes. The caller sets this.
    pub is_partial: bool,
    returns_partial: bool,
    kind: Kind,
    count: usize,
    last: Option<Entry>,
}

enum Kind {
    Keys,
    Buckets { is_streamed: bool },
    Index(Box<Index>),
}

impl ListingCall {
    pub(super) fn of_keys(node: &impl Node, request: &RpbListKeysReq) -> Result<Box<Self>, Refusal> {
        let pr = within_n(request.pr, node.defaults().n)?;
        Ok(Box::new(Self {
            returns_partial: request.return_partial(),
            ..Self::new(list_keys(request)?, pr, Kind::Keys)
        }))
    }

    pub(super) fn of_buckets(node: &impl Node, request: &RpbListBucketsReq) -> Result<Box<Self>, Refusal> {
        let is_streamed = request.stream();
        let pr = within_n(request.pr, node.defaults().n)?;
        Ok(Box::new(Self {
            returns_partial: request.return_partial(),
            ..Self::new(list_buckets(request)?, pr, Kind::Buckets { is_streamed })
        }))
    }

    pub(super) fn of_index(node: &impl Node, request: &RpbIndexReq) -> Result<Box<Self>, Refusal> {
        let index = Box::new(Index::new(request)?);
        let filter = index.term_filter()?;
        let pr = within_n(request.pr, node.defaults().n)?;
        Ok(Box::new(Self {
            filter,
            returns_partial: request.return_partial(),
            ..Self::new(index.listing.clone(), pr, Kind::Index(index))
        }))
    }

    fn new(listing: Listing, pr: Option<Quorum>, kind: Kind) -> Self {
        Self {
            listing: Listing { pr, ..listing },
            filter: None,
            is_partial: false,
            returns_partial: false,
            kind,
            count: 0,
            last: None,
        }
    }

    pub fn is_streamed(&self) -> bool {
        match &self.kind {
            Kind::Keys => true,
            Kind::Buckets { is_streamed } => *is_streamed,
            Kind::Index(index) => index.is_streamed || index.has_bodies,
        }
    }

    pub fn failed(&self, error: &ListingError) -> Refusal {
        listing_refusal(&self.listing.query, error)
    }

    /// Splits a part of a stream into the entries of its messages. Each object has its own.
    pub fn batches<'a>(&self, part: &'a [Entry]) -> std::slice::Chunks<'a, Entry> {
        match &self.kind {
            Kind::Index(index) if index.has_bodies => part.chunks(1),
            _ => part.chunks(usize::MAX),
        }
    }

    /// Appends the next message of a stream.
    pub async fn put_batch(
        &mut self,
        node: &impl Node,
        entries: &[Entry],
        out: &mut BytesMut,
    ) -> Result<(), Refusal> {
        self.count += entries.len();
        self.last = entries.last().cloned();

        match &self.kind {
            Kind::Index(index) if index.has_bodies => {
                for entry in entries {
                    put_object(node, index, entry, out).await?;
                }
            }
            _ => self.put(entries, None, None, out),
        }
        Ok(())
    }

    /// Appends the message that ends a stream.
    pub fn put_end(&self, out: &mut BytesMut) {
        self.put(
            &[],
            self.continuation(self.count, self.last.as_ref()),
            Some(true),
            out,
        );
    }

    /// Appends the response to a request that is not streamed.
    pub fn put_whole(&self, entries: &[Entry], out: &mut BytesMut) {
        self.put(
            entries,
            self.continuation(entries.len(), entries.last()),
            None,
            out,
        );
    }

    fn continuation(&self, count: usize, last: Option<&Entry>) -> Option<Bytes> {
        let Kind::Index(index) = &self.kind else {
            return None;
        };
        index.continuation(count, last)
    }

    fn put(&self, entries: &[Entry], continuation: Option<Bytes>, done: Option<bool>, out: &mut BytesMut) {
        let names = || entries.iter().map(|entry| entry.key.clone()).collect();
        let partial = (self.is_partial && self.returns_partial).then_some(true);
        match &self.kind {
            Kind::Keys => frame::put(
                out,
                &RpbListKeysResp {
                    keys: names(),
                    done,
                    partial,
                },
            ),
            Kind::Buckets { .. } => {
                let buckets = names();
                frame::put(
                    out,
                    &RpbListBucketsResp {
                        buckets,
                        done,
                        partial,
                    },
                );
            }
            Kind::Index(index) if index.has_bodies => {
                let end = RpbIndexBodyResp {
                    objects: Vec::new(),
                    continuation,
                    done,
                    partial,
                };
                frame::put(out, &end);
            }
            Kind::Index(index) => {
                let message = RpbIndexResp {
                    continuation,
                    done,
                    partial,
                    ..index.found(entries)
                };
                frame::put(out, &message);
            }
        }
    }
}

/// Appends the object of an entry, unless it has since been deleted. Sloppy reads are disabled, because they
/// cannot prove a deletion.
async fn put_object(
    node: &impl Node,
    index: &Index,
    entry: &Entry,
    out: &mut BytesMut,
) -> Result<(), Refusal> {
    let (key, op) = index.read(entry);
    let get = Step::new(node.new_request_id(), &key, op, None);
    let answer = get.without_sloppy_read().run(node).await?;

    if let Some(object) = Index::object(&key, &answer)? {
        let message = RpbIndexBodyResp {
            objects: vec![object],
            ..RpbIndexBodyResp::default()
        };
        frame::put(out, &message);
    }
    Ok(())
}
