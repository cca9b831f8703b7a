//! Durations and times in options and in output.

use std::time::{Duration, UNIX_EPOCH};

/// Parses whole seconds, given as a bare number or with a unit.
pub fn seconds<T: TryFrom<u64>>(text: &str) -> Result<T, &'static str> {
    let seconds = match humantime::parse_duration(text) {
        Ok(duration) if duration.subsec_nanos() == 0 => duration.as_secs(),
        _ => text
            .parse()
            .map_err(|_| "expected whole seconds, such as 90, 15m or 1h")?,
    };
    T::try_from(seconds).map_err(|_| "the duration is too long")
}

/// Parses a time with its zone, an age, or `now`. Returns microseconds since the Unix epoch.
pub fn moment_us(text: &str) -> Result<u64, &'static str> {
    const EXPECTED: &str = "expected a time with its zone, such as 2026-11-28T14:00:00Z or \
                            2026-11-28T15:00:00+01:00, an age such as 2h, or `now`";

    if let Ok(time) = text.parse::<chrono::DateTime<chrono::FixedOffset>>() {
        return Ok(time.timestamp_micros().try_into().unwrap_or(0));
    }

    let age = if text == "now" {
        "0s"
    } else {
        text.trim_end_matches(" ago")
    };
    let age = humantime::parse_duration(age).map_err(|_| EXPECTED)?;
    let now = UNIX_EPOCH.elapsed().unwrap_or_default();
    Ok(now.saturating_sub(age).as_micros() as u64)
}

/// Returns the milliseconds since the Unix epoch, which [`date`] and [`age`] take.
pub fn now_ms() -> u64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64
}

/// Formats a time in UTC, such as `2026-11-28T14:00:00Z`.
pub fn date(ms: u64) -> String {
    let time = chrono::DateTime::from_timestamp((ms / 1_000) as i64, 0).unwrap_or_default();
    format!("{time:?}")
}

/// Formats a time relative to now, such as `2 hours ago`.
pub fn age(ms: u64) -> String {
    let age = Duration::from_millis(now_ms().saturating_sub(ms));
    format!("{} ago", indicatif::HumanDuration(age))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_unit_is_optional_and_nothing_is_rounded() {
        assert_eq!(["0", "90", "1h"].map(seconds::<u32>), [Ok(0), Ok(90), Ok(3_600)]);
        for text in ["500ms", "-1", "soon", "200years"] {
            assert!(seconds::<u32>(text).is_err(), "{text}");
        }
    }
}
