//! Parses Java properties files, such as Kafka's `server.properties`.

use std::collections::BTreeMap;
use std::net::Ipv6Addr;

use encoding_rs::UTF_8;
use java_properties::{LineContent, PropertiesIter};

use crate::values::MULTI_LINE_ADVICE;
use crate::{ConfigError, is_sensitive};

/// The beginnings of the values that TOML and Java read differently.
const TOML_OPENINGS: [&str; 6] = ["\"", "'", "“", "‘", "[\"", "['"];

/// Parses `text` as a properties file. As in Java, the last duplicate key wins. Returns `None` if
/// the text has quoted or bracketed values or a table, which indicates malformed TOML.
pub(crate) fn read(text: &str) -> Option<BTreeMap<String, String>> {
    let mut values = BTreeMap::new();
    let mut lines = PropertiesIter::new_with_encoding(text.as_bytes(), UTF_8);
    let parse_result = lines.read_into(|key, value| {
        values.insert(key, value.trim().to_owned());
    });
    let is_toml = |(key, value): (&String, &String)| {
        // A password may begin with a bracket.
        let is_collection =
            value.starts_with(['[', '{']) && !begins_with_ipv6(value) && !is_sensitive(key);
        is_collection || value.starts_with(['"', '\'', '“', '‘'])
    };
    let is_properties =
        parse_result.is_ok() && values.keys().all(|key| is_key(key)) && !values.iter().any(is_toml);
    is_properties.then_some(values)
}

/// Parses text that is declared as a properties file. Java would keep the quotes around a value, and `log.dirs="/data"` would
/// then name an empty directory, so a quote that is not escaped is an error. Any character may begin a secret.
pub(crate) fn read_declared(text: &str) -> Result<BTreeMap<String, String>, ConfigError> {
    let invalid = |line, cause| ConfigError::PropertiesSyntax { line, cause };
    let mut values = BTreeMap::new();
    for line in PropertiesIter::new_with_encoding(text.as_bytes(), UTF_8) {
        let line = line.map_err(|error| {
            let cause =
                "\\u must be followed by four hexadecimal digits; write \\\\ for a backslash";
            invalid(error.line_number().unwrap_or(1), cause.to_owned())
        })?;
        let number = line.line_number();
        let LineContent::KVPair(key, value) = line.consume_content() else {
            continue;
        };
        if !is_key(&key) {
            let follows_pem = text
                .lines()
                .take(number)
                .any(|line| line.contains("-----BEGIN"));
            let cause = match follows_pem {
                true => MULTI_LINE_ADVICE,
                false => "expected the name of a setting, as in log.dirs=/data",
            };
            return Err(invalid(number, cause.to_owned()));
        }
        let source = text.lines().nth(number - 1).unwrap_or_default();
        let opening = TOML_OPENINGS.iter().find(|opening| {
            value.starts_with(**opening) && !source.contains(&format!("\\{opening}"))
        });
        if let Some(opening) = opening.filter(|_| !is_sensitive(&key)) {
            let cause = format!(
                "the value of {key} begins with {opening}, which would be part of it; remove the \
                 quotes, or write \\{opening} to keep them"
            );
            return Err(invalid(number, cause));
        }
        values.insert(key, value.trim().to_owned());
    }
    Ok(values)
}

/// Returns whether `text` has the form of a setting's name.
pub(crate) fn is_key(text: &str) -> bool {
    let is_valid_char = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
    !text.is_empty() && text.chars().all(is_valid_char)
}

/// Returns whether `value` starts with a bracketed IPv6 address, as in `[::1]:8082`, rather than a
/// TOML array.
fn begins_with_ipv6(value: &str) -> bool {
    let host = value
        .strip_prefix('[')
        .and_then(|rest| rest.split_once(']'));
    host.is_some_and(|(host, _)| host.parse::<Ipv6Addr>().is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_java_properties_syntax() {
        let text = "! a comment\n# another\nbroker.rack=a b \nlog.dirs = /data/1,\\\n   /data/2\n\
                    listeners: http://h:1\nother=[::1]:8082\nempty=\nx=1\nx=2\nname=M\\u00fcller\n";
        let expected = [
            ("broker.rack", "a b"),
            ("log.dirs", "/data/1,/data/2"),
            ("listeners", "http://h:1"),
            ("other", "[::1]:8082"),
            ("empty", ""),
            ("x", "2"),
            ("name", "Müller"),
        ];
        let expected = expected.map(|(key, value)| (key.to_owned(), value.to_owned()));
        assert_eq!(read(text), Some(BTreeMap::from(expected)));
    }

    #[test]
    fn malformed_toml_is_not_parsed_as_properties() {
        for text in [
            "a = 'x'\nb = /data",
            "[broker]\nrack = a",
            "a = [1, 2\n",
            "\"a\" = b",
            "x = {y = 1",
        ] {
            assert_eq!(read(text), None, "{text}");
        }
    }
}
