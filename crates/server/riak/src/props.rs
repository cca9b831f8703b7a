//! The properties of buckets and bucket types, as JSON values with Riak's names: parsing those that clients
//! set, rendering those that clients read, and the error messages.
//!
//! Both APIs and `cartwheel admin` use this module. Properties that the core knows have their own fields in
//! [`Props`]. Others, which only mean something to Riak or to an application, are stored as JSON text and
//! returned unchanged.
//!
//! Some properties refer to Erlang functions (hooks, a custom hash function, a custom link function), which
//! Cartwheel cannot run. They are rejected unless they have the value that a read returns, so a client can
//! send back the properties that it has read.

mod error;
pub mod ignored;
mod message;
mod read;
mod render;

pub use error::{Problem, PropertyError};
pub use message::from_message;
pub(crate) use message::to_message;
pub use read::{read, read_stored};
pub use render::{OwnerProps, render};

use cartwheel_core::AdminOp;
use cartwheel_core::bucket::{Bucket, Props};
use serde_json::{Value, json};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Owner {
    Bucket(Bucket),
    Type(Vec<u8>),
}

impl Owner {
    pub(crate) fn op_to_set(&self, props: Props) -> AdminOp {
        match self.clone() {
            Self::Bucket(bucket) => AdminOp::SetProps { bucket, props },
            Self::Type(name) => AdminOp::SetTypeProps { name, props },
        }
    }

    pub fn bucket_type(&self) -> &[u8] {
        match self {
            Self::Bucket(bucket) => &bucket.bucket_type,
            Self::Type(name) => name,
        }
    }
}

/// Returns the properties that have the same value everywhere and cannot be changed.
fn fixed_props() -> [(&'static str, Value); 4] {
    [
        (
            "chash_keyfun",
            json!({ "mod": "riak_core_util", "fun": "chash_std_keyfun" }),
        ),
        (
            "linkfun",
            json!({ "mod": "riak_kv_wm_link_walker", "fun": "mapreduce_linkfun" }),
        ),
        ("postcommit", json!([])),
        ("precommit", json!([])),
    ]
}

/// Returns the defaults of properties that have no effect. Cartwheel only stores and returns them.
fn stored_defaults() -> [(&'static str, Value); 6] {
    [
        ("big_vclock", json!(50)),
        ("old_vclock", json!(86_400)),
        ("rw", json!("quorum")),
        ("small_vclock", json!(50)),
        ("sync_on_write", json!("backend")),
        ("young_vclock", json!(20)),
    ]
}
