//! [`canonical`]: converts a JSON key to a canonical form.
//!
//! The key determines the partition and which records compaction retains, so `{"id": 1}` and
//! `{"id":1}` must produce the same bytes. The form matches Confluent's REST proxy, which parses
//! and reserialises the key with Jackson's defaults:
//!
//! - There is no whitespace.
//! - Only the escapes that JSON requires are used, plus escapes for characters above U+FFFF.
//! - Fields stay in order. A duplicate name has its last value at its first position.
//! - Decimals are formatted as Java doubles.
//!
//! Keys are untrusted input, so the code does not recurse and visits each byte a bounded number of
//! times.

use std::borrow::Cow;
use std::ops::Range;

use serde_json::value::RawValue;

use super::RecordError;
use super::java_double;

/// Largest key that is normalised. The writer needs many times the key's size for deeply nested JSON.
const JSON_KEY_BYTES_MAX: usize = 1024 * 1024;

/// Returns the key's canonical bytes. A scalar that is already canonical is borrowed.
///
/// # Errors
/// Fails if the key needs normalising and is longer than 1 MiB.
pub fn canonical(key: &RawValue) -> Result<Cow<'_, [u8]>, RecordError> {
    let text = key.get().as_bytes();
    if is_canonical_scalar(text) {
        return Ok(Cow::Borrowed(text));
    }
    let mut writer = Canonicaliser {
        text,
        position: 0,
        out: Vec::with_capacity(text.len()),
        open: Vec::new(),
        fields: Vec::new(),
        edits: Vec::new(),
    };
    while let Some(byte) = writer.next_byte() {
        writer.token(byte);
        if writer.out.len() > JSON_KEY_BYTES_MAX {
            return Err(RecordError::TooLarge {
                bytes: text.len(),
                bytes_max: JSON_KEY_BYTES_MAX,
                limit: "for a JSON key",
            });
        }
    }
    Ok(Cow::Owned(writer.finish()))
}

/// Detects the common case of a string without escapes or an integer.
fn is_canonical_scalar(text: &[u8]) -> bool {
    match text.first() {
        Some(b'"') => text
            .iter()
            .all(|byte| *byte != b'\\' && *byte < BEYOND_FFFF),
        Some(b'-' | b'0'..=b'9') => is_integer(text) && text != b"-0",
        _ => false,
    }
}

/// The smallest UTF-8 lead byte of a character above U+FFFF.
const BEYOND_FFFF: u8 = 0xf0;

fn is_integer(number: &[u8]) -> bool {
    !number.iter().any(|byte| matches!(byte, b'.' | b'e' | b'E'))
}

/// Scans valid JSON text and writes its canonical form.
struct Canonicaliser<'a> {
    text: &'a [u8],
    position: usize,
    out: Vec<u8>,
    /// The stack of unclosed arrays and objects.
    open: Vec<Container>,
    /// The fields of all open objects, with those of the innermost object last.
    fields: Vec<Field>,
    edits: Vec<Edit>,
}

#[derive(Clone, Copy)]
enum Container {
    Array,
    Object {
        /// The index in `fields` of the object's first field.
        first: usize,
        /// Whether the next string is a field name.
        expects_name: bool,
    },
}

/// The ranges of a field's name and value in the output.
struct Field {
    name: Range<usize>,
    value: Range<usize>,
}

/// Replaces one range of the output with another.
struct Edit {
    out: Range<usize>,
    replacement: Range<usize>,
}

impl Canonicaliser<'_> {
    fn next_byte(&mut self) -> Option<u8> {
        let byte = self.text.get(self.position).copied();
        self.position += 1;
        byte
    }

    fn token(&mut self, byte: u8) {
        match byte {
            b' ' | b'\t' | b'\n' | b'\r' => {}
            b'"' => self.name_or_string(),
            b'-' | b'0'..=b'9' => self.number(),
            b'{' => {
                self.open.push(Container::Object {
                    first: self.fields.len(),
                    expects_name: true,
                });
                self.out.push(byte);
            }
            b'[' => {
                self.open.push(Container::Array);
                self.out.push(byte);
            }
            b',' => {
                self.end_value();
                if let Some(Container::Object { expects_name, .. }) = self.open.last_mut() {
                    *expects_name = true;
                }
                self.out.push(byte);
            }
            b'}' | b']' => {
                self.end_value();
                if let Some(Container::Object { first, .. }) = self.open.pop() {
                    self.merge_duplicate_fields(first);
                    self.fields.truncate(first);
                }
                self.out.push(byte);
            }
            // Colons, and the letters of true, false and null.
            _ => self.out.push(byte),
        }
    }

    /// Records the end of the current field, if the innermost container is an object.
    fn end_value(&mut self) {
        if let Some(Container::Object { first, .. }) = self.open.last()
            && let Some(field) = self.fields.get_mut(*first..).and_then(<[_]>::last_mut)
        {
            field.value.end = self.out.len();
        }
    }

    fn name_or_string(&mut self) {
        let start = self.out.len();
        self.string();
        if let Some(Container::Object { expects_name, .. }) = self.open.last_mut()
            && std::mem::take(expects_name)
        {
            let end = self.out.len();
            // The value comes after the colon.
            self.fields.push(Field {
                name: start..end,
                value: end + 1..end + 1,
            });
        }
    }

    fn string(&mut self) {
        self.out.push(b'"');
        while let Some(byte) = self.next_byte() {
            match byte {
                b'"' => break,
                b'\\' => self.escape(),
                BEYOND_FFFF.. => self.beyond_ffff(),
                _ => self.out.push(byte),
            }
        }
        self.out.push(b'"');
    }

    fn escape(&mut self) {
        match self.next_byte() {
            Some(b'u') => {
                let digits = self.text.get(self.position..self.position + 4);
                self.position += 4;
                let unit = digits
                    .and_then(|digits| std::str::from_utf8(digits).ok())
                    .and_then(|digits| u16::from_str_radix(digits, 16).ok());
                self.write_code_unit(unit.unwrap_or_default());
            }
            Some(b'/') => self.out.push(b'/'),
            Some(byte) => self.out.extend_from_slice(&[b'\\', byte]),
            None => {}
        }
    }

    /// Writes a four-byte character as a UTF-16 surrogate pair, as Java does.
    fn beyond_ffff(&mut self) {
        let start = self.position - 1;
        self.position = start + 4;
        let character = self.text.get(start..self.position);
        let character = character.and_then(|bytes| std::str::from_utf8(bytes).ok());
        for unit in character.unwrap_or_default().encode_utf16() {
            self.write_code_unit(unit);
        }
    }

    /// Writes one UTF-16 code unit. Surrogates stay escaped, whether paired or not.
    fn write_code_unit(&mut self, write_code_unit: u16) {
        let short = match write_code_unit {
            0x08 => b'b',
            0x09 => b't',
            0x0a => b'n',
            0x0c => b'f',
            0x0d => b'r',
            0x22 => b'"',
            0x5c => b'\\',
            _ => match char::from_u32(u32::from(write_code_unit)) {
                Some(character) if write_code_unit >= 0x20 => {
                    let mut utf8 = [0; 4];
                    let utf8 = character.encode_utf8(&mut utf8);
                    return self.out.extend_from_slice(utf8.as_bytes());
                }
                _ => {
                    return self
                        .out
                        .extend_from_slice(format!("\\u{write_code_unit:04X}").as_bytes());
                }
            },
        };
        self.out.extend_from_slice(&[b'\\', short]);
    }

    fn number(&mut self) {
        let start = self.position - 1;
        let rest = self.text.get(start..).unwrap_or_default();
        let in_number = |byte: &u8| matches!(byte, b'0'..=b'9' | b'-' | b'+' | b'.' | b'e' | b'E');
        let length = rest.iter().take_while(|byte| in_number(byte)).count();
        let number = rest.get(..length).unwrap_or_default();
        self.position = start + length;
        if is_integer(number) {
            let number = if number == b"-0" { b"0" } else { number };
            return self.out.extend_from_slice(number);
        }
        let value: Option<f64> = std::str::from_utf8(number)
            .ok()
            .and_then(|text| text.parse().ok());
        match value.filter(|value| value.is_finite()) {
            Some(value) => self
                .out
                .extend_from_slice(java_double::format_double(value).as_bytes()),
            // The number overflows a double. Confluent's proxy stores "Infinity", which would merge
            // distinct keys.
            None => self.out.extend_from_slice(number),
        }
    }

    /// Resolves duplicate names in the object being closed, by moving the last value to the first
    /// occurrence.
    fn merge_duplicate_fields(&mut self, first: usize) {
        let fields = self.fields.get(first..).unwrap_or_default();
        if fields.len() < 2 {
            return;
        }
        let name = |field: &&Field| self.out.get(field.name.clone()).unwrap_or_default();
        let mut by_name: Vec<&Field> = fields.iter().collect();
        // The sort is stable, so duplicates stay in order.
        by_name.sort_by(|left, right| name(left).cmp(name(right)));
        for equal in by_name.chunk_by(|left, right| name(left) == name(right)) {
            let [earliest, others @ .., last] = equal else {
                continue;
            };
            self.edits.push(Edit {
                out: earliest.value.clone(),
                replacement: last.value.clone(),
            });
            for field in others.iter().chain([last]) {
                // Remove the preceding comma too.
                self.edits.push(Edit {
                    out: field.name.start - 1..field.value.end,
                    replacement: 0..0,
                });
            }
        }
    }

    /// Applies the edits and returns the output.
    fn finish(mut self) -> Vec<u8> {
        if self.edits.is_empty() {
            return self.out;
        }
        self.edits.sort_by_key(|edit| edit.out.start);
        let mut edited = Vec::with_capacity(self.out.len());
        // A stack of ranges still to be copied. Edits inside a removed range are never visited.
        let mut parts: Vec<_> = std::iter::once(0..self.out.len()).collect();
        while let Some(part) = parts.pop() {
            let next = self
                .edits
                .partition_point(|edit| edit.out.start < part.start);
            let edit = self.edits.get(next);
            let edit = edit.filter(|edit| edit.out.start < part.end);
            let plain_end = edit.map_or(part.end, |edit| edit.out.start);
            let plain = self.out.get(part.start..plain_end);
            edited.extend_from_slice(plain.unwrap_or_default());
            if let Some(edit) = edit {
                parts.push(edit.out.end..part.end);
                parts.push(edit.replacement.clone());
            }
        }
        edited
    }
}

#[cfg(test)]
#[path = "json_key_test.rs"]
mod tests;
