//! What a confirmed hypothesis tells the user: events of the run, each with remarks on why it matters.
//!
//! The events of all findings are told together, in the order in which they happened. So a remark may refer only
//! to its own event, or by name to another.

use std::collections::BTreeSet;

use cartwheel_core::Key;
use cartwheel_sim::application::Ticket;

use super::writes::Write;
use crate::gateway::Position;
use crate::story::{Access, Listed, Story};

/// An explanation that an experiment has confirmed.
#[derive(Default)]
pub(super) struct Finding {
    /// `None` for a listing.
    pub key: Option<Key>,
    pub events: Vec<Event>,
    /// Sentences about the run as a whole.
    pub conclusions: Vec<String>,
    pub kind: Kind,
}

/// How much a finding explains.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Kind {
    /// It names what has gone wrong.
    #[default]
    Cause,
    /// It only shows what the failed visit saw, so another visit's read may be the cause.
    Effect,
    /// It is a plain overwrite or a failed condition. Applications expect those, so one is only reported if
    /// there is no other finding.
    Ordinary,
}

#[derive(Clone)]
pub(super) struct Event {
    at_ns: u64,
    request: Option<Request>,
    /// What happened, such as `add #2 wrote [1] to carts/alice at 0.1040 s`.
    clause: String,
    /// How the clause goes on, such as `and so replaced [2]`.
    tail: Option<String>,
    error: Option<String>,
    remarks: Vec<String>,
    /// Whether the user should look at the line that sends the request.
    is_blamed: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Request {
    ticket: Ticket,
    position: Position,
    /// Its kind, such as `write`.
    what: &'static str,
}

impl Finding {
    pub fn new(key: &Key, events: impl IntoIterator<Item = Event>) -> Self {
        Self {
            key: Some(key.clone()),
            ..Self::of(events)
        }
    }

    pub fn of(events: impl IntoIterator<Item = Event>) -> Self {
        Self {
            events: events.into_iter().collect(),
            ..Self::default()
        }
    }

    /// Adds a remark to the first event about the request at `position`.
    pub fn remark_on(&mut self, position: Position, remark: String) {
        match self
            .events
            .iter_mut()
            .find(|event| event.position() == Some(position))
        {
            Some(event) => event.remarks.push(remark),
            None => self.conclusions.push(remark),
        }
    }
}

impl Event {
    pub fn at(at_ns: u64, clause: String) -> Self {
        Self {
            at_ns,
            request: None,
            clause,
            tail: None,
            error: None,
            remarks: Vec::new(),
            is_blamed: false,
        }
    }

    pub fn failed_listing(listed: &Listed) -> Self {
        Self::from(listed).worded(format!("{}, and got an error", listed.request_in_words()))
    }

    pub fn worded(self, clause: String) -> Self {
        Self { clause, ..self }
    }

    pub fn tail(self, tail: impl Into<String>) -> Self {
        Self {
            tail: Some(tail.into()),
            ..self
        }
    }

    pub fn remark(mut self, remark: impl Into<String>) -> Self {
        self.remarks.push(remark.into());
        self
    }

    pub fn blamed(self) -> Self {
        Self {
            is_blamed: true,
            ..self
        }
    }

    pub fn position(&self) -> Option<Position> {
        Some(self.request?.position)
    }

    /// Adds what another finding says about the same request.
    fn merge(&mut self, other: &Self) {
        self.tail = self.tail.take().or_else(|| other.tail.clone());
        self.error = self.error.take().or_else(|| other.error.clone());
        self.is_blamed |= other.is_blamed;
        for remark in &other.remarks {
            if !self.remarks.contains(remark) {
                self.remarks.push(remark.clone());
            }
        }
    }

    fn in_words(&self) -> String {
        let mut text = self.clause.clone();
        text.extend(self.tail.iter().map(|tail| format!(", {tail}")));
        text.extend(
            self.error
                .iter()
                .map(|error| format!(", and got an error: {error}")),
        );
        text.extend(self.remarks.iter().map(|remark| format!(". {remark}")));
        text
    }
}

impl From<&Access> for Event {
    fn from(access: &Access) -> Self {
        let what = if access.is_read() { "read" } else { "write" };
        let has_failed = access.is_read() && access.answer().is_none() && access.ended_ns != u64::MAX;
        Self {
            request: Some(Request {
                ticket: access.ticket,
                position: access.position,
                what,
            }),
            error: has_failed.then(|| access.error_in_words()),
            ..Self::at(access.at_ns, access.in_words())
        }
    }
}

impl From<&Write<'_>> for Event {
    fn from(write: &Write<'_>) -> Self {
        Self {
            error: write.has_failed().then(|| write.last.error_in_words()),
            ..write.first.into()
        }
    }
}

impl From<&Listed> for Event {
    fn from(listed: &Listed) -> Self {
        Self {
            request: Some(Request {
                ticket: listed.ticket,
                position: listed.position,
                what: "query",
            }),
            ..Self::at(listed.at_ns, listed.in_words())
        }
    }
}

/// Tells `events` in the order in which they began, each once. A blamed request is followed by the lines that
/// send it, unless they have been named.
pub(super) fn chronicle<'a>(story: &Story, events: impl Iterator<Item = &'a Event>) -> Vec<String> {
    let mut merged: Vec<Event> = Vec::new();
    for event in events {
        let is_same = |known: &&mut Event| known.request.is_some() && known.request == event.request;
        match merged.iter_mut().find(is_same) {
            Some(known) => known.merge(event),
            None => merged.push(event.clone()),
        }
    }
    merged.sort_by_key(|event| (event.at_ns, event.request.map(|request| request.ticket)));

    let mut named = BTreeSet::new();
    let mut sentences = Vec::new();
    for event in merged {
        sentences.push(event.in_words());
        if let Some(Request { ticket, what, .. }) = event.request
            && let places @ [_, ..] = story.places_of(ticket)
            && event.is_blamed
            && named.insert((what, places))
        {
            sentences.push(format!(
                "That {what} comes from {}",
                places.join(", called from ")
            ));
        }
    }
    sentences
}
