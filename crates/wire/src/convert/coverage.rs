//! Converts everything about listings: the messages between nodes, the requests of clients, and the results of the store.

use bytes::{Buf, BytesMut};
use cartwheel_core::bucket::Bucket;
use cartwheel_core::listing::{
    Entry, EntryPage, Listing, ListingMessage, ListingOp, ListingRequest, Query, Refusal, Scan, Span,
};
use cartwheel_core::ring::Partition;
use prost::encoding::{decode_varint, encode_varint};

use super::{Wire, out_of_range, required, unknown};
use crate::error::{DecodeError, check_limit};
use crate::key::check_parts;
use crate::limits::{KEY_BYTES_MAX, PARTITIONS_MAX, TERM_BYTES_MAX};
use crate::schema::NoData;
use crate::schema::coverage::{self as schema, Coverage, CoverageBody as Body, QueryKind};

convert! {
    required ListingMessage = Coverage {
        [op, n: "coverage.n"] {ListingMessage::Ask { op, n, scan }}
            = {Coverage { op, body: Some(Body::Ask(schema::ScanRequest { n, query, partitions, after, limit })) }}
            encode {
                let Scan { query, partitions, after, limit, one_value: _, now: _ } = &**scan;
                let (query, after, limit) = (query.to_wire(), after.to_wire(), *limit);
                let partitions = Some(encode_partitions(partitions));
            }
            decode {
                let query = Wire::from_wire(query, "coverage.query")?;
                let partitions = decode_partitions(&partitions.unwrap_or_default())?.into();
                let after = Wire::from_wire(after, "coverage.after")?;
                let scan = Box::new(Scan::new(query, partitions, after, limit));
            }
        [op, page] {ListingMessage::Answer { op, result: Ok(page) }}
            = {Coverage { op, body: Some(Body::Found(page)) }}
        [op] {ListingMessage::Answer { op, result: Err(Refusal::NotHere(partitions)) }}
            = {Coverage { op, body: Some(Body::NotHere(partitions)) }}
            encode { let partitions = encode_partitions(partitions); }
            decode { let partitions = decode_partitions(&partitions)?; }
        [op] {ListingMessage::Answer { op, result: Err(Refusal::Overloaded) }}
            = {Coverage { op, body: Some(Body::Overloaded(NoData {})) }}
        [op] {ListingMessage::Answer { op, result: Err(Refusal::StorageFailed) }}
            = {Coverage { op, body: Some(Body::StorageFailed(NoData {})) }}
        unknown { Coverage { body: None, .. } => unknown("coverage.body") }
    }
}

fn encode_partitions(partitions: &[Partition]) -> schema::Partitions {
    let (mut varints, mut next) = (BytesMut::new(), 0);
    for Partition(partition) in partitions {
        encode_varint(u64::from(partition.saturating_sub(next)), &mut varints);
        next = partition.saturating_add(1);
    }
    schema::Partitions { varints: varints.freeze() }
}

fn decode_partitions(partitions: &schema::Partitions) -> Result<Vec<Partition>, DecodeError> {
    let (mut varints, mut next, mut all) = (partitions.varints.clone(), 0, Vec::new());
    while varints.has_remaining() {
        check_limit("partitions", all.len() + 1, PARTITIONS_MAX)?;
        let gap = decode_varint(&mut varints)?;
        let partition = u32::try_from(gap).ok().and_then(|gap| gap.checked_add(next));
        let partition = partition.filter(|it| *it < u32::MAX).ok_or(out_of_range("partitions", gap))?;
        all.push(Partition(partition));
        next = partition + 1;
    }
    Ok(all)
}

convert! {
    required Query = schema::Query {
        [] {Query::Buckets { bucket_type }} = {schema::Query { kind: Some(QueryKind::Buckets(bucket_type)) }}
            encode { let bucket_type = bucket_type.clone(); }
            decode { check_parts([&bucket_type, &[], &[]])?; }
        [] {Query::Keys { bucket, span }} = {schema::Query { kind: Some(QueryKind::Keys(range)) }}
            encode { let range = encode_range(bucket, span); }
            decode { let (bucket, span) = decode_range(range)?; }
        [] {Query::Index { bucket, field, span }}
            = {schema::Query { kind: Some(QueryKind::Index(schema::Index { terms, field })) }}
            encode { let (terms, field) = (Some(encode_range(bucket, span)), field.clone()); }
            decode {
                let (bucket, span) = decode_range(required("query.terms", terms)?)?;
                check_term(&field)?;
            }
        unknown { schema::Query { kind: None } => unknown("query.kind") }
    }
}

fn encode_range(bucket: &Bucket, Span { from, to }: &Span) -> schema::Keys {
    let (bucket_type, bucket) = (bucket.bucket_type.to_wire(), bucket.name.to_wire());
    schema::Keys { bucket_type, bucket, from: from.clone(), to: to.clone() }
}

fn decode_range(keys: schema::Keys) -> Result<(Bucket, Span), DecodeError> {
    let schema::Keys { bucket_type, bucket, from, to } = keys;
    check_parts([&bucket_type, &bucket, &[]])?;
    check_term(&from)?;
    check_term(to.as_deref().unwrap_or_default())?;
    let bucket = Bucket { bucket_type: bucket_type.into(), name: bucket.into() };
    Ok((bucket, Span { from, to }))
}

fn check_term(term: &[u8]) -> Result<(), DecodeError> {
    check_limit("bytes of an index term", term.len(), TERM_BYTES_MAX)
}

convert! {
    required Entry = schema::Entry {
        [] {Entry { term, key }} = {schema::Entry { term, key }}
            encode { let (term, key) = (term.clone(), key.clone()); }
            decode {
                check_term(&term)?;
                check_limit("bytes of a key", key.len(), KEY_BYTES_MAX)?;
            }
    }
}

convert! {
    required EntryPage = schema::EntryPage {
        [next] {EntryPage { entries, next }} = {schema::EntryPage { entries, next }}
            encode { let entries = Some(entries.to_wire()); }
            decode { let entries = Wire::from_wire(entries.unwrap_or_default(), "entries of a page")?; }
    }
}

convert! {
    required ListingRequest = schema::Request {
        [call] {ListingRequest { call, op: ListingOp::Begin(listing) }}
            = {schema::Request { call, op: Some(schema::Op::Begin(begin)) }}
            encode { let begin = Box::new(schema::Listing::from(&**listing)); }
            decode { let listing = Box::new(Listing::try_from(*begin)?); }
        [call] {ListingRequest { call, op: ListingOp::Next }}
            = {schema::Request { call, op: Some(schema::Op::Next(NoData {})) }}
        [call] {ListingRequest { call, op: ListingOp::Cancel }}
            = {schema::Request { call, op: Some(schema::Op::Cancel(NoData {})) }}
        unknown { schema::Request { op: None, .. } => unknown("coverage_request.op") }
    }
}

convert! {
    required Listing = schema::Listing {
        [query: "listing.query", after, limit, timeout] {Listing { query, after, limit, timeout }}
            = {schema::Listing { query, after, limit, timeout_ns: timeout }}
    }
}
