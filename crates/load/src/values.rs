//! The records of a load over HTTP.

/// Returns the body of a v2 produce request with `count` JSON strings, each of which has `value_bytes` with its
/// quotes. Half of each is random, so that it compresses about as well as real records.
pub fn json_records(count: usize, value_bytes: usize) -> String {
    let letters = value_bytes.saturating_sub(2);
    let record = |_| {
        let noise = std::iter::repeat_with(|| char::from(rand::random_range(b'a'..=b'z')));
        let text: String = noise
            .take(letters / 2)
            .chain(std::iter::repeat('x'))
            .take(letters)
            .collect();
        format!("{{\"value\":\"{text}\"}}")
    };
    let records: Vec<String> = (0..count).map(record).collect();
    format!("{{\"records\":[{}]}}", records.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_have_the_requested_size() {
        assert_eq!(
            json_records(2, 3),
            r#"{"records":[{"value":"x"},{"value":"x"}]}"#
        );
        assert_eq!(
            json_records(1, 1_024).len(),
            json_records(1, 2).len() + 1_022
        );
    }
}
