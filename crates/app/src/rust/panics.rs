//! Keeps the panics of visits for the story. Otherwise, shrinking would print hundreds of them.

use std::cell::Cell;
use std::panic;
use std::sync::Once;

use crate::program::Mistake;

thread_local! {
    static IS_QUIET: Cell<bool> = const { Cell::new(false) };
    static LAST: Cell<Option<Mistake>> = const { Cell::new(None) };
}

/// The earlier hook still gets all other panics.
pub fn install_hook() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| {
        let earlier = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            if !IS_QUIET.get() {
                return earlier(panic);
            }
            let place = panic.location().map(|it| format!("{}:{}", it.file(), it.line())).unwrap_or_default();
            let mut message = panic.payload_as_str().unwrap_or("a panic").to_owned();
            if message.contains("IO is disabled") {
                message = "a visit can await only its client, timers and tasks, but no socket or process of its own".into();
            }
            LAST.set(Some(Mistake { place, message }));
        }));
    });
}

pub fn quietly(work: impl FnOnce()) {
    IS_QUIET.set(true);
    work();
    IS_QUIET.set(false);
}

pub fn take_last() -> Mistake {
    LAST.take().unwrap_or_else(|| Mistake { place: "an unknown place".into(), message: "a panic".into() })
}
