//! Deprecated aliases, so that programs written for earlier releases still compile.

use crate::{
    Copies, DivergedKey, Explanations, History, LostWrite, SupersededVersion, Verdict, check_history,
};

#[doc(hidden)]
#[deprecated(note = "renamed to `LostWrite`")]
pub type Lost = LostWrite;

#[doc(hidden)]
#[deprecated(note = "renamed to `SupersededVersion`")]
pub type Superseded = SupersededVersion;

#[doc(hidden)]
#[deprecated(note = "renamed to `DivergedKey`")]
pub type Diverged = DivergedKey;

#[doc(hidden)]
#[deprecated(note = "renamed to `Explanations`")]
pub type Insight<'a> = Explanations<'a>;

#[doc(hidden)]
#[deprecated(note = "renamed to `check_history`")]
pub fn judge(history: &History, copies: &Copies, insight: &Explanations) -> Verdict {
    check_history(history, copies, insight)
}
