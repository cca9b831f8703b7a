//! What a run has counted so far, for plots over time.

use std::collections::BTreeMap;

use experiment::Histogram;

use crate::run::Simulator;

/// The counts of a run since its start.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Totals {
    /// The time of the next event, which is not counted yet, or `u64::MAX` after the last one.
    pub next_event_ns: u64,
    /// The built-in counts, by the names of their columns in a sweep. A counter that only the final checks
    /// compute stays at 0.
    pub counts: BTreeMap<String, u64>,
    /// What changed code has recorded, by the name of the measurement.
    pub experiment: BTreeMap<&'static str, Histogram>,
}

impl Simulator<'_> {
    #[cold]
    pub(crate) fn emit_totals(&mut self, next_event_ns: u64) {
        let Some(on_totals) = &mut self.audience.observers.on_totals else {
            return;
        };

        let mut counts = self.meter.named_counts();
        counts.insert("messages_sent".into(), self.network.sent);
        self.audience.totals_due_ns = on_totals(Totals {
            next_event_ns,
            counts,
            experiment: self.experiment.measurements(),
        });
    }
}
