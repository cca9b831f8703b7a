//! The story of a run: a timeline of the visits' requests and responses, with their values.

mod accesses;
mod excerpts;
mod timeline;
mod words;

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_core::id::RequestId;
use cartwheel_core::listing::{Entry, Listing, ListingError, Query};
use cartwheel_core::version::{Context, Policy, Value};
use cartwheel_core::{Answer, ClientOp, Key};
use cartwheel_riak::serve::Step;
use cartwheel_sim::application::{AttemptFailure, Cluster, Ticket, operation_in_words};

pub use self::accesses::{Access, Crash, Listed};
pub use self::excerpts::bytes_in_words;
pub use self::timeline::{Clocks, Focus};
pub use self::words::{
    answer_in_words, entries_beside, entries_in_words, one_line, shown_values, term_in_words, tokens,
    value_beside, value_tokens, values_in,
};
use self::words::{failure_in_words, options_in_words, query_in_words};
use crate::clocks::error_in_words;
use crate::gateway::Position;
use crate::met::Met;
use crate::program::{Ending, Route, Task};

/// The sender of a request that any visit or background task may have sent.
const ANONYMOUS: &str = "the program";
const NO_RESPONSE: &str = "no response in time";
/// How far back a put looks for the values from which it differs.
const RECENT_ACCESSES_MAX: usize = 256;

/// The timeline of one run. Most runs do not record it, in which case the methods do nothing.
#[derive(Debug, Default)]
pub struct Story {
    /// Whether the application should report the source locations of its requests.
    pub locates: bool,
    /// The source locations of each request, innermost first.
    places: BTreeMap<Ticket, Vec<String>>,
    /// The requests whose sender is unknown.
    pub anonymous: BTreeSet<Ticket>,
    is_recorded: bool,
    /// The tickets of the requests, in the order of their lines.
    tickets: Vec<Ticket>,
    lines: Vec<Line>,
    /// The index in `lines` of each request in flight.
    open: BTreeMap<Ticket, usize>,
    /// The current visit of each client.
    labels: BTreeMap<usize, String>,
    /// Each attempt of a get or a put.
    pub accesses: Vec<Access>,
    /// The listings that have succeeded.
    pub listings: Vec<Listed>,
    /// The other listings, including those in flight.
    pub unanswered_listings: BTreeMap<Ticket, Listed>,
    /// The last attempt of each request that its client has given up on.
    pub given_up: BTreeSet<Position>,
    /// When each visit has ended, by its label.
    pub ends_ns: BTreeMap<String, u64>,
    /// The visits that have ended without an error.
    pub completed: BTreeSet<String>,
    /// The index in `lines` of each client's latest request, until the client gives up on it.
    latest: BTreeMap<usize, usize>,
    /// The time and a description of each pause of a visit.
    pub pauses: Vec<(u64, String)>,
    pub crashes: Vec<Crash>,
    /// Descriptions of the visits' clock offsets.
    pub clocks: Vec<String>,
    /// The index in `accesses` of each request in flight.
    open_accesses: BTreeMap<Ticket, usize>,
    /// The indexes of the writes that are not known to have taken effect.
    unconfirmed_writes: Vec<usize>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Line {
    at_ns: u64,
    who: String,
    text: String,
    topic: Topic,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Topic {
    Request(Sent),
    Clock,
    Fault,
    Note,
}

/// A request in full, of which its line only shows a part.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Sent {
    position: Position,
    /// `None` for a listing.
    operation: Option<Box<(RequestId, Key, ClientOp)>>,
    /// `None` while it is in flight.
    has_succeeded: Option<bool>,
}

impl Story {
    pub fn recording() -> Self {
        Self {
            is_recorded: true,
            ..Self::default()
        }
    }

    /// Also records the source location of each request.
    pub fn locating() -> Self {
        Self {
            locates: true,
            ..Self::recording()
        }
    }

    pub fn note_places(&mut self, ticket: Ticket, places: Vec<String>) {
        self.places.insert(ticket, places);
    }

    pub fn places_of(&self, ticket: Ticket) -> &[String] {
        self.places.get(&ticket).map_or(&[], Vec::as_slice)
    }

    pub fn note_failed_task(&mut self, at_ns: u64) {
        if self.is_recorded {
            self.lines.push(Line {
                at_ns,
                who: "a task".into(),
                text: "FAILS".into(),
                topic: Topic::Note,
            });
        }
    }

    /// `error_ns` is how far ahead the task's wall clock is.
    pub fn begin_task(&mut self, at_ns: u64, task: &Task, error_ns: i64) {
        if self.is_recorded {
            self.labels.insert(task.client, task.label());
            self.latest.remove(&task.client);
        }
        if error_ns != 0 {
            self.note_clock(at_ns, task.client, "is", error_ns);
        }
    }

    pub fn end_task(&mut self, at_ns: u64, task: &Task, ending: &Ending) {
        if self.is_recorded {
            self.ends_ns.insert(task.label(), at_ns);
            if let Ending::Done = ending {
                self.completed.insert(task.label());
            }
        }
    }

    /// Records that a client has stopped retrying a request.
    pub fn note_given_up(&mut self, at_ns: u64, client: usize, met: Met) {
        let latest = self.latest.remove(&client).map(|line| &self.lines[line].topic);
        match latest {
            Some(Topic::Request(sent)) if sent.has_succeeded != Some(true) => {
                self.given_up.insert(sent.position);
            }
            _ => self.note(at_ns, client, || format!("gives up a request: {}", met.label())),
        }
    }

    pub fn note_clock(&mut self, at_ns: u64, client: usize, verb: &str, error_ns: i64) {
        if let Some(who) = self.labels.get(&client) {
            let error = error_in_words(error_ns);
            self.clocks.push(format!("the clock of {who} {verb} {error}"));
            self.lines.push(Line {
                at_ns,
                who: who.clone(),
                text: format!("its clock {verb} {error}"),
                topic: Topic::Clock,
            });
        }
    }

    pub fn note_pause(&mut self, at_ns: u64, client: usize, pause_ns: u64) {
        let [at, seconds] = [at_ns, pause_ns].map(|ns| ns as f64 / 1e9);
        if let Some(who) = self.labels.get(&client) {
            self.pauses
                .push((at_ns, format!("{who} paused for {seconds} s at {at:.4} s")));
        }
        self.note(at_ns, client, || format!("PAUSES for {seconds} s"));
    }

    pub fn note_crash(&mut self, at_ns: u64, client: usize) {
        if let Some(who) = self.labels.get(&client) {
            self.crashes.push(Crash {
                who: who.clone(),
                at_ns,
                next: None,
            });
        }
        self.note(at_ns, client, || "CRASHES before its next request".into());
    }

    /// Records that a visit crashes instead of sending the write `step`.
    pub fn note_crash_before(
        &mut self,
        cluster: &Cluster<'_, '_>,
        (route, position): (Route, Position),
        step: &Step,
    ) {
        if self.is_recorded {
            let next = self.new_access(cluster, (route, position), step);
            self.note(next.at_ns, route.client, || {
                format!("CRASHES before it {}", next.action_in_words())
            });
            self.crashes.push(Crash {
                who: next.who.clone(),
                at_ns: next.at_ns,
                next: Some(next),
            });
        }
    }

    pub fn note(&mut self, at_ns: u64, client: usize, text: impl FnOnce() -> String) {
        if self.is_recorded {
            let who = self.labels.get(&client).cloned().unwrap_or_default();
            self.lines.push(Line {
                at_ns,
                who,
                text: one_line(&text()),
                topic: Topic::Note,
            });
        }
    }

    pub fn begin_execution(
        &mut self,
        cluster: &Cluster<'_, '_>,
        (route, position): (Route, Position),
        step: &Step,
    ) {
        if !self.is_recorded {
            return;
        }

        let Step { request, key, op, .. } = step;
        let access = self.new_access(cluster, (route, position), step);
        let mut text = access.action_in_words();
        if let ClientOp::Put { value, context, .. } = op
            && *value != Value::Tombstone
            && context.without_attempt(*request) == Context::EMPTY
        {
            text += " without a context";
        }
        text += &options_in_words(op);

        self.open_accesses.insert(route.ticket, self.accesses.len());
        if !access.is_read() {
            self.unconfirmed_writes.push(self.accesses.len());
        }
        self.accesses.push(access);

        let operation = Box::new((*request, key.clone(), op.clone()));
        self.begin_request(cluster.now_ns(), (route, position), &text, Some(operation));
    }

    fn new_access(
        &self,
        cluster: &Cluster<'_, '_>,
        (route, position): (Route, Position),
        step: &Step,
    ) -> Access {
        let Step { request, key, op, .. } = step;
        let who = self.sender(route);
        let value_in_words = match op {
            ClientOp::Put { value, .. } => value_beside(
                value,
                self.latest_answer(&who, key).into_iter().flat_map(values_in),
            ),
            _ => String::new(),
        };
        Access {
            who,
            ticket: route.ticket,
            position,
            at_ns: cluster.now_ns(),
            ended_ns: u64::MAX,
            request: *request,
            key: key.clone(),
            op: op.clone(),
            value_in_words,
            result: None,
            is_stored: false,
            keeps_one_value: cluster
                .status(route.node)
                .is_some_and(|status| status.effective_props_of_key(key).policy != Policy::KeepSiblings),
            updates: Vec::new(),
        }
    }

    /// Returns the state of `key` that the visit `who` has seen last, or else that any visit has.
    fn latest_answer(&self, who: &str, key: &Key) -> Option<&Answer> {
        let recent = self.accesses.iter().rev().take(RECENT_ACCESSES_MAX);
        let answered = recent.filter(|access| access.key == *key && access.answer().is_some());
        answered.min_by_key(|access| access.who != who)?.answer()
    }

    pub fn begin_listing(&mut self, at_ns: u64, (route, position): (Route, Position), listing: &Listing) {
        if !self.is_recorded {
            return;
        }

        let listed = Listed {
            who: self.sender(route),
            ticket: route.ticket,
            position,
            at_ns,
            ended_ns: u64::MAX,
            listing: listing.clone(),
            entries: Vec::new(),
        };
        self.unanswered_listings.insert(route.ticket, listed);

        let verb = if let Query::Index { .. } = listing.query {
            "queries"
        } else {
            "lists"
        };
        let text = format!("{verb} {}", query_in_words(&listing.query));
        self.begin_request(at_ns, (route, position), &text, None);
    }

    fn begin_request(
        &mut self,
        at_ns: u64,
        (route, position): (Route, Position),
        text: &str,
        operation: Option<Box<(RequestId, Key, ClientOp)>>,
    ) {
        let Route { ticket, client, node } = route;
        self.tickets.push(ticket);
        self.open.insert(ticket, self.lines.len());
        self.latest.insert(client, self.lines.len());
        self.lines.push(Line {
            at_ns,
            who: self.sender(route),
            text: one_line(&format!("{text} at n{}", node + 1)),
            topic: Topic::Request(Sent {
                position,
                operation,
                has_succeeded: None,
            }),
        });
    }

    fn sender(&self, route: Route) -> String {
        if self.anonymous.contains(&route.ticket) {
            return ANONYMOUS.into();
        }
        self.labels.get(&route.client).cloned().unwrap_or_default()
    }

    pub fn access_at(&self, position: Position) -> Option<&Access> {
        self.accesses.iter().find(|access| access.position == position)
    }

    /// Returns the position of the first line of the visit `who`.
    pub fn first_line_of(&self, who: &str) -> Option<usize> {
        self.lines.iter().position(|line| line.who == who)
    }

    /// Returns whether `word` is part of a key or value of the run.
    pub fn has_in_data(&self, word: &str) -> bool {
        self.accesses.iter().any(|access| {
            let written = match &access.op {
                ClientOp::Put { value, .. } => value_tokens(value),
                ClientOp::Update { op, .. } => tokens(&operation_in_words(op, None)),
                _ => BTreeSet::new(),
            };
            written.contains(word) || tokens(&access.key.to_string()).contains(word)
        })
    }

    pub fn abandon(&mut self, at_ns: u64, ticket: Ticket) {
        if let Some(index) = self.open_accesses.remove(&ticket) {
            self.accesses[index].ended_ns = at_ns;
        }
        self.end_request(ticket, false, || NO_RESPONSE.into());
    }

    /// Finds the unacknowledged writes that have taken effect, of the keys that satisfy `is_wanted`.
    fn note_stored_writes(&mut self, cluster: &Cluster<'_, '_>, is_wanted: impl Fn(&Key) -> bool) {
        self.unconfirmed_writes.retain(|index| {
            let access = &mut self.accesses[*index];
            if access.answer().is_some() {
                return false;
            }
            access.is_stored = is_wanted(&access.key) && cluster.holds(&access.key, access.request);
            !access.is_stored
        });
    }

    pub fn end_execution(
        &mut self,
        cluster: &Cluster<'_, '_>,
        ticket: Ticket,
        result: &Result<Answer, AttemptFailure>,
    ) {
        if let Some(index) = self.open_accesses.remove(&ticket) {
            let access = &mut self.accesses[index];
            access.ended_ns = cluster.now_ns();
            access.result = Some(result.clone());
            if let Ok(answer) = result {
                let key = access.key.clone();
                access.updates = cluster.updates_in(&key, &answer.siblings);
                self.note_stored_writes(cluster, |other| *other == key);
            }
        }

        let is_read = self
            .open
            .get(&ticket)
            .is_some_and(|line| self.lines[*line].is_read());
        self.end_request(ticket, result.is_ok(), || match result {
            Ok(answer) if is_read => answer_in_words(answer),
            Ok(_) => "ok".into(),
            Err(failure) => failure_in_words(failure),
        });
    }

    pub fn end_listing(
        &mut self,
        cluster: &Cluster<'_, '_>,
        ticket: Ticket,
        result: &Result<Vec<Entry>, ListingError>,
    ) {
        if let Ok(entries) = result
            && let Some(listed) = self.unanswered_listings.remove(&ticket)
        {
            self.listings.push(Listed {
                ended_ns: cluster.now_ns(),
                entries: entries.clone(),
                ..listed
            });
            self.note_stored_writes(cluster, |_| true);
        }

        self.end_request(ticket, result.is_ok(), || match result {
            Ok(entries) => entries_in_words(entries),
            Err(error) => error.to_string(),
        });
    }

    fn end_request(&mut self, ticket: Ticket, has_succeeded: bool, result: impl FnOnce() -> String) {
        let Some(line) = self.open.remove(&ticket) else {
            return;
        };

        let Line { text, topic, .. } = &mut self.lines[line];
        *text += &format!(": {}", one_line(&result()));
        if let Topic::Request(sent) = topic {
            sent.has_succeeded = Some(has_succeeded);
        }
    }

    fn requests(&self) -> impl Iterator<Item = &Line> {
        self.lines
            .iter()
            .filter(|line| matches!(line.topic, Topic::Request(_)))
    }

    /// Returns a clause about the first request that is different in `other`.
    pub fn first_different_request(&self, other: &Self) -> Option<String> {
        let (line, _) = self
            .requests()
            .zip(other.requests())
            .find(|(own, other)| own != other)?;
        Some(format!("{} {}", line.who, line.text))
    }

    /// Describes the first request in which two runs differ, and returns its ticket in `other`.
    pub fn first_difference(&self, other: &Self) -> Option<(String, Option<Ticket>)> {
        let tickets = &other.tickets;
        let [one, other] = [self, other].map(|story| Vec::from_iter(story.requests()));
        let index = (0..one.len().max(other.len())).find(|index| one.get(*index) != other.get(*index))?;

        let [first, second] = [one, other].map(|lines| {
            lines
                .get(index)
                .map_or("  no more requests".into(), |line| line.text(0))
        });
        let hidden = if first == second {
            "\nThey differ in the request id, the metadata, the options, or the end of a long value."
        } else {
            ""
        };
        let text = format!(
            "Request {} is the first that differs:\n\n  first run: {first}\n  second run:{second}\n{hidden}",
            index + 1
        );
        Some((text, tickets.get(index).copied()))
    }
}

impl Line {
    fn operation(&self) -> Option<&(RequestId, Key, ClientOp)> {
        match &self.topic {
            Topic::Request(sent) => sent.operation.as_deref(),
            _ => None,
        }
    }

    fn is_read(&self) -> bool {
        matches!(self.operation(), Some((_, _, ClientOp::Get(_))))
    }

    fn text(&self, width: usize) -> String {
        let Self { who, text, .. } = self;
        let at = self.at_ns as f64 / 1e9;
        format!("{at:>9.4} s  {who:width$}  {text}")
    }
}
