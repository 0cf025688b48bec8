//! Tests of the compatibility rules. Most cases are a loose schema and a strict one.

use serde_json::{Value, json};

use crate::CompatibilityPolicy;
use crate::json::tests::{DRAFT_2020, chain, parse};

/// Returns each incompatibility as `RULE path`.
fn findings(reader: &Value, writer: &Value) -> Vec<String> {
    let found = parse(reader).incompatibilities(&parse(writer), CompatibilityPolicy::Strict);
    let lines = found.iter().map(|it| format!("{} {}", it.rule, it.path));
    lines.collect()
}

fn assert_reads(reader: &Value, writer: &Value) {
    let found = findings(reader, writer);
    assert!(found.is_empty(), "{reader} reading {writer}: {found:?}");
}

/// Checks that each loose schema reads the strict one's data, that the reverse has exactly the
/// given finding, and that both are compatible with themselves.
fn assert_tightenings(cases: &[(&str, &str, &str)]) {
    for (loose, strict, finding) in cases {
        let loose: Value = serde_json::from_str(loose).unwrap();
        let strict: Value = serde_json::from_str(strict).unwrap();
        assert_reads(&loose, &loose);
        assert_reads(&strict, &strict);
        assert_reads(&loose, &strict);
        assert_eq!(findings(&strict, &loose), [*finding], "{strict} {loose}");
    }
}

#[rustfmt::skip]
const SCALARS: &[(&str, &str, &str)] = &[
    (r#"{"type":"number"}"#, r#"{"type":"integer"}"#, "TYPE_NARROWED #"),
    (r#"{"type":["null","string"]}"#, r#"{"type":"string"}"#, "TYPE_NARROWED #"),
    ("true", "false", "TYPE_CHANGED #"),
    (r#"{"enum":[1,2,3]}"#, r#"{"enum":[2.0,1]}"#, "ENUM_ARRAY_NARROWED #/enum"),
    (r#"{"enum":["a","b"]}"#, r#"{"const":"a"}"#, "ENUM_ARRAY_NARROWED #/const"),
    (r#"{"type":"string"}"#, r#"{"enum":["a"]}"#, "ENUM_ARRAY_ADDED #/enum"),
    ("{}", r#"{"maximum":1}"#, "MAXIMUM_ADDED #/maximum"),
    (r#"{"maximum":9007199254740993}"#, r#"{"maximum":9007199254740992}"#,
        "MAXIMUM_DECREASED #/maximum"),
    (r#"{"minimum":-1}"#, r#"{"minimum":0.5}"#, "MINIMUM_INCREASED #/minimum"),
    (r#"{"exclusiveMinimum":1}"#, r#"{"exclusiveMinimum":2}"#,
        "EXCLUSIVE_MINIMUM_INCREASED #/exclusiveMinimum"),
    (r#"{"exclusiveMaximum":2}"#, r#"{"exclusiveMaximum":1}"#,
        "EXCLUSIVE_MAXIMUM_DECREASED #/exclusiveMaximum"),
    ("{}", r#"{"multipleOf":2}"#, "MULTIPLE_OF_ADDED #/multipleOf"),
    (r#"{"multipleOf":0.1}"#, r#"{"multipleOf":0.3}"#, "MULTIPLE_OF_EXPANDED #/multipleOf"),
    (r#"{"maxLength":9}"#, r#"{"maxLength":8}"#, "MAX_LENGTH_DECREASED #/maxLength"),
    (r#"{"minLength":0}"#, r#"{"minLength":1}"#, "MIN_LENGTH_INCREASED #/minLength"),
    ("{}", r#"{"pattern":"^a"}"#, "PATTERN_ADDED #/pattern"),
];

#[rustfmt::skip]
const OBJECTS: &[(&str, &str, &str)] = &[
    (r#"{"type":"object"}"#, r#"{"type":"object","properties":{"a/b":{"type":"string"}}}"#,
        "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL #/properties/a~1b"),
    (r#"{"type":"object","properties":{"a":{}},"additionalProperties":false}"#,
        r#"{"type":"object","additionalProperties":false}"#,
        "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL #/properties/a"),
    (r#"{"patternProperties":{"^n":{"type":"number"}}}"#,
        r#"{"patternProperties":{"^n":{"type":"number"}},"properties":{"n1":{"type":"integer"}}}"#,
        "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL #/properties/n1"),
    (r#"{"additionalProperties":{"type":"integer"},"properties":{"a":{"type":"number"}}}"#,
        r#"{"additionalProperties":{"type":"integer"}}"#,
        "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL #/properties/a"),
    ("{}", r#"{"additionalProperties":false}"#,
        "ADDITIONAL_PROPERTIES_REMOVED #/additionalProperties"),
    ("{}", r#"{"additionalProperties":{"type":"null"}}"#,
        "ADDITIONAL_PROPERTIES_NARROWED #/additionalProperties"),
    ("{}", r#"{"patternProperties":{"a":{"type":"null"}}}"#, "TYPE_NARROWED #/patternProperties/a"),
    ("{}", r#"{"required":["a"]}"#, "REQUIRED_ATTRIBUTE_ADDED #/required/a"),
    ("{}", r#"{"minProperties":1}"#, "MIN_PROPERTIES_ADDED #/minProperties"),
    ("{}", r#"{"propertyNames":{"maxLength":3}}"#, "MAX_LENGTH_ADDED #/propertyNames/maxLength"),
    ("{}", r#"{"dependencies":{"a":["b"]}}"#, "DEPENDENCY_ARRAY_ADDED #/dependencies/a"),
    (r#"{"dependencies":{"a":["b"]}}"#, r#"{"dependencies":{"a":["b","c"]}}"#,
        "DEPENDENCY_ARRAY_EXTENDED #/dependencies/a"),
    ("{}", r#"{"dependencies":{"a":{"required":["b"]}}}"#,
        "DEPENDENCY_SCHEMA_ADDED #/dependencies/a"),
];

#[rustfmt::skip]
const ARRAYS: &[(&str, &str, &str)] = &[
    (r#"{"items":{"type":"number"}}"#, r#"{"items":{"type":"integer"}}"#, "TYPE_NARROWED #/items"),
    (r#"{"maxItems":2}"#, r#"{"maxItems":1}"#, "MAX_ITEMS_DECREASED #/maxItems"),
    (r#"{"uniqueItems":false}"#, r#"{"uniqueItems":true}"#, "UNIQUE_ITEMS_ADDED #/uniqueItems"),
    ("{}", r#"{"contains":{"const":1}}"#, "CONTAINS_ADDED #/contains"),
    (r#"{"items":[{}]}"#, r#"{"items":[{},{"type":"null"}]}"#,
        "ITEM_ADDED_TO_OPEN_CONTENT_MODEL #/items/1"),
    (r#"{"items":[{},{}],"additionalItems":false}"#, r#"{"items":[{}],"additionalItems":false}"#,
        "ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL #/items/1"),
    (r#"{"items":{"type":"number"}}"#,
        r#"{"items":[{"type":"integer"}],"additionalItems":{"type":"number"}}"#,
        "ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL #/items/0"),
    (r#"{"items":[{}]}"#, r#"{"items":[{}],"additionalItems":false}"#,
        "ADDITIONAL_ITEMS_REMOVED #/items"),
];

#[rustfmt::skip]
const COMBINATORS: &[(&str, &str, &str)] = &[
    (r#"{"oneOf":[{"type":"null"},{"type":"string"}]}"#, r#"{"type":"string"}"#, "TYPE_CHANGED #"),
    (r#"{"type":["null","string","boolean"]}"#, r#"{"oneOf":[{"type":"string"},{"type":"null"}]}"#,
        "SUM_TYPE_NARROWED #"),
    (r#"{"anyOf":[{"const":1},{"const":2},{"const":3}]}"#, r#"{"anyOf":[{"const":2},{"const":1}]}"#,
        "COMBINED_TYPE_SUBSCHEMAS_CHANGED #"),
    (r#"{"anyOf":[{"minimum":1},{"maximum":2}]}"#, r#"{"oneOf":[{"minimum":1},{"maximum":2}]}"#,
        "COMBINED_TYPE_CHANGED #"),
    (r#"{"oneOf":[{"type":"null"},{"type":"number"}]}"#,
        r#"{"oneOf":[{"type":"null"},{"type":"number","maximum":1}]}"#,
        "MAXIMUM_ADDED #/oneOf/1/maximum"),
    (r#"{"allOf":[{"minimum":1},{"maximum":9}]}"#,
        r#"{"allOf":[{"maximum":9},{"multipleOf":2},{"minimum":1}]}"#, "PRODUCT_TYPE_EXTENDED #"),
    (r#"{"not":{"type":"integer"}}"#, r#"{"not":{"type":"number"}}"#, "NOT_TYPE_EXTENDED #/not"),
    ("{}", r#"{"if":{"minimum":1},"then":false}"#, "CONDITION_CHANGED #/if"),
    (r#"{"if":{"minimum":1},"then":{}}"#, r#"{"if":{"minimum":1},"then":{"maximum":2}}"#,
        "MAXIMUM_ADDED #/then/maximum"),
];

#[test]
fn types_values_and_bounds_may_only_be_loosened() {
    assert_tightenings(SCALARS);
}

#[test]
fn objects_follow_their_content_model() {
    assert_tightenings(OBJECTS);
}

#[test]
fn arrays_and_tuples_follow_their_content_model() {
    assert_tightenings(ARRAYS);
}

#[test]
fn combinators_may_only_be_loosened() {
    assert_tightenings(COMBINATORS);
}

#[test]
fn unrelated_values_are_reported_as_changed() {
    for (keyword, reader, writer, finding) in [
        ("type", json!("string"), json!("null"), "TYPE_CHANGED #"),
        ("enum", json!([1]), json!([2]), "ENUM_ARRAY_CHANGED #/enum"),
        (
            "pattern",
            json!("a"),
            json!("b"),
            "PATTERN_CHANGED #/pattern",
        ),
    ] {
        let found = findings(&json!({keyword: reader}), &json!({keyword: writer}));
        assert_eq!(found, [finding]);
    }
}

#[test]
fn annotations_drafts_and_definition_names_do_not_matter() {
    let old = json!({"title": "A", "items": [{"type": "string", "format": "date"}]});
    let new = json!({
        "$schema": DRAFT_2020,
        "title": "B",
        "prefixItems": [{"$ref": "#/$defs/day"}],
        "$defs": {"day": {"type": "string", "default": ""}},
    });
    assert_reads(&new, &old);
    assert_reads(&old, &new);
}

#[test]
fn new_required_property_needs_a_default() {
    let writer = json!({"type": "object", "additionalProperties": false});
    let mut reader = writer.clone();
    reader["properties"] = json!({"a": {"type": "integer"}});
    reader["required"] = json!(["a"]);
    assert_eq!(
        findings(&reader, &writer),
        ["REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL #/required/a"]
    );
    reader["properties"]["a"]["default"] = json!(0);
    assert_reads(&reader, &writer);
}

#[test]
fn property_added_to_an_open_object_explains_the_remedy() {
    let writer = json!({"type": "object"});
    assert_reads(&json!({"properties": {"email": {"title": "x"}}}), &writer);
    let reader = parse(&json!({"properties": {"email": {"type": "string"}}}));
    let message =
        &reader.incompatibilities(&parse(&writer), CompatibilityPolicy::Strict)[0].message;
    assert!(message.contains("`email`"), "{message}");
    assert!(message.contains(r#""additionalProperties": false"#));
}

#[test]
fn nested_unions_are_compatible_with_themselves() {
    let inner = json!({"anyOf": [{"type": "string"}, {"type": "null"}]});
    let both = json!({"type": "integer", "allOf": [{"minimum": 1}]});
    let schema = json!({"oneOf": [inner, both]});
    assert_reads(&schema, &schema);
}

#[test]
fn recursive_schemas_are_compared_through_their_references() {
    let tree = |leaf: &str| {
        json!({"oneOf": [
            {"type": "array", "items": {"$ref": "#"}},
            {"type": "object", "properties": {"leaf": {"type": leaf}}},
        ]})
    };
    assert_reads(&tree("number"), &tree("integer"));
    assert_eq!(
        findings(&tree("integer"), &tree("number")),
        ["TYPE_NARROWED #/oneOf/1/properties/leaf"]
    );
}

#[test]
fn failed_branch_does_not_leave_its_assumptions_behind() {
    // `child` is compatible only if `parent` is, which the first branch of `a` refutes.
    let schema = |leaf: &str| {
        let parent = json!({"$ref": "#/definitions/parent"});
        let child = json!({"$ref": "#/definitions/child"});
        json!({
            "properties": {"a": {"anyOf": [parent, {"type": "object"}]}, "b": child},
            "definitions": {
                "parent": {"properties": {"child": child, "leaf": {"type": leaf}}},
                "child": {"properties": {"parent": parent}},
            },
        })
    };
    assert_eq!(
        findings(&schema("integer"), &schema("number")),
        ["TYPE_NARROWED #/properties/b/properties/parent/properties/leaf"]
    );
}

#[test]
fn shared_definitions_are_compared_once_and_depth_is_bounded() {
    let doubling = chain(100, |next| json!({"properties": {"a": next, "b": next}}));
    assert_reads(&doubling, &doubling);
    let deep = chain(1000, |next| json!({"items": next}));
    assert_eq!(findings(&deep, &deep), ["SCHEMA_TOO_COMPLEX #"]);
}
