//! [`Filter`]: decides whether a record matches a condition of a search.

use memchr::memchr;
use memchr::memmem::Finder;
use serde::de::IgnoredAny;
use trimaran_api::rest::search::SearchFilter;
use trimaran_records::RecordView;

use super::json_path::{JsonPath, scalar_equals};

const FILTERS_MAX: usize = 16;
/// Maximum length of each text in a filter, in bytes.
const TEXT_BYTES_MAX: usize = 64 * 1024;

/// A condition that is prepared for testing many records.
#[derive(Debug)]
pub(crate) enum Filter {
    Text(Box<Finder<'static>>),
    Key(Vec<u8>),
    Header {
        name: Vec<u8>,
        value: Option<Vec<u8>>,
    },
    Json(Box<JsonFilter>),
}

/// A condition on a field of a JSON value.
#[derive(Debug)]
pub(crate) struct JsonFilter {
    path: JsonPath,
    expected: Option<Vec<u8>>,
    /// Finds a text that every matching value without escapes contains.
    required_text: Finder<'static>,
}

impl Filter {
    /// Prepares the filters of a request.
    ///
    /// # Errors
    /// Returns the cause if there are too many, or one is invalid.
    pub(crate) fn all(filters: &[SearchFilter]) -> Result<Vec<Self>, String> {
        if filters.len() > FILTERS_MAX {
            return Err(format!(
                "the request has {} filters; use at most {FILTERS_MAX}",
                filters.len()
            ));
        }
        filters.iter().map(Self::new).collect()
    }

    /// Prepares a filter of a request.
    ///
    /// # Errors
    /// Returns the cause if a text is too long or a path is empty.
    pub(super) fn new(filter: &SearchFilter) -> Result<Self, String> {
        let optional = |equals: Option<&str>| equals.map(|it| to_bytes("equals", it)).transpose();
        Ok(match filter {
            SearchFilter::Text { text } => {
                let text = to_bytes("text", text)?;
                Self::Text(Box::new(Finder::new(&text).into_owned()))
            }
            SearchFilter::Key { equals } => Self::Key(to_bytes("equals", equals)?),
            SearchFilter::Header { name, equals } => Self::Header {
                name: to_bytes("name", name)?,
                value: optional(equals.as_deref())?,
            },
            SearchFilter::Json { path, equals } => {
                if to_bytes("path", path)?.is_empty() {
                    return Err("`path` of a filter is empty; name a field, such as user.id".into());
                }
                let expected = optional(equals.as_deref())?;
                let path = JsonPath::parse(path);
                let required = equals.as_deref().or(path.last_member_name());
                let required_text = Finder::new(required.unwrap_or_default()).into_owned();
                Self::Json(Box::new(JsonFilter {
                    path,
                    expected,
                    required_text,
                }))
            }
        })
    }

    /// Returns whether the record meets the condition.
    pub(crate) fn matches(&self, record: &RecordView<'_>) -> bool {
        let mut headers = record.headers;
        match self {
            Self::Text(finder) => {
                let contains = |field: &[u8]| finder.find(field).is_some();
                record.value.is_some_and(contains)
                    || record.key.is_some_and(contains)
                    || headers.any(|it| contains(it.key) || it.value.is_some_and(contains))
            }
            // The JSON formats store the key `k` as `"k"`, and users search for either.
            Self::Key(expected) => record.key.is_some_and(|key| {
                key == expected.as_slice() || (is_quoted(key) && scalar_equals(key, expected))
            }),
            Self::Header { name, value } => headers.any(|header| {
                header.key == name.as_slice()
                    && (value.is_none() || header.value == value.as_deref())
            }),
            Self::Json(filter) => record.value.is_some_and(|value| filter.matches(value)),
        }
    }
}

impl JsonFilter {
    fn matches(&self, value: &[u8]) -> bool {
        if self.required_text.find(value).is_none() && memchr(b'\\', value).is_none() {
            return false;
        }
        let Some(field) = self.path.find(value) else {
            return false;
        };
        let expected = self.expected.as_deref();
        // Validation is the most expensive step, so it comes last. It has no limit on nesting.
        expected.is_none_or(|expected| scalar_equals(field, expected))
            && serde_json::from_slice::<IgnoredAny>(value).is_ok()
    }
}

fn is_quoted(text: &[u8]) -> bool {
    matches!(text, [b'"', .., b'"'])
}

fn to_bytes(field: &str, text: &str) -> Result<Vec<u8>, String> {
    if text.len() > TEXT_BYTES_MAX {
        return Err(format!(
            "`{field}` of a filter has {} bytes; shorten it to at most {TEXT_BYTES_MAX}",
            text.len()
        ));
    }
    Ok(text.as_bytes().to_vec())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use trimaran_records::{BatchBuilder, TimestampType};
    use trimaran_types::Timestamp;

    use super::*;

    fn is_match(filter: &Value, key: Option<&str>, value: Option<&[u8]>) -> bool {
        let headers = [
            ("trace", Some(b"first".as_slice())),
            ("trace", Some(b"second".as_slice())),
            ("flag", None),
        ];
        let mut builder = BatchBuilder::new(TimestampType::CreateTime);
        let key = key.map(str::as_bytes);
        builder.push(Timestamp(1), key, value, &headers).unwrap();
        let batch = builder.build().unwrap();
        let record = batch.record_views().unwrap().next().unwrap().unwrap();
        let filter: SearchFilter = serde_json::from_value(filter.clone()).unwrap();
        Filter::new(&filter).unwrap().matches(&record)
    }

    fn is_json_match(value: &str, path: &str, equals: Option<&str>) -> bool {
        let filter = json!({ "type": "json", "path": path, "equals": equals });
        is_match(&filter, None, Some(value.as_bytes()))
    }

    #[test]
    fn key_that_is_a_json_string_matches_with_or_without_its_quotes() {
        for (key, equals, expected) in [
            (r#""k""#, "k", true),
            (r#""k""#, r#""k""#, true),
            (r#""a\"b""#, r#"a"b"#, true),
            ("k", r#""k""#, false),
            (r#""kk""#, "k", false),
            (r#""k\""#, "k", false),
            ("\"", "", false),
        ] {
            let filter = json!({ "type": "key", "equals": equals });
            assert_eq!(is_match(&filter, Some(key), None), expected, "{key}");
        }
    }

    #[test]
    fn text_is_found_within_one_field() {
        for (text, expected) in [
            ("ke", true),
            ("välue", true),
            ("rac", true),
            ("econ", true),
            ("KEY", false),
            ("tracefirst", false),
        ] {
            let filter = json!({ "type": "text", "text": text });
            let actual = is_match(&filter, Some("key"), Some("a välue".as_bytes()));
            assert_eq!(actual, expected, "{text}");
        }
    }

    #[test]
    fn null_key_differs_from_an_empty_key() {
        let filter = json!({ "type": "key", "equals": "" });
        assert!(is_match(&filter, Some(""), None));
        assert!(!is_match(&filter, None, None));
        assert!(!is_match(&filter, Some("k"), None));
    }

    #[test]
    fn any_header_of_the_name_may_match() {
        for (name, equals, expected) in [
            ("trace", Some("second"), true),
            ("trace", Some("sec"), false),
            ("flag", None, true),
            ("flag", Some(""), false),
            ("flag", Some("first"), false),
            ("tra", None, false),
        ] {
            let filter = json!({ "type": "header", "name": name, "equals": equals });
            assert_eq!(is_match(&filter, None, None), expected, "{filter}");
        }
    }

    #[test]
    fn json_numbers_are_compared_as_text() {
        let value = r#"{"id":9007199254740993,"other":9007199254740992,"x":1.0,"big":1e999}"#;
        assert!(is_json_match(value, "id", Some("9007199254740993")));
        assert!(!is_json_match(value, "id", Some("9007199254740992")));
        assert!(!is_json_match(value, "x", Some("1")));
        assert!(is_json_match(value, "big", Some("1e999")));
    }

    #[test]
    fn json_names_and_strings_are_unescaped() {
        for (value, path, equals, expected) in [
            (r#"{"\u0061":"\u00e9\n\/"}"#, "a", Some("é\n/"), true),
            (r#"{"\u0061":1}"#, "a", None, true),
            (r#"{"a":"\ud83d\ude00!"}"#, "a", Some("😀!"), true),
            (r#"{"a":"\ud83d"}"#, "a", Some("\u{fffd}"), false),
            (r#"{"a":"\n"}"#, "a", Some(r"\n"), false),
            (r#"{"a":"\\n"}"#, "a", Some(r"\n"), true),
            (r#"{"a":"\u0078"}"#, "a", Some("xy"), false),
            (r#"{"b":"\",\"a\":1\\","a":2}"#, "a", Some("2"), true),
            (r#"{"a.b":1,"a":{"b":2}}"#, r"a\.b", Some("1"), true),
            (r#"{"a.b":1,"a":{"b":2}}"#, "a.b", Some("1"), false),
        ] {
            assert_eq!(is_json_match(value, path, equals), expected, "{value}");
        }
    }

    #[test]
    fn json_path_selects_members_and_elements() {
        let value = r#" { "skip" : [ {"id":"]"} ], "tags" : [ true , null , [ ] ], "0" : "" } "#;
        for (path, equals, expected) in [
            ("tags.0", Some("true"), true),
            ("tags.1", Some("null"), true),
            ("tags.2", None, true),
            ("tags.2", Some("[ ]"), false),
            ("tags.2.0", None, false),
            ("tags.3", None, false),
            ("0", Some(""), true),
            ("id", None, false),
            ("skip.id", None, false),
            ("skip.0.id", Some("]"), true),
        ] {
            assert_eq!(is_json_match(value, path, equals), expected, "{path}");
        }
    }

    #[test]
    fn value_that_is_not_json_never_matches() {
        for value in ["", "a", r#"{"a":1"#, r#"{"a":1}x"#, r#"{"a":}"#, r#"{"a\"#] {
            assert!(!is_json_match(value, "a", None), "{value}");
        }
        let filter = json!({ "type": "json", "path": "a" });
        assert!(!is_match(&filter, None, None));
        assert!(!is_match(&filter, None, Some(&[0xff, b'a'])));
    }

    #[test]
    fn deep_nesting_does_not_overflow_the_stack() {
        let nested = format!("{}7{}", "[".repeat(30_000), "]".repeat(30_000));
        let value = format!(r#"{{"deep":{nested},"a":1}}"#);
        assert!(is_json_match(&value, "a", Some("1")));
        let path = format!("deep{}", ".0".repeat(30_000));
        assert!(is_json_match(&value, &path, Some("7")));
    }
}
