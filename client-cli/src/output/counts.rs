//! Formats numbers and lists for display.

use std::fmt::Display;

/// Formats a count with thousands separators: `20,000`.
pub(crate) fn grouped(count: usize) -> String {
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
pub(crate) fn list<T: Display>(items: &[T]) -> String {
    if items.is_empty() {
        return "-".to_owned();
    }
    items
        .iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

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
