//! GitHub Actions annotations for the findings of a campaign.

use super::findings::Findings;

/// GitHub truncates longer messages.
const MESSAGE_BYTES_MAX: usize = 4_096;

/// Returns an error for each group of failures, and notices about what the campaign has left out.
pub(super) fn annotations(findings: &Findings<'_>) -> Vec<String> {
    let mut annotations = Vec::new();
    for group in &findings.groups {
        let failure = findings.first_of(group);
        let title = format!(
            "seed {} of {} fails",
            failure.report.seed, failure.report.scenario
        );
        let mut message = findings.summary(failure);
        if let Some(shrunk) = &failure.shrunk {
            let file = format!("\n\n{}:\n\n{}", shrunk.file, shrunk.scenario);
            if message.len() + file.len() <= MESSAGE_BYTES_MAX {
                message += &file;
            }
        }
        annotations.push(annotation("error", &title, &message));
    }

    if let Some(reason) = findings.nothing_checked() {
        annotations.push(annotation("error", "cartwheel fuzz", &reason));
    }
    if findings.failures.is_empty() {
        annotations.extend(
            findings
                .limit_lines()
                .map(|line| annotation("notice", "cartwheel fuzz", &line)),
        );
    }
    if let Some(note) = findings.stop_note() {
        annotations.push(annotation("notice", "cartwheel fuzz", &note));
    }
    annotations
}

/// Formats a GitHub Actions workflow command. In a title, `:` and `,` must be escaped too.
pub fn annotation(kind: &str, title: &str, message: &str) -> String {
    let escape = |text: &str| text.replace('%', "%25").replace('\r', "%0D").replace('\n', "%0A");
    let title = escape(title).replace(':', "%3A").replace(',', "%2C");
    format!("::{kind} title={title}::{}", escape(message))
}
