//! Parses the expressions of `trimaran consume --filter`.

use trimaran_api::rest::search::SearchFilter;

/// Parses one expression. The first `=` ends the name or path, so a value may contain more.
pub(super) fn parse(expression: &str) -> Result<SearchFilter, String> {
    let (subject, equals) = match expression.split_once('=') {
        Some((subject, value)) => (subject, Some(value.to_owned())),
        None => (expression, None),
    };
    match (subject, subject.split_once('.'), equals) {
        ("key", _, Some(equals)) => Ok(SearchFilter::Key { equals }),
        ("text", _, Some(text)) => Ok(SearchFilter::Text { text }),
        (_, Some(("header", name)), equals) if !name.is_empty() => Ok(SearchFilter::Header {
            name: name.to_owned(),
            equals,
        }),
        (_, Some(("value", path)), equals) if !path.is_empty() => Ok(SearchFilter::Json {
            path: path.to_owned(),
            equals,
        }),
        _ => Err(
            "expected key=KEY, header.NAME, header.NAME=VALUE, value.PATH, value.PATH=VALUE or \
             text=TEXT"
                .to_owned(),
        ),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_form_of_filter_is_parsed() {
        for (expression, expected) in [
            ("key=a.b=c", json!({ "type": "key", "equals": "a.b=c" })),
            ("key=", json!({ "type": "key", "equals": "" })),
            ("text=a b", json!({ "type": "text", "text": "a b" })),
            ("header.a.b", json!({ "type": "header", "name": "a.b" })),
            (
                "header.a=1",
                json!({ "type": "header", "name": "a", "equals": "1" }),
            ),
            (r"value.a\.b", json!({ "type": "json", "path": r"a\.b" })),
            (
                "value.a.0=x",
                json!({ "type": "json", "path": "a.0", "equals": "x" }),
            ),
        ] {
            assert_eq!(json!(parse(expression).unwrap()), expected, "{expression}");
        }
    }

    #[test]
    fn invalid_filter_lists_the_forms() {
        for expression in ["", "key", "text", "value=1", "value.", "header.=1", "a.b=1"] {
            let error = parse(expression).unwrap_err();
            assert!(error.contains("value.PATH=VALUE"), "{expression}");
        }
    }
}
