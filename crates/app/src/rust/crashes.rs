//! Crashes a visit between two of its requests.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

use cartwheel_sim::streams::Draws;

use super::world::Outbox;
use crate::program::{Action, Ending, Request};

/// The crash is determined by the visit's `seed`, so it still happens when other visits are removed.
pub async fn with_crashes(
    visit: impl Future<Output = Ending>,
    outbox: Outbox,
    probability: f64,
    seed: u32,
) -> Ending {
    // Inverted, because the visit's own random numbers use the seed as is.
    let mut draws = Draws::from(!u64::from(seed));
    let mut has_sent = false;
    let mut crashes_before = |action: &Action| {
        matches!(action, Action::Send { request: Request::Frame(_), .. })
            && std::mem::replace(&mut has_sent, true)
            && draws.unit() < probability
    };
    let mut visit = pin!(visit);
    poll_fn(|context| {
        let first = outbox.len();
        match visit.as_mut().poll(context) {
            Poll::Pending if outbox.cut(first, &mut crashes_before) => Poll::Ready(Ending::Crashed),
            poll => poll,
        }
    })
    .await
}
