//! Parses TOML or Java properties text into dotted keys and string values.

use std::collections::BTreeMap;

use crate::{ConfigError, flatten::flatten, properties, sensitive};

/// Reads the settings in `text`.
pub(crate) fn read(text: &str) -> Result<BTreeMap<String, String>, ConfigError> {
    // Strip any byte-order mark, which would otherwise become part of the first key.
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    if let Ok(table) = text.parse::<toml::Table>() {
        return Ok(flatten(table)?.into_iter().collect());
    }
    match properties::read(text) {
        Some(values) => check_inline_pem(values),
        None => read_with_overlapping_keys(text),
    }
}

/// Reads a file whose name declares it as a properties file. Such a file may contain TOML, but its errors are about properties.
pub(crate) fn read_declared_properties(
    text: &str,
) -> Result<BTreeMap<String, String>, ConfigError> {
    match read(text) {
        Err(ConfigError::Syntax { .. }) => check_inline_pem(properties::read_declared(
            text.trim_start_matches('\u{feff}'),
        )?),
        result => result,
    }
}

/// Reads TOML in which one key is the beginning of another, such as `max.connections` and
/// `max.connections.per.ip`. TOML allows that only for quoted keys.
fn read_with_overlapping_keys(text: &str) -> Result<BTreeMap<String, String>, ConfigError> {
    let quoted: String = text.split_inclusive('\n').map(quote_dotted_key).collect();
    let table = quoted.parse::<toml::Table>().map_err(|error| {
        let position = error.span().map_or(0, |span| span.start.min(quoted.len()));
        let before = quoted.get(..position).unwrap_or_default();
        syntax_error(text, before.matches('\n').count(), &error)
    })?;
    let mut values = BTreeMap::new();
    for (key, value) in flatten(table)? {
        if values.insert(key.clone(), value).is_some() {
            let cause = "it is set twice; remove one of the two lines".to_owned();
            return Err(ConfigError::Unusable { key, cause });
        }
    }
    Ok(values)
}

fn quote_dotted_key(line: &str) -> String {
    match line.split_once('=').map(|(key, value)| (key.trim(), value)) {
        Some((key, value)) if key.contains('.') && properties::is_key(key) => {
            format!("\"{key}\" ={value}")
        }
        _ => line.to_owned(),
    }
}

/// Rejects PEM text whose lines have been read as separate properties. Otherwise the lines of a
/// private key would be reported as unknown keys.
fn check_inline_pem(
    values: BTreeMap<String, String>,
) -> Result<BTreeMap<String, String>, ConfigError> {
    let is_cut_off = |value: &str| value.contains("-----BEGIN") && !value.contains("-----END");
    let cut_off = values.iter().find(|(_, value)| is_cut_off(value));
    let stray_marker = values.keys().find(|key| key.starts_with("-----"));
    match cut_off.map(|(key, _)| key).or(stray_marker) {
        Some(key) => Err(ConfigError::Unusable {
            key: key.clone(),
            cause: MULTI_LINE_ADVICE.to_owned(),
        }),
        None => Ok(values),
    }
}

pub(crate) const MULTI_LINE_ADVICE: &str = "PEM text spans several lines: in a properties file, end each line \
     but the last with a backslash; in TOML, enclose the text in '''";

/// Builds the error for a TOML error in the line with the zero-based `index`.
fn syntax_error(text: &str, index: usize, error: &toml::de::Error) -> ConfigError {
    let before: String = text.lines().take(index).collect();
    let line = text.lines().nth(index).unwrap_or_default().trim();
    let cause = error.message().trim().replace('\n', ", ");
    let (content, cause) = match sensitive::redact_line(&before, line) {
        Some(content) if line.contains("-----BEGIN") || sensitive::ends_in_private_key(&before) => {
            (content, MULTI_LINE_ADVICE.to_owned())
        }
        Some(content) => (content, format!("{cause}; enclose the value in '")),
        None => (line.to_owned(), advice(line).unwrap_or(cause)),
    };
    ConfigError::Syntax {
        line: index + 1,
        content,
        cause,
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
    fn errors_of_a_properties_file_name_the_line_that_causes_them() {
        for (line, expected) in [
            (
                "broker.rack=\"zone-a\"",
                "line 2: the value of broker.rack begins with \"",
            ),
            (
                "log.dirs=['/a']",
                "line 2: the value of log.dirs begins with ['",
            ),
            ("[broker]", "line 2: expected the name of a setting"),
            ("a=\\u12", "line 2: "),
            (
                "ssl.keystore.key=-----BEGIN PRIVATE KEY-----\nhunter2+/\n",
                "with a backslash",
            ),
        ] {
            let error = read_declared_properties(&format!("process.roles=broker\n{line}\n"));
            let error = error.unwrap_err().to_string();
            assert!(error.starts_with("not a valid properties file"), "{error}");
            assert!(
                error.contains(expected) && !error.contains("hunter2"),
                "{error}"
            );
        }
    }

    #[test]
    fn properties_file_keeps_escaped_quotes_and_those_of_passwords() {
        let text = "process.roles=broker\nssl.key.password='a\nbroker.rack=\\\"b\"\nrule=[a-z]\n";
        let values = read_declared_properties(text).unwrap();
        assert_eq!(values["ssl.key.password"], "'a");
        assert_eq!(values["broker.rack"], "\"b\"");
        assert_eq!(values["rule"], "[a-z]");
        assert_eq!(read_declared_properties("a = 'x'").unwrap()["a"], "x");
    }

    #[test]
    fn syntax_errors_do_not_reveal_secrets() {
        let key = "-----BEGIN PRIVATE KEY-----\nhunter2\n-----END PRIVATE KEY-----";
        for (text, expected) in [
            (
                "a = 'x'\nbootstrap.admin.password = hunter2".to_owned(),
                "line 2, bootstrap.admin.password = [hidden]",
            ),
            ("[ssl.key]\npassword = 'hunter2".to_owned(), "line 2"),
            ("a = { password = hunter2 }".to_owned(), "a = [hidden]"),
            (format!("ssl.keystore.key={key}"), "with a backslash"),
            (format!("ssl.keystore.key=\n{key}"), "with a backslash"),
            (
                format!("a = 'x'\nssl.keystore.key = {key}"),
                "several lines",
            ),
            (
                format!("a = 'x'\nssl.keystore.key = '{key}'"),
                "several lines",
            ),
            (
                "key = \"\"\"-----BEGIN PRIVATE KEY-----\nhunter2\\q\n\"\"\"".to_owned(),
                "line 2, [hidden]",
            ),
        ] {
            let error = read(&text).unwrap_err();
            assert!(error.to_string().contains(expected), "{text}: {error}");
            assert!(!format!("{error:?}").contains("hunter2"), "{error:?}");
        }
    }

    #[test]
    fn one_toml_key_may_be_the_beginning_of_another() {
        let text = "a = 'x'\nmax.connections = 9\nmax.connections.per.ip = 2\n\
                    listeners.inter_node = 'h:1'\nlisteners = 'A://h:2'\n";
        let values = read(text).unwrap();
        assert_eq!(values["max.connections"], "9");
        assert_eq!(values["max.connections.per.ip"], "2");
        assert_eq!(values["listeners.inter_node"], "h:1");
        assert_eq!(values["listeners"], "A://h:2");
        let error = read("a.b = 'x'\n[a]\nb = 'y'\n").unwrap_err().to_string();
        assert!(
            error.contains("'a.b' cannot be used: it is set twice"),
            "{error}"
        );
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
