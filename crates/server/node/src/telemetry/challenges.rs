//! The requests that were answered with 401 because they had no credentials.
//!
//! Many HTTP clients send a password only after such a challenge, and their users see a success. So it counts as a
//! refusal only if the client does not repeat the request with credentials.

use std::collections::VecDeque;
use std::hash::BuildHasher;
use std::net::IpAddr;
use std::time::Duration;

use http::request::Parts;
use parking_lot::Mutex;
use tokio::time::Instant;
use xxhash_rust::xxh3::Xxh3DefaultBuilder;

/// Enough for a new TLS connection from another continent.
const PATIENCE: Duration = Duration::from_secs(2);
const OPEN_MAX: usize = 1024;

/// The oldest first.
#[derive(Debug, Default)]
pub(crate) struct Challenges(Mutex<VecDeque<Challenge>>);

#[derive(Debug)]
pub(crate) struct Challenge {
    request: u64,
    sent_at: Instant,
    pub is_about_data: bool,
}

impl Challenges {
    pub fn add(&self, from: IpAddr, head: &Parts, is_about_data: bool) {
        self.0.lock().push_back(Challenge {
            request: hash(from, head),
            sent_at: Instant::now(),
            is_about_data,
        });
    }

    pub fn on_credentials(&self, from: IpAddr, head: &Parts) {
        let mut open = self.0.lock();
        if open.is_empty() {
            return;
        }

        let request = hash(from, head);
        let is_answered =
            |challenge: &Challenge| challenge.request == request && challenge.sent_at.elapsed() < PATIENCE;
        if let Some(index) = open.iter().position(is_answered) {
            open.remove(index);
        }
    }

    pub fn take_unanswered(&self) -> Option<Challenge> {
        let mut open = self.0.lock();
        let is_full = open.len() > OPEN_MAX;
        open.pop_front_if(|oldest| is_full || oldest.sent_at.elapsed() >= PATIENCE)
    }
}

fn hash(from: IpAddr, head: &Parts) -> u64 {
    Xxh3DefaultBuilder.hash_one((from, &head.method, &head.uri))
}
