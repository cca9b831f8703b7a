//! Counts the requests for each key, but only while somebody runs `cartwheel top`.

use std::sync::{Arc, Mutex, PoisonError, Weak};

use super::ClientCall;
use crate::admin::top::Name;
use crate::admin::top::tally::{Counts, Tally};
use crate::telemetry::Operation;

#[derive(Debug, Default)]
pub(crate) struct KeyTraffic {
    pub requests: u64,
    /// The weight is the number of requests, and the detail that of the writes among them.
    pub keys: Tally,
}

/// A window in which requests are counted. It closes when it is dropped.
#[derive(Debug, Default)]
pub(crate) struct Window(Arc<Mutex<KeyTraffic>>);

impl Window {
    pub fn close(self) -> KeyTraffic {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

#[derive(Default)]
pub(crate) struct HotKeys {
    windows: Vec<Weak<Mutex<KeyTraffic>>>,
}

impl HotKeys {
    pub fn open(&mut self) -> Window {
        let window = Window::default();
        self.windows.push(Arc::downgrade(&window.0));
        window
    }

    /// Takes the calls of a whole round, so that a call costs nothing while no window is open.
    pub fn count(&mut self, calls: &[ClientCall]) {
        self.windows.retain(|window| window.strong_count() > 0);

        for window in self.windows.iter().filter_map(Weak::upgrade) {
            let mut traffic = window.lock().unwrap_or_else(PoisonError::into_inner);
            for ClientCall { step, .. } in calls {
                let counts = Counts {
                    weight: 1,
                    detail: (Operation::of(&step.op) != Operation::Get).into(),
                };
                traffic.requests += 1;
                traffic.keys.add(Name::of_key(&step.key), counts);
            }
        }
    }
}
