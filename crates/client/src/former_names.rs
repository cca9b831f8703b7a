//! Defines the names of public items in earlier releases, so that programs for these releases still compile.

use crate::PutResponse;

#[doc(hidden)]
#[deprecated(note = "use `UnmetCondition`")]
pub use crate::UnmetCondition as Unmet;

#[doc(hidden)]
#[deprecated(note = "renamed to `PutResponse`")]
pub type Written = PutResponse;
