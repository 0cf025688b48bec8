//! Resolves the escapes in a variable. Kafka's images write each variable into a properties file, so
//! Java resolves them there.

/// The characters that have a meaning after a backslash, or that a careful writer protects with one.
const ESCAPED_CHARACTERS: &str = "\\\"'nrtf=:#!$ \n\r";

/// Returns `text` as Java would read it from a properties file. A text in which no backslash begins an
/// escape was not written for such a file, and stays as it is: `(\w+)` does not become `(w+)`.
pub(super) fn resolve(text: &str) -> String {
    let begins_escape = |rest: &str| {
        rest.starts_with(|it| ESCAPED_CHARACTERS.contains(it)) || code_unit(rest).is_some()
    };
    let mut backslashes = text.match_indices('\\');
    if !backslashes.any(|(index, _)| begins_escape(&text[index + 1..])) {
        return text.to_owned();
    }
    // Java writes a character beyond 16 bits as two escapes.
    let mut units: Vec<u16> = Vec::with_capacity(text.len());
    let mut rest = text;
    while let Some((plain, escape)) = rest.split_once('\\') {
        units.extend(plain.encode_utf16());
        rest = resolve_one(escape, &mut units);
    }
    units.extend(rest.encode_utf16());
    String::from_utf16_lossy(&units)
}

/// Appends the meaning of the escape at the start of `text`, which follows a backslash. Returns the text
/// after the escape.
fn resolve_one<'a>(text: &'a str, units: &mut Vec<u16>) -> &'a str {
    if let Some((unit, rest)) = code_unit(text) {
        units.push(unit);
        return rest;
    }
    let mut characters = text.chars();
    let character = match characters.next() {
        None | Some('\n' | '\r') => return text.trim_start(),
        Some('n') => '\n',
        Some('r') => '\r',
        Some('t') => '\t',
        Some('f') => '\u{c}',
        Some(other) => other,
    };
    units.extend_from_slice(character.encode_utf16(&mut [0; 2]));
    characters.as_str()
}

/// Parses `u` and four hexadecimal digits. Also returns the text after them.
fn code_unit(text: &str) -> Option<(u16, &str)> {
    let (digits, rest) = text.strip_prefix('u')?.split_at_checked(4)?;
    let is_hexadecimal = digits.bytes().all(|digit| digit.is_ascii_hexdigit());
    let unit = u16::from_str_radix(digits, 16).ok();
    unit.filter(|_| is_hexadecimal).map(|unit| (unit, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_are_resolved_as_in_a_properties_file() {
        for (text, expected) in [
            (r#"user_a=\"b\";"#, r#"user_a="b";"#),
            (r"RULE:^CN=(\\w+)\\.a$/$1/", r"RULE:^CN=(\w+)\.a$/$1/"),
            (r"a\tb\nc\=d\:e\ f\$g", "a\tb\nc=d:e f$g"),
            (r"M\u00fcller \uD83D\uDE00", "Müller 😀"),
            ("a,\\\n  b,\\\r\n\tc", "a,b,c"),
            ("a\\\\\nb", "a\\\nb"),
            (r#"\"\q\é\u12\"#, "\"qéu12"),
        ] {
            assert_eq!(resolve(text), expected, "{text}");
        }
    }

    #[test]
    fn text_without_an_escape_keeps_its_backslashes() {
        for text in [r"RULE:^CN=(\w+)\.a$/$1/", r"pa\ss\", r"\u+123", "plain"] {
            assert_eq!(resolve(text), text);
        }
    }
}
