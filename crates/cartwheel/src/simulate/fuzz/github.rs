//! GitHub Actions annotations for the findings of a campaign.

use super::findings::Findings;

/// GitHub truncates longer messages.
const MESSAGE_BYTES_MAX: usize = 4_096;

/// Returns an error for each group of failures, and a notice if the campaign ended early.
pub fn annotations(findings: &Findings<'_>) -> Vec<String> {
    let errors = findings.groups.iter().map(|group| {
        let failure = findings.first_of(group);
        let title = format!(
            "seed {} of {} fails",
            failure.report.seed, failure.report.scenario
        );
        let mut message = findings.summary(failure);
        let file = failure
            .shrunk
            .as_ref()
            .map(|shrunk| format!("\n\n{}:\n\n{}", shrunk.file, shrunk.scenario));
        message.extend(file.filter(|file| message.len() + file.len() <= MESSAGE_BYTES_MAX));
        annotation("error", &title, &message)
    });
    let notice = findings
        .stop_note()
        .map(|note| annotation("notice", "cartwheel fuzz", &note));
    let empty = findings
        .nothing_checked()
        .map(|reason| annotation("error", "cartwheel fuzz", reason));
    errors.chain(empty).chain(notice).collect()
}

/// Formats a GitHub Actions workflow command. In a title, `:` and `,` must be escaped too.
pub fn annotation(kind: &str, title: &str, message: &str) -> String {
    let escape = |text: &str| text.replace('%', "%25").replace('\r', "%0D").replace('\n', "%0A");
    let title = escape(title).replace(':', "%3A").replace(',', "%2C");
    format!("::{kind} title={title}::{}", escape(message))
}
