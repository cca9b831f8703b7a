//! Checks the history of a run, and explains each violation. The simulator, madsim and the runs on real nodes all use
//! this crate. It never relies on a server's clock or version vector. Instead, every write has its own [`WriteId`] and
//! lists the writes that its client had seen.
//!
//! [`judge_guarantees`] rules on the five [`Guarantee`]s of the README. It sees only [`Observations`]: what clients sent
//! and got, the faults, and the final reads. [`judge_service`] rules on gets, and on the load after faults.
//!
//! [`check_history`] compares the writes with what each replica holds at the end. It demands the following:
//!
//! - At the end, replicas hold each acknowledged write, or a write whose client had seen it, directly or through other
//!   writes.
//! - A version that an acknowledged write has superseded does not return.
//! - Of two siblings, neither was written by a client that had seen the other.
//! - A refused write was not done.
//! - All replicas of a key hold the same versions.
//!
//! A delete is a write too. Its version may vanish once no replica holds anything that it had superseded.
//!
//! [`linearizability`] checks a stronger property, which the store does not promise.

#![warn(missing_docs)]

mod convergence;
mod durability;
mod former_names;
mod history;
mod internals;
mod judgement;
mod judges;
mod knowledge;
pub mod linearizability;
mod observations;
mod supersession;
mod verdict;
mod violation;

pub use convergence::diverged;
pub use durability::lost;
#[doc(hidden)]
pub use former_names::*;
pub use history::{Copies, Copy, History, Operation, Outcome, WriteId};
pub use internals::{FailedGet, Internals, Load, Peaks, ServiceLog};
pub use judgement::{Exemption, Guarantee, Judge, Judgement, Ruling, Service};
pub use judges::{judge_guarantees, judge_service};
pub use observations::{
    Attempt, Change, Delays, Failure, KeyHistory, KeyKind, Listing, Observations, Outage, Part, Read,
    Reading, Write,
};
pub use supersession::{SupersededVersion, false_siblings, refused_but_done, resurrected};
pub use verdict::{DivergedKey, Explanations, LostWrite, Verdict, check_history};
pub use violation::{Violation, ViolationKind};
