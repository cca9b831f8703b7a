//! Tells a node who is *behind*, and who is slow.
//!
//! Only the coordinator of a write, or the node with its hint, knows who has missed it. So a node that
//! changes data types asks all members. Each reports its *lags*: for how long it has had writes that another
//! node lacks.
//!
//! A data type must not be changed on a copy that has missed a delete. A read of a majority of the homes
//! finds every delete that a majority has stored. Any other delete is acknowledged only after a
//! [delay](delete_delay), which is longer than a report stays valid. So before that acknowledgement, this
//! node either gets a report that mentions the delete, or its last report from the delete's coordinator
//! becomes too old. In both cases it has a *doubt*, and no longer relies on a majority. The doubt lasts until
//! every member has reported that it has no writes for this node.
//!
//! A report's age is measured by both clocks, and the greater one counts, because the monotonic clock stops
//! while a machine is suspended.
//!
//! Reports also measure [how slow a peer is](speed).

mod speed;

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;
use core::time::Duration;

pub(crate) use self::speed::NOTABLE_DELAY;
use crate::env::cx::Cx;
use crate::env::deadlines::Timer;
use crate::io::message::envelope::{Lags, Message, ReportMessage};
use crate::model::id::{NodeId, OpId};
use crate::model::time::{Instant, Now};

/// For how many request timeouts after its last change of a data type a node keeps asking for reports.
const POLLING_TIMEOUTS: u32 = 120;

/// The number of unanswered questions that a node remembers for each peer.
const QUESTIONS_MAX: usize = 20;

#[derive(Debug, Default)]
pub(crate) struct Reports {
    peers: BTreeMap<NodeId, Peer>,
    /// When this node last had reason to think that it had missed a delete, unless it has caught up since.
    doubted_at: Option<Instant>,
    /// Until when the timer repeats the questions.
    polls_until: Option<Instant>,
}

#[derive(Debug, Default)]
struct Peer {
    /// The recent questions without an answer, oldest first.
    questions: VecDeque<(OpId, Now)>,
    report: Option<Report>,
    /// The round trips of the last questions, newest first.
    round_trips: [Duration; 4],
    /// How often in a row the peer was heard, but did not answer a question before the next one.
    late_answers: u8,
}

#[derive(Debug)]
struct Report {
    asked_at: Now,
    lags: Lags,
    put_time: Duration,
}

/// Returns how long the delete of a data type waits for a majority of the homes.
pub(crate) fn delete_delay(cx: &Cx) -> Duration {
    cx.env.config.request_timeout / 2
}

/// Returns the age at which a report no longer rules out a delete. The margin allows for different clock
/// rates.
fn age_max(cx: &Cx) -> Duration {
    delete_delay(cx) * 4 / 5
}

fn interval(cx: &Cx) -> Duration {
    cx.env.config.replica_timeout.max(age_max(cx) / 4)
}

fn age(cx: &Cx, time: Now) -> Duration {
    let monotonic_age = cx.time().since(time.monotonic);
    let wall_age = Duration::from_micros(cx.now.wall.0.saturating_sub(time.wall.0));
    monotonic_age.max(wall_age)
}

pub(crate) fn raise_lag(lags: &mut Lags, node: NodeId, lag: Duration) {
    let known = lags.entry(node).or_default();
    *known = lag.max(*known);
}

impl Reports {
    /// Asks all members for a new report, unless this node has just done so.
    fn renew(cx: &mut Cx) {
        // Without hints, no member knows what another one has missed.
        if !cx.env.config.repair.hints {
            return;
        }

        cx.env
            .reports
            .peers
            .retain(|peer, _| cx.env.cluster.is_active(*peer));
        for peer in cx.active_peers().collect::<Vec<_>>() {
            Self::ask(cx, peer, cx.env.config.replica_timeout);
        }
    }

    /// Renews the reports now and for some minutes, so that occasional changes find them current too.
    pub fn keep_current(cx: &mut Cx) {
        Self::renew(cx);

        if cx.env.reports.polls_until.is_none() {
            cx.arm(cx.time() + interval(cx), Timer::Reports);
        }
        cx.env.reports.polls_until = Some(cx.time() + cx.env.config.request_timeout * POLLING_TIMEOUTS);
    }

    pub fn on_timer(cx: &mut Cx) {
        if cx.env.reports.polls_until > Some(cx.time()) && cx.env.cluster.is_active(cx.me()) {
            Self::renew(cx);
            cx.arm(cx.time() + interval(cx), Timer::Reports);
        } else {
            cx.env.reports.polls_until = None;
        }
    }

    /// Asks `node` for a report, unless it was asked less than `pause` ago.
    pub fn ask(cx: &mut Cx, node: NodeId, pause: Duration) {
        let asked_at = cx.env.reports.peers.get(&node).and_then(Peer::last_asked_at);
        if asked_at.is_some_and(|asked_at| age(cx, asked_at) < pause) {
            return;
        }

        let op = cx.next_op();
        cx.send(node, Message::Report(ReportMessage::Ask { op }));

        let peer = cx.env.reports.peers.entry(node).or_default();
        if let Some((_, asked_at)) = peer.questions.back()
            && cx.env.liveness.last_heard(node) > asked_at.monotonic
        {
            peer.late_answers = peer.late_answers.saturating_add(1);
        }
        if peer.questions.len() == QUESTIONS_MAX {
            peer.questions.pop_front();
        }
        peer.questions.push_back((op, cx.now));
    }

    pub fn on_ask(cx: &mut Cx, from: NodeId, op: OpId, has_open_delete: bool, lags: Lags) {
        let report = ReportMessage::Report {
            op,
            has_open_delete,
            lags,
            put_time: cx.put_time_at(cx.me()),
        };
        cx.send(from, Message::Report(report));
        cx.measure_in_return(from);
    }

    pub fn on_report(
        cx: &mut Cx,
        from: NodeId,
        op: OpId,
        has_open_delete: bool,
        lags: Lags,
        put_time: Duration,
    ) {
        let now = cx.time();
        let had_gap = Self::lags_reported_by(cx, from, age_max(cx)).is_none();
        let reports = &mut cx.env.reports;
        let Some(peer) = reports.peers.get_mut(&from) else {
            return;
        };
        let Some(asked_at) = peer.take_question(op) else {
            return;
        };

        if !lags.contains_key(&cx.env.config.node) {
            cx.env.missed_writes.on_clean_report(from, asked_at.monotonic);
        }
        peer.add_round_trip(now.since(asked_at.monotonic));
        peer.report = Some(Report {
            asked_at,
            lags,
            put_time,
        });

        // Only a question that is asked after this report can end the doubt about an open delete, hence the
        // extra nanosecond. If the previous report had become too old, a delete may have gone unreported.
        if has_open_delete {
            reports.doubted_at = Some(now + Duration::from_nanos(1));
        } else if had_gap {
            let asked_at = asked_at.monotonic;
            reports.doubted_at = Some(reports.doubted_at.map_or(asked_at, |since| since.max(asked_at)));
        }
        Self::clear_doubt_if_answered(cx);
    }

    fn clear_doubt_if_answered(cx: &mut Cx) {
        if let Some(since) = cx.env.reports.doubted_at
            && Self::all_peers_report(cx, |report| {
                report.asked_at.monotonic >= since && !report.lags.contains_key(&cx.me())
            })
        {
            cx.env.reports.doubted_at = None;
        }
    }

    /// Returns whether this node or a majority of the homes has each acknowledged delete of a data type.
    pub fn majority_suffices(cx: &Cx) -> bool {
        cx.env.reports.doubted_at.is_none()
            && cx.env.config.repair.hints
            && cx.env.cluster.homes_per_get() == cx.n()
            && Self::all_peers_report(cx, |report| age(cx, report.asked_at) <= age_max(cx))
    }

    /// Returns whether every active peer has sent a report, and its last one satisfies `holds`.
    fn all_peers_report(cx: &Cx, holds: impl Fn(&Report) -> bool) -> bool {
        cx.active_peers()
            .all(|peer| cx.env.reports.report_of(peer).is_some_and(&holds))
    }

    fn report_of(&self, peer: NodeId) -> Option<&Report> {
        self.peers.get(&peer)?.report.as_ref()
    }

    /// Returns what `peer` has reported, if it was asked at most `age_max` ago.
    fn lags_reported_by<'a>(cx: &'a Cx, peer: NodeId, age_max: Duration) -> Option<&'a Lags> {
        let report = cx.env.reports.report_of(peer)?;
        (age(cx, report.asked_at) <= age_max).then_some(&report.lags)
    }

    /// Returns the peers that may have writes which the node `me` will not get soon.
    pub fn out_of_touch(&self, me: NodeId) -> impl Iterator<Item = NodeId> {
        self.peers
            .iter()
            .filter(move |(_, peer)| peer.is_out_of_touch_with(me))
            .map(|(node, _)| *node)
    }
}

impl Peer {
    /// Forgets the question `op` and all earlier ones. Returns when it was asked.
    fn take_question(&mut self, op: OpId) -> Option<Now> {
        let index = self.questions.iter().position(|(asked, _)| *asked == op)?;
        let (_, asked_at) = self.questions[index];
        self.questions.drain(..=index);
        if self.questions.is_empty() {
            self.late_answers = 0;
        }
        Some(asked_at)
    }

    /// Returns whether this peer has left several questions unanswered, has never reported, or has writes
    /// that `node` lacks.
    fn is_out_of_touch_with(&self, node: NodeId) -> bool {
        self.questions.len() > 1
            || self
                .report
                .as_ref()
                .is_none_or(|report| report.lags.contains_key(&node))
    }

    fn last_asked_at(&self) -> Option<Now> {
        self.questions
            .back()
            .map(|(_, at)| *at)
            .or(self.report.as_ref().map(|report| report.asked_at))
    }

    fn add_round_trip(&mut self, time: Duration) {
        if self.report.is_none() {
            self.round_trips.fill(time);
        }
        self.round_trips.rotate_right(1);
        self.round_trips[0] = time;
    }
}
