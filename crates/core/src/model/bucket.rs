//! Buckets, bucket types and their properties. They are part of the cluster state, which is spread by gossip.

mod props;
pub(crate) mod quorum;
mod types;
mod unknown_props;

pub use self::props::{
    Bucket, EffectiveProps, HLL_PRECISION_DEFAULT, HLL_PRECISIONS, PROPS_BUCKETS_MAX, PROPS_NAME_BYTES_MAX,
    Props, PropsError,
};
pub use self::types::{BucketType, Datatype, TYPES_MAX, TypeError};
pub use self::unknown_props::{
    OTHER_NAME_BYTES_MAX, OTHERS_BYTES_MAX, OTHERS_BYTES_OF_ALL_MAX, OTHERS_MAX, UnknownProps,
};
