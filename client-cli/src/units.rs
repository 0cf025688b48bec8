//! Warns about units that are valid, but easily mean something else than the user intends.

use std::time::Duration;

use crate::output::notice;

/// Ten thousand years, which can still be added to any clock.
const DURATION_MAX: Duration = Duration::from_hours(10_000 * 366 * 24);

/// Parses a duration such as `90s` or `1h30m`.
pub(crate) fn parse_duration(text: &str) -> Result<Duration, humantime::DurationError> {
    let duration = humantime::parse_duration(text)?;
    if duration > DURATION_MAX {
        return Err(humantime::DurationError::NumberOverflow);
    }
    warn_about_months(text);
    Ok(duration)
}

/// Warns about the unit of a setting's value that was converted to a number.
pub(crate) fn warn_about_setting(value: &str) {
    warn_about_months(value);
    warn_about_bits(
        value
            .trim()
            .trim_start_matches(|character: char| !character.is_alphabetic()),
    );
}

fn warn_about_months(duration: &str) {
    if has_months(duration) {
        notice(&format!(
            "warning: M in '{duration}' means months; for minutes, write m"
        ));
    }
}

fn has_months(duration: &str) -> bool {
    duration
        .split(|character: char| !character.is_alphabetic())
        .any(|unit| unit == "M")
}

/// Warns if the `unit` of a size is written as one of bits, such as `Mb`.
pub(crate) fn warn_about_bits(unit: &str) {
    if unit.starts_with(char::is_uppercase) && unit.ends_with('b') {
        notice(&format!("warning: {unit} counts bytes here, not bits"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duration_that_would_overflow_a_deadline_is_rejected() {
        assert_eq!(
            ["100y", "500000000000y"].map(|text| parse_duration(text).is_ok()),
            [true, false]
        );
    }

    #[test]
    fn only_a_bare_capital_m_is_ambiguous() {
        assert_eq!(
            ["15M", "1h 30M", "15m", "2months"].map(has_months),
            [true, true, false, false]
        );
    }
}
