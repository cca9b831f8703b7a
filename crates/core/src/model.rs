//! The data that nodes store and exchange, and the pure rules that merge it: the ring, versions, data types,
//! records, Merkle trees and the cluster state.

pub mod bucket;
pub mod canonical;
pub mod datatype;
pub(crate) mod deque_map;
pub mod encodings;
pub mod flaw;
pub mod id;
pub(crate) mod key;
pub(crate) mod limits;
pub mod listing;
pub mod membership;
pub(crate) mod merkle_tree;
pub(crate) mod node_map;
mod order;
pub(crate) mod record;
pub mod ring;
pub mod time;
pub mod version;
