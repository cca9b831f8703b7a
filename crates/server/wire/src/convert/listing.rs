use std::time::Duration;

use bytes::{Buf, BytesMut};
use cartwheel_core::bucket::Bucket;
use cartwheel_core::id::{CallId, OpId};
use cartwheel_core::listing::{
    Entry, EntryPage, Listing, ListingMessage, ListingOp, ListingRequest, Query, Refusal, Scan, Span,
};
use cartwheel_core::ring::Partition;
use prost::encoding::{decode_varint, encode_varint};

use super::{
    Result, choice, copy, decode_list, encode_all, narrow, optional, out_of_range, present, required,
    to_nanos,
};
use crate::error::{DecodeError, check_limit};
use crate::key::check_parts;
use crate::limits::{KEY_BYTES_MAX, PARTITIONS_MAX, TERM_BYTES_MAX};
use crate::proto;
use crate::proto::listing::Body;
use crate::proto::listing_request::Op;
use crate::proto::query::Kind;

impl From<&ListingMessage> for proto::Listing {
    fn from(message: &ListingMessage) -> Self {
        let (op, body) = match message {
            ListingMessage::Ask { op, n, scan } => {
                let Scan {
                    query,
                    partitions,
                    after,
                    limit,
                    one_value: _,
                    now: _,
                } = scan.as_ref();
                let request = proto::ScanRequest {
                    n: u32::from(*n),
                    query: Some(query.into()),
                    partitions: Some(encode_partitions(partitions)),
                    after: after.as_ref().map(Into::into),
                    limit: *limit,
                };
                (op, Body::Ask(request))
            }
            ListingMessage::Answer { op, result } => match result {
                Ok(page) => (op, Body::Found(page.into())),
                Err(Refusal::NotHere(partitions)) => (op, Body::NotHere(encode_partitions(partitions))),
                Err(Refusal::Overloaded) => (op, Body::Overloaded(())),
                Err(Refusal::StorageFailed) => (op, Body::StorageFailed(())),
            },
        };

        Self {
            op: op.0,
            body: Some(body),
        }
    }
}

impl TryFrom<proto::Listing> for ListingMessage {
    type Error = DecodeError;
    fn try_from(proto::Listing { op, body }: proto::Listing) -> Result<Self> {
        let op = OpId(op);
        let refused = |refusal| Self::Answer {
            op,
            result: Err(refusal),
        };

        Ok(match choice("listing.body", body)? {
            Body::Ask(proto::ScanRequest {
                n,
                query,
                partitions,
                after,
                limit,
            }) => {
                let n = narrow("listing.n", n)?;
                let query = required("listing.query", query)?;
                let partitions = decode_partitions(&partitions.unwrap_or_default())?.into();
                Self::Ask {
                    op,
                    n,
                    scan: Box::new(Scan::new(query, partitions, optional(after)?, limit)),
                }
            }
            Body::Found(page) => Self::Answer {
                op,
                result: Ok(page.try_into()?),
            },
            Body::NotHere(partitions) => refused(Refusal::NotHere(decode_partitions(&partitions)?)),
            Body::Overloaded(()) => refused(Refusal::Overloaded),
            Body::StorageFailed(()) => refused(Refusal::StorageFailed),
        })
    }
}

/// Encodes ascending partitions as the gaps between them: 2, 3 and 7 become 2, 0 and 3.
fn encode_partitions(partitions: &[Partition]) -> proto::PartitionSet {
    let mut varints = BytesMut::new();
    let mut next = 0;
    for Partition(partition) in partitions {
        encode_varint(u64::from(partition.saturating_sub(next)), &mut varints);
        next = partition.saturating_add(1);
    }
    proto::PartitionSet {
        varints: varints.freeze(),
    }
}

fn decode_partitions(partitions: &proto::PartitionSet) -> Result<Vec<Partition>> {
    let mut varints = partitions.varints.clone();
    let mut next = 0;
    let mut all = Vec::new();
    while varints.has_remaining() {
        check_limit("partitions", all.len() + 1, PARTITIONS_MAX)?;
        let gap = decode_varint(&mut varints)?;
        let partition = u32::try_from(gap).ok().and_then(|gap| gap.checked_add(next));
        let partition = partition
            .filter(|partition| *partition < u32::MAX)
            .ok_or(out_of_range("partitions", gap))?;
        all.push(Partition(partition));
        next = partition + 1;
    }
    Ok(all)
}

impl From<&Query> for proto::Query {
    fn from(query: &Query) -> Self {
        let kind = match query {
            Query::Buckets { bucket_type } => Kind::Buckets(bucket_type.clone()),
            Query::Keys { bucket, span } => Kind::Keys(encode_range(bucket, span)),
            Query::Index { bucket, field, span } => Kind::Index(proto::IndexRange {
                terms: Some(encode_range(bucket, span)),
                field: field.clone(),
            }),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::Query> for Query {
    type Error = DecodeError;
    fn try_from(proto::Query { kind }: proto::Query) -> Result<Self> {
        match choice("query.kind", kind)? {
            Kind::Buckets(bucket_type) => {
                check_parts([&bucket_type, &[], &[]])?;
                Ok(Self::Buckets { bucket_type })
            }
            Kind::Keys(range) => {
                let (bucket, span) = decode_range(range)?;
                Ok(Self::Keys { bucket, span })
            }
            Kind::Index(proto::IndexRange { terms, field }) => {
                let (bucket, span) = decode_range(present("query.terms", terms)?)?;
                check_term(&field)?;
                Ok(Self::Index { bucket, field, span })
            }
        }
    }
}

fn encode_range(Bucket { bucket_type, name }: &Bucket, Span { from, to }: &Span) -> proto::BucketRange {
    proto::BucketRange {
        bucket_type: copy(bucket_type),
        bucket: copy(name),
        from: from.clone(),
        to: to.clone(),
    }
}

fn decode_range(keys: proto::BucketRange) -> Result<(Bucket, Span)> {
    let proto::BucketRange {
        bucket_type,
        bucket,
        from,
        to,
    } = keys;

    check_parts([&bucket_type, &bucket, &[]])?;
    check_term(&from)?;
    check_term(to.as_deref().unwrap_or_default())?;

    let bucket = Bucket {
        bucket_type: bucket_type.into(),
        name: bucket.into(),
    };
    Ok((bucket, Span { from, to }))
}

fn check_term(term: &[u8]) -> Result<()> {
    check_limit("bytes of an index term", term.len(), TERM_BYTES_MAX)
}

impl From<&Entry> for proto::IndexEntry {
    fn from(Entry { term, key }: &Entry) -> Self {
        Self {
            term: term.clone(),
            key: key.clone(),
        }
    }
}

impl TryFrom<proto::IndexEntry> for Entry {
    type Error = DecodeError;
    fn try_from(proto::IndexEntry { term, key }: proto::IndexEntry) -> Result<Self> {
        check_term(&term)?;
        check_limit("bytes of a key", key.len(), KEY_BYTES_MAX)?;
        Ok(Self { term, key })
    }
}

impl From<&EntryPage> for proto::EntryPage {
    fn from(EntryPage { entries, next }: &EntryPage) -> Self {
        Self {
            entries: Some(encode_all(entries)),
            next: next.as_ref().map(Into::into),
        }
    }
}

impl TryFrom<proto::EntryPage> for EntryPage {
    type Error = DecodeError;
    fn try_from(proto::EntryPage { entries, next }: proto::EntryPage) -> Result<Self> {
        let entries = decode_list("entries of a page", entries.unwrap_or_default(), Entry::try_from)?;
        Ok(Self {
            entries,
            next: optional(next)?,
        })
    }
}

impl From<&ListingRequest> for proto::ListingRequest {
    fn from(ListingRequest { call, op }: &ListingRequest) -> Self {
        let op = match op {
            ListingOp::Begin(listing) => {
                let Listing {
                    query,
                    after,
                    limit,
                    timeout,
                    // The kind of the input records this.
                    pr: _,
                } = listing.as_ref();
                Op::Begin(proto::ListingStart {
                    query: Some(query.into()),
                    after: after.as_ref().map(Into::into),
                    limit: *limit,
                    timeout_ns: timeout.map(to_nanos),
                })
            }
            ListingOp::Next => Op::Next(()),
            ListingOp::Cancel => Op::Cancel(()),
        };

        Self {
            call: call.0,
            op: Some(op),
        }
    }
}

impl TryFrom<proto::ListingRequest> for ListingRequest {
    type Error = DecodeError;
    fn try_from(proto::ListingRequest { call, op }: proto::ListingRequest) -> Result<Self> {
        let op = match choice("listing_request.op", op)? {
            Op::Begin(proto::ListingStart {
                query,
                after,
                limit,
                timeout_ns,
            }) => ListingOp::Begin(Box::new(Listing {
                query: required("listing.query", query)?,
                after: optional(after)?,
                limit,
                timeout: timeout_ns.map(Duration::from_nanos),
                pr: None,
            })),
            Op::Next(()) => ListingOp::Next,
            Op::Cancel(()) => ListingOp::Cancel,
        };

        Ok(Self {
            call: CallId(call),
            op,
        })
    }
}
