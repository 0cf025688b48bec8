//! Tests of Avro's canonical texts, compatibility rules and encodings.

use apache_avro::types::Value;
use apache_avro::writer::datum::GenericDatumWriter;
use proptest::prelude::*;

use super::*;

const ORDER: &str = r#"{"type":"record","name":"shop.Order","fields":[
    {"name":"id","type":"long"},
    {"name":"paid","type":"boolean"},
    {"name":"weight","type":"float"},
    {"name":"price","type":"double"},
    {"name":"token","type":"bytes"},
    {"name":"code","type":{"type":"fixed","name":"Code","size":2}},
    {"name":"state","type":{"type":"enum","name":"State","symbols":["NEW","SENT"]}},
    {"name":"tags","type":{"type":"array","items":"string"}},
    {"name":"counts","type":{"type":"map","values":"int"}},
    {"name":"note","type":["null","string"]}]}"#;

const LIST: &str =
    r#"{"type":"record","name":"List","fields":[{"name":"next","type":["null","List"]}]}"#;

fn parse(text: &str) -> AvroSchema {
    AvroSchema::parse(text, &[]).unwrap()
}

fn record(fields: &str) -> String {
    format!(r#"{{"type":"record","name":"R","fields":[{fields}]}}"#)
}

fn to_binary(schema: &AvroSchema, json: &str) -> Result<Vec<u8>, DataError> {
    let mut out = Vec::new();
    schema.encode(json, &mut out).map(|()| out)
}

fn to_json(schema: &AvroSchema, payload: &[u8]) -> Result<String, DataError> {
    let mut out = Vec::new();
    schema.decode(payload, &mut out)?;
    Ok(String::from_utf8(out).unwrap())
}

fn findings(reader: &str, writer: &str) -> Vec<String> {
    let findings = parse(reader).incompatibilities(&parse(writer));
    let findings = findings.iter();
    findings.map(|f| format!("{}@{}", f.rule, f.path)).collect()
}

/// Returns a record whose field `fN` has the type `TN`. Each type has `width` fields of the
/// previous type, with empty objects as defaults.
fn chain(length: usize, width: usize) -> String {
    let fields = (0..length).map(|level| {
        let inner = (0..if level == 0 { 0 } else { width }).map(|at| {
            format!(
                r#"{{"name":"x{at}","type":"T{}","default":{{}}}}"#,
                level - 1
            )
        });
        let inner = inner.collect::<Vec<_>>().join(",");
        let definition = format!(r#"{{"type":"record","name":"T{level}","fields":[{inner}]}}"#);
        format!(r#"{{"name":"f{level}","type":{definition},"default":{{}}}}"#)
    });
    record(&fields.collect::<Vec<_>>().join(","))
}

#[test]
fn equivalent_notations_have_one_canonical_text() {
    let expected = concat!(
        r#"{"type":"record","name":"R","namespace":"a.b","doc":"d","fields":["#,
        r#"{"name":"s","type":"string","default":"x"},"#,
        r#"{"name":"e","type":{"type":"enum","name":"E","symbols":["A"],"default":"A"}},"#,
        r#"{"name":"f","type":"E"}]}"#
    );
    let verbose = r#"{"fields":[
        {"default":"x","type":{"type":"string"},"name":"s","order":"ascending"},
        {"name":"e","type":{"default":"A","type":"enum","name":"E","namespace":"a.b",
            "symbols":["A"]}},
        {"name":"f","type":{"type":"a.b.E"}}],
        "doc":"d","name":"a.b.R","namespace":"ignored","type":"record"}"#;
    assert_eq!(parse(verbose).canonical_text(), expected);
    assert_eq!(parse(expected).canonical_text(), expected);
    assert_eq!(parse(expected).record_name().unwrap(), "a.b.R");
}

#[test]
fn null_namespace_survives_printing() {
    let text = concat!(
        r#"{"type":"record","name":"R","namespace":"a","fields":["#,
        r#"{"name":"x","type":{"type":"fixed","name":"F","namespace":"","size":1}},"#,
        r#"{"name":"y","type":"F"}]}"#
    );
    assert_eq!(parse(text).canonical_text(), text);
}

#[test]
fn namespaces_with_hyphens_and_non_ascii_names_are_accepted() {
    // Debezium derives the namespace from the topic prefix and the table.
    let text = concat!(
        r#"{"type":"record","name":"Envelope","namespace":"db-1.2024.orders","fields":["#,
        r#"{"name":"before","type":["null",{"type":"record","name":"Value","fields":["#,
        r#"{"name":"größe","type":{"type":"enum","name":"Größe","namespace":"db-1","#,
        r#""symbols":["GROß"],"default":"GROß"}},{"name":"alt","type":"db-1.Größe"}],"#,
        r#""connect.name":"db-1.2024.orders.Value"}],"default":null},"#,
        r#"{"name":"after","type":["null","Value"],"default":null}]}"#
    );
    let schema = parse(text);
    assert_eq!(schema.canonical_text(), text);
    let json =
        r#"{"before":null,"after":{"db-1.2024.orders.Value":{"größe":"GROß","alt":"GROß"}}}"#;
    assert_eq!(to_json(&schema, &[0, 2, 0, 0]).unwrap(), json);
}

#[test]
fn only_normalization_sorts_properties_and_aliases() {
    let schema =
        parse(r#"{"aliases":["n.Z","m.A"],"z":1,"a":2,"type":"fixed","name":"n.F","size":1}"#);
    let head = r#"{"type":"fixed","name":"F","namespace":"n","size":1"#;
    let canonical = format!(r#"{head},"z":1,"a":2,"aliases":["Z","m.A"]}}"#);
    assert_eq!(schema.canonical_text(), canonical);
    let other = parse(&format!(r#"{head},"z":1,"a":2,"aliases":["m.A","Z"]}}"#));
    let normalized = format!(r#"{head},"a":2,"z":1,"aliases":["Z","m.A"]}}"#);
    assert_eq!(other.normalized_text(), normalized);
    assert_eq!(parse(&normalized).canonical_text(), normalized);
}

#[test]
fn referenced_types_are_printed_by_name_and_compared_by_structure() {
    let text = record(r#"{"name":"id","type":"n.Id"},{"name":"old","type":["null","n.Id"]}"#);
    let with_size = |size: usize| {
        let id = format!(r#"{{"type":"fixed","name":"n.Id","size":{size}}}"#);
        let dependency = Dependency {
            name: "n.Id",
            text: &id,
        };
        AvroSchema::parse(&text, &[dependency]).unwrap()
    };
    assert_eq!(with_size(1).canonical_text(), text);
    let payload = to_binary(&with_size(1), r#"{"id":"a","old":{"n.Id":"b"}}"#);
    assert_eq!(payload.unwrap(), b"a\x02b");
    let findings = with_size(2).incompatibilities(&with_size(1));
    assert_eq!(findings[0].rule, "FIXED_SIZE_MISMATCH");
    let error = AvroSchema::parse(&text, &[]).unwrap_err().to_string();
    assert!(error.contains("field `id`: unknown type `n.Id`"), "{error}");
}

#[test]
fn invalid_schemas_are_rejected() {
    let texts = [
        "",
        "7",
        r#"["int","int"]"#,
        r#"[["int"]]"#,
        r#"{"type":"array"}"#,
        r#"{"type":"fixed","name":"F","size":-1}"#,
        r#"{"type":"fixed","name":"1F","size":1}"#,
        r#"{"type":"enum","name":"E","symbols":["A","A"]}"#,
        r#"{"type":"enum","name":"E","symbols":["A"],"default":"B"}"#,
        &record(r#"{"name":"a","type":"int"},{"name":"a","type":"int"}"#),
        &record(r#"{"name":"a b","type":"int"}"#),
        &record(r#"{"name":"a","type":{"type":"fixed","name":"R","size":1}}"#),
    ];
    for text in texts {
        let result = AvroSchema::parse(text, &[]);
        assert!(matches!(result, Err(SchemaError::Invalid(_))), "{text}");
    }
}

#[test]
fn schema_depth_is_limited() {
    let nested = |depth: usize| {
        let open = r#"{"type":"array","items":"#.repeat(depth);
        AvroSchema::parse(&format!("{open}\"int\"{}", "}".repeat(depth)), &[])
    };
    assert!(nested(120).is_ok());
    assert!(matches!(nested(121), Err(SchemaError::TooLarge(_))));
}

#[test]
fn thirty_nullable_records_can_be_nested() {
    let text = (0..30).fold(r#""int""#.to_owned(), |inner, level| {
        let field = format!(r#"{{"name":"f","type":["null",{inner}]}}"#);
        format!(r#"{{"type":"record","name":"R{level}","fields":[{field}]}}"#)
    });
    assert_eq!(parse(&text).canonical_text(), text);
    assert!(findings(&text, &text).is_empty());
}

#[test]
fn compatible_changes_have_no_findings() {
    let int_field = record(r#"{"name":"a","type":"int"}"#);
    let pairs: [(&str, &str); 10] = [
        (r#""double""#, r#"["int","long","float"]"#),
        (r#""bytes""#, r#""string""#),
        (r#"["null","long"]"#, r#""int""#),
        (&record(""), &int_field),
        (
            &record(r#"{"name":"b","type":"int","default":1}"#),
            &int_field,
        ),
        (
            &record(r#"{"name":"b","type":"int","aliases":["a"]}"#),
            &int_field,
        ),
        (
            r#"{"type":"record","name":"S","aliases":["R"],"fields":[]}"#,
            &int_field,
        ),
        (
            r#"{"type":"record","name":"other.R","fields":[]}"#,
            &int_field,
        ),
        (
            r#"{"type":"enum","name":"E","symbols":["A"],"default":"A"}"#,
            r#"{"type":"enum","name":"E","symbols":["A","B"]}"#,
        ),
        (LIST, LIST),
    ];
    for (reader, writer) in pairs {
        assert!(findings(reader, writer).is_empty(), "{reader} {writer}");
    }
}

#[test]
fn incompatible_changes_name_the_field_and_the_rule() {
    let cases = [
        (r#""long""#, r#""int""#, "TYPE_MISMATCH@id"),
        (
            r#""items":"string""#,
            r#""items":"int""#,
            "TYPE_MISMATCH@tags[]",
        ),
        (r#""size":2"#, r#""size":3"#, "FIXED_SIZE_MISMATCH@code"),
        (r#""Code""#, r#""Key""#, "NAME_MISMATCH@code"),
        (r#","SENT""#, "", "MISSING_ENUM_SYMBOLS@state"),
        (r#""null","#, r#""int","#, "MISSING_UNION_BRANCH@note"),
        (r#"["null","string"]"#, r#""string""#, "TYPE_MISMATCH@note"),
        ("paid", "due", "READER_FIELD_MISSING_DEFAULT_VALUE@due"),
    ];
    for (old, new, expected) in cases {
        assert_eq!(findings(&ORDER.replace(old, new), ORDER), [expected]);
    }
}

#[test]
fn binary_encoding_matches_apache_avro() {
    let json = concat!(
        r#"{"id":-9223372036854775808,"paid":true,"weight":0.1,"price":-2.5,"token":"\u0000ÿ","#,
        r#""code":"ab","state":"SENT","tags":["é\"",""],"counts":{"k":300},"note":{"string":"n"}}"#
    );
    let text = |text: &str| Value::String(text.to_owned());
    let fields = [
        ("id", Value::Long(i64::MIN)),
        ("paid", Value::Boolean(true)),
        ("weight", Value::Float(0.1)),
        ("price", Value::Double(-2.5)),
        ("token", Value::Bytes(vec![0, 255])),
        ("code", Value::Fixed(2, b"ab".to_vec())),
        ("state", Value::Enum(1, "SENT".to_owned())),
        ("tags", Value::Array(vec![text("é\""), text("")])),
        (
            "counts",
            Value::Map([("k".to_owned(), Value::Int(300))].into()),
        ),
        ("note", Value::Union(1, Box::new(text("n")))),
    ];
    let value = Value::Record(fields.map(|(name, value)| (name.to_owned(), value)).into());
    let reference = apache_avro::Schema::parse_str(ORDER).unwrap();
    let writer = GenericDatumWriter::builder(&reference).build().unwrap();
    let expected = writer.write_value_to_vec(value).unwrap();

    let schema = parse(ORDER);
    assert_eq!(to_binary(&schema, json).unwrap(), expected);
    assert_eq!(to_json(&schema, &expected).unwrap(), json);
    for length in 0..expected.len() {
        assert!(schema.validate(&expected[..length]).is_err(), "{length}");
    }
}

#[test]
fn fields_may_be_reordered_or_left_to_their_defaults() {
    let schema = parse(&record(
        r#"{"name":"a","type":{"type":"int","logicalType":"date"}},
           {"name":"b","type":["string","null"],"default":"x"},
           {"name":"c","type":"double"}"#,
    ));
    let payload = to_binary(&schema, r#"{"c":"-Infinity","a":3.0}"#).unwrap();
    let expected = r#"{"a":3,"b":{"string":"x"},"c":"-Infinity"}"#;
    assert_eq!(to_json(&schema, &payload).unwrap(), expected);
}

#[test]
fn encoding_errors_name_the_path() {
    let schema = parse(&record(
        r#"{"name":"a","type":{"type":"array","items":["null","int","R"]}}"#,
    ));
    let cases = [
        ("{}", "a", "missing"),
        (r#"{"a":[],"b":1}"#, "b", "no such field"),
        (r#"{"a":[null,1]}"#, "a[1]", "wrap a value"),
        (r#"{"a":[{"int":2147483648}]}"#, "a[0]", "32-bit"),
        (r#"{"a":[{"int":"1"}]}"#, "a[0]", "32-bit"),
        (r#"{"a":[{"R":{"a":[{"int":1.5}]}}]}"#, "a[0].a[0]", "1.5"),
    ];
    for (json, path, message) in cases {
        let error = to_binary(&schema, json).unwrap_err();
        assert_eq!(error.path, path);
        assert!(error.message.contains(message), "{error}");
    }
}

#[test]
fn plain_notation_accepts_unwrapped_unions_and_csv_strings() {
    let cases = [
        (r#"["null","int"]"#, r#""12""#, r#"{"int":12}"#),
        (r#"["null","int"]"#, r#""""#, "null"),
        (r#"["null","int"]"#, r#"{"int":1}"#, r#"{"int":1}"#),
        (r#"["int","string"]"#, r#""12""#, r#"{"string":"12"}"#),
        (r#"["float","long"]"#, "16777217", r#"{"long":16777217}"#),
        (r#""boolean""#, r#""TRUE""#, "true"),
        (LIST, r#"{"next":{}}"#, r#"{"next":{"List":{"next":null}}}"#),
    ];
    for (text, json, expected) in cases {
        let schema = parse(text);
        let mut payload = Vec::new();
        schema.encode_plain(json, None, &mut payload).unwrap();
        assert_eq!(to_json(&schema, &payload).unwrap(), expected);
    }
}

#[test]
fn blocks_with_byte_sizes_are_decoded() {
    let schema = parse(r#"{"type":"array","items":"int"}"#);
    assert_eq!(to_json(&schema, &[3, 4, 2, 4, 2, 6, 0]).unwrap(), "[1,2,3]");
    assert!(schema.validate(&[3, 6, 2, 4, 0]).is_err());
}

#[test]
fn malformed_payloads_are_rejected() {
    let huge = [0xfe, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1];
    let cases: [(&str, &[u8], &str); 10] = [
        (r#""string""#, &huge, "0 remain"),
        (r#""bytes""#, &[1], "invalid length"),
        (r#""string""#, &[2, 0xff], "UTF-8"),
        (r#""int""#, &huge, "out of range"),
        (r#""int""#, &[0, 0], "remain after"),
        (r#""boolean""#, &[2], "invalid boolean"),
        (r#"["null","int"]"#, &[4], "invalid index"),
        (
            r#"{"type":"array","items":"null"}"#,
            &huge,
            "too many values",
        ),
        (LIST, &[2; 10_000], "nested"),
        (&record(r#"{"name":"r","type":"R"}"#), &[], "nested"),
    ];
    for (text, payload, message) in cases {
        let schema = parse(text);
        let error = to_json(&schema, payload).unwrap_err();
        assert!(error.message.contains(message), "{text}: {error}");
        assert_eq!(schema.validate(payload), Err(error));
    }
}

#[test]
fn exponential_expansion_is_rejected() {
    let schema = parse(&chain(60, 2));
    let errors = [
        schema.validate(&[]).unwrap_err(),
        to_binary(&schema, "{}").unwrap_err(),
    ];
    for error in errors {
        assert!(error.message.contains("too many values"), "{error}");
    }
    assert!(schema.incompatibilities(&schema).is_empty());
}

#[test]
fn encoding_rejects_a_payload_that_could_not_be_decoded() {
    let schema = parse(r#"{"type":"array","items":"null"}"#);
    let nulls = |count: usize| format!("[{}]", vec!["null"; count].join(","));
    assert_eq!(to_binary(&schema, &nulls(64)).unwrap(), [0x80, 1, 0]);
    let error = to_binary(&schema, &nulls(10_000)).unwrap_err();
    assert!(error.message.contains("too many values"), "{error}");
}

#[test]
fn backtracking_through_unwrapped_unions_is_limited() {
    let schema = parse(&record(
        r#"{"name":"n","type":["R",{"type":"record","name":"S","fields":[
            {"name":"n","type":["R","S"]}]}]}"#,
    ));
    let json = format!("{}1{}", r#"{"n":"#.repeat(45), "}".repeat(45));
    let error = schema
        .encode_plain(&json, None, &mut Vec::new())
        .unwrap_err();
    assert!(error.message.contains("too many values"), "{error}");
}

#[test]
fn long_chains_of_named_types_do_not_overflow_the_stack() {
    let schema = parse(&chain(5000, 1));
    assert!(schema.incompatibilities(&schema).is_empty());
    assert!(schema.validate(&[]).unwrap_err().message.contains("nested"));
}

proptest! {
    #[test]
    fn decoded_payloads_encode_to_the_same_values(
        payload in proptest::collection::vec(0_u8..7, 0..6)
    ) {
        let schema = parse(r#"["null","long","bytes",{"type":"array","items":"int"}]"#);
        let decoded = to_json(&schema, &payload);
        prop_assert_eq!(schema.validate(&payload).is_ok(), decoded.is_ok());
        if let Ok(json) = decoded {
            let encoded = to_binary(&schema, &json).unwrap();
            prop_assert_eq!(to_json(&schema, &encoded).unwrap(), json);
        }
    }
}

#[test]
fn inlined_text_defines_a_referenced_type_at_its_first_use() {
    let twice = |first: &str| {
        record(&format!(
            r#"{{"name":"a","type":{first}}},{{"name":"b","type":"shop.Order"}}"#
        ))
    };
    let dependency = Dependency {
        name: "shop.Order",
        text: ORDER,
    };
    let schema = AvroSchema::parse(&twice(r#""shop.Order""#), &[dependency]).unwrap();
    let expected = parse(&twice(ORDER)).normalized_text();
    assert_eq!(schema.inlined_text(), Some(expected));
}

#[test]
fn inlining_stops_at_the_depth_limit() {
    let text = chain(2000, 1);
    let dependency = Dependency {
        name: "R",
        text: &text,
    };
    let inlined = |root: &str| {
        AvroSchema::parse(root, &[dependency])
            .unwrap()
            .inlined_text()
    };
    assert!(inlined(r#"["null","T30"]"#).is_some());
    assert_eq!(inlined(r#"["null","T1999"]"#), None);
}

#[test]
fn comments_are_ignored_outside_strings() {
    let text = "/* \" */ {\"type\": \"int\", // it's \r\n \"url\": \"a://b\\\"/*\"} // end";
    assert_eq!(
        parse(text).canonical_text(),
        r#"{"type":"int","url":"a://b\"/*"}"#
    );
    assert!(AvroSchema::parse("\"int\" /* open", &[]).is_err());
}

#[test]
fn type_may_be_used_before_its_definition() {
    let schema = |a: &str, b: &str| {
        record(&format!(
            r#"{{"name":"a","type":{a}}},{{"name":"b","type":{b}}}"#
        ))
    };
    let fixed = r#"{"type":"fixed","name":"S","size":1}"#;
    assert_eq!(
        parse(&schema("\"S\"", fixed)).canonical_text(),
        schema(fixed, "\"S\"")
    );
}

/// The verdicts are those of Confluent's parser 8.3.1.
#[test]
fn defaults_are_checked_as_in_java() {
    let inner = r#"{"type":"record","name":"S","fields":[{"name":"x","type":"int"}]}"#;
    for (kind, default, is_valid) in [
        (r#"["null","int"]"#, "1", true),
        ("\"int\"", "1.0", false),
        ("\"int\"", "3000000000", false),
        ("\"string\"", "null", false),
        ("\"double\"", "\"NaN\"", true),
        ("\"double\"", "\"1.5\"", true),
        ("[\"double\"]", "\"NaN\"", false),
        (inner, "{}", false),
        ("\"bytes\"", "\"€\"", true),
    ] {
        let schema = parse(&record(&format!(
            r#"{{"name":"a","type":{kind},"default":{default}}}"#
        )));
        assert_eq!(
            schema.check_defaults().is_ok(),
            is_valid,
            "{kind} {default}"
        );
    }
}

/// The verdicts are those of Confluent's parser 8.3.1.
#[test]
fn names_are_checked_as_in_java() {
    for (namespace, field, symbol, is_valid) in [
        ("shop.v2", "_id", "A1", true),
        ("", "id", "A", true),
        ("my-shop.v2", "id", "A", false),
        ("shop.2", "id", "A", false),
        ("shop", "größe", "A", false),
        ("shop", "id", "Ä", false),
    ] {
        let kind = format!(r#"{{"type":"enum","name":"E","symbols":["{symbol}"]}}"#);
        let text = format!(
            r#"{{"type":"record","name":"R","namespace":"{namespace}",
                "fields":[{{"name":"{field}","type":{kind}}}]}}"#
        );
        assert_eq!(parse(&text).check_names().is_ok(), is_valid, "{text}");
    }
}

#[test]
fn type_may_be_defined_again_in_the_same_way() {
    let money = |symbols: &str| {
        format!(
            r#"{{"type":"record","name":"Money","fields":[{{"name":"unit","type":["null",
                {{"type":"enum","name":"Currency","symbols":[{symbols}]}}]}}]}}"#
        )
    };
    let both = |second: &str| {
        let first = money(r#""EUR""#);
        record(&format!(
            r#"{{"name":"a","type":{first}}},{{"name":"b","type":{second}}}"#
        ))
    };
    assert_eq!(
        parse(&both(&money(r#""EUR""#))).canonical_text(),
        parse(&both(r#""Money""#)).canonical_text()
    );
    for second in [
        money(r#""USD""#),
        money(r#""EUR""#).replace(r#""null""#, r#""int""#),
        money(r#""EUR""#).replace("unit", "other"),
        record(""),
    ] {
        let error = AvroSchema::parse(&both(&second), &[]).unwrap_err();
        assert!(error.to_string().contains("defined twice"), "{error}");
    }
}

#[test]
fn spelling_of_a_fraction_does_not_distinguish_texts() {
    let text = |default: &str| {
        record(&format!(
            r#"{{"name":"a","type":"double","default":{default}}}"#
        ))
    };
    let is_same = |one, other| crate::differ_only_in_fractions(&text(one), &text(other));
    assert!(is_same("1.0E-4", "0.0001") && is_same("1.50", "1.5"));
    assert!(!is_same("0.0001", "0.001") && !is_same("1", "1.0"));
    assert!(!is_same("9007199254740993", "9007199254740992"));
    assert!(!is_same("9007199254740993.0", "9007199254740992.0"));
}
