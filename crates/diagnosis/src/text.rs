//! Formats numbers, lists and ages for people.

use std::fmt::Display;

/// Formats a count with thousands separators: `20,000`.
pub fn grouped(count: usize) -> String {
    let digits = count.to_string();
    let mut text = String::with_capacity(digits.len() + digits.len() / 3);
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Formats a count with a singular or plural noun: `1 broker`, `2 brokers`.
pub(crate) fn counted(count: usize, noun: &str) -> String {
    let s = if count == 1 { "" } else { "s" };
    format!("{} {noun}{s}", grouped(count))
}

/// Formats `[1, 2, 3]` as `1,2,3`, and an empty list as `-`.
pub fn list<T: Display>(items: &[T]) -> String {
    if items.is_empty() {
        return "-".to_owned();
    }
    items
        .iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(",")
}

/// Formats an age in milliseconds as `43ms ago`, `2.1s ago` or `5m ago`, or `-` if unknown.
pub fn age(ms: Option<u64>) -> String {
    match ms {
        None => "-".to_owned(),
        Some(ms) if ms < 1_000 => format!("{ms}ms ago"),
        Some(ms) if ms < 60_000 => format!("{}.{}s ago", ms / 1_000, ms % 1_000 / 100),
        Some(ms) if ms < 3_600_000 => format!("{}m ago", ms / 60_000),
        Some(ms) => format!("{}h ago", ms / 3_600_000),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn age_uses_the_largest_fitting_unit() {
        for (ms, text) in [
            (None, "-"),
            (Some(0), "0ms ago"),
            (Some(999), "999ms ago"),
            (Some(2_190), "2.1s ago"),
            (Some(61_000), "1m ago"),
            (Some(u64::MAX), "5124095576030h ago"),
        ] {
            assert_eq!(age(ms), text);
        }
    }

    #[test]
    fn count_of_one_uses_the_singular() {
        let counts = [0, 1, 2_000].map(|count| counted(count, "replica"));
        assert_eq!(counts, ["0 replicas", "1 replica", "2,000 replicas"]);
    }

    #[test]
    fn thousands_and_list_items_are_comma_separated() {
        for (count, text) in [
            (0, "0"),
            (999, "999"),
            (1_000, "1,000"),
            (20_000_000, "20,000,000"),
        ] {
            assert_eq!(grouped(count), text);
        }
        assert_eq!(list(&[1, 2]), "1,2");
        assert_eq!(list::<u8>(&[]), "-");
    }
}
