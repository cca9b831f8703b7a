use cartwheel_core::replica::Record;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Actor, Context, Dot, Expiry, Siblings, Value, Version, VersionVector};

use super::{Wire, nodes, out_of_range};
use crate::error::DecodeError;
use crate::schema::version as schema;
use crate::schema::{FlatMessage, NoData};

convert! {
    required Dot = schema::Dot {
        [node, store, boot, mint] {Dot { actor: Actor { node, store, boot, sequence: mint }, counter }}
            = {schema::Dot { node, store, boot, mint, counter }}
            encode { let counter = *counter; }
            decode {
                if counter == 0 {
                    return Err(DecodeError::ZeroCounter);
                }
                if counter > Dot::COUNTER_MAX {
                    return Err(out_of_range("counter of a dot", counter));
                }
            }
    }
}

impl From<&VersionVector> for schema::Vector {
    fn from(vector: &VersionVector) -> Self {
        let dots = vector.entries().iter().map(Into::into).collect();
        Self { dots: Some(FlatMessage(dots)), latest: vector.latest().0 }
    }
}

impl TryFrom<schema::Vector> for VersionVector {
    type Error = DecodeError;
    fn try_from(vector: schema::Vector) -> Result<Self, DecodeError> {
        let FlatMessage(dots) = vector.dots.unwrap_or_default();
        let mut dots: Vec<Dot> = Wire::from_wire(dots, "entries of a past")?;
        // In a sorted vector, each insertion is an append. The sender can choose any order, so sort the dots first.
        dots.sort_unstable();
        Ok(dots.into_iter().collect::<Self>().with_latest(WallTime(vector.latest)))
    }
}

wire!(required VersionVector = schema::Vector);

convert! {
    required Context = schema::Vector {
        [past] {Context(past)} = {past}
    }
}

convert! {
    required_choice Value = schema::Value {
        [data] {Value::Data(data)} = {schema::Value::Data(data)}
        [] {Value::Tombstone} = {schema::Value::Tombstone(NoData {})}
        [value] {Value::DataType(value)} = {schema::Value::DataType(value)}
    }
}

impl Wire<Option<u64>> for Expiry {
    fn to_wire(&self) -> Option<u64> {
        self.time().map(|time| time.0)
    }
    fn from_wire(time: Option<u64>, _: &'static str) -> Result<Self, DecodeError> {
        Ok(time.map_or(Self::NEVER, |time| Self(WallTime(time))))
    }
}

same_fields! {
    Version = schema::Version [dot: "version.dot", past: "version.past", request, written_at, value: "version.value", expiry]
    decode {
        if VersionVector::contains(&past, dot) {
            return Err(DecodeError::OwnPast(dot));
        }
    }
}

convert! {
    required Siblings = schema::Siblings {
        [] {siblings} = {versions}
            encode { let versions = siblings.versions().iter().map(Into::into).collect(); }
            decode { let siblings = Siblings::from_versions(Wire::from_wire(versions, "siblings")?); }
    }
}

convert! {
    required Record = schema::Record {
        [siblings: "record.siblings", last_dot] {Record { siblings, last_dot, hints }}
            = {schema::Record { siblings, kept: last_dot, owed: hints }}
            encode { let hints = Wire::to_wire(hints); }
            decode {
                let mut hints = nodes(hints)?;
                hints.sort_unstable();
                hints.dedup();
            }
    }
}
