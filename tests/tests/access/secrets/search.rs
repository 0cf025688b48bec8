//! [`Secrets`]: finds parts of secret values in any of the encodings in which programs print bytes.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE};
use bytes::Bytes;

/// The length of the parts that are searched for, so that a truncated or wrapped secret is found too.
const PART_BYTES: usize = 12;

/// The named secrets of a run.
#[derive(Debug, Default)]
pub(crate) struct Secrets {
    /// The name of a secret, and an encoding of one of its parts.
    patterns: Vec<(String, Vec<u8>)>,
}

impl Secrets {
    /// Adds a secret, which must be random enough that no part of it occurs by chance.
    pub(crate) fn add(&mut self, name: &str, value: &[u8]) {
        assert!(value.len() >= PART_BYTES, "{name} is too short");
        let parts = value
            .as_chunks::<PART_BYTES>()
            .0
            .iter()
            .map(|part| part.as_slice());
        for part in parts.chain([&value[value.len() - PART_BYTES..]]) {
            let patterns = encodings(part).into_iter();
            self.patterns
                .extend(patterns.map(|pattern| (name.to_owned(), without_whitespace(&pattern))));
        }
    }

    /// Creates and adds a password, which is also a valid topic name.
    pub(crate) fn password(&mut self, name: &str) -> String {
        let password = format!("p{:032x}", rand::random::<u128>());
        self.add(name, password.as_bytes());
        password
    }

    /// Returns a function that returns the names of the secrets in a text.
    pub(crate) fn searcher(&self) -> impl Fn(&[u8]) -> BTreeSet<String> {
        // An index by the first two bytes keeps the search fast in an unoptimised build.
        let slot = |bytes: &[u8]| usize::from(bytes[0]) << 8 | usize::from(bytes[1]);
        let mut index = vec![Vec::new(); 1 << 16];
        for entry in &self.patterns {
            index[slot(&entry.1)].push(entry);
        }
        move |text| {
            let text = without_whitespace(text);
            let mut names = BTreeSet::new();
            for start in 0..text.len().saturating_sub(1) {
                let rest = &text[start..];
                for (name, pattern) in &index[slot(rest)] {
                    if rest.starts_with(pattern) {
                        names.insert(name.clone());
                    }
                }
            }
            names
        }
    }
}

/// Removes the line breaks of PEM, and the spaces and indentation of lists.
fn without_whitespace(text: &[u8]) -> Vec<u8> {
    text.iter()
        .copied()
        .filter(|byte| !byte.is_ascii_whitespace())
        .collect()
}

fn encodings(part: &[u8]) -> BTreeSet<Vec<u8>> {
    let hex: String = part.iter().map(|byte| format!("{byte:02x}")).collect();
    let (list, escaped) = (
        format!("{part:?}"),
        format!("{:?}", Bytes::copy_from_slice(part)),
    );
    let mut texts = vec![
        hex.to_uppercase(),
        hex,
        list[1..list.len() - 1].to_owned(),
        escaped[2..escaped.len() - 1].to_owned(),
    ];
    // Inside a longer value, such as Basic credentials, base64 depends on the position modulo 3.
    for skipped in 0..3 {
        let groups = &part[skipped..skipped + 9];
        texts.extend([STANDARD.encode(groups), URL_SAFE.encode(groups)]);
    }
    // In a MessagePack array, a number above 127 follows the marker 0xcc.
    let array = part
        .iter()
        .flat_map(|&byte| (byte > 127).then_some(0xcc).into_iter().chain([byte]));
    texts
        .into_iter()
        .map(String::into_bytes)
        .chain([part.to_vec(), array.collect()])
        .collect()
}

#[test]
fn a_secret_is_found_in_every_encoding() {
    let secret: Vec<u8> = (0..32).map(|index: u8| index.wrapping_mul(151)).collect();
    let mut secrets = Secrets::default();
    secrets.add("key", &secret);
    let search = secrets.searcher();
    let after = |prefix: &str| [prefix.as_bytes(), &secret].concat();
    let texts = [
        STANDARD.encode(after("al:")),
        STANDARD.encode(after("bob:")),
        URL_SAFE.encode(after("dave:")),
        format!("{secret:?}"),
        format!("{secret:#?}"),
        format!("{secret:02x?}").replace(", ", ""),
        format!("{:?}", Bytes::from(after("x"))),
        serde_json::json!(secret).to_string(),
    ];
    for text in texts
        .map(String::into_bytes)
        .into_iter()
        .chain([secret[..15].to_vec()])
    {
        assert_eq!(search(&text).len(), 1, "{}", text.escape_ascii());
    }
    assert!(search(&secret[..11]).is_empty());
}
