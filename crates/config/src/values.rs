//! Parses TOML or Java properties text into dotted keys and string values.

use std::collections::BTreeMap;

use crate::{ConfigError, flatten::flatten, properties};

/// Reads the settings in `text`.
pub(crate) fn read(text: &str) -> Result<BTreeMap<String, String>, ConfigError> {
    // Strip any byte-order mark, which would otherwise become part of the first key.
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    match text.parse::<toml::Table>() {
        Ok(table) => flatten(table),
        Err(error) => properties::read(text).ok_or_else(|| syntax_error(text, &error)),
    }
}

/// Builds a syntax error with the line number and cause of a TOML error.
fn syntax_error(text: &str, error: &toml::de::Error) -> ConfigError {
    let position = error.span().map_or(0, |span| span.start.min(text.len()));
    let before = text.get(..position).unwrap_or_default();
    let line = before.matches('\n').count();
    let content = text.lines().nth(line).unwrap_or_default().trim();
    let cause = error.message().trim().replace('\n', ", ");
    ConfigError::Syntax {
        line: line + 1,
        content: content.to_owned(),
        cause: advice(content).unwrap_or(cause),
    }
}

/// Suggests a correction for the most common syntax errors.
fn advice(content: &str) -> Option<String> {
    if content.contains(['“', '”', '„', '‘', '’']) {
        return Some("typographic quotes are not allowed: use \" or '".to_owned());
    }
    if content.contains('\u{a0}') {
        return Some(
            "the line contains a no-break space, possibly copied from a web page: replace it \
             with a regular space"
                .to_owned(),
        );
    }
    let (key, value) = content.split_once('=')?;
    let (key, value) = (key.trim(), value.trim());
    let is_bare = value.starts_with(|c: char| c.is_alphanumeric() || "/.:*~-".contains(c));
    if !is_bare || value.contains(['\'', '"', '#']) {
        return None;
    }
    Some(format!("string values must be quoted: {key} = '{value}'"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn syntax_error_includes_line_and_suggestion() {
        for (text, expected) in [
            (
                "a = 'x'\n\nlog.dirs = /data/1\n",
                "line 3, log.dirs = /data/1: string values must be quoted: log.dirs = '/data/1'",
            ),
            (
                "a = “x”",
                "line 1, a = “x”: typographic quotes are not allowed: use \" or '",
            ),
            ("a =\u{a0}'x'", "no-break space"),
            ("a = 'x'\nb = [1, 2", "line 2, b = [1, 2: "),
            ("a = 'x'\na = 'y'\n", "line 2, a = 'y': duplicate key"),
        ] {
            let error = read(text).unwrap_err().to_string();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn toml_and_properties_parse_to_the_same_values() {
        let toml = read("node.id = 1\nlog.dirs = ['/a', '/b']\n").unwrap();
        for text in [
            "node.id=1\nlog.dirs=/a,/b\n",
            "\u{feff}node.id=1\r\nlog.dirs=/a,/b\r\n",
            "\u{feff}node.id = 1\r\nlog.dirs = ['/a', '/b']\r\n",
        ] {
            assert_eq!(read(text).unwrap(), toml, "{text:?}");
        }
    }
}
