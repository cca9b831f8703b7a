//! Bucket properties: the number of homes of a key, the default quorums, and the handling of concurrent
//! versions.
//!
//! Properties are part of the cluster state, with one [`Register`] per bucket. Each change
//! [builds on the last](crate::machines::settings), so the properties of a bucket are always validated together.

use alloc::vec::Vec;
use core::fmt;
use core::hash::{Hash, Hasher};
use core::ops::RangeInclusive;

use super::numbers::Numbers;
use super::types::Datatype;
use super::unknown_props::{OTHER_NAME_BYTES_MAX, OTHERS_BYTES_MAX, OTHERS_MAX, UnknownProps};
use crate::model::bucket::quorum::Quorum;
use crate::model::id::NodeId;
use crate::model::key::Key;
use crate::model::membership::{Cluster, Register};

/// The maximum number of buckets with properties. A merge keeps those of both states, even if that exceeds it.
pub const PROPS_BUCKETS_MAX: usize = 1_024;
/// The maximum number of buckets that have ever had properties. The cluster has to remember a reset, or a
/// stale copy of the properties would undo it. The names from both sides of a network partition must fit into
/// a state that every release can read.
const PROPS_NAMES_MAX: usize = 2 * PROPS_BUCKETS_MAX;
/// The maximum combined length of bucket type and bucket name, for buckets with properties. Every node keeps
/// these names in memory and gossips them.
pub const PROPS_NAME_BYTES_MAX: usize = 512;

/// The full name of a bucket.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Bucket {
    /// [`Key::DEFAULT_TYPE`] if the client specified none.
    pub bucket_type: Vec<u8>,
    pub name: Vec<u8>,
}

impl Bucket {
    pub fn of(key: &Key) -> Self {
        Self {
            bucket_type: key.bucket_type().to_vec(),
            name: key.bucket().to_vec(),
        }
    }

    pub fn contains(&self, key: &Key) -> bool {
        self.name == key.bucket() && self.bucket_type == key.bucket_type()
    }
}

impl fmt::Display for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.bucket_type != Key::DEFAULT_TYPE {
            write!(f, "{}/", self.bucket_type.escape_ascii())?;
        }
        write!(f, "{}", self.name.escape_ascii())
    }
}

/// The properties that operators have set for a bucket or bucket type, named as in Riak. A property that is
/// `None` is inherited from the bucket's type, or else from the node.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Props {
    /// The number of homes whose replies count, at most the cluster's N. Each partition still has N homes:
    /// the ring spreads them over distinct nodes, handoff moves them, and anti-entropy compares them. So with
    /// a lower `n_val`, the remaining homes get their copies through anti-entropy. The value can be changed
    /// while the bucket contains data, and gets still find that data.
    pub n_val: Option<u8>,
    /// The default R for gets.
    pub r: Option<Quorum>,
    /// The default W for puts.
    pub w: Option<Quorum>,
    /// The default PR for gets. A count of 0 disables it.
    pub pr: Option<Quorum>,
    /// The default PW for puts. A count of 0 disables it.
    pub pw: Option<Quorum>,
    /// The default DW for puts. A count of 0 disables it.
    pub dw: Option<Quorum>,
    /// The default number of distinct nodes that must reply.
    pub node_confirms: Option<u8>,
    /// Whether "not found" counts towards R by default.
    pub notfound_ok: Option<bool>,
    /// Whether a get returns "not found" as soon as a majority of the homes have no value.
    pub basic_quorum: Option<bool>,
    /// Whether gets return all concurrent versions. `false` **loses acknowledged writes**: if two clients
    /// write concurrently, one of the versions is never returned, and the next write deletes it
    /// ([`Policy::OneValue`](crate::model::version::Policy::OneValue)).
    pub allow_mult: Option<bool>,
    /// Whether the version with the latest timestamp wins, regardless of `allow_mult`. `true` **loses
    /// acknowledged writes**, and can even lose the later of two writes if it goes through a node whose clock
    /// is behind ([`Policy::LastWriteWins`](crate::model::version::Policy::LastWriteWins)).
    pub last_write_wins: Option<bool>,
    /// The data type of all values in a bucket type, fixed when the type is created. Has no effect on a
    /// bucket of the default type.
    pub datatype: Option<Datatype>,
    /// The precision of a bucket type with [`Datatype::Hll`]: a value has 2^precision registers. Can be
    /// reduced, but never increased.
    pub hll_precision: Option<u8>,
    /// Whether each key of a bucket type is written only once, so that any one of several concurrent versions
    /// will do ([`Policy::OneValue`](crate::model::version::Policy::OneValue)). Fixed when the type is
    /// created.
    pub write_once: Option<bool>,
    pub numbers: Numbers,
    /// Properties that Cartwheel stores but does not interpret.
    pub others: UnknownProps,
}

pub(crate) const HLL_PRECISION_DEFAULT: u8 = 14;
pub(crate) const HLL_PRECISIONS: RangeInclusive<u8> = 4..=16;

/// Nodes compare digests to detect whether they have the same state, and older releases do not know all
/// properties. The newer properties are therefore hashed only if at least one of them is set.
impl Hash for Props {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.n_val, self.r, self.w, self.pr, self.pw, self.dw).hash(state);
        (self.node_confirms, self.notfound_ok, self.basic_quorum).hash(state);
        (self.allow_mult, self.last_write_wins).hash(state);

        let Self {
            datatype,
            hll_precision,
            write_once,
            ..
        } = self;
        let others = self.encoded_others();
        if datatype.is_some() || hll_precision.is_some() || write_once.is_some() || !others.is_empty() {
            // The marker distinguishes these properties from the next bucket, which would otherwise follow
            // here. A bucket starts with the length of a list, which is never this large.
            u64::MAX.hash(state);
            (datatype, hll_precision, write_once, others).hash(state);
        }
    }
}

/// Why properties were rejected. Nothing was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum PropsError {
    /// `n_val` is zero, or above the cluster's N.
    Replicas { asked: u8, n: u8 },
    /// No request could meet this quorum. `n` is `n_val` after the requested change.
    Quorum {
        name: &'static str,
        asked: u8,
        least: u8,
        n: u8,
    },
    /// The bucket type and bucket name are too long.
    Name { bytes: usize, limit: usize },
    /// [`PROPS_BUCKETS_MAX`] other buckets already have properties, or twice as many have ever had any.
    TooMany { limit: usize },
    /// The data type differs from the one with which the bucket type was created.
    Datatype(Datatype),
    /// The precision is out of range, or higher than before.
    Precision(u8),
    /// The property conflicts with another one, or is immutable. `why` is Riak's error text.
    Unfit { name: &'static str, why: &'static str },
    /// The uninterpreted properties exceed a limit.
    Others {
        what: &'static str,
        got: usize,
        limit: usize,
    },
    /// There is no active bucket type with this name.
    NoType,
}

const fn unfit<T>(name: &'static str, why: &'static str) -> Result<T, PropsError> {
    Err(PropsError::Unfit { name, why })
}

impl Props {
    /// Overlays these properties on `before`. Those that are unset here keep their old value, and a quorum of
    /// [`Quorum::Default`] clears it.
    #[must_use]
    pub fn over(self, before: &Self) -> Self {
        let quorum = |asked: Option<Quorum>, before: Option<Quorum>| {
            asked.or(before).filter(|quorum| *quorum != Quorum::Default)
        };

        Self {
            n_val: self.n_val.or(before.n_val),
            r: quorum(self.r, before.r),
            w: quorum(self.w, before.w),
            pr: quorum(self.pr, before.pr),
            pw: quorum(self.pw, before.pw),
            dw: quorum(self.dw, before.dw),
            node_confirms: self.node_confirms.or(before.node_confirms),
            notfound_ok: self.notfound_ok.or(before.notfound_ok),
            basic_quorum: self.basic_quorum.or(before.basic_quorum),
            allow_mult: self.allow_mult.or(before.allow_mult),
            last_write_wins: self.last_write_wins.or(before.last_write_wins),
            datatype: self.datatype.or(before.datatype),
            hll_precision: self.hll_precision.or(before.hll_precision),
            write_once: self.write_once.or(before.write_once),
            numbers: self.numbers.over(before.numbers),
            others: self.others.over(&before.others),
        }
    }

    /// Validates these properties for a new bucket type, and fills in the defaults.
    pub(crate) fn for_new_type(mut self) -> Result<Self, PropsError> {
        if self.write_once == Some(true) && self.datatype.is_some() {
            return unfit("datatype", "Write once buckets must not have datatype defined");
        }
        self.check_datatype()?;

        match self.datatype {
            Some(Datatype::Hll) => {
                let precision = self.hll_precision.unwrap_or(HLL_PRECISION_DEFAULT);
                if !HLL_PRECISIONS.contains(&precision) {
                    return Err(PropsError::Precision(precision));
                }
                self.hll_precision = Some(precision);
            }
            _ => self.hll_precision = None,
        }

        self.allow_mult = self.allow_mult.or(Some(true));
        self.last_write_wins = self.last_write_wins.or(Some(false));
        Ok(self)
    }

    /// Checks that a data type keeps all siblings, since none may be dropped before they are merged.
    fn check_datatype(&self) -> Result<(), PropsError> {
        if self.datatype.is_some() && self.allow_mult == Some(false) {
            return unfit("allow_mult", "Data Type buckets must be allow_mult=true");
        }
        if self.datatype.is_some() && self.last_write_wins == Some(true) {
            return unfit(
                "last_write_wins",
                "Data Type buckets must be last_write_wins=false",
            );
        }
        Ok(())
    }

    /// Checks that these properties change nothing immutable in `before`, the properties of an existing type.
    pub(super) fn check_change(&self, before: &Self) -> Result<(), PropsError> {
        if before.write_once == Some(true) {
            if self.write_once == Some(false) {
                return unfit("write_once", "Cannot modify write_once property once set to true");
            }
            if self.datatype.is_some() {
                return unfit("datatype", "Write once buckets must not have datatype defined");
            }
            return Ok(());
        }
        if self.write_once == Some(true) {
            return unfit("write_once", "Cannot set existing bucket type to `write_once`");
        }

        match (self.datatype, before.datatype) {
            (Some(_), None) => return unfit("datatype", "`datatype` must not be defined."),
            (Some(asked), Some(known)) if asked != known => return Err(PropsError::Datatype(asked)),
            _ => {}
        }

        if let (Some(asked), Some(known)) = (self.hll_precision, before.hll_precision)
            && (asked > known || !HLL_PRECISIONS.contains(&asked))
        {
            return Err(PropsError::Precision(asked));
        }

        let with_datatype = Self {
            datatype: before.datatype,
            ..self.clone()
        };
        with_datatype.check_datatype()
    }

    /// Checks that requests can meet these properties in a cluster with N = `n`.
    pub fn check(&self, n: u8) -> Result<(), PropsError> {
        self.check_others()?;

        let n_val = self.n_val.unwrap_or(n);
        if !(1..=n).contains(&n_val) {
            return Err(PropsError::Replicas { asked: n_val, n });
        }

        check_quorum("r", self.r, 1..=n_val)?;
        check_quorum("w", self.w, 1..=n_val)?;
        check_quorum("pr", self.pr, 0..=n_val)?;
        check_quorum("pw", self.pw, 0..=n_val)?;
        check_quorum("dw", self.dw, 0..=n_val)?;
        check_quorum("node_confirms", self.node_confirms.map(Quorum::Count), 0..=n_val)
    }

    /// Returns the uninterpreted properties as nodes send and store them. They include the `numbers`.
    pub fn encoded_others(&self) -> UnknownProps {
        let mut others = self.others.clone();
        self.numbers.add_to(&mut others);
        others
    }

    /// Checks that the uninterpreted properties are within the limits for one bucket or bucket type.
    pub fn check_others(&self) -> Result<(), PropsError> {
        let others = self.encoded_others();
        check_others_limit("properties", others.len(), OTHERS_MAX)?;
        check_others_limit(
            "bytes of a property's name",
            others.longest_name(),
            OTHER_NAME_BYTES_MAX,
        )?;
        check_others_limit("bytes of names and values", others.bytes(), OTHERS_BYTES_MAX)
    }
}

fn check_quorum(
    name: &'static str,
    quorum: Option<Quorum>,
    allowed: RangeInclusive<u8>,
) -> Result<(), PropsError> {
    if let Some(Quorum::Count(asked)) = quorum
        && !allowed.contains(&asked)
    {
        return Err(PropsError::Quorum {
            name,
            asked,
            least: *allowed.start(),
            n: *allowed.end(),
        });
    }
    Ok(())
}

fn check_others_limit(what: &'static str, got: usize, limit: usize) -> Result<(), PropsError> {
    if got > limit {
        return Err(PropsError::Others { what, got, limit });
    }
    Ok(())
}

impl Cluster {
    pub fn props_of(&self, bucket: &Bucket) -> Props {
        self.props
            .get(bucket)
            .map(|register| register.value.clone())
            .unwrap_or_default()
    }

    /// Changes only the properties that are set in `props`. The others keep their value.
    pub fn set_props(&mut self, by: NodeId, bucket: Bucket, props: Props) -> Result<(), PropsError> {
        let bytes = bucket.bucket_type.len() + bucket.name.len();
        if bytes > PROPS_NAME_BYTES_MAX {
            return Err(PropsError::Name {
                bytes,
                limit: PROPS_NAME_BYTES_MAX,
            });
        }

        if bucket.bucket_type == Key::DEFAULT_TYPE {
            if props.write_once == Some(true) {
                return unfit("write_once", "cannot update write_once property");
            }
        } else if self.has_type(&bucket.bucket_type) {
            props.check_change(&self.props_with_type(&bucket))?;
        } else {
            return Err(PropsError::NoType);
        }

        let before = self.props_of(&bucket);
        let after = props.over(&before);
        let n_of_type = self
            .props_of_type(&bucket.bucket_type)
            .and_then(|of_type| of_type.n_val);
        // Both limits apply, because the type's `n_val` can exceed N after an increase of N was cancelled.
        after.check(n_of_type.unwrap_or(self.homes_per_key()))?;
        after.check(self.homes_per_key())?;
        if after != before {
            self.check_bucket_count(&bucket, &before)?;
            self.check_room(&before, &after)?;
        }
        self.write_props(by, bucket, after);
        Ok(())
    }

    fn write_props(&mut self, by: NodeId, bucket: Bucket, props: Props) {
        let before = match self.props.get(&bucket) {
            Some(register) => register.clone(),
            None if props == Props::default() => return,
            None => Register::default(),
        };
        let after = self.next_props(by, &bucket.bucket_type, &bucket.name, &before, props);
        self.props.insert(bucket, after);
    }

    /// Checks that `bucket`, whose properties are `before`, does not become one bucket too many.
    fn check_bucket_count(&self, bucket: &Bucket, before: &Props) -> Result<(), PropsError> {
        let none = Props::default();
        let with_props = self.props.values().filter(|register| register.value != none);
        if *before == none && with_props.count() >= PROPS_BUCKETS_MAX {
            return Err(PropsError::TooMany {
                limit: PROPS_BUCKETS_MAX,
            });
        }

        if self.props.len() >= PROPS_NAMES_MAX && !self.props.contains_key(bucket) {
            return Err(PropsError::TooMany {
                limit: PROPS_NAMES_MAX,
            });
        }
        Ok(())
    }

    /// Removes all properties of `bucket`, so that those of its type and the defaults of the nodes apply
    /// again.
    pub fn reset_props(&mut self, by: NodeId, bucket: &Bucket) {
        self.write_props(by, bucket.clone(), Props::default());
    }

    /// Returns the buckets for which last-write-wins has been turned on since `before`. An empty bucket name
    /// stands for all buckets of the type.
    pub(crate) fn newly_last_write_wins<'a>(&'a self, before: &'a Self) -> impl Iterator<Item = Bucket> {
        let buckets = self.props.keys().filter(|bucket| {
            self.bucket_sets_last_write_wins(bucket) && !before.bucket_sets_last_write_wins(bucket)
        });
        let types = self
            .types
            .keys()
            .filter(|name| self.type_sets_last_write_wins(name) && !before.type_sets_last_write_wins(name))
            .map(|name| Bucket {
                bucket_type: name.clone(),
                name: Vec::new(),
            });

        buckets.cloned().chain(types)
    }

    fn bucket_sets_last_write_wins(&self, bucket: &Bucket) -> bool {
        self.props
            .get(bucket)
            .is_some_and(|register| register.value.last_write_wins == Some(true))
    }

    fn type_sets_last_write_wins(&self, name: &[u8]) -> bool {
        self.props_of_type(name)
            .is_some_and(|props| props.last_write_wins == Some(true))
    }
}

impl fmt::Display for PropsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Replicas { asked, n } => {
                write!(
                    f,
                    "n_val = {asked}: must be in 1..={n} (the cluster's n, or its type's n_val)"
                )
            }
            Self::Quorum {
                name,
                asked,
                least,
                n,
            } => {
                write!(
                    f,
                    "{name} = {asked}: must be in {least}..={n} (n_val), or one, quorum or all"
                )
            }
            Self::Name { bytes, limit } => {
                write!(
                    f,
                    "bucket type and bucket name are too long: {bytes} bytes, the limit is {limit}"
                )
            }
            Self::TooMany {
                limit: limit @ PROPS_BUCKETS_MAX,
            } => {
                write!(
                    f,
                    "{limit} buckets have properties; reset or delete one, or use a bucket type"
                )
            }
            Self::TooMany { limit } => {
                write!(
                    f,
                    "{limit} buckets have or had properties; use one of their names, or a bucket type"
                )
            }
            Self::Datatype(asked) => {
                write!(
                    f,
                    "datatype: {} not supported for bucket datatype property",
                    asked.name()
                )
            }
            Self::Precision(asked) => {
                write!(
                    f,
                    "hll_precision: {asked} not supported for Hyperloglog precision property for \
                    bucket type. Precision must be an integer between 4 and 16, inclusive (3 < p < 17) \
                    and precision can be reduced but never increased after initial setting"
                )
            }
            Self::Unfit { name, why } => write!(f, "{name}: {why}"),
            Self::Others { what, got, limit } => {
                write!(f, "custom properties: {got} {what}, the limit is {limit}")
            }
            Self::NoType => write!(f, "there is no such active bucket type"),
        }
    }
}

impl core::error::Error for PropsError {}

#[cfg(test)]
mod tests;
