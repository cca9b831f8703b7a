use bytes::Bytes;
use cartwheel_core::anti_entropy::TreeHash;
use cartwheel_core::id::NodeId;
use cartwheel_core::replica::UpdateError;
use cartwheel_core::ring::Partition;
use cartwheel_core::storage::{Page, RecordSummary, StorageCompletion as Completion, StorageError, Ticket};
use cartwheel_core::version::{Digest, Siblings};
use cartwheel_core::{Change, Key};

use crate::convert::stamp::{join_dot_and_stamp, split_dot_and_stamp};
use crate::convert::{
    Result, choice, codes, decode_all, encode_all, encode_nodes, from_code, from_halves, optional,
    out_of_range, required, to_code, to_halves, unknown_code,
};
use crate::error::DecodeError;
use crate::proto::completion::Outcome;
use crate::proto::{self, StorageOp};
use crate::siblings::{decode_siblings, encode_siblings, required_siblings};

codes!(ERRORS: StorageError => proto::StorageError { Failed, Corrupt });

impl From<&Completion> for proto::Completion {
    fn from(completion: &Completion) -> Self {
        match completion {
            Completion::Read { ticket, result } => {
                encode_result(*ticket, StorageOp::Read, result, |siblings| {
                    Outcome::Read(encode_siblings(siblings))
                })
            }
            Completion::Applied { ticket, result } => {
                encode_result(*ticket, StorageOp::Apply, result, encode_update)
            }
            Completion::Hints { ticket, result } => {
                encode_result(*ticket, StorageOp::Hints, result, |records| {
                    Outcome::Hints(proto::Records {
                        records: encode_all(records),
                    })
                })
            }
            Completion::TreeHashes { ticket, result } => {
                encode_result(*ticket, StorageOp::TreeHashes, result, |hashes| {
                    Outcome::TreeHashes(encode_hashes(hashes))
                })
            }
            Completion::LeafKeys { ticket, result } => {
                encode_result(*ticket, StorageOp::LeafKeys, result, |keys| {
                    Outcome::LeafKeys(proto::LeafKeys {
                        keys: encode_all(keys),
                    })
                })
            }
            Completion::Page { ticket, result } => {
                encode_result(*ticket, StorageOp::Page, result, |Page { records, next }| {
                    let next = next.as_ref().map(Into::into);
                    Outcome::Page(proto::Page {
                        records: encode_all(records),
                        next,
                    })
                })
            }
            Completion::Names { ticket, result } => {
                encode_result(*ticket, StorageOp::Summaries, result, |summaries| {
                    Outcome::Summaries(proto::RecordSummaries {
                        summaries: encode_all(summaries),
                    })
                })
            }
            Completion::Saved { ticket, result } => {
                encode_result(*ticket, StorageOp::Save, result, |()| Outcome::Saved(()))
            }
            Completion::Occupied { ticket, result } => {
                encode_result(*ticket, StorageOp::Occupied, result, |partitions| {
                    Outcome::Occupied(encode_partitions(partitions))
                })
            }
            Completion::Found { ticket, result } => encode_result(*ticket, StorageOp::Scan, result, |page| {
                Outcome::Found(page.into())
            }),
            Completion::Terms { ticket, terms } => encode_terms(*ticket, terms.clone()),
            Completion::Synced { through } => Self {
                ticket: through.0,
                outcome: Some(Outcome::Synced(())),
            },
            Completion::SyncFailed => encode_report(Outcome::SyncFailed(())),
            Completion::Holds { commits } => encode_report(Outcome::Holds(*commits)),
            Completion::Damaged {
                partitions,
                may_hold_reaped,
            } => {
                let gaps = encode_partitions(partitions);
                encode_report(if *may_hold_reaped {
                    Outcome::UncheckedGaps(gaps)
                } else {
                    Outcome::Gaps(gaps)
                })
            }
        }
    }
}

impl TryFrom<proto::Completion> for Completion {
    type Error = DecodeError;
    fn try_from(proto::Completion { ticket, outcome }: proto::Completion) -> Result<Self> {
        let ticket = Ticket(ticket);
        let refused = |error| Self::Applied {
            ticket,
            result: Ok(Err(error)),
        };

        Ok(match choice("completion.outcome", outcome)? {
            Outcome::Read(siblings) => Self::Read {
                ticket,
                result: Ok(decode_siblings(&siblings)?),
            },
            Outcome::Applied(change) => Self::Applied {
                ticket,
                result: Ok(Ok(change.try_into()?)),
            },
            Outcome::Refused(code) => refused(decode_update_error(code)?),
            Outcome::NotChanged(refusal) => refused(UpdateError::Mutation(refusal.try_into()?)),
            Outcome::SiblingsTooLarge(bytes) => refused(UpdateError::SiblingsTooLarge { bytes }),
            Outcome::Hints(proto::Records { records }) => Self::Hints {
                ticket,
                result: Ok(decode_all(records)?),
            },
            Outcome::TreeHashes(proto::TreeHashes { halves }) => Self::TreeHashes {
                ticket,
                result: Ok(decode_hashes(&halves)?),
            },
            Outcome::LeafKeys(proto::LeafKeys { keys }) => Self::LeafKeys {
                ticket,
                result: Ok(decode_all(keys)?),
            },
            Outcome::Page(proto::Page { records, next }) => Self::Page {
                ticket,
                result: Ok(Page {
                    records: decode_all(records)?,
                    next: optional(next)?,
                }),
            },
            Outcome::Summaries(proto::RecordSummaries { summaries }) => Self::Names {
                ticket,
                result: Ok(summaries.into_iter().map(Into::into).collect()),
            },
            Outcome::Saved(()) => Self::Saved {
                ticket,
                result: Ok(()),
            },
            Outcome::Occupied(partitions) => Self::Occupied {
                ticket,
                result: Ok(decode_partitions(partitions)),
            },
            Outcome::Found(page) => Self::Found {
                ticket,
                result: Ok(page.try_into()?),
            },
            Outcome::Terms(proto::Terms { terms }) => Self::Terms { ticket, terms },
            Outcome::Failed(failure) => decode_failure(ticket, failure)?,
            Outcome::Synced(()) => Self::Synced { through: ticket },
            Outcome::SyncFailed(()) => Self::SyncFailed,
            Outcome::Holds(commits) => Self::Holds { commits },
            Outcome::Gaps(gaps) => Self::Damaged {
                partitions: decode_partitions(gaps),
                may_hold_reaped: false,
            },
            Outcome::UncheckedGaps(gaps) => Self::Damaged {
                partitions: decode_partitions(gaps),
                may_hold_reaped: true,
            },
        })
    }
}

fn encode_terms(ticket: Ticket, terms: Vec<Bytes>) -> proto::Completion {
    proto::Completion {
        ticket: ticket.0,
        outcome: Some(Outcome::Terms(proto::Terms { terms })),
    }
}

/// Encodes an unsolicited report from the store, which has no ticket.
fn encode_report(outcome: Outcome) -> proto::Completion {
    proto::Completion {
        ticket: 0,
        outcome: Some(outcome),
    }
}

/// Encodes the result of an operation. All failures share one outcome, so they also record their `op`.
fn encode_result<T>(
    ticket: Ticket,
    op: StorageOp,
    result: &Result<T, StorageError>,
    encode: impl FnOnce(&T) -> Outcome,
) -> proto::Completion {
    let outcome = match result {
        Ok(value) => encode(value),
        Err(error) => Outcome::Failed(proto::Failure {
            kind: op.into(),
            error: to_code(ERRORS, *error),
        }),
    };
    proto::Completion {
        ticket: ticket.0,
        outcome: Some(outcome),
    }
}

fn decode_failure(ticket: Ticket, proto::Failure { kind, error }: proto::Failure) -> Result<Completion> {
    // Unwrapped only in the arms, so that an unknown operation is reported before an unknown error.
    let error = from_code("storage error", ERRORS, error);
    Ok(match StorageOp::try_from(kind).unwrap_or_default() {
        StorageOp::Unspecified => return Err(unknown_code("request", kind)),
        StorageOp::Read => Completion::Read {
            ticket,
            result: Err(error?),
        },
        StorageOp::Hints => Completion::Hints {
            ticket,
            result: Err(error?),
        },
        StorageOp::TreeHashes => Completion::TreeHashes {
            ticket,
            result: Err(error?),
        },
        StorageOp::LeafKeys => Completion::LeafKeys {
            ticket,
            result: Err(error?),
        },
        StorageOp::Page => Completion::Page {
            ticket,
            result: Err(error?),
        },
        StorageOp::Occupied => Completion::Occupied {
            ticket,
            result: Err(error?),
        },
        StorageOp::Apply => Completion::Applied {
            ticket,
            result: Err(error?),
        },
        StorageOp::Summaries => Completion::Names {
            ticket,
            result: Err(error?),
        },
        StorageOp::Save => Completion::Saved {
            ticket,
            result: Err(error?),
        },
        StorageOp::Scan => Completion::Found {
            ticket,
            result: Err(error?),
        },
    })
}

fn encode_update(result: &Result<Change, UpdateError>) -> Outcome {
    match result {
        Ok(change) => Outcome::Applied(change.into()),
        Err(UpdateError::NotFound) => Outcome::Refused(proto::UpdateError::NotFound.into()),
        Err(UpdateError::MovedOn) => Outcome::Refused(proto::UpdateError::MovedOn.into()),
        Err(UpdateError::Spent) => Outcome::Refused(proto::UpdateError::Spent.into()),
        Err(UpdateError::LongHistory) => Outcome::Refused(proto::UpdateError::LongHistory.into()),
        Err(UpdateError::Mutation(refusal)) => Outcome::NotChanged(refusal.into()),
        Err(UpdateError::SiblingsTooLarge { bytes }) => Outcome::SiblingsTooLarge(*bytes),
    }
}

fn decode_update_error(code: i32) -> Result<UpdateError> {
    match proto::UpdateError::try_from(code).unwrap_or_default() {
        proto::UpdateError::Unspecified => Err(unknown_code("refusal", code)),
        proto::UpdateError::NotFound => Ok(UpdateError::NotFound),
        proto::UpdateError::MovedOn => Ok(UpdateError::MovedOn),
        proto::UpdateError::Spent => Ok(UpdateError::Spent),
        proto::UpdateError::LongHistory => Ok(UpdateError::LongHistory),
    }
}

impl From<&Change> for proto::StateChange {
    fn from(change: &Change) -> Self {
        let Change {
            siblings,
            dot,
            stamp,
            new_hints,
        } = change;

        Self {
            siblings: Some(encode_siblings(siblings)),
            dot: join_dot_and_stamp(*dot, *stamp).as_ref().map(Into::into),
            new_hints: encode_nodes(new_hints),
        }
    }
}

impl TryFrom<proto::StateChange> for Change {
    type Error = DecodeError;
    fn try_from(change: proto::StateChange) -> Result<Self> {
        let proto::StateChange {
            siblings,
            dot,
            new_hints,
        } = change;

        let siblings = required_siblings("applied.siblings", siblings)?;
        let (dot, stamp) = split_dot_and_stamp(optional(dot)?);
        Ok(Self {
            siblings,
            dot,
            stamp,
            new_hints: new_hints.into_iter().map(NodeId).collect(),
        })
    }
}

impl From<&(Key, Siblings)> for proto::KeyedRecord {
    fn from((key, siblings): &(Key, Siblings)) -> Self {
        Self {
            key: Some(key.into()),
            siblings: Some(encode_siblings(siblings)),
        }
    }
}

impl TryFrom<proto::KeyedRecord> for (Key, Siblings) {
    type Error = DecodeError;
    fn try_from(proto::KeyedRecord { key, siblings }: proto::KeyedRecord) -> Result<Self> {
        Ok((
            required("record.key", key)?,
            required_siblings("record.siblings", siblings)?,
        ))
    }
}

impl From<&RecordSummary> for proto::RecordSummary {
    fn from(summary: &RecordSummary) -> Self {
        let RecordSummary {
            digest,
            is_owed: has_hint,
        } = *summary;

        let (digest_high, digest_low) = digest.map(|digest| to_halves(digest.0)).unzip();
        Self {
            digest_high,
            digest_low,
            has_hint,
        }
    }
}

impl From<proto::RecordSummary> for RecordSummary {
    fn from(summary: proto::RecordSummary) -> Self {
        let proto::RecordSummary {
            digest_high,
            digest_low,
            has_hint,
        } = summary;

        let digest = digest_high
            .zip(digest_low)
            .map(|(high, low)| Digest(from_halves(high, low)));
        Self {
            digest,
            is_owed: has_hint,
        }
    }
}

fn encode_partitions(partitions: &[Partition]) -> proto::Partitions {
    proto::Partitions {
        partitions: partitions.iter().map(|partition| partition.0).collect(),
    }
}

fn decode_partitions(proto::Partitions { partitions }: proto::Partitions) -> Vec<Partition> {
    partitions.into_iter().map(Partition).collect()
}

fn encode_hashes(hashes: &[TreeHash]) -> proto::TreeHashes {
    let halves = hashes.iter().flat_map(|hash| <[u64; 2]>::from(to_halves(hash.0)));
    proto::TreeHashes {
        halves: halves.collect(),
    }
}

fn decode_hashes(halves: &[u64]) -> Result<Vec<TreeHash>> {
    match halves.as_chunks::<2>() {
        (pairs, []) => Ok(pairs
            .iter()
            .map(|&[high, low]| TreeHash(from_halves(high, low)))
            .collect()),
        _ => Err(out_of_range("halves of hashes", halves.len())),
    }
}
