use cartwheel_core::Key;
use cartwheel_core::anti_entropy::TreeHash;
use cartwheel_core::replica::{Change, UpdateError};
use cartwheel_core::storage::{Page, RecordSummary, StorageCompletion as Core, StorageError};
use cartwheel_core::version::{Digest, Siblings};

use crate::convert::{from_halves, out_of_range, to_halves, unknown};
use crate::error::DecodeError;
use crate::schema::NoData;
use crate::schema::input::{self as schema, Completion, Failure, Outcome};

codes!("storage error", StorageError: Failed, Corrupt);

// The numbers of refused updates and of failed operations must never change.
convert! {
    required Core = Completion {
        [ticket, siblings] {Core::Read { ticket, result: Ok(siblings) }}
            = {Completion { ticket, completed: Some(Outcome::Read(siblings)) }}
        [ticket, change] {Core::Applied { ticket, result: Ok(Ok(change)) }}
            = {Completion { ticket, completed: Some(Outcome::Applied(change)) }}
        [ticket] {Core::Applied { ticket, result: Ok(Err(UpdateError::NotFound)) }}
            = {Completion { ticket, completed: Some(Outcome::Refused(1)) }}
        [ticket] {Core::Applied { ticket, result: Ok(Err(UpdateError::MovedOn)) }}
            = {Completion { ticket, completed: Some(Outcome::Refused(2)) }}
        [ticket] {Core::Applied { ticket, result: Ok(Err(UpdateError::Spent)) }}
            = {Completion { ticket, completed: Some(Outcome::Refused(3)) }}
        [ticket, refusal] {Core::Applied { ticket, result: Ok(Err(UpdateError::Mutation(refusal))) }}
            = {Completion { ticket, completed: Some(Outcome::NotChanged(refusal)) }}
        [ticket, bytes] {Core::Applied { ticket, result: Ok(Err(UpdateError::SiblingsTooLarge { bytes })) }}
            = {Completion { ticket, completed: Some(Outcome::SiblingsTooLarge(bytes)) }}
        [ticket, records] {Core::Hints { ticket, result: Ok(records) }}
            = {Completion { ticket, completed: Some(Outcome::Hints(schema::Records { records })) }}
        [ticket] {Core::TreeHashes { ticket, result: Ok(hashes) }}
            = {Completion { ticket, completed: Some(Outcome::TreeHashes(schema::TreeHashes { halves })) }}
            encode {
                let halves = hashes.iter().map(|hash| <[u64; 2]>::from(to_halves(hash.0)));
                let halves = halves.flatten().collect();
            }
            decode { let hashes = decode_hashes(&halves)?; }
        [ticket, keys] {Core::LeafKeys { ticket, result: Ok(keys) }}
            = {Completion { ticket, completed: Some(Outcome::LeafKeys(schema::LeafKeys { keys })) }}
        [ticket, records, next] {Core::Page { ticket, result: Ok(Page { records, next }) }}
            = {Completion { ticket, completed: Some(Outcome::Page(schema::Page { records, next })) }}
        [ticket, names] {Core::Names { ticket, result: Ok(names) }}
            = {Completion { ticket, completed: Some(Outcome::Names(schema::Names { names })) }}
        [ticket] {Core::Saved { ticket, result: Ok(()) }}
            = {Completion { ticket, completed: Some(Outcome::Saved(NoData {})) }}
        [ticket, partitions] {Core::Occupied { ticket, result: Ok(partitions) }}
            = {Completion { ticket, completed: Some(Outcome::Occupied(schema::Partitions { partitions })) }}
        [ticket, page] {Core::Found { ticket, result: Ok(page) }}
            = {Completion { ticket, completed: Some(Outcome::Found(page)) }}
        [ticket, error] {Core::Read { ticket, result: Err(error) }}
            = {Completion { ticket, completed: Some(Outcome::Failed(Failure { kind: 1, error })) }}
        [ticket, error] {Core::Applied { ticket, result: Err(error) }}
            = {Completion { ticket, completed: Some(Outcome::Failed(Failure { kind: 2, error })) }}
        [ticket, error] {Core::Hints { ticket, result: Err(error) }}
            = {Completion { ticket, completed: Some(Outcome::Failed(Failure { kind: 3, error })) }}
        [ticket, error] {Core::TreeHashes { ticket, result: Err(error) }}
            = {Completion { ticket, completed: Some(Outcome::Failed(Failure { kind: 4, error })) }}
        [ticket, error] {Core::LeafKeys { ticket, result: Err(error) }}
            = {Completion { ticket, completed: Some(Outcome::Failed(Failure { kind: 5, error })) }}
        [ticket, error] {Core::Page { ticket, result: Err(error) }}
            = {Completion { ticket, completed: Some(Outcome::Failed(Failure { kind: 6, error })) }}
        [ticket, error] {Core::Names { ticket, result: Err(error) }}
            = {Completion { ticket, completed: Some(Outcome::Failed(Failure { kind: 7, error })) }}
        [ticket, error] {Core::Saved { ticket, result: Err(error) }}
            = {Completion { ticket, completed: Some(Outcome::Failed(Failure { kind: 8, error })) }}
        [ticket, error] {Core::Occupied { ticket, result: Err(error) }}
            = {Completion { ticket, completed: Some(Outcome::Failed(Failure { kind: 9, error })) }}
        [ticket, error] {Core::Found { ticket, result: Err(error) }}
            = {Completion { ticket, completed: Some(Outcome::Failed(Failure { kind: 10, error })) }}
        [ticket] {Core::Synced { through: ticket }}
            = {Completion { ticket, completed: Some(Outcome::Synced(NoData {})) }}
        [commits] {Core::Holds { commits }}
            = {Completion { ticket, completed: Some(Outcome::Holds(commits)) }}
            encode { let ticket = 0; }
            decode { _ = ticket; }
        [partitions] {Core::Damaged { partitions, may_hold_reaped: false }}
            = {Completion { ticket, completed: Some(Outcome::Gaps(schema::Partitions { partitions })) }}
            encode { let ticket = 0; }
            decode { _ = ticket; }
        [partitions] {Core::Damaged { partitions, may_hold_reaped: true }}
            = {Completion { ticket, completed: Some(Outcome::UncheckedGaps(schema::Partitions { partitions })) }}
            encode { let ticket = 0; }
            decode { _ = ticket; }
        [] {Core::SyncFailed} = {Completion { ticket, completed: Some(Outcome::SyncFailed(NoData {})) }}
            encode { let ticket = 0; }
            decode { _ = ticket; }
        unknown {
            Completion { completed: Some(Outcome::Refused(code)), .. }
                => DecodeError::UnknownCode { what: "refusal", code },
            Completion { completed: Some(Outcome::Failed(Failure { kind: code, .. })), .. }
                => DecodeError::UnknownCode { what: "request", code },
            Completion { completed: None, .. } => unknown("completion.completed"),
        }
    }
}

same_fields! { Change = schema::StateChange [siblings: "applied.siblings", dot, newly_owed] }

convert! {
    required (Key, Siblings) = schema::KeyedRecord {
        [key: "record.key", siblings: "record.siblings"] {(key, siblings)}
            = {schema::KeyedRecord { key, siblings }}
    }
}

convert! {
    required RecordSummary = schema::Name {
        [is_owed] {RecordSummary { digest, is_owed }} = {schema::Name { digest_high, digest_low, is_owed }}
            encode { let (digest_high, digest_low) = digest.map(|digest| to_halves(digest.0)).unzip(); }
            decode {
                let halves = digest_high.zip(digest_low);
                let digest = halves.map(|(high, low)| Digest(from_halves(high, low)));
            }
    }
}

fn decode_hashes(halves: &[u64]) -> Result<Vec<TreeHash>, DecodeError> {
    match halves.as_chunks::<2>() {
        (pairs, []) => Ok(pairs.iter().map(|&[high, low]| TreeHash(from_halves(high, low))).collect()),
        _ => Err(out_of_range("halves of hashes", halves.len())),
    }
}
