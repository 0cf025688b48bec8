//! Rewrites the errors of the JSON and query parsers, which name Rust types, in terms that API
//! users know.

/// Returns the parser's message with JSON terms for Rust types: `expected struct DataJson` becomes
/// `expected an object`.
pub fn describe_json_error(error: &serde_json::Error) -> String {
    let text = error
        .to_string()
        .replace("unknown variant", "unknown value")
        .replace(
            "invalid unicode code point",
            "it has a character that is not UTF-8",
        );
    let Some((before, expected_type)) = text.rsplit_once("expected ") else {
        return text;
    };
    let (expected_type, location) = match expected_type.find(" at line ") {
        Some(location) => expected_type.split_at(location),
        None => (expected_type, ""),
    };
    let before = before
        .replace("invalid type: map", "this is an object")
        .replace("invalid type: sequence", "this is an array")
        .replace("invalid type: null", "this is null")
        .replace("invalid type: ", "this is the ")
        .replace("invalid value: ", "this is the ")
        .replace("newtype variant", "object")
        .replace("unit variant", "string")
        .replace("floating point `", "number `")
        .replace("integer `", "number `");
    format!(
        "{before}expected {}{location}",
        json_type_name(expected_type)
    )
}

/// Rewrites `text`, an error message of the query string parser, in terms that API users know.
pub fn describe_query_error(text: &str) -> String {
    let parser_prefix = "Failed to deserialize query string";
    text.replace(parser_prefix, "invalid query string")
        .replace("invalid digit found in string", "expected a whole number")
        .replace(
            "cannot parse integer from empty string",
            "expected a whole number",
        )
        .replace(
            "provided string was not `true` or `false`",
            "expected true or false",
        )
}

/// Returns the JSON term for a Rust type in a parser message.
fn json_type_name(expected_type: &str) -> &str {
    let starts_with_word = |word: &str| expected_type.split_whitespace().next() == Some(word);
    let list_types = ["tuple", "sequence", "Vec", "array"];
    if starts_with_word("struct")
        || expected_type.contains("struct variant")
        || matches!(expected_type, "a map" | "map")
    {
        "an object"
    } else if expected_type == "a sequence" || list_types.into_iter().any(starts_with_word) {
        "an array"
    } else if expected_type == "unit" || starts_with_word("unit") {
        "null"
    } else if expected_type == "any valid JSON value"
        || starts_with_word("enum")
        || starts_with_word("variant")
    {
        "another value"
    } else if matches!(expected_type, "u8" | "u16" | "u32" | "u64" | "usize") {
        "a whole number, 0 or more"
    } else if matches!(expected_type, "i8" | "i16" | "i32" | "i64" | "isize") {
        "a whole number"
    } else if matches!(expected_type, "f32" | "f64") {
        "a number"
    } else if expected_type == "a boolean" {
        "true or false"
    } else {
        expected_type
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde::Deserialize;

    use super::*;

    #[derive(Debug, Deserialize)]
    #[expect(dead_code, reason = "the test uses only its deserialisation errors")]
    struct DataJson {
        number: Option<u32>,
        flag: Option<bool>,
        list: Option<Vec<i64>>,
        map: Option<BTreeMap<String, String>>,
        kind: Option<Kind>,
        inner: Option<Box<Self>>,
    }

    #[derive(Debug, Deserialize)]
    enum Kind {
        One,
    }

    #[test]
    fn json_error_messages_contain_no_rust_type_names() {
        let error = serde_json::from_slice::<String>(b"\"M\xfcller\"").unwrap_err();
        assert!(describe_json_error(&error).contains("not UTF-8"));
        for (text, expected) in [
            ("1", "this is the number `1`, expected an object"),
            (
                r#"{"inner":"x"}"#,
                "this is the string \"x\", expected an object",
            ),
            (r#"{"number":"x"}"#, "expected a whole number, 0 or more"),
            (r#"{"number":-1}"#, "expected a whole number, 0 or more"),
            (r#"{"number":1.5}"#, "this is the number `1.5`"),
            (
                r#"{"flag":{}}"#,
                "this is an object, expected true or false",
            ),
            (r#"{"list":1}"#, "expected an array"),
            (r#"{"list":["x"]}"#, "expected a whole number"),
            (r#"{"map":[]}"#, "this is an array, expected an object"),
            (r#"{"kind":1}"#, "expected "),
            (r#"{"kind":"Two"}"#, "unknown value `Two`, expected `One`"),
            ("{", "EOF while parsing an object"),
            ("[}", "expected value"),
        ] {
            let message = describe_json_error(&serde_json::from_str::<DataJson>(text).unwrap_err());
            assert!(message.contains(expected), "{text}: {message}");
            for rust_term in [
                "struct", "enum", "DataJson", "Kind", "u32", "i64", "map", "sequence",
            ] {
                assert!(!message.contains(rust_term), "{text}: {message}");
            }
            assert!(message.contains("line 1 column"), "{text}: {message}");
        }
    }
}
