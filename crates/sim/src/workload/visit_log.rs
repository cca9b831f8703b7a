//! The visits of a run, in the form in which a scenario lists them.

use std::collections::BTreeMap;

use super::client::Client;
use crate::scenario::{Span, UnusualVisit, VisitSpec};

#[derive(Debug)]
pub(crate) struct VisitLog {
    /// `None` if nobody will ask for them.
    finished: Option<Vec<VisitSpec>>,
    /// The listed or finished unusual visits, by time and client.
    unusual: BTreeMap<(Span, u32), UnusualVisit>,
}

impl VisitLog {
    pub fn new(listed: &[UnusualVisit]) -> Self {
        Self {
            finished: Some(Vec::new()),
            unusual: listed
                .iter()
                .map(|visit| ((visit.at, visit.client), *visit))
                .collect(),
        }
    }

    /// Keeps no finished visits from now on, so that memory use stays bounded.
    pub fn discard_finished(&mut self) {
        self.finished = None;
    }

    /// Makes `visit` the current one of `client`.
    pub(super) fn begin(&mut self, client: &mut Client, visit: VisitSpec) {
        if !client.is_loading {
            let listed = self.unusual.remove(&(visit.at, visit.client));
            client.unusual = listed.unwrap_or(UnusualVisit {
                context: client.unusual.context,
                ..UnusualVisit::of(&visit)
            });
        }
        client.plan = Some(visit);
    }

    pub(super) fn finish(&mut self, client: &mut Client) {
        let visit = client.plan.take();
        let unusual = std::mem::take(&mut client.unusual);
        if let Some(finished) = &mut self.finished
            && !client.is_loading
        {
            finished.extend(visit);
            if !unusual.is_usual() {
                self.unusual.insert((unusual.at, unusual.client), unusual);
            }
        }
    }

    /// Returns the finished visits, and those that `clients` are making.
    pub(super) fn visits(&self, clients: &[Client]) -> Vec<VisitSpec> {
        let in_progress = clients.iter().filter_map(|client| client.plan.as_ref());
        let mut visits: Vec<VisitSpec> = self
            .finished
            .iter()
            .flatten()
            .chain(in_progress)
            .cloned()
            .collect();
        visits.sort_by_key(|visit| (visit.at, visit.client));
        visits
    }

    pub(super) fn unusual_visits(&self, clients: &[Client]) -> Vec<UnusualVisit> {
        let in_progress = clients
            .iter()
            .filter(|client| client.plan.is_some())
            .map(|client| &client.unusual);
        self.unusual
            .values()
            .chain(in_progress)
            .filter(|visit| !visit.is_usual())
            .copied()
            .collect()
    }
}
