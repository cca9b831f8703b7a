//! Places versions and files in time, relative to the window of a rollback. This module has no side effects.

use cartwheel_cli::output::counted;
use cartwheel_core::version::Siblings;
use cartwheel_node::data::Window;
use serde::Serialize;

use crate::common::duration::date;
use crate::data::export_file::Times;

/// When the versions of a key were written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Period {
    /// All before the window.
    Earlier,
    /// All in the window.
    InWindow,
    /// Some in the window, and some outside it.
    PartlyInWindow,
    /// None in the window, and some after it.
    Later,
}

impl Period {
    /// Returns the period of `state`. Tombstones count, because a delete may have removed a sibling, or part of
    /// a data type.
    pub fn of(state: &Siblings, window: Window) -> Self {
        let times: Vec<u64> = state
            .versions()
            .iter()
            .map(|version| version.written_at.0)
            .collect();
        Self::of_times(&times, window)
    }

    fn of_times(times_us: &[u64], Window { since_us, until_us }: Window) -> Self {
        let window = since_us..=until_us;
        match times_us.iter().filter(|time| window.contains(time)).count() {
            0 if times_us.iter().any(|time| *time > until_us) => Self::Later,
            0 => Self::Earlier,
            within if within == times_us.len() => Self::InWindow,
            _ => Self::PartlyInWindow,
        }
    }

    pub fn touches_window(self) -> bool {
        matches!(self, Self::InWindow | Self::PartlyInWindow)
    }

    pub fn in_words(self) -> &'static str {
        match self {
            Self::Earlier => "before the window",
            Self::InWindow => "in the window",
            Self::PartlyInWindow => "partly in the window",
            Self::Later => "after the window",
        }
    }
}

/// Returns why a file is known to be too recent for `window`, given its number of keys with `bad_values`.
pub fn why_too_recent(times: &Times, bad_values: usize, window: Window) -> Option<String> {
    let mut reasons = Vec::new();
    if bad_values > 0 {
        let keys = counted(bad_values, "key");
        reasons.push(format!("has {keys} written in the window"));
    }
    if let Some(deleted_us) = times.last_deleted_us
        && deleted_us >= window.since_us
    {
        let deleted_at = date(deleted_us / 1_000);
        reasons.push(format!("lacks keys that were deleted as late as {deleted_at}"));
    }
    if reasons.is_empty() {
        return None;
    }

    Some(format!(
        "the file cannot undo the whole window: it {}; check --since, or repeat the rollback with a backup \
         that ended before {}, which also undoes the good changes made to the window's keys since that backup",
        reasons.join(", and "),
        date(window.since_us / 1_000)
    ))
}

/// Returns an explanation if the keys of a file may have been copied after `window` began.
pub fn why_maybe_too_recent(times: &Times, window: Window) -> Option<String> {
    let copied_ms = times.copied_until_ms?;
    if copied_ms <= window.since_us / 1_000 {
        return None;
    }
    Some(format!(
        "the file's keys may have been copied as late as {}, after --since; it cannot undo what was written \
         or deleted before they were copied. Repeat the rollback with an earlier file, or accept this \
         one with --assume-older",
        date(copied_ms)
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_version_in_the_window_is_never_hidden_by_its_siblings() {
        let window = Window {
            since_us: 100,
            until_us: 200,
        };
        for (times, expected) in [
            (&[99][..], Period::Earlier),
            (&[100, 200], Period::InWindow),
            (&[99, 100], Period::PartlyInWindow),
            (&[200, 201], Period::PartlyInWindow),
            (&[99, 201], Period::Later),
        ] {
            assert_eq!(Period::of_times(times, window), expected, "{times:?}");
        }
    }
}
