//! Encodings that nodes of earlier releases carry along.
//!
//! Older nodes drop fields that they do not know. So some facts are encoded in a field that was made for
//! something else. Each fact has its own type, and only the module listed here knows its encoding:
//!
//! | fact | encoded as | module |
//! |---|---|---|
//! | the retry of a request | a dot of a node that does not exist | [`attempt`] |
//! | what a member's release supports | a suffix of its address | [`address`] |
//! | cluster-wide protocol state | entries among the drivers' metadata | [`metadata`] |
//! | a member's complete copies | such an entry | `inventory` |
//! | when the members last confirmed a disk | such an entry | `disk_note` |
//! | a rescued write of a former member | a hint for its sender | `io/message/rescued_write.rs` |

pub mod address;
pub mod attempt;
mod disk_note;
pub(crate) mod inventory;
pub mod metadata;
