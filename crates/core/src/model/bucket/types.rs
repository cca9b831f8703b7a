//! Bucket types: groups of buckets that share properties.
//!
//! An operator first *creates* a type with its properties, and then *activates* it. Clients can use only
//! active types, and activation cannot be undone. Types are part of the cluster state. A bucket's properties
//! override those of its type, which override the node's configuration. The type `default` always exists, has
//! no properties of its own, and cannot be changed.

use alloc::vec::Vec;
use core::fmt;

use super::props::{Bucket, PROPS_NAME_BYTES_MAX, Props, PropsError};
use super::unknown_props::OTHERS_BYTES_OF_ALL_MAX;
use crate::model::id::NodeId;
use crate::model::key::Key;
use crate::model::membership::{Cluster, Register};

/// The maximum number of bucket types in a cluster. A merge keeps those of both states, even if that exceeds it.
pub const TYPES_MAX: usize = 256;
/// The maximum length of a bucket type's name. Nodes store and send a type's properties as if they belonged
/// to a bucket of the type `default`, and the limit for buckets includes the name of their type.
const TYPE_NAME_BYTES_MAX: usize = PROPS_NAME_BYTES_MAX - Key::DEFAULT_TYPE.len();

/// The data type of the values in a bucket type, named as in Riak. Bucket types without one contain plain
/// data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Datatype {
    Counter,
    Set,
    Map,
    /// A grow-only set.
    Gset,
    /// A HyperLogLog, which estimates the number of distinct elements added.
    Hll,
}

impl Datatype {
    pub const ALL: [Self; 5] = [Self::Counter, Self::Set, Self::Map, Self::Gset, Self::Hll];

    /// Returns the name of the data type in bucket properties.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Counter => "counter",
            Self::Set => "set",
            Self::Map => "map",
            Self::Gset => "gset",
            Self::Hll => "hll",
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct BucketType {
    /// Whether clients can use the type. Never reverts to `false`.
    pub is_active: bool,
    pub props: Register<Props>,
}

impl BucketType {
    pub(crate) fn merge(&mut self, other: &Self) {
        self.is_active |= other.is_active;
        self.props.merge(&other.props);
    }
}

/// Why an operation on a bucket type was rejected. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum TypeError {
    /// The type `default` always exists, and cannot be changed.
    Default,
    /// The type was never created.
    Undefined,
    /// The type is already active. It can be updated, but not created again.
    AlreadyActive,
    /// The type was not activated, or never created.
    NotActive,
    /// The name is empty or too long.
    Name { bytes: usize, limit: usize },
    /// The cluster already has [`TYPES_MAX`] types.
    TooMany { limit: usize },
    /// The properties are invalid, or the cluster has no room to store them.
    Props(PropsError),
}

impl Cluster {
    /// Returns whether clients can use the type `name`: it is active, or the default type.
    pub fn has_type(&self, name: &[u8]) -> bool {
        name == Key::DEFAULT_TYPE
            || self
                .types
                .get(name)
                .is_some_and(|bucket_type| bucket_type.is_active)
    }

    /// Returns `None` for the type `default`, and for a type that was never created.
    pub fn props_of_type(&self, name: &[u8]) -> Option<&Props> {
        self.types.get(name).map(|bucket_type| &bucket_type.props.value)
    }

    /// Returns the properties that were set for `bucket`, together with those of its type.
    pub fn props_with_type(&self, bucket: &Bucket) -> Props {
        let own = self.props_of(bucket);
        match self.props_of_type(&bucket.bucket_type) {
            Some(of_type) => own.over(of_type),
            None => own,
        }
    }

    /// Creates a type, or replaces its properties if it exists but is not yet active.
    pub fn create_type(&mut self, by: NodeId, name: Vec<u8>, props: Props) -> Result<(), TypeError> {
        if name == Key::DEFAULT_TYPE {
            return Err(TypeError::Default);
        }
        if name.is_empty() || name.len() > TYPE_NAME_BYTES_MAX {
            return Err(TypeError::Name {
                bytes: name.len(),
                limit: TYPE_NAME_BYTES_MAX,
            });
        }
        if self.has_type(&name) {
            return Err(TypeError::AlreadyActive);
        }

        let props = props.for_new_type()?;
        self.check_room(&Props::default(), &props)?;
        props.check(self.homes_per_key())?;
        if self.types.len() >= TYPES_MAX && !self.types.contains_key(&name) {
            return Err(TypeError::TooMany { limit: TYPES_MAX });
        }

        self.write_type_props(by, name, props);
        Ok(())
    }

    /// Lets clients use the type. This cannot be undone.
    pub fn activate_type(&mut self, by: NodeId, name: &[u8]) -> Result<(), TypeError> {
        if name == Key::DEFAULT_TYPE {
            return Err(TypeError::Default);
        }
        let bucket_type = self.types.get_mut(name).ok_or(TypeError::Undefined)?;
        bucket_type.is_active = true;

        // An unconfirmed creation of the same name must not replace the data type later.
        let props = bucket_type.props.value.clone();
        self.write_type_props(by, name.to_vec(), props);
        Ok(())
    }

    /// Changes only the properties that are set in `props`. The type must be active.
    pub fn set_type_props(&mut self, by: NodeId, name: &[u8], props: Props) -> Result<(), TypeError> {
        if name == Key::DEFAULT_TYPE {
            return Err(TypeError::Default);
        }
        let active = self
            .types
            .get(name)
            .filter(|bucket_type| bucket_type.is_active)
            .ok_or(TypeError::NotActive)?;

        let before = active.props.value.clone();
        props.check_change(&before)?;
        let after = props.over(&before);
        after.check(self.homes_per_key())?;
        self.check_room(&before, &after)?;
        self.write_type_props(by, name.to_vec(), after);
        Ok(())
    }

    fn write_type_props(&mut self, by: NodeId, name: Vec<u8>, props: Props) {
        let mut bucket_type = self.types.remove(&name).unwrap_or_default();
        bucket_type.props = self.next_props(by, &name, &[], &bucket_type.props, props);
        self.types.insert(name, bucket_type);
    }

    /// Checks that the cluster-wide limit on uninterpreted properties allows replacing `before` with `after`.
    pub(super) fn check_room(&self, before: &Props, after: &Props) -> Result<(), PropsError> {
        let grows = after.others.bytes().saturating_sub(before.others.bytes());
        let of_buckets = self.props.values().map(|register| &register.value);
        let of_types = self.types.values().map(|bucket_type| &bucket_type.props.value);
        let used: usize = of_buckets.chain(of_types).map(|props| props.others.bytes()).sum();
        let got = used + grows;

        if grows > 0 && got > OTHERS_BYTES_OF_ALL_MAX {
            return Err(PropsError::Others {
                what: "bytes in all buckets and types",
                got,
                limit: OTHERS_BYTES_OF_ALL_MAX,
            });
        }
        Ok(())
    }
}

impl From<PropsError> for TypeError {
    fn from(error: PropsError) -> Self {
        Self::Props(error)
    }
}

impl fmt::Display for TypeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => write!(f, "the default bucket type is built in and cannot be changed"),
            Self::Undefined => write!(f, "there is no such bucket type; create it first"),
            Self::AlreadyActive => write!(f, "the bucket type is already active; it can be updated"),
            Self::NotActive => write!(
                f,
                "there is no such active bucket type; create and activate it first"
            ),
            Self::Name { bytes, limit } => {
                write!(
                    f,
                    "the bucket type name has {bytes} bytes: must be in 1..={limit}"
                )
            }
            Self::TooMany { limit } => write!(f, "too many bucket types: the limit is {limit}"),
            Self::Props(error) => error.fmt(f),
        }
    }
}

impl core::error::Error for TypeError {}

#[cfg(test)]
mod tests;
