//! The WebAssembly interface of `cartwheel_explorer::playground`, which `worker.js` calls.
//!
//! The caller writes a request to the address that `request_buffer` returns, and calls `handle`.
//! Responses and panics come back through imported functions. Imports, and the attributes that export a
//! function, count as unsafe code, so this crate does not use the workspace's lints.

#![cfg(target_arch = "wasm32")]

use std::cell::RefCell;

use cartwheel_explorer::playground::Playground;

#[link(wasm_import_module = "host")]
// SAFETY: The host only reads the given range of this module's memory.
unsafe extern "C" {
    safe fn respond(address: *const u8, length: usize);
    safe fn panicked(address: *const u8, length: usize);
    safe fn progress(simulated_seconds: f64);
}

thread_local! {
    static REQUEST: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
    static PLAYGROUND: RefCell<Playground> = RefCell::default();
}

/// Returns the address of a buffer for a request of `length` bytes.
#[unsafe(no_mangle)]
pub extern "C" fn request_buffer(length: usize) -> *mut u8 {
    REQUEST.with_borrow_mut(|request| {
        request.resize(length, 0);
        request.as_mut_ptr()
    })
}

/// Handles the request in the buffer.
#[unsafe(no_mangle)]
pub extern "C" fn handle() {
    std::panic::set_hook(Box::new(|panic| {
        let message = panic.to_string();
        panicked(message.as_ptr(), message.len());
    }));
    let on_progress = |now_ns: u64| progress(now_ns as f64 / 1e9);
    let response = PLAYGROUND.with_borrow_mut(|playground| playground.handle(&REQUEST.take(), &on_progress));
    respond(response.as_ptr(), response.len());
}
