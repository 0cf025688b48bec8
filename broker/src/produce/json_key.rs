//! [`canonical`]: one form for each JSON key, however a client wrote it.
//!
//! A key decides the partition and what compaction keeps, so `{"id": 1}` and `{"id":1}` have to be the
//! same bytes. The form is the one that Confluent's REST proxy stores, which reads a key into a tree
//! and writes that (Jackson's defaults): no blanks, the escapes that JSON demands and no others but
//! for characters beyond U+FFFF, fields in their order, of equal names the last value in the first
//! place, decimals as Java prints a double.
//!
//! Nothing here recurses, and each byte is looked at a bounded number of times: keys come from anyone.

use std::borrow::Cow;
use std::ops::Range;

use serde_json::value::RawValue;

use super::RecordError;
use super::java_double;

/// Largest key that is normalised. The writer needs many times the key's size for deeply nested JSON.
const JSON_KEY_BYTES_MAX: usize = 1024 * 1024;

/// The key's stored bytes; borrowed where it came in this form.
///
/// # Errors
/// It needs normalising and is longer than 1 MiB.
pub fn canonical(key: &RawValue) -> Result<Cow<'_, [u8]>, RecordError> {
    let text = key.get().as_bytes();
    if is_canonical_scalar(text) {
        return Ok(Cow::Borrowed(text));
    }
    let mut writer = Writer {
        text,
        place: 0,
        out: Vec::with_capacity(text.len()),
        open: Vec::new(),
        fields: Vec::new(),
        edits: Vec::new(),
    };
    while let Some(byte) = writer.next() {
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

/// Most keys: a string without escapes, or a whole number.
fn is_canonical_scalar(text: &[u8]) -> bool {
    match text.first() {
        Some(b'"') => text
            .iter()
            .all(|byte| *byte != b'\\' && *byte < BEYOND_FFFF),
        Some(b'-' | b'0'..=b'9') => is_whole(text) && text != b"-0",
        _ => false,
    }
}

/// First bytes of characters beyond U+FFFF, in UTF-8, are at least this.
const BEYOND_FFFF: u8 = 0xf0;

fn is_whole(number: &[u8]) -> bool {
    !number.iter().any(|byte| matches!(byte, b'.' | b'e' | b'E'))
}

/// Walks over a text that is known to be JSON.
struct Writer<'a> {
    text: &'a [u8],
    place: usize,
    out: Vec<u8>,
    /// The arrays and objects that are not closed yet.
    open: Vec<Open>,
    /// The fields of all open objects, the innermost one's last.
    fields: Vec<Field>,
    edits: Vec<Edit>,
}

#[derive(Clone, Copy)]
enum Open {
    Array,
    Object {
        /// Where its fields begin.
        first: usize,
        /// Whether the next string is a name.
        wants_name: bool,
    },
}

/// A field, by its places in the output.
struct Field {
    name: Range<usize>,
    value: Range<usize>,
}

/// A part of the output that does not count, and what stands there instead.
struct Edit {
    out: Range<usize>,
    instead: Range<usize>,
}

impl Writer<'_> {
    fn next(&mut self) -> Option<u8> {
        let byte = self.text.get(self.place).copied();
        self.place += 1;
        byte
    }

    fn token(&mut self, byte: u8) {
        match byte {
            b' ' | b'\t' | b'\n' | b'\r' => {}
            b'"' => self.name_or_string(),
            b'-' | b'0'..=b'9' => self.number(),
            b'{' => {
                self.open.push(Open::Object {
                    first: self.fields.len(),
                    wants_name: true,
                });
                self.out.push(byte);
            }
            b'[' => {
                self.open.push(Open::Array);
                self.out.push(byte);
            }
            b',' => {
                self.end_value();
                if let Some(Open::Object { wants_name, .. }) = self.open.last_mut() {
                    *wants_name = true;
                }
                self.out.push(byte);
            }
            b'}' | b']' => {
                self.end_value();
                if let Some(Open::Object { first, .. }) = self.open.pop() {
                    self.settle_equal_names(first);
                    self.fields.truncate(first);
                }
                self.out.push(byte);
            }
            // Colons, and the letters of true, false and null.
            _ => self.out.push(byte),
        }
    }

    /// The innermost object's last field ends here, if there is one.
    fn end_value(&mut self) {
        if let Some(Open::Object { first, .. }) = self.open.last()
            && let Some(field) = self.fields.get_mut(*first..).and_then(<[_]>::last_mut)
        {
            field.value.end = self.out.len();
        }
    }

    fn name_or_string(&mut self) {
        let start = self.out.len();
        self.string();
        if let Some(Open::Object { wants_name, .. }) = self.open.last_mut()
            && std::mem::take(wants_name)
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
        while let Some(byte) = self.next() {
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
        match self.next() {
            Some(b'u') => {
                let digits = self.text.get(self.place..self.place + 4);
                self.place += 4;
                let unit = digits
                    .and_then(|digits| std::str::from_utf8(digits).ok())
                    .and_then(|digits| u16::from_str_radix(digits, 16).ok());
                self.unit(unit.unwrap_or_default());
            }
            Some(b'/') => self.out.push(b'/'),
            Some(byte) => self.out.extend_from_slice(&[b'\\', byte]),
            None => {}
        }
    }

    /// A character of four bytes, as the two units that Java has for it.
    fn beyond_ffff(&mut self) {
        let start = self.place - 1;
        self.place = start + 4;
        let character = self.text.get(start..self.place);
        let character = character.and_then(|bytes| std::str::from_utf8(bytes).ok());
        for unit in character.unwrap_or_default().encode_utf16() {
            self.unit(unit);
        }
    }

    /// Writes what one unit of UTF-16 stands for. Halves of pairs stay escapes, alone or not.
    fn unit(&mut self, unit: u16) {
        let short = match unit {
            0x08 => b'b',
            0x09 => b't',
            0x0a => b'n',
            0x0c => b'f',
            0x0d => b'r',
            0x22 => b'"',
            0x5c => b'\\',
            _ => match char::from_u32(u32::from(unit)) {
                Some(character) if unit >= 0x20 => {
                    let mut utf8 = [0; 4];
                    let utf8 = character.encode_utf8(&mut utf8);
                    return self.out.extend_from_slice(utf8.as_bytes());
                }
                _ => {
                    return self
                        .out
                        .extend_from_slice(format!("\\u{unit:04X}").as_bytes());
                }
            },
        };
        self.out.extend_from_slice(&[b'\\', short]);
    }

    fn number(&mut self) {
        let start = self.place - 1;
        let rest = self.text.get(start..).unwrap_or_default();
        let in_number = |byte: &u8| matches!(byte, b'0'..=b'9' | b'-' | b'+' | b'.' | b'e' | b'E');
        let length = rest.iter().take_while(|byte| in_number(byte)).count();
        let number = rest.get(..length).unwrap_or_default();
        self.place = start + length;
        if is_whole(number) {
            let number = if number == b"-0" { b"0" } else { number };
            return self.out.extend_from_slice(number);
        }
        let value: Option<f64> = std::str::from_utf8(number)
            .ok()
            .and_then(|text| text.parse().ok());
        match value.filter(|value| value.is_finite()) {
            Some(value) => self
                .out
                .extend_from_slice(java_double::text(value).as_bytes()),
            // No double holds it. The proxy stores "Infinity", which makes one key of many.
            None => self.out.extend_from_slice(number),
        }
    }

    /// Of the closing object's fields with one name, the last value goes to the first one's place.
    fn settle_equal_names(&mut self, first: usize) {
        let fields = self.fields.get(first..).unwrap_or_default();
        if fields.len() < 2 {
            return;
        }
        let name = |field: &&Field| self.out.get(field.name.clone()).unwrap_or_default();
        let mut by_name: Vec<&Field> = fields.iter().collect();
        // A stable sort: equal names stay in their order.
        by_name.sort_by(|one, other| name(one).cmp(name(other)));
        for equal in by_name.chunk_by(|one, other| name(one) == name(other)) {
            let [kept, others @ .., last] = equal else {
                continue;
            };
            self.edits.push(Edit {
                out: kept.value.clone(),
                instead: last.value.clone(),
            });
            for field in others.iter().chain([last]) {
                // With the comma before it.
                self.edits.push(Edit {
                    out: field.name.start - 1..field.value.end,
                    instead: 0..0,
                });
            }
        }
    }

    /// The output with its edits.
    fn finish(mut self) -> Vec<u8> {
        if self.edits.is_empty() {
            return self.out;
        }
        self.edits.sort_by_key(|edit| edit.out.start);
        let mut edited = Vec::with_capacity(self.out.len());
        // What is still to be copied, the next part last. Edits within a part that is left out are
        // never met.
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
                parts.push(edit.instead.clone());
            }
        }
        edited
    }
}

#[cfg(test)]
#[path = "json_key_test.rs"]
mod tests;
