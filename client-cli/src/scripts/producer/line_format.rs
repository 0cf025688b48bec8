//! [`LineFormat`]: splits a line into headers, key and value, as Kafka's `LineMessageReader` does.

use regex::Regex;
use trimaran_kafka_client::Properties;

use crate::scripts::{Options, Result, ScriptError, split_setting};

/// A header's key and value.
type Header = (String, Option<String>);

/// The content of one line. `None` stands for null.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) headers: Vec<Header>,
    pub(super) key: Option<String>,
    pub(super) value: Option<String>,
}

impl Record {
    /// Returns the approximate size in a batch, where the framing takes about ten bytes.
    pub(super) fn bytes(&self) -> usize {
        let length = |text: &Option<String>| text.as_ref().map_or(0, String::len);
        let headers = self.headers.iter();
        let headers = headers.map(|(key, value)| 2 + key.len() + length(value));
        10 + length(&self.key) + length(&self.value) + headers.sum::<usize>()
    }
}

/// The reader's properties.
pub(super) struct LineFormat {
    /// The text after the headers, if lines have headers.
    headers_delimiter: Option<String>,
    headers_separator: Regex,
    header_key_separator: String,
    /// The text after the key, if lines have keys.
    key_separator: Option<String>,
    null_marker: Option<String>,
    ignores_errors: bool,
}

impl LineFormat {
    pub(super) fn new(options: &Options) -> Result<Self> {
        let reader = options.value("line-reader");
        if let Some(class) = reader.filter(|class| !class.ends_with(".LineMessageReader")) {
            return Err(ScriptError::Usage(format!("{class} is not supported")));
        }
        let file = options.value("reader-config").map(Properties::read);
        let mut properties = file.transpose()?.unwrap_or_default();
        for setting in options.values("reader-property") {
            let (key, value) = split_setting(setting)?;
            properties.set(key, value);
        }
        let is_set = |key| (properties.get(key)).is_some_and(|it| it.eq_ignore_ascii_case("true"));
        let text = |key, default| (key, properties.0.get(key).map_or(default, String::as_str));
        let delimiter = text("headers.delimiter", "\t");
        let separator = text("headers.separator", ",");
        let header_key = text("headers.key.separator", ":");
        let key = text("key.separator", "\t");
        require_distinct(&[delimiter, separator, header_key])?;
        let null_marker = properties.0.get("null.marker");
        if let Some(marker) = null_marker {
            for other in [delimiter, separator, header_key, key] {
                require_distinct(&[("null.marker", marker), other])?;
            }
        }
        let invalid = |_| ScriptError::Usage("headers.separator is an invalid regex".to_owned());
        Ok(Self {
            headers_delimiter: is_set("parse.headers").then(|| delimiter.1.to_owned()),
            headers_separator: Regex::new(separator.1).map_err(invalid)?,
            header_key_separator: header_key.1.to_owned(),
            key_separator: is_set("parse.key").then(|| key.1.to_owned()),
            null_marker: null_marker.cloned(),
            ignores_errors: is_set("ignore.error"),
        })
    }

    /// Parses the line with this number, which only the errors mention.
    pub(super) fn parse(&self, line: &str, number: u64) -> Result<Record> {
        let failure =
            |cause: &str| ScriptError::Failed(format!("{cause} on line number {number}: '{line}'"));
        let mut rest = line;
        let mut take_until = |end: Option<&str>, cause| match end.map(|end| rest.split_once(end)) {
            Some(Some((field, remainder))) => {
                rest = remainder;
                Ok(self.nullable(field))
            }
            Some(None) if !self.ignores_errors => Err(failure(cause)),
            _ => Ok(None),
        };
        let delimiter = self.headers_delimiter.as_deref();
        let headers = take_until(delimiter, "No headers delimiter found")?;
        let key = take_until(self.key_separator.as_deref(), "No key separator found")?;
        let headers = headers.map(|text| self.parse_headers(&text)).transpose();
        Ok(Record {
            headers: headers.map_err(failure)?.unwrap_or_default(),
            key,
            value: self.nullable(rest),
        })
    }

    fn parse_headers(&self, text: &str) -> std::result::Result<Vec<Header>, &'static str> {
        let mut pairs: Vec<&str> = self.headers_separator.split(text).collect();
        // Java's `split` drops empty parts at the end, unless the whole text is empty.
        while !text.is_empty() && pairs.last() == Some(&"") {
            pairs.pop();
        }
        let header = |pair: &str| match pair.split_once(&self.header_key_separator) {
            Some((key, value)) => {
                let key = self.nullable(key).ok_or("A header's key is null")?;
                Ok((key, self.nullable(value)))
            }
            None if self.ignores_errors => Ok((pair.to_owned(), None)),
            None => Err("No header key separator found"),
        };
        pairs.into_iter().map(header).collect()
    }

    fn nullable(&self, text: &str) -> Option<String> {
        (self.null_marker.as_deref() != Some(text)).then(|| text.to_owned())
    }
}

/// Fails if two of the properties have the same value.
fn require_distinct(properties: &[(&str, &str)]) -> Result {
    for (position, (key, value)) in properties.iter().enumerate() {
        if let Some((other, _)) = properties[..position].iter().find(|it| it.1 == *value) {
            return Err(ScriptError::Usage(format!("{other} and {key} must differ")));
        }
    }
    Ok(())
}

/// Splits a text that ends at its first line feed, or at the end of the input. As in Java, a lone carriage return ends a line too.
pub(super) fn split_lines(text: &str) -> impl Iterator<Item = &str> {
    let text = text.strip_suffix('\n').unwrap_or(text);
    text.strip_suffix('\r').unwrap_or(text).split('\r')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(properties: &str, line: &str) -> Result<Record> {
        let arguments = properties.split(' ').map(|it| format!("--property={it}"));
        let options = Options::parse(&super::super::SCRIPT, arguments.collect())?;
        LineFormat::new(&options)?.parse(line, 1)
    }

    #[test]
    fn line_ends_at_a_line_feed_a_carriage_return_or_both() {
        for (text, expected) in [
            ("a\r\n", "a"),
            ("a\rb\n", "a|b"),
            ("a\r\r\n", "a|"),
            ("a\r", "a"),
            ("\n", ""),
            ("a", "a"),
        ] {
            assert_eq!(Vec::from_iter(split_lines(text)).join("|"), expected);
        }
    }

    #[test]
    fn headers_precede_the_key_and_may_be_null() {
        let properties = "parse.headers=true parse.key=true null.marker=-";
        let expected = Record {
            headers: vec![("a".into(), Some("1:2".into())), ("b".into(), None)],
            key: None,
            value: Some("v\tw".into()),
        };
        assert_eq!(parse(properties, "a:1:2,b:-,\t-\tv\tw"), Ok(expected));
        assert_eq!(parse(properties, "-\tk\tv").unwrap().headers, []);
        for invalid in ["v", "a:1\tv", "a\tk\tv", "-:1\tk\tv", "\tk\tv"] {
            assert!(parse(properties, invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn ambiguous_separators_are_rejected() {
        assert!(parse("headers.separator=;", "v").is_ok());
        assert!(parse("headers.separator=:", "v").is_err());
        assert!(parse("key.separator=| null.marker=|", "v").is_err());
    }
}
