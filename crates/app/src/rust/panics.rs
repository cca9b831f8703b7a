//! Captures panics in visits and their tasks for the failure report. Otherwise, shrinking would print
//! hundreds of them.

use std::cell::{Cell, RefCell};
use std::panic;
use std::sync::Once;

use super::world::Outbox;
use crate::program::{Action, Mistake};

thread_local! {
    /// Set while the thread is running application code.
    static OUTBOX: RefCell<Option<Outbox>> = const { RefCell::new(None) };
    /// The first panic that has not been reported.
    static FIRST: Cell<Option<Mistake>> = const { Cell::new(None) };
}

/// Installs the panic hook. All other panics still go to the previous hook.
pub fn install_hook() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| {
        let earlier = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            let Ok(Some(outbox)) = OUTBOX.try_with(|outbox| outbox.borrow().clone()) else {
                earlier(panic);
                return;
            };

            let mistake = mistake_of(panic);
            // Tokio catches a task's panic, and the application might never join the task.
            match tokio::task::try_id() {
                Some(_) => outbox.push(Action::Fail(mistake)),
                None => FIRST.set(FIRST.take().or(Some(mistake))),
            }
        }));
    });
}

fn mistake_of(panic: &panic::PanicHookInfo<'_>) -> Mistake {
    let place = panic
        .location()
        .map(|location| format!("{}:{}", location.file(), location.line()))
        .unwrap_or_default();

    let mut message = panic.payload_as_str().unwrap_or("a panic");
    // Tokio's own message advises enabling I/O, which a test cannot do.
    if message.contains("IO is disabled") {
        message = "a visit can await only its client, timers and tasks, but no socket or process of its own";
    }
    Mistake {
        place,
        message: message.into(),
        // An assertion with a message of its own looks like any other panic.
        is_unexpected: !message.starts_with("assertion") && message.contains([':', '(']),
    }
}

/// Captures this thread's panics, or prints them again if `outbox` is `None`.
pub fn report_to(outbox: Option<Outbox>) {
    OUTBOX.set(outbox);
}

/// Returns a panic that the application caught itself.
pub fn take_caught() -> Option<Mistake> {
    FIRST.take()
}

/// Returns the panic to report for a visit that has unwound.
pub fn take_last() -> Mistake {
    FIRST
        .take()
        .unwrap_or_else(|| Mistake::new("an unknown location", "a panic"))
}
