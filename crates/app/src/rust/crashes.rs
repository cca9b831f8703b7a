//! Crashes a visit between two of its requests.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

use cartwheel_sim::streams::Draws;

use super::world::Outbox;
use crate::program::{Action, Ending, Request};

/// The crash follows from the `seed` of the visit, so it stays when other visits are left out.
pub async fn with_crashes(
    visit: impl Future<Output = Ending>,
    outbox: Outbox,
    probability: f64,
    seed: u32,
) -> Ending {
    // The visit's own numbers come from the seed itself.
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
