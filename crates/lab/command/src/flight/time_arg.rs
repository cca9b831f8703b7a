//! A point in time in a recording: an offset from the start of the recordings, or a date.

use std::str::FromStr;
use std::time::SystemTime;

use anyhow::{Result, anyhow};
use cartwheel_sim::scenario::Span;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeArg {
    SinceStart(Span),
    /// The number of microseconds since 1970.
    WallClock(u64),
}

impl FromStr for TimeArg {
    type Err = String;

    /// Parses `2.31s`, or a date such as `2026-11-28T20:13:01.5Z`. The `T` can be a space, and the `Z` is
    /// optional.
    fn from_str(text: &str) -> Result<Self, String> {
        let Ok(at) = humantime::parse_rfc3339_weak(text) else {
            return parse_time(text).map(Self::SinceStart);
        };
        let since = at
            .duration_since(SystemTime::UNIX_EPOCH)
            .map_err(|_| "expected a date after 1970")?;
        Ok(Self::WallClock(
            u64::try_from(since.as_micros()).unwrap_or(u64::MAX),
        ))
    }
}

impl TimeArg {
    /// Returns the time since the start of the recordings. `base_us` is the wall-clock time of that start.
    pub fn to_offset_ns(self, base_us: u64) -> Result<u64> {
        match self {
            Self::SinceStart(span) => Ok(span.ns()),
            Self::WallClock(us) if us >= base_us => Ok((us - base_us).saturating_mul(1_000)),
            Self::WallClock(us) => Err(anyhow!(
                "{}: nothing is recorded before {}",
                format_wall_time(us),
                format_wall_time(base_us)
            )),
        }
    }
}

/// Formats a time like `2026-11-28 20:13:01.500000 UTC`.
pub fn format_wall_time(us: u64) -> String {
    let at = SystemTime::UNIX_EPOCH + std::time::Duration::from_micros(us);
    let text = humantime::format_rfc3339_micros(at).to_string();
    text.replace('T', " ").replace('Z', " UTC")
}

/// Parses a time in the format of reports (`2.310 s` or `2.31s`) or of scenario files (`1m 3s 5ms`).
fn parse_time(text: &str) -> Result<Span, String> {
    const EXPECTED: &str = "expected a time with a unit, such as 2.31s, 850ms or `1m 3s`";
    let time = humantime::parse_duration(text).map_err(|_| EXPECTED)?;
    let ns = u64::try_from(time.as_nanos()).map_err(|_| EXPECTED)?;
    Ok(Span::from_ns(ns))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_parsed_in_the_formats_of_reports_and_of_scenario_files() {
        let ns = |text: &str| parse_time(text).map(Span::ns);
        assert_eq!(ns("2.31s"), Ok(2_310_000_000));
        assert_eq!(ns("2.310 s"), Ok(2_310_000_000));
        assert_eq!(ns("0.000000001s"), Ok(1));
        assert_eq!(ns("850ms"), Ok(850_000_000));
        assert_eq!(ns("1m 3s"), Ok(63_000_000_000));
        for bad in [
            "2.31",
            "s",
            ".5s",
            "2.s",
            "-1s",
            "soon",
            "2.3.1s",
            "99999999999999999999.0s",
        ] {
            assert!(ns(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn times_are_durations_or_dates() {
        let when = |text: &str| text.parse::<TimeArg>();
        assert_eq!(when("2.5s").unwrap().to_offset_ns(7).unwrap(), 2_500_000_000);
        let base_us = 1_764_361_981_000_000;
        assert_eq!(format_wall_time(base_us), "2025-11-28 20:33:01.000000 UTC");
        for text in ["2025-11-28T20:33:01.5Z", "2025-11-28 20:33:01.5"] {
            assert_eq!(
                when(text).unwrap().to_offset_ns(base_us).unwrap(),
                500_000_000,
                "{text}"
            );
        }
        let early = when("2025-11-28T20:33:00Z")
            .unwrap()
            .to_offset_ns(base_us)
            .unwrap_err()
            .to_string();
        assert!(
            early.contains("nothing is recorded before 2025-11-28 20:33:01"),
            "{early}"
        );
        assert!(
            when("yesterday")
                .unwrap_err()
                .contains("expected a time with a unit")
        );
    }
}
