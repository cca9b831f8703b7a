//! The story of a run: a timeline of the visits' requests and responses, with their values.

mod accesses;
mod words;

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_core::id::RequestId;
use cartwheel_core::listing::{Entry, Listing, ListingError, Query};
use cartwheel_core::version::{Context, Policy, Value};
use cartwheel_core::{Answer, ClientOp, Key};
use cartwheel_sim::internal::application::{AttemptFailure, Cluster, Ticket, operation_in_words};
use cartwheel_sim::internal::{Scenario, fault_in_words};

pub use self::accesses::{Access, Listed};
pub use self::words::{
    answer_in_words, entries_in_words, one_line, shown_values, term_in_words, tokens, value_in_words,
    value_tokens,
};
use self::words::{options_in_words, query_in_words};
use crate::clocks::error_in_words;
use crate::program::{Route, SETUP, Task};

/// The middle of a longer story is omitted.
const LINES_MAX: usize = 60;
const SETUP_LINES_MAX: usize = 8;
/// The sender of a request that any visit or background task may have sent.
const ANONYMOUS: &str = "the program";

/// The timeline of one run. Most runs do not record it, in which case the methods do nothing.
#[derive(Debug, Default)]
pub struct Story {
    /// The request whose source location the application should report.
    pub locate: Option<Ticket>,
    /// The source location that it has reported.
    pub place: Option<String>,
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
    pub listings: Vec<Listed>,
    /// Descriptions of the visits' pauses.
    pub pauses: Vec<String>,
    /// The visits that crashed, and when.
    pub crashes: Vec<(String, u64)>,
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
    /// The full request, of which `text` only shows a part. `None` for a note.
    request: Option<Sent>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Sent {
    Operation(RequestId, Box<ClientOp>),
    Listing,
}

impl Story {
    pub fn recording() -> Self {
        Self {
            is_recorded: true,
            ..Self::default()
        }
    }

    pub fn locating(ticket: Ticket) -> Self {
        Self {
            locate: Some(ticket),
            ..Self::default()
        }
    }

    pub fn note_failed_task(&mut self, at_ns: u64) {
        if self.is_recorded {
            self.lines.push(Line {
                at_ns,
                who: "a task".into(),
                text: "FAILS".into(),
                request: None,
            });
        }
    }

    /// `error_ns` is how far ahead the task's wall clock is.
    pub fn begin_task(&mut self, at_ns: u64, task: &Task, error_ns: i64) {
        if self.is_recorded {
            self.labels.insert(task.client, task.label());
        }
        if error_ns != 0 {
            self.note_clock(at_ns, task.client, "is", error_ns);
        }
    }

    pub fn note_clock(&mut self, at_ns: u64, client: usize, verb: &str, error_ns: i64) {
        if let Some(who) = self.labels.get(&client) {
            let error = error_in_words(error_ns);
            self.clocks.push(format!("the clock of {who} {verb} {error}"));
            self.note(at_ns, client, || format!("its clock {verb} {error}"));
        }
    }

    pub fn note_pause(&mut self, at_ns: u64, client: usize, pause_ns: u64) {
        let [at, seconds] = [at_ns, pause_ns].map(|ns| ns as f64 / 1e9);
        if let Some(who) = self.labels.get(&client) {
            self.pauses
                .push(format!("{who} paused for {seconds} s at {at:.4} s"));
        }
        self.note(at_ns, client, || format!("PAUSES for {seconds} s"));
    }

    pub fn note_crash(&mut self, at_ns: u64, client: usize) {
        if let Some(who) = self.labels.get(&client) {
            self.crashes.push((who.clone(), at_ns));
        }
        self.note(at_ns, client, || "CRASHES before its next request".into());
    }

    pub fn note(&mut self, at_ns: u64, client: usize, text: impl FnOnce() -> String) {
        if self.is_recorded {
            let who = self.labels.get(&client).cloned().unwrap_or_default();
            self.lines.push(Line {
                at_ns,
                who,
                text: one_line(&text()),
                request: None,
            });
        }
    }

    pub fn begin_execution(
        &mut self,
        cluster: &Cluster<'_, '_>,
        route: Route,
        id: RequestId,
        key: &Key,
        op: &ClientOp,
    ) {
        if !self.is_recorded {
            return;
        }

        let at_ns = cluster.now_ns();
        let text = match op {
            ClientOp::Get(_) => format!("reads {key}"),
            ClientOp::Merge { .. } => format!("imports {key}"),
            ClientOp::Put {
                value: Value::Tombstone,
                ..
            } => format!("deletes {key}"),
            ClientOp::Put { value, context, .. } => {
                let blindly = if context.without_attempt(id) == Context::EMPTY {
                    " without a context"
                } else {
                    ""
                };
                format!("writes {} to {key}{blindly}", value_in_words(value))
            }
            ClientOp::Update { op, .. } => format!("changes {key} by {}", operation_in_words(op, None)),
        };

        let who = self.sender(route);
        self.open_accesses.insert(route.ticket, self.accesses.len());
        if !matches!(op, ClientOp::Get(_)) {
            self.unconfirmed_writes.push(self.accesses.len());
        }
        self.accesses.push(Access {
            who,
            at_ns,
            ended_ns: u64::MAX,
            request: id,
            key: key.clone(),
            op: op.clone(),
            result: None,
            is_stored: false,
            keeps_one_value: cluster
                .status(route.node)
                .is_some_and(|status| status.effective_props_of_key(key).policy != Policy::KeepSiblings),
            updates: Vec::new(),
        });

        let text = text + &options_in_words(op);
        self.begin_request(at_ns, route, &text, Sent::Operation(id, Box::new(op.clone())));
    }

    pub fn begin_listing(&mut self, at_ns: u64, route: Route, query: &Query) {
        if self.is_recorded {
            let verb = if let Query::Index { .. } = query {
                "queries"
            } else {
                "lists"
            };
            let text = format!("{verb} {}", query_in_words(query));
            self.begin_request(at_ns, route, &text, Sent::Listing);
        }
    }

    fn begin_request(&mut self, at_ns: u64, route: Route, text: &str, request: Sent) {
        let Route { ticket, node, .. } = route;
        self.tickets.push(ticket);
        self.open.insert(ticket, self.lines.len());
        self.lines.push(Line {
            at_ns,
            who: self.sender(route),
            text: one_line(&format!("{text} at n{}", node + 1)),
            request: Some(request),
        });
    }

    fn sender(&self, route: Route) -> String {
        if self.anonymous.contains(&route.ticket) {
            return ANONYMOUS.into();
        }
        self.labels.get(&route.client).cloned().unwrap_or_default()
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
        self.end_request(ticket, || "no response in time".into());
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
        self.end_request(ticket, || match result {
            Ok(answer) if is_read => answer_in_words(answer),
            Ok(_) => "ok".into(),
            Err(AttemptFailure::Error(error)) => error.to_string(),
            Err(AttemptFailure::Unreachable) => "the node is down".into(),
            Err(AttemptFailure::Disconnected) => "the connection broke".into(),
        });
    }

    pub fn end_listing(
        &mut self,
        cluster: &Cluster<'_, '_>,
        ticket: Ticket,
        listing: &Listing,
        result: &Result<Vec<Entry>, ListingError>,
    ) {
        if let Some(line) = self.open.get(&ticket)
            && let Ok(entries) = result
        {
            let Line { at_ns, who, .. } = self.lines[*line].clone();
            self.listings.push(Listed {
                who,
                at_ns,
                ended_ns: cluster.now_ns(),
                listing: listing.clone(),
                entries: entries.clone(),
            });
            self.note_stored_writes(cluster, |_| true);
        }

        self.end_request(ticket, || match result {
            Ok(entries) => entries_in_words(entries),
            Err(error) => error.to_string(),
        });
    }

    fn end_request(&mut self, ticket: Ticket, result: impl FnOnce() -> String) {
        if let Some(line) = self.open.remove(&ticket) {
            self.lines[line].text += &format!(": {}", one_line(&result()));
        }
    }

    /// Formats the timeline, together with the faults that `scenario` lists.
    pub fn text(&self, scenario: &Scenario) -> String {
        let faults = scenario.fault.iter().map(|fault| Line {
            at_ns: fault.at().ns(),
            who: "fault".into(),
            text: fault_in_words(fault),
            request: None,
        });

        let mut own = self.lines.clone();
        let of_setup = own.iter().take_while(|line| line.who == SETUP).count();
        // Shorten a long setup, unless the story ends with it: then its last lines show what went wrong.
        if of_setup > SETUP_LINES_MAX + 1 && of_setup < own.len() {
            own[SETUP_LINES_MAX].text = format!("({} more lines)", of_setup - SETUP_LINES_MAX);
            own.drain(SETUP_LINES_MAX + 1..of_setup);
        }

        let mut lines: Vec<Line> = faults.chain(own).collect();
        lines.sort_by_key(|line| line.at_ns);
        let width = lines
            .iter()
            .map(|line| line.who.chars().count())
            .max()
            .unwrap_or(0);
        let mut lines: Vec<String> = lines.iter().map(|line| line.text(width)).collect();

        if lines.len() > LINES_MAX {
            let left_out = lines.len() - LINES_MAX;
            lines.splice(
                LINES_MAX / 2..LINES_MAX / 2 + left_out,
                [format!("  ({left_out} more lines)")],
            );
        }
        lines.join("\n")
    }

    fn requests(&self) -> impl Iterator<Item = &Line> {
        self.lines.iter().filter(|line| line.request.is_some())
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
    fn is_read(&self) -> bool {
        matches!(&self.request, Some(Sent::Operation(_, op)) if matches!(**op, ClientOp::Get(_)))
    }

    fn text(&self, width: usize) -> String {
        let Self { who, text, .. } = self;
        let at = self.at_ns as f64 / 1e9;
        format!("{at:>9.4} s  {who:width$}  {text}")
    }
}
