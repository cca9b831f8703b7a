use cartwheel_core::listing::ENTRIES_PER_PAGE_MAX;

use super::{BoundedList, NoData};

schema! {
    message Coverage {
        op: fixed64 = 1,
        body: oneof CoverageBody {
            Ask(ScanRequest) = 2,
            Found(EntryPage) = 3,
            NotHere(Partitions) = 4,
            Overloaded(NoData) = 5,
            StorageFailed(NoData) = 6,
        },
    }

    message ScanRequest {
        n: uint32 = 1,
        query: Option<Query> = 2,
        partitions: Option<Partitions> = 3,
        after: Option<Entry> = 4,
        limit: uint32 = 5,
    }

    /// Partitions in ascending order. The first number is the first partition. Each further number is the count of partitions
    /// between two neighbours in the list.
    message Partitions { varints: bytes = 1 }

    message Query {
        kind: oneof QueryKind {
            /// The name of the bucket type.
            Buckets: bytes = 1,
            Keys(Keys) = 2,
            Index(Index) = 3,
        },
    }

    message Keys {
        bucket_type: bytes = 1,
        bucket: bytes = 2,
        from: bytes = 3,
        /// If this is absent, the range has no end.
        to: optional bytes = 4,
    }

    message Index {
        /// The bucket and the range of terms.
        terms: Option<Keys> = 1,
        field: bytes = 2,
    }

    message Entry { term: bytes = 1, key: bytes = 2 }

    message EntryPage { entries: Option<BoundedList<Entry, ENTRIES_PER_PAGE_MAX>> = 1, next: Option<Entry> = 2 }

    message Request {
        call: uint64 = 1,
        op: oneof Op { Begin(Box<Listing>) = 2, Next(NoData) = 3, Cancel(NoData) = 4 },
    }

    message Listing {
        query: Option<Query> = 1,
        after: Option<Entry> = 2,
        limit: optional uint32 = 3,
        timeout_ns: optional uint64 = 4,
    }
}
