//! Tests of parsing, references, payloads and limits.

use serde_json::{Map, Value, json};

use super::JsonSchema;
use super::link::{PATTERNS_MAX, SUBSCHEMAS_MAX};
use crate::{Dependency, SchemaError};

const DRAFT_4: &str = "http://json-schema.org/draft-04/schema#";
pub(super) const DRAFT_2020: &str = "https://json-schema.org/draft/2020-12/schema";

pub(super) fn parse(schema: &Value) -> JsonSchema {
    JsonSchema::parse(&schema.to_string(), &[]).unwrap()
}

fn parse_error(schema: &Value) -> SchemaError {
    JsonSchema::parse(&schema.to_string(), &[]).unwrap_err()
}

fn accepts(schema: &JsonSchema, payload: &str) -> bool {
    schema.validate(payload.as_bytes()).is_ok()
}

/// Returns a schema of `length` definitions, each of which `link` builds from a reference to the
/// next. The last one refers to a string.
pub(super) fn chain(length: usize, link: impl Fn(Value) -> Value) -> Value {
    let reference = |index: usize| json!({"$ref": format!("#/definitions/{index}")});
    let mut definitions: Map<String, Value> = (0..length)
        .map(|index| (index.to_string(), link(reference(index + 1))))
        .collect();
    definitions.insert(length.to_string(), json!({"type": "string"}));
    json!({"$ref": "#/definitions/0", "definitions": definitions})
}

fn nested_arrays(depth: usize, innermost: &str) -> String {
    format!("{}{innermost}{}", "[".repeat(depth), "]".repeat(depth))
}

#[test]
fn canonical_text_keeps_key_order_and_normalized_text_sorts() {
    let text = "{ \"title\": \"Order\",\r\n \"maximum\": 1.50, \"x\": {\"b\": 1, \"a\": 2} }";
    let schema = JsonSchema::parse(text, &[]).unwrap();
    let canonical = r#"{"title":"Order","maximum":1.50,"x":{"b":1,"a":2}}"#;
    let normalized = r#"{"maximum":1.50,"title":"Order","x":{"a":2,"b":1}}"#;
    assert_eq!(schema.canonical_text(), canonical);
    assert_eq!(schema.normalized_text(), normalized);
    assert_eq!(schema.record_name().as_deref(), Some("Order"));
    for text in [canonical, normalized] {
        let again = JsonSchema::parse(text, &[]).unwrap();
        assert_eq!(again.canonical_text(), text);
        assert_eq!(again.normalized_text(), normalized);
    }
}

#[test]
fn malformed_keywords_are_rejected_but_annotations_are_not_checked() {
    for schema in [
        json!(7),
        json!({"type": "text"}),
        json!({"properties": []}),
        json!({"allOf": [1]}),
        json!({"pattern": "("}),
        json!({"$ref": "#/definitions/missing"}),
        json!({"$schema": DRAFT_2020, "items": {"$dynamicRef": "#node"}}),
    ] {
        let error = parse_error(&schema);
        assert!(matches!(error, SchemaError::Invalid(_)), "{schema}");
    }
    let message = parse_error(&json!({"properties": {"id": {"minLength": -1}}})).to_string();
    assert!(message.contains("properties.id.minLength"), "{message}");
    assert!(accepts(&parse(&json!({"description": null})), "1"));
}

#[test]
fn each_draft_has_its_own_semantics_and_draft_7_is_the_default() {
    let mut siblings = json!({"$ref": "#/$defs/a", "maximum": 1, "$defs": {"a": {}}});
    let mut date = json!({"format": "date"});
    assert!(accepts(&parse(&siblings), "2"));
    assert!(!accepts(&parse(&date), r#""soon""#));
    siblings["$schema"] = DRAFT_2020.into();
    date["$schema"] = DRAFT_2020.into();
    assert!(!accepts(&parse(&siblings), "2"));
    assert!(accepts(&parse(&date), r#""soon""#));

    let exclusive = parse(&json!({"$schema": DRAFT_4, "maximum": 5, "exclusiveMaximum": true}));
    assert!(accepts(&exclusive, "4") && !accepts(&exclusive, "5"));
    for tuple in [
        json!({"items": [{"type": "string"}], "additionalItems": false}),
        json!({"$schema": DRAFT_2020, "prefixItems": [{"type": "string"}], "items": false}),
    ] {
        let tuple = parse(&tuple);
        assert!(accepts(&tuple, r#"["a"]"#));
        assert!(!accepts(&tuple, "[1]") && !accepts(&tuple, r#"["a","b"]"#));
    }
    let dependent = parse(&json!({"dependencies": {"a": ["b"], "b": {"required": ["c"]}}}));
    assert!(accepts(&dependent, r#"{"a":1,"b":1,"c":1}"#));
    assert!(!accepts(&dependent, r#"{"a":1}"#) && !accepts(&dependent, r#"{"b":1}"#));
    assert!(accepts(&parse(&json!(true)), "1") && !accepts(&parse(&json!(false)), "1"));
}

#[test]
fn references_resolve_by_name_id_anchor_and_pointer() {
    let money = r##"{"$id":"urn:shop:money","type":"integer","definitions":{
        "a/b c":{"type":"boolean"},"code":{"$id":"#code","type":"string"}}}"##;
    let dependencies = [
        Dependency {
            name: "money.json",
            text: money,
        },
        Dependency {
            name: "price list",
            text: r#"{"items":{"$ref":"money.json"}}"#,
        },
    ];
    for (reference, valid) in [
        ("money.json", "1"),
        ("./money.json#", "1"),
        ("urn:shop:money", "1"),
        ("money.json#code", r#""EUR""#),
        ("money.json#/definitions/a~1b%20c", "true"),
        ("price list", "[1]"),
    ] {
        let text = json!({"$ref": reference}).to_string();
        let schema = JsonSchema::parse(&text, &dependencies).unwrap();
        assert!(accepts(&schema, valid), "{reference}");
        assert!(!accepts(&schema, "[null]"), "{reference}");
    }
}

#[test]
fn unlisted_references_are_rejected_with_the_remedy() {
    for reference in ["https://registry.invalid/a.json", "file:///missing/a.json"] {
        let message = parse_error(&json!({"items": {"$ref": reference}})).to_string();
        assert!(message.contains(reference), "{message}");
        assert!(message.contains("list it in `references`"), "{message}");
    }
}

#[test]
fn payloads_keep_their_bytes() {
    let schema = parse(&json!({"type": "object", "required": ["z"]}));
    let payload = r#"{"z": 1.10, "a": 123456789012345678901234567890, "e": 1E2}"#;
    let mut out = Vec::new();
    schema.encode(payload, &mut out).unwrap();
    schema.encode_plain(payload, &mut out).unwrap();
    schema.decode(payload.as_bytes(), &mut out).unwrap();
    assert_eq!(String::from_utf8(out).unwrap(), payload.repeat(3));
}

#[test]
fn decode_checks_the_syntax_but_not_the_schema() {
    let schema = parse(&json!({"type": "string"}));
    assert_eq!(schema.decode(b"1", &mut Vec::new()), Ok(()));
    let malformed: [&[u8]; 4] = [b"", b"{", b"1 2", b"\"\xff\""];
    for payload in malformed {
        let error = schema.decode(payload, &mut Vec::new()).unwrap_err();
        assert!(error.message.starts_with("invalid JSON"), "{error}");
    }
}

#[test]
fn validation_errors_name_the_path_and_shorten_the_value() {
    let tags = json!({"properties": {"tags": {"items": {"type": "integer"}}}});
    let schema = parse(&json!({"additionalProperties": tags}));
    let payload = json!({"7": {"tags": [1, 2, "é".repeat(5000)]}}).to_string();
    let error = schema.validate(payload.as_bytes()).unwrap_err();
    assert_eq!(error.path, "7.tags[2]");
    assert!(error.message.contains("integer"), "{error}");
    assert!(error.message.len() < 200, "{error}");
}

#[test]
fn encode_plain_converts_strings_only_where_no_string_is_allowed() {
    let schema = parse(&json!({
        "properties": {
            "zip": {"type": "string"},
            "price": {"$ref": "#/definitions/price"},
            "paid": {"type": "boolean"},
            "count": {"oneOf": [{"type": "null"}, {"type": "integer"}]},
        },
        "definitions": {"price": {"type": "number"}},
    }));
    let row = r#"{"zip":"123","price":"1.50","paid":"true","count":"","note":"4"}"#;
    let mut out = Vec::new();
    schema.encode(row, &mut out).unwrap_err();
    schema.encode_plain(row, &mut out).unwrap();
    let expected = r#"{"zip":"123","price":1.50,"paid":true,"count":null,"note":"4"}"#;
    assert_eq!(String::from_utf8(out).unwrap(), expected);
    let error = schema.encode_plain(r#"{"price":"low"}"#, &mut Vec::new());
    assert_eq!(error.unwrap_err().path, "price");
}

#[test]
fn reference_cycles_that_consume_no_input_are_rejected() {
    for schema in [
        json!({"$ref": "#"}),
        json!({"anyOf": [{"type": "null"}, {"not": {"$ref": "#"}}]}),
        json!({"dependencies": {"a": {"$ref": "#"}}}),
        json!({"items": {"$ref": "#/a"}, "a": {"$ref": "#/b"}, "b": {"$ref": "#/a"}}),
    ] {
        let message = parse_error(&schema).to_string();
        assert!(message.contains("cycle"), "{schema}: {message}");
    }
}

#[test]
fn exponential_deep_and_oversized_schemas_are_rejected() {
    let patterns: Vec<Value> = (0..=PATTERNS_MAX)
        .map(|index| json!({"pattern": format!("a{index}")}))
        .collect();
    for (schema, cause) in [
        (chain(25, |next| json!({"allOf": [next, next]})), "20000"),
        (chain(5000, |next| next), "more than 64"),
        (json!({"items": vec![true; SUBSCHEMAS_MAX]}), "100000"),
        (json!({"anyOf": patterns}), "patterns"),
    ] {
        let error = parse_error(&schema);
        assert!(matches!(error, SchemaError::TooLarge(_)), "{error}");
        assert!(error.to_string().contains(cause), "{error}");
    }
    let deep = JsonSchema::parse(&r#"{"not":"#.repeat(100_000), &[]);
    assert!(matches!(deep, Err(SchemaError::TooLarge(_))));
}

#[test]
fn long_chains_of_nested_definitions_fit_the_stack() {
    let nest = |next: Value| (0..55).fold(next, |inner, _| json!({"items": inner}));
    let schema = parse(&chain(40, nest));
    assert!(accepts(&schema, &nested_arrays(100, "")));
}

#[test]
fn payload_depth_is_limited_by_the_recursion_of_the_schema() {
    let simple = parse(&json!({"items": {"$ref": "#"}}));
    assert!(accepts(&simple, &nested_arrays(100, "1")));
    assert!(!accepts(&simple, &nested_arrays(101, "1")));
    assert!(!accepts(&simple, &"[".repeat(1_000_000)));

    let innermost = json!({"type": "array", "items": {"$ref": "#"}});
    let wrap = |inner: Value, _| json!({"allOf": [inner]});
    let layered = parse(&(0..28).fold(innermost, wrap));
    assert_eq!(layered.cost.payload_depth_max(), 16);
    assert!(accepts(&layered, &nested_arrays(16, "")));
    let error = layered.validate(nested_arrays(16, "1").as_bytes());
    assert_eq!(error.unwrap_err().path, "[0]".repeat(16));
    let error = layered.validate(nested_arrays(17, "").as_bytes());
    assert!(error.unwrap_err().message.contains("16 levels"));
}

#[test]
fn branching_recursion_does_not_take_exponential_time() {
    let branch = json!({"type": "array", "items": {"$ref": "#"}});
    for keyword in ["allOf", "anyOf"] {
        let schema = parse(&json!({keyword: [branch, branch]}));
        assert!(accepts(&schema, &nested_arrays(90, "")), "{keyword}");
        assert!(!accepts(&schema, &nested_arrays(90, "1")), "{keyword}");
    }
}

#[test]
fn patterns_support_look_ahead_and_stop_backtracking() {
    let look_ahead = parse(&json!({"pattern": "^(?!tmp)[a-z]+$"}));
    assert!(accepts(&look_ahead, r#""orders""#) && !accepts(&look_ahead, r#""tmpx""#));
    let payload = format!("\"{}!\"", "a".repeat(200));
    for pattern in ["^(a+)+$", r"^(a|aa)+\1$"] {
        assert!(!accepts(&parse(&json!({"pattern": pattern})), &payload));
    }
}

#[test]
fn raw_value_key_of_serde_json_is_an_ordinary_key() {
    let wrap = |inner: &str| format!(r#"{{"$serde_json::private::RawValue":"{inner}"}}"#);
    assert!(!accepts(&parse(&json!({"type": "integer"})), &wrap("1")));
    assert!(accepts(&parse(&json!({"type": "object"})), &wrap("1")));
    let schema = JsonSchema::parse(&wrap("false"), &[]).unwrap();
    assert!(accepts(&schema, "1"));
}

#[test]
fn numbers_beyond_a_double_are_decoded_but_not_validated() {
    let schema = parse(&json!({}));
    assert_eq!(schema.decode(b"[1e400]", &mut Vec::new()), Ok(()));
    let error = schema.validate(b"[1e400]").unwrap_err();
    assert!(error.message.contains("1e400 is out of range"), "{error}");
    let deep = nested_arrays(101, "");
    let error = schema.decode(deep.as_bytes(), &mut Vec::new()).unwrap_err();
    assert!(error.message.contains("100 levels"), "{error}");
}

#[test]
fn hyphen_after_a_class_escape_is_a_literal() {
    let email = parse(&json!({"pattern": r"^[\w-\.]+@([\w-]+\.)+\w-\d$"}));
    assert!(accepts(&email, r#""a-b.c@d-e.f-1""#));
    assert!(!accepts(&email, r#""a b@d.f-1""#));
    let keys = parse(&json!({"patternProperties": {r"^[\d-x]+$": false}}));
    assert!(!accepts(&keys, r#"{"1-x":0}"#) && accepts(&keys, r#"{"a":0}"#));
}

#[test]
fn required_may_repeat_a_name() {
    let schema = parse(&json!({"required": ["type", "id", "type"]}));
    assert!(accepts(&schema, r#"{"type":1,"id":1}"#) && !accepts(&schema, r#"{"id":1}"#));
}

#[test]
fn formats_of_later_drafts_are_not_enforced() {
    // Pydantic and Jackson write fractional seconds, which the format's grammar does not have.
    let duration = parse(&json!({"format": "duration"}));
    assert!(accepts(&duration, r#""PT1.5S""#));
    assert!(accepts(&parse(&json!({"format": "uuid"})), r#""1""#));
}
