//! Shutdown triggers: signals, and the exit of the parent process.

use std::io;

use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;

/// Returns a future that completes on SIGTERM or SIGINT.
pub fn stop_signal() -> io::Result<impl Future<Output = ()>> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    })
}

/// Returns a future that completes when the terminal closes (SIGHUP). It never completes in a process that
/// was started with `nohup`.
pub fn terminal_closed() -> io::Result<impl Future<Output = ()>> {
    // A signal handler would undo the effect of `nohup`.
    let mut hangup = if is_hangup_ignored() {
        None
    } else {
        Some(signal(SignalKind::hangup())?)
    };

    Ok(async move {
        match &mut hangup {
            Some(hangup) => drop(hangup.recv().await),
            None => std::future::pending().await,
        }
    })
}

/// Returns whether this process was started with SIGHUP ignored. Always `false` on systems other than Linux.
fn is_hangup_ignored() -> bool {
    const HANGUP: u64 = 1;

    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    ignored
        .and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok())
        .is_some_and(|mask| mask & HANGUP != 0)
}

/// Keeps SIGXFSZ from killing the process, so that a write beyond the file size limit (`ulimit -f`) returns
/// an error, like a write to a full disk. Must be called within the Tokio runtime.
pub fn survive_file_size_limit() -> io::Result<()> {
    const FILE_SIZE_EXCEEDED: i32 = 25;

    // The signal handler remains installed after the listener is dropped.
    signal(SignalKind::from_raw(FILE_SIZE_EXCEEDED)).map(drop)
}

/// Returns a future that completes when standard input is closed. The reader thread cannot be cancelled and
/// runs until then.
pub fn input_closed() -> io::Result<impl Future<Output = ()>> {
    let (sender, receiver) = oneshot::channel::<()>();
    std::thread::Builder::new()
        .name("input".to_owned())
        .spawn(move || {
            // A read error also counts as end of input.
            let _ignored = io::copy(&mut io::stdin().lock(), &mut io::sink());
            drop(sender);
        })?;
    Ok(async move { drop(receiver.await) })
}
