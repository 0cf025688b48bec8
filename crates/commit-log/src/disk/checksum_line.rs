//! The checksum line that ends Trimaran's own small text files: a CRC-32C of all preceding text.

use std::fmt::Write as _;

const NAME: &str = "#crc32c";

/// Appends the checksum line to `text`.
pub(crate) fn append_checksum(mut text: String) -> String {
    let checksum = crc32c::crc32c(text.as_bytes());
    // Writing to a string cannot fail.
    let _ = writeln!(text, "{NAME} {checksum}");
    text
}

/// Returns the text before the checksum line, or `None` if the checksum is missing or wrong.
pub(crate) fn verify_and_strip(text: &str) -> Option<&str> {
    let (content, line) = text.split_at(text.rfind(NAME)?);
    let expected = crc32c::crc32c(content.as_bytes());
    (line == format!("{NAME} {expected}\n")).then_some(content)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checksum_line_round_trips() {
        let text = append_checksum("0\n1\nx\n".to_owned());
        assert_eq!(text, "0\n1\nx\n#crc32c 2047005233\n");
        assert_eq!(verify_and_strip(&text), Some("0\n1\nx\n"));
        assert_eq!(verify_and_strip(&append_checksum(String::new())), Some(""));
    }

    /// Every single-byte corruption and every truncation is detected.
    #[test]
    fn corruption_and_truncation_are_detected() {
        let good = append_checksum("0\n2\nt-0\nt-1\n".to_owned()).into_bytes();
        for at in 0..good.len() {
            for flip in 1..=u8::MAX {
                let mut damaged = good.clone();
                damaged[at] ^= flip;
                if let Ok(damaged) = std::str::from_utf8(&damaged) {
                    assert_eq!(verify_and_strip(damaged), None, "{damaged:?}");
                }
            }
            let part = std::str::from_utf8(&good[..at]).expect("ascii");
            assert_eq!(verify_and_strip(part), None, "{part:?}");
        }
    }
}
