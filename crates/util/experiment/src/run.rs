//! The run on the current thread, which the macros reach.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use crate::value::{SettingType, Value};

/// How often each value was recorded.
pub type Histogram = BTreeMap<u64, u64>;

#[derive(Debug, Default)]
struct State {
    settings: BTreeMap<String, Value>,
    unread: BTreeSet<String>,
    measurements: BTreeMap<&'static str, Histogram>,
}

thread_local! {
    static CURRENT: RefCell<Option<State>> = const { RefCell::new(None) };
}

/// Gives the macros on this thread their settings, and collects their measurements, until it is dropped.
#[derive(Debug)]
pub struct Run {
    /// The run during which this one began.
    outer: Option<State>,
}

impl Run {
    pub fn begin(settings: BTreeMap<String, Value>) -> Self {
        let state = State {
            unread: settings.keys().cloned().collect(),
            settings,
            measurements: BTreeMap::new(),
        };
        Self {
            outer: CURRENT.replace(Some(state)),
        }
    }

    /// Returns what has been recorded so far.
    pub fn measurements(&self) -> BTreeMap<&'static str, Histogram> {
        CURRENT.with_borrow(|state| {
            state
                .as_ref()
                .map(|state| state.measurements.clone())
                .unwrap_or_default()
        })
    }

    /// Returns the settings that no code has read so far.
    pub fn unread_settings(&self) -> Vec<String> {
        CURRENT.with_borrow(|state| state.iter().flat_map(|state| &state.unread).cloned().collect())
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        CURRENT.set(self.outer.take());
    }
}

pub(crate) fn read<T: SettingType>(name: &str) -> Option<T> {
    CURRENT.with_borrow_mut(|state| {
        let state = state.as_mut()?;
        state.unread.remove(name);
        T::from_value(state.settings.get(name)?)
    })
}

pub(crate) fn record(name: &'static str, value: u64) {
    CURRENT.with_borrow_mut(|state| {
        if let Some(state) = state {
            *state
                .measurements
                .entry(name)
                .or_default()
                .entry(value)
                .or_default() += 1;
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step() -> u32 {
        crate::count!(steps);
        crate::setting!(width: u32 = 1)
    }

    #[test]
    fn only_the_innermost_run_is_reached() {
        assert_eq!(step(), 1);
        let outer = Run::begin([("width".into(), Value::Integer(2))].into());
        assert_eq!(outer.unread_settings(), ["width"]);
        assert_eq!(step(), 2);
        assert!(outer.unread_settings().is_empty());

        let inner = Run::begin(BTreeMap::new());
        assert_eq!(step(), 1);
        drop(inner);

        assert_eq!(step(), 2);
        assert_eq!(outer.measurements(), [("steps", [(1, 2)].into())].into());
        drop(outer);
        assert_eq!(step(), 1);
    }
}
