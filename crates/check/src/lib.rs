//! Checkers for histories of client operations, with an explanation of each violation.
//!
//! The simulator, the madsim tests and runs on real nodes all use this crate. It never relies on a server's
//! clock or version vectors. Instead, every write has a unique [`WriteId`] and lists the writes its client
//! had seen.
//!
//! - [`judge_guarantees`] checks Cartwheel's five [`Guarantee`]s against [`Observations`]: what clients sent
//!   and received, the faults, and the final reads.
//! - [`judge_service`] checks that gets stay available, and that throughput recovers after faults.
//! - [`linearizability`] checks a stronger property, which Cartwheel does not guarantee.
//!
//! # Example
//!
//! ```
//! use cartwheel_check::*;
//!
//! let mut cart = KeyHistory::new("cart", KeyKind::Siblings);
//! let attempt = Attempt { node: 1, began_ns: 0, ended_ns: 1_000, outcome: Outcome::Acked, failure: None };
//! cart.writes.push(Write { id: WriteId(1), attempts: vec![attempt], ..Write::default() });
//! cart.final_reads.push(Read { node: 2, ended_ns: 2_000, value: Reading::Versions(Vec::new()) });
//!
//! let mut observations = Observations::default();
//! observations.keys.push(cart);
//! let judgement = judge_guarantees(&observations);
//! assert_eq!(judgement.guarantees[&Guarantee::Kept].violations(), 1);
//! assert_eq!(judgement.stored.lost[0].write, WriteId(1));
//! ```

#![warn(missing_docs)]

mod history;
mod internals;
mod judgement;
mod judges;

pub mod linearizability;
mod observations;

mod verdict;
mod violation;

pub use history::{Outcome, WriteId};
pub use internals::{FailedGet, Internals, Load, Peaks, ServiceLog};
pub use judgement::{CheckResult, Checker, Exemption, Guarantee, Judgement, Service, Skip};
pub use judges::{judge_guarantees, judge_service};
pub use observations::{
    Attempt, Change, Delays, ErrorKind, Failure, KeyHistory, KeyKind, Listing, Observations, Outage, Part,
    Read, Reading, Write,
};

pub use verdict::{LostWrite, Verdict, WriteCounts};
pub use violation::{Violation, ViolationKind};
