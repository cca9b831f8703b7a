use bytes::Bytes;
use cartwheel_core::bucket::Bucket;
use cartwheel_core::listing::{
    ENTRIES_PER_PAGE_MAX, Entry, EntryPage, Listing, ListingMessage, ListingOp, ListingRequest, Query,
    Refusal, Scan, Span,
};
use cartwheel_core::ring::Partition;

use crate::codec::{
    Elsewhere, Fields, Form, Inline, Layout, List, Optional, Result, Short, Writer, out_of_range,
};
use crate::error::check_limit;
use crate::key::check_parts;
use crate::limits::{KEY_BYTES_MAX, PARTITIONS_MAX, TERM_BYTES_MAX};

const KEY: Short = Short(("bytes of a key", KEY_BYTES_MAX));
const TERM: Short = Short(("bytes of an index term", TERM_BYTES_MAX));
const LAST_TERM: Optional<Short> = Optional(TERM);
const ENTRIES: List = List(("entries of a page", ENTRIES_PER_PAGE_MAX));

choice!(ListingMessage, beside [1], {
    1 op, 2 { 1 n, 2 scan as Inline } => Self::Ask { op, n, scan },
    1 op, 3 page => Self::Answer { op, result: Ok(page) },
    1 op, 4 partitions as Gaps => Self::Answer { op, result: Err(Refusal::NotHere(partitions)) },
    1 op, 5 {} => Self::Answer { op, result: Err(Refusal::Overloaded) },
    1 op, 6 {} => Self::Answer { op, result: Err(Refusal::StorageFailed) },
});

/// The receiver fills in the other fields.
impl Layout for Scan {
    fn put_fields(&self, out: &mut Writer) {
        let Self {
            query,
            partitions,
            after,
            limit,
            one_value: _,
            now: _,
        } = self;
        let partitions = &partitions.to_vec();
        put_fields!(out, 2 query, 3 partitions as Gaps, 4 after, 5 limit);
    }

    fn read_fields(fields: &Fields) -> Result<Self> {
        read_fields!(fields, 2 query, 3 partitions as Gaps, 4 after, 5 limit);
        Ok(Self::new(query, Vec::into(partitions), after, limit))
    }
}

/// Ascending partitions as the gaps between them: 2, 3 and 7 become 2, 0 and 3.
struct Gaps;

impl Form<Vec<Partition>> for Gaps {
    fn put(&self, partitions: &Vec<Partition>, tag: u32, out: &mut Writer) {
        let mut next = 0;
        let gap = |Partition(partition): &Partition| {
            partition.saturating_sub(std::mem::replace(&mut next, partition.saturating_add(1)))
        };
        out.nested(tag, |out| out.packed(1, partitions.iter().map(gap)));
    }

    fn read(&self, fields: &Fields, tag: u32) -> Result<Vec<Partition>> {
        let mut varints = fields.message_or_empty(tag)?.slice(1)?;
        let mut next = 0;
        let mut all = Vec::new();
        while !varints.is_empty() {
            check_limit("partitions", all.len() + 1, PARTITIONS_MAX)?;
            let gap = prost::encoding::decode_varint(&mut varints)?;
            let partition = u32::try_from(gap).ok().and_then(|gap| gap.checked_add(next));
            let partition = partition
                .filter(|partition| *partition < u32::MAX)
                .ok_or(out_of_range("partitions", gap))?;
            all.push(Partition(partition));
            next = partition + 1;
        }
        Ok(all)
    }
}

choice!(Query, {
    2 { 1 bucket as CheckedBucket, 3 span as Inline } => Self::Keys { bucket, span },
    3 { 1 { 1 bucket as CheckedBucket, 3 span as Inline }, 2 field as TERM } => Self::Index { bucket, field, span },
} put |out| {
    Self::Buckets { bucket_type } => out.slice(1, bucket_type),
} read |fields| {
    1 => {
        let bucket_type: Bytes = fields.get(1)?;
        check_parts([&bucket_type, &[], &[]])?;
        Ok(Self::Buckets { bucket_type })
    },
});

message!(Bucket { 1 bucket_type, 2 name });

/// Like [`Inline`], with the limit of a key.
struct CheckedBucket;

impl Form<Bucket> for CheckedBucket {
    fn put(&self, bucket: &Bucket, _: u32, out: &mut Writer) {
        bucket.put_fields(out);
    }

    fn read(&self, fields: &Fields, _: u32) -> Result<Bucket> {
        check_parts([fields.slice(1)?, fields.slice(2)?, &[]])?;
        Bucket::read_fields(fields)
    }
}

message!(Span { 3 from as TERM, 4 to as LAST_TERM });
message!(Entry { 1 term as TERM, 2 key as KEY });

impl Layout for EntryPage {
    fn put_fields(&self, out: &mut Writer) {
        let Self { entries, next } = self;
        put_fields!(out, 1 entries as ENTRIES, 2 next);
    }

    fn read_fields(fields: &Fields) -> Result<Self> {
        Ok(Self {
            entries: ENTRIES.read_any(fields, 1, Entry::read_fields)?,
            next: fields.get(2)?,
        })
    }
}

message!(ListingRequest { 1 call, 2 op as Inline });

choice!(ListingOp, {
    2 listing => Self::Begin(listing),
    3 {} => Self::Next,
    4 {} => Self::Cancel,
});

// The kind of the input records `pr`.
message!(Listing { 1 query, 2 after, 3 limit, 4 timeout, 0 pr as Elsewhere });
