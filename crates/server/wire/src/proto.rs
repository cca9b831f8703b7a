//! The Rust types for the messages in the crate's `proto` directory. `just protos` generates the included
//! files.

#![allow(
    clippy::enum_variant_names,
    clippy::large_enum_variant,
    reason = "the code is generated"
)]

mod bounded;
mod counts;
mod elements;
pub(crate) mod tags;

pub use bounded::*;
pub use counts::CountList;
pub use elements::ElementList;

include!("proto/generated/delta.rs");
include!("proto/generated/cluster.rs");
include!("proto/generated/common.rs");
include!("proto/generated/datatype.rs");
include!("proto/generated/forward.rs");
include!("proto/generated/input.rs");
include!("proto/generated/listing.rs");
include!("proto/generated/message.rs");
include!("proto/generated/record.rs");
include!("proto/generated/startup.rs");
