//! Tests key canonicalisation. The expected forms are the output of parsing and reserialising with
//! Jackson 2.17.

use proptest::prelude::*;

use super::*;

fn canonical_text(text: &str) -> String {
    let key: &RawValue = serde_json::from_str(text).unwrap();
    String::from_utf8(canonical(key).unwrap().into_owned()).unwrap()
}

#[test]
fn equivalent_json_keys_have_the_same_canonical_bytes() {
    for (text, expected) in [
        (r#""Müller""#, r#""Müller""#),
        (r#""M\u00fcller""#, r#""Müller""#),
        (r#"{"id": 1}"#, r#"{"id":1}"#),
        (
            "{ \"b\" : [ 1 , true ,\tnull ] ,\r\n \"a\" : { } }",
            r#"{"b":[1,true,null],"a":{}}"#,
        ),
        (r#""a\/b\"\\\b\f\n\r\t""#, r#""a/b\"\\\b\f\n\r\t""#),
        (
            r#""\u001f\u0000\u0041\u0022\u005c\u000a\u007f""#,
            "\"\\u001F\\u0000A\\\"\\\\\\n\u{7f}\"",
        ),
        // Characters above U+FFFF are always escaped.
        (r#""\ud83d\ude00 é""#, r#""\uD83D\uDE00 é""#),
        (r#"{"😀": "😀"}"#, r#"{"\uD83D\uDE00":"\uD83D\uDE00"}"#),
        (r#""\ud83d x""#, r#""\uD83D x""#),
        ("-0", "0"),
        ("-0.0", "-0.0"),
        (
            "123456789012345678901234567890",
            "123456789012345678901234567890",
        ),
        ("[1.10, 1e5, 1E+7, -5]", "[1.1,100000.0,1.0E7,-5]"),
        ("12345678901234567890.10", "1.2345678901234567E19"),
        ("false", "false"),
        ("[]", "[]"),
        (r#"{"a":1,"b":2,"a":3}"#, r#"{"a":3,"b":2}"#),
        (r#"{"":1, "":2}"#, r#"{"":2}"#),
        (
            r#"{"a":{"x":1,"x":2},"b":2,"\u0061":{"y":[1,{"z":1,"z":2}],"y":5,"q":0},"b":7}"#,
            r#"{"a":{"y":5,"q":0},"b":7}"#,
        ),
        (
            r#"{"a":1,"a":2,"a":[{"c":1,"d":{"e":0,"e":1},"c":{"f":1,"f":2}}]}"#,
            r#"{"a":[{"c":{"f":2},"d":{"e":1}}]}"#,
        ),
    ] {
        assert_eq!(canonical_text(text), expected, "{text}");
        assert_eq!(canonical_text(expected), expected, "twice: {text}");
    }
}

#[test]
fn numbers_that_overflow_a_double_are_unchanged() {
    assert_eq!(canonical_text("[1e400, -1e401]"), "[1e400,-1e401]");
}

#[test]
fn canonical_scalars_are_borrowed() {
    for text in [r#""order-17""#, r#""Müller""#, "17", "-5"] {
        let key: &RawValue = serde_json::from_str(text).unwrap();
        assert!(matches!(canonical(key), Ok(Cow::Borrowed(_))), "{text}");
    }
}

#[test]
fn keys_are_limited_only_by_record_size() {
    let deep = format!("{} {}", "[".repeat(100_000), "]".repeat(100_000));
    assert_eq!(canonical_text(&deep), deep.replace(' ', ""));
    // Every level has a duplicate field. The nested value must not be copied once per level.
    let twice = format!("{}1{}", r#"{"a":0,"a":"#.repeat(50_000), "}".repeat(50_000));
    let once = format!("{}1{}", r#"{"a":"#.repeat(50_000), "}".repeat(50_000));
    assert_eq!(canonical_text(&twice), once);
    let long = format!("[\"{}\"]", "x".repeat(JSON_KEY_BYTES_MAX));
    let key: &RawValue = serde_json::from_str(&long).unwrap();
    assert_eq!(canonical(key).unwrap_err().error_code(), 413);
}

/// Generates JSON without decimals or characters above U+FFFF, for which `serde_json` also writes
/// the canonical form.
fn plain_json() -> impl Strategy<Value = serde_json::Value> {
    let leaf = prop_oneof![
        any::<bool>().prop_map(Into::into),
        any::<i64>().prop_map(Into::into),
        "[ -~é\u{2028}\"\\\\/\n\t]{0,8}".prop_map(Into::into),
    ];
    leaf.prop_recursive(4, 32, 4, |inner| {
        prop_oneof![
            proptest::collection::vec(inner.clone(), 0..4).prop_map(Into::into),
            proptest::collection::btree_map("[a-c\"é]{0,2}", inner, 0..4)
                .prop_map(|fields| fields.into_iter().collect()),
        ]
    })
}

proptest! {
    #[test]
    fn whitespace_is_ignored(value in plain_json()) {
        let pretty = serde_json::to_string_pretty(&value).unwrap();
        prop_assert_eq!(canonical_text(&pretty), value.to_string());
    }

    #[test]
    fn canonicalisation_is_idempotent(text in "[\\[\\]{}:,\"a\\\\u0-9eE.+ -]{1,24}") {
        if serde_json::from_str::<&RawValue>(&text).is_ok() {
            let once = canonical_text(&text);
            prop_assert_eq!(&canonical_text(&once), &once);
        }
    }
}
