//! What a confirmed hypothesis tells the user.

use std::collections::BTreeSet;

use cartwheel_core::Key;
use cartwheel_sim::application::Ticket;

use crate::gateway::Position;
use crate::story::{Access, Listed, Story};

/// An explanation that an experiment has confirmed.
#[derive(Default)]
pub(super) struct Finding {
    /// `None` for a listing.
    pub key: Option<Key>,
    pub sentences: Vec<String>,
    /// The requests whose lines the user should look at.
    pub blamed: Vec<Blamed>,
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

impl Finding {
    pub fn new(key: &Key, sentences: impl IntoIterator<Item = String>) -> Self {
        Self {
            key: Some(key.clone()),
            sentences: sentences.into_iter().collect(),
            ..Self::default()
        }
    }

    pub fn say(&mut self, sentence: impl Into<String>) {
        self.sentences.push(sentence.into());
    }

    pub fn blaming(mut self, request: impl Into<Blamed>) -> Self {
        self.blamed.push(request.into());
        self
    }
}

#[derive(Clone)]
pub(super) struct Blamed {
    pub who: String,
    /// The kind of request, such as `write`.
    pub what: &'static str,
    pub at_ns: u64,
    pub ticket: Ticket,
    pub position: Position,
}

impl From<&Access> for Blamed {
    fn from(access: &Access) -> Self {
        Self {
            who: access.who.clone(),
            what: if access.is_read() { "read" } else { "write" },
            at_ns: access.at_ns,
            ticket: access.ticket,
            position: access.position,
        }
    }
}

impl From<&Listed> for Blamed {
    fn from(listed: &Listed) -> Self {
        Self {
            who: listed.who.clone(),
            what: "query",
            at_ns: listed.at_ns,
            ticket: listed.ticket,
            position: listed.position,
        }
    }
}

/// Says where in the application's code the requests come from, once for each place.
pub(super) fn places_in_words(story: &Story, requests: &[Blamed]) -> Vec<String> {
    let mut named = BTreeSet::new();
    let mut sentences = Vec::new();
    for request in requests {
        let places = story.places_of(request.ticket);
        if !places.is_empty() && named.insert(places) {
            let Blamed { who, what, .. } = request;
            let at = request.at_ns as f64 / 1e9;
            let places = places.join(", called from ");
            sentences.push(format!("The {what} of {who} at {at:.4} s comes from {places}"));
        }
    }
    sentences
}
