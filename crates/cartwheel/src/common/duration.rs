//! Durations in command-line options.

/// Parses whole seconds, given as a bare number or with a unit.
pub fn seconds<T: TryFrom<u64>>(text: &str) -> Result<T, &'static str> {
    let with_unit = humantime::parse_duration(text).ok().filter(|duration| duration.subsec_nanos() == 0);
    let seconds = with_unit.map(|duration| duration.as_secs()).or_else(|| text.parse().ok());
    let seconds = seconds.ok_or("expected whole seconds, such as 90, 15m or 1h")?;
    T::try_from(seconds).map_err(|_| "the duration is too long")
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
