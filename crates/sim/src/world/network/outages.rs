//! A record of when links failed to deliver the messages of requests, so that a checker can tell which nodes
//! were reachable.

use std::collections::BTreeMap;
use std::ops::Range;

use cartwheel_check::{Outage, Part};

use cartwheel_check::Peaks;

use super::LinkFault;
use crate::util::index::NodeIndex;

#[derive(Clone, Copy, Debug)]
pub(crate) struct LinkOutage {
    pub link: (NodeIndex, NodeIndex),
    /// The fault, or `None` for a single lost or late message.
    pub fault: Option<LinkFault>,
    pub from_ns: u64,
    /// `u64::MAX` while the fault lasts.
    pub until_ns: u64,
}

impl From<&LinkOutage> for Outage {
    fn from(outage: &LinkOutage) -> Self {
        let (from, to) = outage.link;
        Self {
            part: Part::Link(from.number(), to.number()),
            period: outage.from_ns..=outage.until_ns,
            is_total: outage.fault == Some(LinkFault::Cut),
        }
    }
}

#[derive(Debug, Default)]
pub struct LinkOutages {
    /// A message that takes this much longer than usual on its link counts as faulty, even if the scenario
    /// lists no fault.
    pub late_ns: u64,
    /// The latencies of all other messages.
    pub times: Peaks,
    /// When a message was last lost or late.
    pub last_disruption_ns: Option<u64>,
    /// For each pair of nodes, until when something other than their own queues has held up their connections.
    hindered_until_ns: BTreeMap<(NodeIndex, NodeIndex), u64>,
    /// The messages that were late or lost only because of the clients' load, which is no fault.
    pub congestions: Vec<LinkOutage>,
    ended: Vec<LinkOutage>,
    lasting: BTreeMap<(NodeIndex, NodeIndex), Vec<LinkOutage>>,
}

impl LinkOutages {
    pub fn begin(&mut self, now_ns: u64, link: (NodeIndex, NodeIndex), fault: LinkFault) {
        let outage = LinkOutage {
            link,
            fault: Some(fault),
            from_ns: now_ns,
            until_ns: u64::MAX,
        };
        self.lasting.entry(link).or_default().push(outage);
    }

    pub fn end(&mut self, now_ns: u64, link: (NodeIndex, NodeIndex), fault: LinkFault) {
        let Some(lasting) = self.lasting.get_mut(&link) else {
            return;
        };
        if let Some(index) = lasting.iter().position(|outage| outage.fault == Some(fault)) {
            self.ended.push(LinkOutage {
                until_ns: now_ns,
                ..lasting.remove(index)
            });
        }
    }

    pub fn end_all(&mut self, now_ns: u64) {
        let lasting = std::mem::take(&mut self.lasting).into_values().flatten();
        self.ended.extend(lasting.map(|outage| LinkOutage {
            until_ns: now_ns,
            ..outage
        }));
    }

    /// Records the latency of a message that arrives. If it is late, that counts as an outage.
    #[inline(always)]
    pub fn on_message(&mut self, now_ns: u64, link: (NodeIndex, NodeIndex), takes_ns: u64, usual_ns: u64) {
        if takes_ns <= usual_ns + self.late_ns {
            self.times.note(now_ns, takes_ns);
        } else {
            self.on_disruption(link, now_ns..now_ns.saturating_add(takes_ns));
        }
    }

    /// Records a single message that was lost or late.
    pub fn on_disruption(&mut self, link: (NodeIndex, NodeIndex), period: Range<u64>) {
        self.last_disruption_ns = self.last_disruption_ns.max(Some(period.end));
        self.ended.push(LinkOutage {
            link,
            fault: None,
            from_ns: period.start,
            until_ns: period.end,
        });
    }

    pub fn on_congestion(&mut self, link: (NodeIndex, NodeIndex), period: Range<u64>) {
        self.last_disruption_ns = self.last_disruption_ns.max(Some(period.end));
        self.congestions.push(LinkOutage {
            link,
            fault: None,
            from_ns: period.start,
            until_ns: period.end,
        });
    }

    /// Records that the messages sent between two nodes until `until_ns` may be late or lost.
    pub fn hinder(&mut self, (from, to): (NodeIndex, NodeIndex), until_ns: u64) {
        let known_ns = self
            .hindered_until_ns
            .entry((from.min(to), from.max(to)))
            .or_default();
        *known_ns = until_ns.max(*known_ns);
    }

    pub fn hindered_until_ns(&self, (from, to): (NodeIndex, NodeIndex)) -> Option<u64> {
        self.hindered_until_ns.get(&(from.min(to), from.max(to))).copied()
    }

    pub fn forget_before(&mut self, at_ns: u64) {
        self.ended.retain(|outage| outage.until_ns >= at_ns);
        self.congestions.retain(|outage| outage.until_ns >= at_ns);
        self.times.forget_before(at_ns);
    }

    pub fn iter(&self) -> impl Iterator<Item = &LinkOutage> {
        self.ended.iter().chain(self.lasting.values().flatten())
    }
}
