//! Buckets, bucket types and their properties. They are part of the cluster state, which is spread by gossip.

mod effective_props;
mod numbers;
mod props;
pub(crate) mod quorum;
mod types;
mod unknown_props;

pub use self::effective_props::EffectiveProps;
pub use self::numbers::{NUMBER_PROPS, NumberProp, NumberSpec, Numbers};
pub(crate) use self::props::HLL_PRECISION_DEFAULT;
pub use self::props::{Bucket, PROPS_BUCKETS_MAX, PROPS_NAME_BYTES_MAX, Props, PropsError};
pub use self::types::{BucketType, Datatype, TYPES_MAX, TypeError};
pub use self::unknown_props::{OTHERS_BYTES_OF_ALL_MAX, OTHERS_MAX, UnknownProps};
