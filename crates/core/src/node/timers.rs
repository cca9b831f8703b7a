//! Routes each expired timer to its state machine.

use super::Machines;
use crate::env::cx::Cx;
use crate::env::deadlines::Timer;
use crate::env::liveness;
use crate::env::missed_writes::MissedWrites;
use crate::env::reports::Reports;
use crate::machines::coordinator::PutRequest;
use crate::machines::gossip::WorkInProgress;
use crate::model::listing::ListingError;
use crate::model::ring::RingVersion;

impl Machines {
    pub(super) fn on_timeout(&mut self, cx: &mut Cx) {
        while let Some(timer) = cx.env.deadlines.pop_due(cx.now.monotonic) {
            self.on_timer(cx, timer);
        }
    }

    pub(super) fn on_timer(&mut self, cx: &mut Cx, timer: Timer) {
        match timer {
            // Background work waits until this node knows that it can trust its disk.
            Timer::Hints(_)
            | Timer::AntiEntropy
            | Timer::Exchange(_)
            | Timer::Handoff
            | Timer::Reap
            | Timer::ReapMore
            | Timer::ReapDue
            | Timer::Rebuild
            | Timer::Expiry
                if !cx.startup.is_serving() =>
            {
                self.postponed.push(timer);
            }
            Timer::Get(op) => {
                let checked = self.gets.on_timer(cx, op);
                self.on_get_result(cx, checked);
            }
            Timer::CopyCheck(op) => {
                let checked = self.copy_checks.on_timer(cx, op);
                self.on_copy_checked(cx, checked);
            }
            Timer::HistoryCheck(op) => {
                let checked = self.history_checks.end(cx, op);
                self.on_history_checked(cx, checked);
            }
            Timer::RetryCheck(op) => {
                let checked = self.retry_checks.end(cx, op, None);
                self.on_retry_checked(cx, checked);
            }
            Timer::Hedge(op) => self.gets.on_hedge(cx, op),
            Timer::GetState(op) => {
                let checked = self.gets.on_late_state(cx, op);
                self.on_get_result(cx, checked);
            }
            Timer::Put(op) => {
                for (caller, put) in self.puts.on_timer(cx, op) {
                    self.coordinate_elsewhere_first(cx, caller, put);
                }
            }
            Timer::Offer(ticket) => {
                self.offers.remove(cx, ticket);
            }
            Timer::Forward(op) => {
                let returned_put = self.forwards.on_timer(cx, op);
                self.coordinate_returned_put(cx, returned_put);
            }
            Timer::Hints(home) => self.hints.on_timer(cx, home),
            Timer::Exchange(op) => self.exchanges.on_exchange_timer(cx, op),
            Timer::AntiEntropy => self.exchanges.on_timer(cx),
            Timer::Swim(timer) => self.failure_detector.on_timer(cx, timer),
            Timer::Handoff => self.handoff.on_timer(cx),
            Timer::Reap => self.reaper.on_timer(cx),
            Timer::ReapMore => self.reaper.on_budget(cx),
            Timer::ReapDue => self.reaper.on_due(cx),
            Timer::Expiry => self.sweeper.on_timer(cx),
            Timer::WaitingClients => {
                self.waiting_timer_at = None;
                self.serve_waiting_clients(cx);
            }
            Timer::Rebuild => self.rebuilder.on_timer(cx),
            Timer::Gossip => self.on_gossip_timer(cx),
            Timer::Settings => self.settings.on_timer(cx, &self.gossip),
            Timer::Reports => Reports::on_timer(cx),
            Timer::Probe => liveness::on_probe_timer(cx),
            Timer::Listing(call) => self.listings.end(cx, call, ListingError::Timeout),
            Timer::ListingPage(op) => self.listings.on_page_timeout(cx, op),
        }
    }

    fn on_gossip_timer(&mut self, cx: &mut Cx) {
        self.advance_copy_round(cx);

        let has_handed_over = self.has_handed_over(cx);
        if has_handed_over {
            cx.env.may_lack_hints = false;
        }

        // Reporting the lowest version holds back the ring change until such a put has ended.
        let oldest_ring = if self.has_put_of_other_n(cx) {
            Some(RingVersion::default())
        } else {
            self.oldest_ring()
        };
        let work = WorkInProgress {
            oldest_ring,
            has_puts: self.has_puts(),
            is_drained: has_handed_over && cx.env.pending_storage.has_only_routine_scans(),
        };
        self.gossip.on_timer(cx, work);
        self.release_held_messages(cx);
        MissedWrites::poll(cx);

        if self.gossip.serves(cx.env, cx.startup) && self.admit(cx).is_ok() {
            for key in self.recent_writes.take_orphans(cx) {
                self.gets.start_repair(cx, key);
            }
        }

        self.serve_waiting_clients(cx);
    }

    /// Returns whether this node holds no records for other nodes.
    pub(super) fn has_handed_over(&self, cx: &Cx) -> bool {
        self.handoff.is_idle() && cx.env.hint_totals.totals().is_empty()
    }

    /// Returns whether this node has a put in any stage, including an offer or the read that precedes it.
    fn has_puts(&self) -> bool {
        self.puts.running() + self.offers.waiting() > 0 || self.unanswered_puts().next().is_some()
    }

    /// Returns the oldest ring version that an unanswered request uses.
    pub(super) fn oldest_ring(&self) -> Option<RingVersion> {
        [self.gets.oldest_ring(), self.puts.oldest_ring()]
            .into_iter()
            .flatten()
            .min()
    }

    /// Returns whether an unanswered put computed its quorum for a different N. A put keeps its quorum when
    /// it moves to a new ring, so it must finish before the cluster relies on the new N.
    fn has_put_of_other_n(&self, cx: &Cx) -> bool {
        self.unanswered_puts().any(|put| {
            put.quorum_source
                .as_ref()
                .is_some_and(|source| source.cluster_n != cx.n())
        })
    }

    pub(super) fn unanswered_puts(&self) -> impl Iterator<Item = &PutRequest> {
        self.puts
            .unanswered()
            .chain(self.forwards.requests())
            .chain(self.gets.conditional_puts())
            .chain(self.copy_checks.requests())
            .chain(self.history_checks.requests())
            .chain(self.retry_checks.requests())
    }
}
