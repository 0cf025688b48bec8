//! Validates a JSON value and finds its end, without decoding it.
//!
//! The scanner is a fast path for bulk loads, where `serde_json` spends most of its time on calls
//! per token. It reports no errors: when it returns `None`, the caller uses `serde_json`, which
//! either describes the error or accepts a more deeply nested value.

/// The deepest nesting that the scanner follows, which bounds its recursion.
const DEPTH_MAX: u8 = 32;

/// Splits `text` after the JSON value with which it starts. Returns `None` if it starts with
/// whitespace, with invalid JSON, or with a value that is nested more than 32 levels deep.
///
/// The caller must check the rest: `01` is split into `0` and `1`.
pub fn split_json_value(text: &str) -> Option<(&str, &str)> {
    let rest = skip_value(text.as_bytes(), DEPTH_MAX)?;
    text.split_at_checked(text.len() - rest.len())
}

#[inline]
fn skip_value(text: &[u8], depth: u8) -> Option<&[u8]> {
    match text.split_first()? {
        (b'"', rest) => skip_string(rest),
        (b'{', rest) => skip_object(rest, depth.checked_sub(1)?),
        (b'[', rest) => skip_array(rest, depth.checked_sub(1)?),
        (b't', rest) => rest.strip_prefix(b"rue"),
        (b'f', rest) => rest.strip_prefix(b"alse"),
        (b'n', rest) => rest.strip_prefix(b"ull"),
        (b'-', rest) => skip_unsigned_number(rest),
        _ => skip_unsigned_number(text),
    }
}

/// Skips the rest of an object after its opening brace.
fn skip_object(text: &[u8], depth: u8) -> Option<&[u8]> {
    let mut text = skip_whitespace(text);
    if let [b'}', rest @ ..] = text {
        return Some(rest);
    }
    loop {
        let after_name = skip_string(text.strip_prefix(b"\"")?)?;
        let value = skip_whitespace(skip_whitespace(after_name).strip_prefix(b":")?);
        match skip_whitespace(skip_value(value, depth)?) {
            [b',', rest @ ..] => text = skip_whitespace(rest),
            [b'}', rest @ ..] => return Some(rest),
            _ => return None,
        }
    }
}

/// Skips the rest of an array after its opening bracket.
fn skip_array(text: &[u8], depth: u8) -> Option<&[u8]> {
    let mut text = skip_whitespace(text);
    if let [b']', rest @ ..] = text {
        return Some(rest);
    }
    loop {
        match skip_whitespace(skip_value(text, depth)?) {
            [b',', rest @ ..] => text = skip_whitespace(rest),
            [b']', rest @ ..] => return Some(rest),
            _ => return None,
        }
    }
}

/// Skips the rest of a string after its opening quote. Unpaired surrogates are accepted, as in
/// `serde_json`'s raw values.
#[inline]
fn skip_string(mut text: &[u8]) -> Option<&[u8]> {
    loop {
        text = match skip_unescaped(text) {
            [b'"', rest @ ..] => return Some(rest),
            [b'\\', b'u', rest @ ..] => {
                let (digits, rest) = rest.split_first_chunk::<4>()?;
                digits.iter().all(u8::is_ascii_hexdigit).then_some(rest)?
            }
            [b'\\', escaped, rest @ ..] if b"\"\\/bfnrt".contains(escaped) => rest,
            _ => return None,
        };
    }
}

/// Skips to the first quote, backslash or control character, eight bytes at a time.
#[inline]
fn skip_unescaped(mut text: &[u8]) -> &[u8] {
    const ONES: u64 = u64::from_le_bytes([1; 8]);
    const SPACES: u64 = u64::from_le_bytes([b' '; 8]);
    const QUOTES: u64 = u64::from_le_bytes([b'"'; 8]);
    const BACKSLASHES: u64 = u64::from_le_bytes([b'\\'; 8]);
    // Sets the high bit of each byte that is below its limit. A borrow can also mark later bytes,
    // so only the first mark is exact.
    let below = |word: u64, limits: u64| word.wrapping_sub(limits) & !word & (ONES << 7);
    while let Some((chunk, rest)) = text.split_first_chunk::<8>() {
        let word = u64::from_le_bytes(*chunk);
        let marks =
            below(word, SPACES) | below(word ^ QUOTES, ONES) | below(word ^ BACKSLASHES, ONES);
        if marks != 0 {
            return &text[marks.trailing_zeros() as usize / 8..];
        }
        text = rest;
    }
    skip_while(text, |byte| byte >= b' ' && byte != b'"' && byte != b'\\')
}

#[inline]
fn skip_unsigned_number(text: &[u8]) -> Option<&[u8]> {
    let mut text = text.strip_prefix(b"0").or_else(|| skip_digits(text))?;
    if let [b'.', fraction @ ..] = text {
        text = skip_digits(fraction)?;
    }
    match text {
        [b'e' | b'E', b'+' | b'-', exponent @ ..] | [b'e' | b'E', exponent @ ..] => {
            skip_digits(exponent)
        }
        _ => Some(text),
    }
}

/// Skips one or more digits.
#[inline]
fn skip_digits(text: &[u8]) -> Option<&[u8]> {
    let rest = skip_while(text, |byte| byte.is_ascii_digit());
    (rest.len() < text.len()).then_some(rest)
}

#[inline]
fn skip_whitespace(text: &[u8]) -> &[u8] {
    skip_while(text, |byte| matches!(byte, b' ' | b'\t' | b'\n' | b'\r'))
}

#[inline]
fn skip_while(mut text: &[u8], is_skipped: impl Fn(u8) -> bool) -> &[u8] {
    while let [byte, rest @ ..] = text {
        if !is_skipped(*byte) {
            break;
        }
        text = rest;
    }
    text
}

#[cfg(test)]
mod tests {
    use serde_json::value::RawValue;

    use super::*;

    fn assert_agrees_with_serde_json(text: &str) {
        let parsed = serde_json::from_str::<&RawValue>(text);
        let is_valid = parsed.is_ok_and(|value| value.get() == text);
        let is_accepted = split_json_value(text) == Some((text, ""));
        assert_eq!(is_accepted, is_valid, "{text:?}");
    }

    #[test]
    fn agrees_with_serde_json_after_any_edit_of_one_character() {
        for valid in [
            r#"{"id":10,"a":[true,false,null,{},[]],"b":{"c":-0.50e+10,"":2E3}}"#,
            "[ 1 ,\t{ \"k\" :\r\n0 , \"l\" : [ ] } , { } ]",
            r#""a text of more than sixteen bytes \"\\\/\b\f\n\r\t \u00e9\uD800 end""#,
            "\"\u{e9}\u{a2}\u{71c}\u{1f600} !#[]\u{7f}\"",
            "-12.5e-7",
            "0",
        ] {
            assert_eq!(split_json_value(valid), Some((valid, "")));
            for (index, original) in valid.char_indices() {
                let (before, after) = (&valid[..index], &valid[index + original.len_utf8()..]);
                assert_agrees_with_serde_json(before);
                assert_agrees_with_serde_json(&format!("{before}{after}"));
                for other in '\0'..='\u{ff}' {
                    assert_agrees_with_serde_json(&format!("{before}{other}{after}"));
                    assert_agrees_with_serde_json(&format!("{before}{other}{original}{after}"));
                }
            }
        }
    }

    #[test]
    fn text_after_the_value_is_returned() {
        assert_eq!(split_json_value("[1] ,2"), Some(("[1]", " ,2")));
        assert_eq!(split_json_value("01"), Some(("0", "1")));
    }

    #[test]
    fn nesting_is_limited() {
        for (open, close) in [("[", "]"), ("{\"a\":", "}")] {
            let nested = |depth| format!("{}1{}", open.repeat(depth), close.repeat(depth));
            assert!(split_json_value(&nested(32)).is_some());
            assert_eq!(split_json_value(&nested(33)), None);
        }
    }
}
