//! Oracles check the cluster's invariants while a simulation runs. They can see inside the nodes and their disks.
//!
//! The simulator reports every input and output of a node, every update of a disk, and every fault to the [`Oracle`].
//! That first updates the [`Evidence`], and then publishes [`facts`] to all oracles. An oracle subscribes to the facts
//! that it needs in its own file. It can read the evidence, but cannot change it or reach another oracle.
//!
//! [`faults`], [`inputs`], [`outputs`], [`updates`] and [`schedule`] derive the facts.

pub(crate) mod codecs;
mod data_loss;
pub(crate) mod evidence;
#[cfg(test)]
mod exemption_tests;
pub(crate) mod facts;
mod faults;
mod findings;
mod inputs;
pub(crate) mod membership;
mod old_data;
mod outputs;
mod repair;
mod requests;
mod schedule;
#[cfg(test)]
pub(crate) mod test_history;
mod totals;
mod updates;
pub(crate) mod versions;

use cartwheel_core::listing::Indexer;

use self::evidence::Evidence;
use self::facts::{Scene, Subscriber};
use crate::scenario::file::ScenarioFile;
use crate::world::cluster_snapshot::ClusterSnapshot;

pub(crate) use self::findings::Findings;
pub(crate) use self::requests::progress::{Attempts, ProgressOracle};
pub(crate) use self::requests::quorum::needs::requested_needs;
pub use self::versions::dots::NodeStart;

/// Declares the struct of all subscribers, so that none can be left out of a publication.
macro_rules! subscribers {
    ($($name:ident: $oracle:ty,)*) => {
        #[derive(Debug, Default)]
        pub(crate) struct Checks {
            $(pub $name: $oracle,)*
        }

        impl Checks {
            #[inline]
            fn for_each(&mut self, mut tell: impl FnMut(&mut dyn Subscriber)) {
                $(tell(&mut self.$name);)*
            }
        }
    };
}

subscribers! {
    codecs: codecs::CodecOracle,

    change_logs: versions::change_logs::ChangeLogs,
    contexts: versions::contexts::ContextOracle,
    data_types: versions::data_types::DataTypeOracle,
    dots: versions::dots::DotOracle,
    expiry: versions::expiry::ExpiryOracle,
    growth: versions::growth::GrowthOracle,
    ledger: versions::ledger::LedgerOracle,
    once_per_request: versions::once_per_request::OncePerRequestOracle,
    resurrections: versions::resurrections::ResurrectionOracle,
    siblings: versions::siblings::SiblingOracle,
    undo: versions::no_undo::UndoOracle,

    deadlines: requests::deadlines::DeadlineOracle,
    durable: requests::durable::DurableOracle,
    fences: requests::fences::FenceOracle,
    listing: requests::listing::ListingOracle,
    overlap: requests::overlap::OverlapOracle,
    quorums: requests::quorum::QuorumOracle,
    recovery: requests::recovery::RecoveryOracle,
    regular_reads: requests::regular_reads::RegularOracle,
    saved_state: requests::saved_state::SavedStateOracle,
    timeouts: requests::timeouts::TimeoutOracle,
    winners: requests::winners::WinnerOracle,

    handoff: repair::handoff::HandoffOracle,
    hints: repair::hints::HintOracle,
    hints_suffice: repair::hints_suffice::HintsSufficeOracle,
    rest: repair::at_rest::RestOracle,
    retention: repair::retention::RetentionOracle,
    trees: repair::trees::TreeOracle,

    ring_converge: membership::ring_converge::RingConvergeOracle,
    inventory: membership::inventory::InventoryOracle,
    old_copies: membership::old_copies::OldCopyOracle,
    operator_acts: membership::operator_acts::OperatorActOracle,
    placement: membership::placement::PlacementOracle,
    ring_steps: membership::ring_steps::RingStepOracle,
    settings: membership::settings::SettingsOracle,
    staged_changes: membership::staged_changes::StagedChangeOracle,
}

/// Turns the events of a run into facts for the oracles, and collects the violations that they find.
#[derive(Debug)]
pub(crate) struct Oracle {
    pub evidence: Evidence,
    pub checks: Checks,
    pub findings: Findings,
    pub totals: totals::Totals,
    pub progress: ProgressOracle,
    inspections: schedule::Inspections,
}

impl Oracle {
    pub fn new(scenario: &ScenarioFile) -> Self {
        let checks = Checks {
            change_logs: versions::change_logs::ChangeLogs::new(scenario),
            data_types: versions::data_types::DataTypeOracle::new(scenario),
            dots: versions::dots::DotOracle::new(scenario),
            expiry: versions::expiry::ExpiryOracle::new(scenario),
            growth: versions::growth::GrowthOracle::new(scenario),
            ledger: versions::ledger::LedgerOracle::new(scenario),
            once_per_request: versions::once_per_request::OncePerRequestOracle::new(scenario),
            undo: versions::no_undo::UndoOracle::new(scenario),
            listing: requests::listing::ListingOracle::new(scenario),
            hints: repair::hints::HintOracle::of(scenario),
            hints_suffice: repair::hints_suffice::HintsSufficeOracle::new(scenario),
            retention: repair::retention::RetentionOracle::new(scenario),
            ..Checks::default()
        };
        Self {
            evidence: Evidence::new(scenario),
            checks,
            findings: Findings::new(scenario.policy()).without(scenario.oracles_off()),
            totals: totals::Totals::default(),
            progress: ProgressOracle::default(),
            inspections: schedule::Inspections::default(),
        }
    }

    pub fn serve_application(&mut self, indexer: Indexer) {
        self.evidence.is_of_application = true;
        self.evidence.clocks.serve_application();
        self.checks.listing.serve_application(indexer);
    }

    /// Calls `fact` for each oracle.
    #[inline]
    fn publish(&mut self, snapshot: &ClusterSnapshot<'_>, fact: impl Fn(&mut dyn Subscriber, Scene<'_>)) {
        let Self {
            evidence,
            checks,
            findings,
            ..
        } = self;
        checks.for_each(|oracle| {
            fact(
                oracle,
                Scene {
                    snapshot,
                    evidence,
                    findings,
                },
            );
        });
    }
}
