//! Warns about units that are valid, but easily mean something else than the user intends.

use std::time::Duration;

use crate::output::notice;

/// Parses a duration such as `90s` or `1h30m`.
pub(crate) fn parse_duration(text: &str) -> Result<Duration, humantime::DurationError> {
    let duration = humantime::parse_duration(text)?;
    if has_months(text) {
        notice(&format!(
            "warning: M in '{text}' means months; for minutes, write m"
        ));
    }
    Ok(duration)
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
    fn only_a_bare_capital_m_is_ambiguous() {
        assert_eq!(
            ["15M", "1h 30M", "15m", "2months"].map(has_months),
            [true, true, false, false]
        );
    }
}
