//! Detects the encoding of a configuration file and decodes it.

use encoding_rs::{Encoding, UTF_16BE, UTF_16LE, WINDOWS_1252};

/// Decodes `bytes`, strips any byte-order mark and normalises line endings.
///
/// A byte-order mark determines the encoding. Without one, valid UTF-8 is tried first, then UTF-16
/// if one of the first two bytes is zero, and finally Latin-1, which Java uses for properties
/// files.
pub(crate) fn decode(bytes: &[u8]) -> String {
    let text = match (Encoding::for_bom(bytes), std::str::from_utf8(bytes)) {
        (Some((encoding, _)), _) => encoding.decode(bytes).0,
        (None, Ok(text)) if !text.contains('\0') => text.into(),
        (None, _) => {
            let encoding = match bytes {
                [_, 0, ..] => UTF_16LE,
                [0, _, ..] => UTF_16BE,
                _ => WINDOWS_1252,
            };
            encoding.decode(bytes).0
        }
    };
    text.replace("\r\n", "\n").replace('\r', "\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_encodings_decode_to_the_same_text() {
        let text = "a = 'Müller'\nb = 2\n";
        let windows = text.replace('\n', "\r\n");
        let utf_16 = |unit: fn(u16) -> [u8; 2]| {
            let units = windows.encode_utf16();
            units.flat_map(unit).collect::<Vec<u8>>()
        };
        let (little, big) = (utf_16(u16::to_le_bytes), utf_16(u16::to_be_bytes));
        let latin = windows.chars().map(|c| u8::try_from(u32::from(c)).unwrap());
        for (name, bytes) in [
            ("UTF-8", text.as_bytes().to_vec()),
            ("CRLF", windows.as_bytes().to_vec()),
            ("CR", text.replace('\n', "\r").into_bytes()),
            (
                "UTF-8 with a mark",
                [b"\xEF\xBB\xBF", windows.as_bytes()].concat(),
            ),
            ("UTF-16 LE", [b"\xFF\xFE".to_vec(), little.clone()].concat()),
            ("UTF-16 BE", [b"\xFE\xFF".to_vec(), big.clone()].concat()),
            ("UTF-16 LE without a mark", little),
            ("UTF-16 BE without a mark", big),
            ("Latin-1", latin.collect()),
        ] {
            assert_eq!(decode(&bytes), text, "{name}");
        }
    }
}
