//! Formats a double like Java's `Double.toString` (since Java 19): the shortest digits that
//! round-trip, at least one digit after the point, and an exponent outside the range 0.001 to
//! 10,000,000.

/// Formats a finite number.
pub(super) fn format_double(value: f64) -> String {
    let magnitude = value.abs();
    if magnitude == 0.0 || (1e-3..1e7).contains(&magnitude) {
        return format!("{value:?}");
    }
    let mut shortest = format!("{value:E}");
    if !shortest.contains('.') {
        // Java prefers the closest two-digit representation to a one-digit one. They differ only
        // for the smallest subnormal numbers.
        let two_digits = format!("{value:.1E}");
        if two_digits.parse() == Ok(value) {
            return two_digits;
        }
        shortest = shortest.replace('E', ".0E");
    }
    shortest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_java_formatting() {
        for (value, expected) in [
            (0.0, "0.0"),
            (-0.0, "-0.0"),
            (1.0, "1.0"),
            (1.10, "1.1"),
            (1e5, "100000.0"),
            (9_999_999.5, "9999999.5"),
            (1e7, "1.0E7"),
            (12_345_678.9, "1.23456789E7"),
            (0.001, "0.001"),
            (1e-4, "1.0E-4"),
            (-1.5e-7, "-1.5E-7"),
            (1e21, "1.0E21"),
            (1e23, "1.0E23"),
            (5e-324, "4.9E-324"),
            (f64::MAX, "1.7976931348623157E308"),
        ] {
            assert_eq!(format_double(value), expected);
        }
    }
}
