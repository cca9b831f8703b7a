//! What the store reports: the message `Completion` of input.proto.

use cartwheel_core::anti_entropy::TreeHash;
use cartwheel_core::replica::UpdateError;
use cartwheel_core::storage::{Page, RecordSummary, StorageCompletion, StorageError, Ticket};
use cartwheel_core::version::{Digest, Siblings};
use cartwheel_core::{Change, Key};

use super::stamp::{join_dot_and_stamp, split_dot_and_stamp};
use crate::codec::{
    Fields, Fixed64, Form, Layout, MESSAGES, NUMBERS, Result, Slices, Writer, from_halves, out_of_range,
    to_halves,
};
use crate::error::DecodeError;

choice!(StorageCompletion, beside [1], {
    1 ticket, 2 siblings => Self::Read { ticket, result: Ok(siblings) },
    1 ticket, 3 change => Self::Applied { ticket, result: Ok(Ok(change)) },
    1 ticket, 15 refusal => Self::Applied { ticket, result: Ok(Err(UpdateError::Mutation(refusal))) },
    1 ticket, 17 bytes => Self::Applied { ticket, result: Ok(Err(UpdateError::SiblingsTooLarge { bytes })) },
    1 ticket, 4 error => Self::Applied { ticket, result: Ok(Err(error)) },
    1 ticket, 5 { 1 records as MESSAGES } => Self::Hints { ticket, result: Ok(records) },
    1 ticket, 6 { 1 hashes as Halves } => Self::TreeHashes { ticket, result: Ok(hashes) },
    1 ticket, 7 { 1 keys as MESSAGES } => Self::LeafKeys { ticket, result: Ok(keys) },
    1 ticket, 8 { 1 records as MESSAGES, 2 next } => Self::Page { ticket, result: Ok(Page { records, next }) },
    1 ticket, 9 { 1 summaries as MESSAGES } => Self::Names { ticket, result: Ok(summaries) },
    1 ticket, 10 {} => Self::Saved { ticket, result: Ok(()) },
    1 ticket, 11 { 1 partitions as NUMBERS } => Self::Occupied { ticket, result: Ok(partitions) },
    1 through, 12 {} => Self::Synced { through },
    13 {} => Self::SyncFailed,
    1 ticket, 16 page => Self::Found { ticket, result: Ok(page) },
    18 commits => Self::Holds { commits },
    19 { 1 partitions as NUMBERS } => Self::Damaged { partitions, may_hold_reaped: false },
    20 { 1 partitions as NUMBERS } => Self::Damaged { partitions, may_hold_reaped: true },
    1 ticket, 21 { 1 terms as Slices } => Self::Terms { ticket, terms },
} put |out| {
    Self::Read { ticket, result: Err(error) } => put_failure(out, *ticket, 1, *error),
    Self::Applied { ticket, result: Err(error) } => put_failure(out, *ticket, 2, *error),
    Self::Hints { ticket, result: Err(error) } => put_failure(out, *ticket, 3, *error),
    Self::TreeHashes { ticket, result: Err(error) } => put_failure(out, *ticket, 4, *error),
    Self::LeafKeys { ticket, result: Err(error) } => put_failure(out, *ticket, 5, *error),
    Self::Page { ticket, result: Err(error) } => put_failure(out, *ticket, 6, *error),
    Self::Names { ticket, result: Err(error) } => put_failure(out, *ticket, 7, *error),
    Self::Saved { ticket, result: Err(error) } => put_failure(out, *ticket, 8, *error),
    Self::Occupied { ticket, result: Err(error) } => put_failure(out, *ticket, 9, *error),
    Self::Found { ticket, result: Err(error) } => put_failure(out, *ticket, 10, *error),
} read |fields| {
    14 => {
        read_fields!(fields, 1 ticket, 14 { 1 op, 2 error });
        Ok(match op {
            1 => Self::Read { ticket, result: Err(error) },
            2 => Self::Applied { ticket, result: Err(error) },
            3 => Self::Hints { ticket, result: Err(error) },
            4 => Self::TreeHashes { ticket, result: Err(error) },
            5 => Self::LeafKeys { ticket, result: Err(error) },
            6 => Self::Page { ticket, result: Err(error) },
            7 => Self::Names { ticket, result: Err(error) },
            8 => Self::Saved { ticket, result: Err(error) },
            9 => Self::Occupied { ticket, result: Err(error) },
            10 => Self::Found { ticket, result: Err(error) },
            code => return Err(DecodeError::UnknownCode { what: "request", code }),
        })
    },
});

/// All failures share one outcome, so they record their `StorageOp`.
fn put_failure(out: &mut Writer, ticket: Ticket, op: u32, error: StorageError) {
    out.field(1, &ticket);
    out.nested(14, |out| {
        out.field(1, &op);
        out.field(2, &error);
    });
}

codes!(StorageError, "storage error", { 1 Self::Failed, 2 Self::Corrupt });
codes!(UpdateError, "refusal", { 1 Self::NotFound, 2 Self::MovedOn, 3 Self::Spent, 4 Self::LongHistory });
message!((Key, Siblings): 1 key, 2 siblings => (key, siblings));

impl Layout for Change {
    fn put_fields(&self, out: &mut Writer) {
        out.field(1, &self.siblings);
        put_after_siblings(out, self);
    }

    fn read_fields(fields: &Fields) -> Result<Self> {
        read_fields!(fields, 1 siblings, 2 joined, 3 new_hints as NUMBERS);
        let (dot, stamp) = split_dot_and_stamp(joined);
        Ok(Self {
            siblings,
            dot,
            stamp,
            new_hints,
        })
    }
}

pub fn put_after_siblings(out: &mut Writer, change: &Change) {
    out.field(2, &join_dot_and_stamp(change.dot, change.stamp));
    for home in &change.new_hints {
        out.number(3, *home);
    }
}

impl Layout for RecordSummary {
    fn put_fields(&self, out: &mut Writer) {
        let Self { digest, is_owed } = self;
        if let Some(Digest(digest)) = digest {
            let [high, low] = to_halves(*digest);
            out.number(1, Fixed64(high));
            out.number(2, Fixed64(low));
        }
        out.field(3, is_owed);
    }

    fn read_fields(fields: &Fields) -> Result<Self> {
        read_fields!(fields, 1 digest, 3 is_owed);
        Ok(Self { digest, is_owed })
    }
}

/// Two packed numbers for each hash.
struct Halves;

impl Form<Vec<TreeHash>> for Halves {
    fn put(&self, hashes: &Vec<TreeHash>, tag: u32, out: &mut Writer) {
        out.packed(tag, hashes.iter().flat_map(|hash| to_halves(hash.0)).map(Fixed64));
    }

    fn read(&self, fields: &Fields, tag: u32) -> Result<Vec<TreeHash>> {
        let halves: Vec<Fixed64> = fields.numbers(tag)?;
        let (pairs, []) = halves.as_chunks() else {
            return Err(out_of_range("halves of hashes", halves.len()));
        };
        Ok(pairs
            .iter()
            .map(|[high, low]| TreeHash(from_halves([high.0, low.0])))
            .collect())
    }
}
