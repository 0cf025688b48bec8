//! Parses Java properties files, such as Kafka's `server.properties`.

use std::collections::BTreeMap;
use std::net::Ipv6Addr;

use encoding_rs::UTF_8;
use java_properties::PropertiesIter;

use crate::is_sensitive;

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
