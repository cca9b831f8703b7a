//! Deprecated aliases, so that programs written for earlier releases still compile.

use crate::PutResponse;

#[doc(hidden)]
#[deprecated(note = "use `UnmetCondition`")]
pub use crate::UnmetCondition as Unmet;

#[doc(hidden)]
#[deprecated(note = "renamed to `PutResponse`")]
pub type Written = PutResponse;
