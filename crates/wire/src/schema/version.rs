use super::datatype::DataType;
use super::{BoundedList, Halves34, NoData};
use crate::limits::{SIBLINGS_MAX, VECTOR_ENTRIES_MAX};

pub type Siblings = BoundedList<Version, SIBLINGS_MAX>;

schema! {
    message Dot {
        node: fixed64 = 1,
        store: fixed64 = 2,
        boot: uint64 = 3,
        mint: uint64 = 4,
        counter: uint64 = 5,
    }

    message Vector {
        dots: flat(1) BoundedList<Dot, VECTOR_ENTRIES_MAX>,
        /// The time of the latest write that the vector covers, or 0 if the time is not known. Release 3bf0cfc ignores
        /// this field.
        latest: uint64 = 2,
    }

    message Version {
        dot: Option<Dot> = 1,
        past: Option<Vector> = 2,
        request: flat(3, 4) Halves34,
        written_at: uint64 = 5,
        value: oneof Value { Data: bytes = 6, Tombstone(NoData) = 7, DataType(DataType) = 8 },
        /// The time at which the value expires. Earlier releases drop this field.
        expiry: optional uint64 = 9,
    }

    message Record { siblings: Option<Siblings> = 1, kept: Option<Dot> = 2, owed: repeated fixed64 = 3 }
}
