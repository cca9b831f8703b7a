//! A node's log, on standard error. A dedicated thread writes it, so that a stalled reader cannot block the node.

use std::io::{self, IsTerminal, Write};
use std::sync::mpsc;
use std::time::Duration;

use cartwheel_cli::journal;
use cartwheel_cli::output::print_error;
use cartwheel_node::{LOG_FILTER, LogFormat, LogLevel};
use tracing::{Level, Metadata};
use tracing_appender::non_blocking::{NonBlocking, NonBlockingBuilder, WorkerGuard};
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Registry, fmt, reload};

const WAITING_LINES_MAX: usize = 10_000;
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

pub struct Log {
    filter: reload::Handle<EnvFilter, Registry>,
    first_level: LogLevel,
    guard: WorkerGuard,
}

impl Log {
    /// Starts logging. `RUST_LOG` takes the place of `level`.
    pub fn start(format: LogFormat, level: LogLevel) -> Self {
        let (queue, guard) = NonBlockingBuilder::default()
            .buffered_lines_limit(WAITING_LINES_MAX)
            .thread_name("log")
            .finish(io::stderr());
        let (filter, handle) = reload::Layer::new(first_filter(level));
        let registry = Registry::default().with(filter);

        // A line that cannot be written, for example because the disk is full, is dropped. Reporting that error
        // on standard error would panic.
        let lines = fmt::layer().with_writer(Queue(queue)).log_internal_errors(false);
        match format {
            LogFormat::Json => registry.with(lines.json()).init(),
            // The journal records the time itself.
            LogFormat::Text if journal::is_connected() => {
                registry.with(lines.with_ansi(false).without_time()).init();
            }
            LogFormat::Text => registry.with(lines.with_ansi(io::stderr().is_terminal())).init(),
        }

        Self {
            filter: handle,
            first_level: level,
            guard,
        }
    }

    /// Changes the level. While it differs from the first one, it overrides `RUST_LOG`.
    pub fn set_level(&self, level: LogLevel) {
        let filter = if level == self.first_level {
            first_filter(level)
        } else {
            filter_for(level)
        };
        // The subscriber is global, and so cannot be gone.
        _ = self.filter.reload(filter);
    }

    /// Writes the remaining lines and `last_error`, unless nobody reads them. The guard has a timeout of its own,
    /// but reports it on standard output, which is often the same stalled pipe.
    pub fn flush(self, last_error: Option<String>) {
        let (flushing, flushed) = mpsc::channel::<()>();
        _ = std::thread::Builder::new().spawn(move || {
            drop(self.guard);
            if let Some(error) = last_error {
                print_error(&error);
            }
            drop(flushing);
        });
        _ = flushed.recv_timeout(FLUSH_TIMEOUT);
    }
}

fn first_filter(level: LogLevel) -> EnvFilter {
    EnvFilter::try_from_default_env().unwrap_or_else(|_| filter_for(level))
}

fn filter_for(level: LogLevel) -> EnvFilter {
    EnvFilter::new(format!("{},{LOG_FILTER},audit=info", Level::from(level)))
}

struct Queue(NonBlocking);

/// The writer for one event, which arrives in one piece.
struct EventWriter {
    queue: NonBlocking,
    level: Level,
}

impl MakeWriter<'_> for Queue {
    type Writer = EventWriter;

    fn make_writer(&self) -> EventWriter {
        EventWriter {
            queue: self.0.clone(),
            level: Level::INFO,
        }
    }

    fn make_writer_for(&self, event: &Metadata<'_>) -> EventWriter {
        EventWriter {
            level: *event.level(),
            ..self.make_writer()
        }
    }
}

impl Write for EventWriter {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        if !journal::is_connected() {
            return self.queue.write(event);
        }

        let lines = journal::with_priority(self.level, &String::from_utf8_lossy(event));
        self.queue.write_all(lines.as_bytes())?;
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.queue.flush()
    }
}
