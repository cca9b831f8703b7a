//! Priorities for systemd's journal, which reads them from a prefix such as `<4>` on each line.

use std::sync::LazyLock;

use tracing::Level;

/// Returns whether standard error goes to the journal. The variable alone does not tell, because a process
/// that redirects its output still passes it on.
pub fn is_connected() -> bool {
    static IS_CONNECTED: LazyLock<bool> = LazyLock::new(|| {
        let Ok(stream) = rustix::fs::fstat(std::io::stderr()) else {
            return false;
        };
        std::env::var("JOURNAL_STREAM") == Ok(format!("{}:{}", stream.st_dev, stream.st_ino))
    });
    *IS_CONNECTED
}

/// Prefixes each line of `text` with the syslog priority for `level`.
pub fn with_priority(level: Level, text: &str) -> String {
    let priority = match level {
        Level::ERROR => 3,
        Level::WARN => 4,
        Level::INFO => 6,
        _ => 7,
    };
    text.split_inclusive('\n')
        .map(|line| format!("<{priority}>{line}"))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_line_of_a_message_has_its_priority() {
        assert_eq!(with_priority(Level::WARN, "one\n<7>two\n"), "<4>one\n<4><7>two\n");
    }
}
