//! Checkers for histories of client operations, with an explanation of each violation.
//!
//! The simulator, the madsim tests and runs on real nodes all use this crate. It never relies on a server's
//! clock or version vectors. Instead, every write has a unique [`WriteId`] and lists the writes its client
//! had seen.
//!
//! - [`judge_guarantees`] checks Cartwheel's five [`Guarantee`]s against [`Observations`]: what clients sent
//!   and received, the faults, and the final reads.
//! - [`judge_service`] checks that gets stay available, and that throughput recovers after faults.
//! - [`check_history`] compares the writes with what each replica holds at the end.
//! - [`linearizability`] checks a stronger property, which Cartwheel does not guarantee.
//!
//! # Example
//!
//! ```
//! use cartwheel_check::{Copies, Copy, Explanations, History, Operation, Outcome, WriteId, check_history};
//!
//! let mut history = History::default();
//! history.record(Operation {
//!     id: WriteId(1),
//!     client: 1,
//!     key: "cart".into(),
//!     seen: Default::default(),
//!     deletes: false,
//!     what: "adds milk".into(),
//!     outcome: Outcome::Acked,
//!     ended_ns: 1_000_000,
//!     acked_by: Vec::new(),
//! });
//!
//! // The check passes if a replica still holds the write.
//! let replica = Copy { node: "n1".into(), versions: [WriteId(1)].into() };
//! let copies = Copies::from([("cart".to_owned(), vec![replica])]);
//! assert!(check_history(&history, &copies, &Explanations::NONE).is_green());
//!
//! // Otherwise the write is reported as lost.
//! let verdict = check_history(&history, &Copies::new(), &Explanations::NONE);
//! assert_eq!(verdict.lost[0].write.id, WriteId(1));
//! ```

#![warn(missing_docs)]

mod convergence;
mod durability;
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
pub use history::{Copies, Copy, History, Operation, Outcome, WriteId};
pub use internals::{FailedGet, Internals, Load, Peaks, ServiceLog};
pub use judgement::{CheckResult, Checker, Exemption, Guarantee, Judgement, Service, Skip};
pub use judges::{judge_guarantees, judge_service};
pub use observations::{
    Attempt, Change, Delays, ErrorKind, Failure, KeyHistory, KeyKind, Listing, Observations, Outage, Part,
    Read, Reading, Write,
};
pub use supersession::{SupersededVersion, false_siblings, refused_but_done, resurrected};
pub use verdict::{DivergedKey, Explanations, LostWrite, Verdict, check_history};
pub use violation::{Violation, ViolationKind};
