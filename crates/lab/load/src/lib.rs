//! A load generator for Cartwheel and Riak.
//!
//! [`run`] sends requests to a cluster and measures it. [`compare`] measures two clusters in turn. A
//! [`Workload`] defines the mix of operations, [`Popularity`] and [`Sizes`] define the records, and a
//! [`Loop`] decides when requests are sent. The manual for users is `docs/operate/sizing.md`.
//!
//! Each thread has its own connections and event loop (`worker`), and takes due times from a shared
//! `schedule::Schedule`. An `operation::RequestGenerator` creates the requests, a [`Session`] encodes them,
//! and a `tally::Tally` counts the results. The calling thread measures the servers' CPU time.

mod alarm;
mod bench;
mod codec;
mod comparison;
mod connection;
mod error;
mod figure;
mod keys;
mod node_check;
mod operation;
mod plan;
mod records;
mod report;
mod schedule;
mod servers;
mod session;
mod tally;
mod target;
mod values;
mod watch;
mod worker;
mod workload;

use bench::Bench;

pub use cartwheel_plot::Figure;
pub use codec::{Request, Response};
pub use comparison::{Comparison, Ratio};
pub use error::Error;
pub use keys::Popularity;
pub use plan::Plan;
pub use report::{KindReport, Latency, LoadReport, Report, ServerReport};
pub use schedule::Loop;
pub use session::{Session, SessionFactory};
pub use target::{Protocol, Target};
pub use values::Sizes;
pub use watch::{Event, EventHandler};
pub use workload::{Kind, Workload};

/// Sends requests to a cluster, and measures it. Failed requests are not errors: the report counts them.
pub fn run(target: &Target, plan: &Plan, watch: EventHandler<'_>) -> Result<(Report, Figure), Error> {
    let bench = Bench::prepare(target, plan, run_id()?, watch)?;
    let burst = bench.burst("run", 1, watch)?;
    let figure = figure::draw(&[("", &burst.tally)]);
    Ok((Report::new(&bench, &burst), figure))
}

/// Measures two clusters in turn, with `rounds` bursts each, so that changes in machine speed affect both
/// equally.
pub fn compare(
    targets: [&Target; 2],
    plan: &Plan,
    rounds: u32,
    watch: EventHandler<'_>,
) -> Result<(Comparison, Figure), Error> {
    // Both targets can be the same cluster, so each gets its own bucket. Otherwise every record would have
    // siblings.
    let [a, b] = targets.map(|target| Bench::prepare(target, plan, run_id()?, watch));
    let benches = [a?, b?];

    let mut bursts = [Vec::new(), Vec::new()];
    for round in 0..rounds {
        // Alternate the order, because a round's first burst can affect its second.
        let order = if round % 2 == 0 { [0, 1] } else { [1, 0] };
        for which in order {
            let name = format!("{} {}/{rounds}", ["A", "B"][which], round + 1);
            bursts[which].push(benches[which].burst(&name, rounds, watch)?);
        }
    }

    let (comparison, [a, b]) = Comparison::new(&benches, &bursts);
    Ok((comparison, figure::draw(&[("A", &a.tally), ("B", &b.tally)])))
}

/// Returns an ID that distinguishes this run from others on the same cluster.
fn run_id() -> Result<u64, Error> {
    getrandom::u64().map_err(|error| Error::Machine(error.into()))
}
