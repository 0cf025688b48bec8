//! [`JsonPath`]: finds a field in the text of a JSON value, without allocation or recursion.
//!
//! The lookup does not validate the text. It terminates on any input, but its result is meaningful
//! only for valid JSON.

use memchr::{memchr, memchr2};

/// The steps from a JSON value to one of its fields.
#[derive(Debug)]
pub(super) struct JsonPath(Vec<Segment>);

#[derive(Debug)]
struct Segment {
    name: String,
    /// The array index that the name denotes, if it is a number.
    index: Option<usize>,
}

impl JsonPath {
    /// Splits `path` at every dot that does not follow a backslash.
    pub(super) fn parse(path: &str) -> Self {
        let mut names: Vec<String> = Vec::new();
        for part in path.split('.') {
            match names.last_mut() {
                Some(name) if name.ends_with('\\') => {
                    name.pop();
                    name.push('.');
                    name.push_str(part);
                }
                _ => names.push(part.to_owned()),
            }
        }
        let segments = names.into_iter().map(|name| {
            let is_number = name.bytes().all(|byte| byte.is_ascii_digit());
            let index = name.parse().ok().filter(|_| is_number);
            Segment { name, index }
        });
        Self(segments.collect())
    }

    /// Returns the last segment that can only be the name of an object's member.
    pub(super) fn last_member_name(&self) -> Option<&str> {
        let segment = self.0.iter().rfind(|segment| segment.index.is_none())?;
        Some(&segment.name)
    }

    /// Returns the rest of `json` from the first byte of the field. If an object repeats a name, the
    /// first member counts.
    pub(super) fn find<'a>(&self, json: &'a [u8]) -> Option<&'a [u8]> {
        let mut rest = json.trim_ascii_start();
        for segment in &self.0 {
            rest = match rest.split_first()? {
                (b'{', members) => find_member(members, segment.name.as_bytes())?,
                (b'[', elements) => find_element(elements, segment.index?)?,
                _ => return None,
            };
        }
        Some(rest)
    }
}

/// Returns whether `json` begins with a string whose content is `expected`, or with a number or
/// literal whose text is `expected`.
pub(super) fn scalar_equals(json: &[u8], expected: &[u8]) -> bool {
    match json.first() {
        Some(b'"') => split_string(json).is_some_and(|(raw, _)| string_equals(raw, expected)),
        Some(b'{' | b'[') | None => false,
        Some(_) => split_literal(json).0 == expected,
    }
}

fn find_member<'a>(mut rest: &'a [u8], name: &[u8]) -> Option<&'a [u8]> {
    loop {
        let (raw_name, after_name) = split_string(rest.trim_ascii_start())?;
        let value = skip_separator(after_name, b':')?;
        if string_equals(raw_name, name) {
            return Some(value);
        }
        rest = skip_separator(skip_value(value)?, b',')?;
    }
}

fn find_element(elements: &[u8], index: usize) -> Option<&[u8]> {
    let mut rest = elements.trim_ascii_start();
    for _ in 0..index {
        rest = skip_separator(skip_value(rest)?, b',')?;
    }
    (*rest.first()? != b']').then_some(rest)
}

/// Skips `separator` and the whitespace around it.
fn skip_separator(json: &[u8], separator: u8) -> Option<&[u8]> {
    let (first, rest) = json.trim_ascii_start().split_first()?;
    (*first == separator).then(|| rest.trim_ascii_start())
}

fn skip_value(json: &[u8]) -> Option<&[u8]> {
    match json.split_first()? {
        (b'"', _) => Some(split_string(json)?.1),
        (b'{' | b'[', content) => skip_container(content),
        _ => Some(split_literal(json).1),
    }
}

/// Skips the content and the closing bracket of an object or array.
fn skip_container(mut rest: &[u8]) -> Option<&[u8]> {
    let mut depth = 1_usize;
    while depth > 0 {
        let (byte, mut tail) = rest.split_first()?;
        match byte {
            b'"' => tail = split_string(rest)?.1,
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth -= 1,
            _ => {}
        }
        rest = tail;
    }
    Some(rest)
}

/// Splits off a leading number, `true`, `false` or `null`.
fn split_literal(json: &[u8]) -> (&[u8], &[u8]) {
    let is_end = |byte: &u8| matches!(byte, b',' | b'}' | b']') || byte.is_ascii_whitespace();
    json.split_at(json.iter().position(is_end).unwrap_or(json.len()))
}

/// Splits off a leading string, and returns its still escaped content and the text after it.
fn split_string(json: &[u8]) -> Option<(&[u8], &[u8])> {
    let body = json.strip_prefix(b"\"")?;
    let mut at = 0;
    loop {
        at += memchr2(b'"', b'\\', body.get(at..)?)?;
        if body[at] == b'"' {
            return Some((&body[..at], &body[at + 1..]));
        }
        at += 2;
    }
}

/// Returns whether the escaped content `raw` of a string denotes `expected`.
fn string_equals(raw: &[u8], expected: &[u8]) -> bool {
    // An escape is longer than the character that it denotes.
    if raw.len() <= expected.len() {
        return raw == expected && memchr(b'\\', raw).is_none();
    }
    strip_unescaped(raw, expected).is_some_and(<[u8]>::is_empty)
}

/// Removes the text that `raw` denotes from the start of `expected`.
fn strip_unescaped<'a>(mut raw: &[u8], mut expected: &'a [u8]) -> Option<&'a [u8]> {
    while let Some(at) = memchr(b'\\', raw) {
        let (character, rest) = split_escape(&raw[at + 1..])?;
        let mut buffer = [0; 4];
        expected = expected.strip_prefix(&raw[..at])?;
        expected = expected.strip_prefix(character.encode_utf8(&mut buffer).as_bytes())?;
        raw = rest;
    }
    expected.strip_prefix(raw)
}

/// Decodes the escape that follows a backslash. An unpaired surrogate denotes no character.
fn split_escape(escape: &[u8]) -> Option<(char, &[u8])> {
    let (kind, rest) = escape.split_first()?;
    let character = match kind {
        b'b' => '\u{8}',
        b'f' => '\u{c}',
        b'n' => '\n',
        b'r' => '\r',
        b't' => '\t',
        b'u' => {
            let (first, rest) = split_code_unit(rest)?;
            if let Some(character) = char::from_u32(u32::from(first)) {
                return Some((character, rest));
            }
            let (second, rest) = split_code_unit(rest.strip_prefix(b"\\u")?)?;
            return Some((char::decode_utf16([first, second]).next()?.ok()?, rest));
        }
        other => char::from(*other),
    };
    Some((character, rest))
}

fn split_code_unit(text: &[u8]) -> Option<(u16, &[u8])> {
    let (digits, rest) = text.split_at_checked(4)?;
    let unit = u16::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()?;
    Some((unit, rest))
}
