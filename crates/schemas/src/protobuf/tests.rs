//! Tests of Protobuf schemas: text, descriptors, compatibility, JSON and hostile input.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost_reflect::prost::Message as _;
use prost_reflect::prost::encoding::encode_varint;
use prost_reflect::prost_types::field_descriptor_proto::Type;
use prost_reflect::prost_types::{FileDescriptorProto, MessageOptions, UninterpretedOption};
use serde_json::{Value as Json, json};

use super::{ProtobufSchema, builtin};
use crate::{Dependency, Equivalence, Origin};

const ORDER: &str = r#"
    syntax = "proto3";
    package shop; // A comment with a { bracket.
    import "confluent/meta.proto";
    message Order {
      int64 order_id = 1 [(confluent.field_meta).doc = "é \"id\""];
      map<string, int32> counts = 2;
      /* A comment. */ message Line { string sku = 1; bool gift = 2; }
      repeated Line lines = 3;
      optional string note = 6;
      oneof payment { string card = 4; bool cash = 5; }
    }"#;

/// [`ORDER`] as serialised by Python's protobuf library, without JSON names.
const ORDER_DESCRIPTOR: &str = "\
    CgtvcmRlci5wcm90bxIEc2hvcBoUY29uZmx1ZW50L21ldGEucHJvdG8iigIKBU9yZGVyEh4KCG9yZGVyX2lkGAEgASgD\
    QgyCRAkKB8OpICJpZCISJwoGY291bnRzGAIgAygLMhcuc2hvcC5PcmRlci5Db3VudHNFbnRyeRIfCgVsaW5lcxgDIAMo\
    CzIQLnNob3AuT3JkZXIuTGluZRIRCgRub3RlGAYgASgJSAGIAQESDgoEY2FyZBgEIAEoCUgAEg4KBGNhc2gYBSABKAhI\
    ABotCgtDb3VudHNFbnRyeRILCgNrZXkYASABKAkSDQoFdmFsdWUYAiABKAU6AjgBGiEKBExpbmUSCwoDc2t1GAEgASgJ\
    EgwKBGdpZnQYAiABKAhCCQoHcGF5bWVudEIHCgVfbm90ZWIGcHJvdG8z";

/// [`ORDER`] as releases before `metadata.version` 9 stored it.
const ORDER_EARLIER: &str = r#"syntax = "proto3";
package shop;

import "confluent/meta.proto";

message Order {
  int64 order_id = 1 [(confluent.field_meta) = { doc: "é \"id\"" }];
  map<string, int32> counts = 2;
  repeated .shop.Order.Line lines = 3;
  optional string note = 6;

  oneof payment {
    string card = 4;
    bool cash = 5;
  }

  message Line {
    string sku = 1;
    bool gift = 2;
  }
}
"#;

fn parse(text: &str) -> ProtobufSchema {
    ProtobufSchema::parse(text, &[], Origin::Submitted).unwrap()
}

fn proto(version: u8, body: &str) -> String {
    format!("syntax = \"proto{version}\";\n{body}")
}

fn assert_rejected(text: &str, cause: &str) {
    let message = ProtobufSchema::parse(text, &[], Origin::Submitted)
        .unwrap_err()
        .to_string();
    assert!(message.contains(cause), "expected {cause:?} in {message:?}");
}

fn assert_round_trips(schema: &ProtobufSchema) {
    let canonical = schema.canonical_text();
    assert_eq!(parse(canonical).canonical_text(), canonical);
    assert_eq!(
        parse(&schema.serialized_text().unwrap()).equivalence(schema),
        Equivalence::Same
    );
    let normalized = schema.normalized_text();
    assert_eq!(parse(&normalized).canonical_text(), normalized);
    assert_eq!(parse(&normalized).normalized_text(), normalized);
}

fn descriptor(schema: &ProtobufSchema) -> FileDescriptorProto {
    let bytes = STANDARD.decode(schema.serialized_text().unwrap()).unwrap();
    FileDescriptorProto::decode(bytes.as_slice()).unwrap()
}

fn encode(schema: &ProtobufSchema, json: &str) -> Vec<u8> {
    let mut out = Vec::new();
    schema.encode(&[], json, &mut out).unwrap();
    out
}

fn decode(schema: &ProtobufSchema, payload: &[u8]) -> Json {
    let mut out = Vec::new();
    schema.decode(&[], payload, &mut out).unwrap();
    serde_json::from_slice(&out).unwrap()
}

fn length_delimited(number: u8, value: &[u8]) -> Vec<u8> {
    let mut field = vec![(number << 3) | 2];
    encode_varint(value.len() as u64, &mut field);
    field.extend_from_slice(value);
    field
}

/// The paths and rules that a change of the body of the message `M` violates.
fn violations(version: u8, writer: &str, reader: &str) -> Vec<String> {
    let schema = |body: &str| {
        let others = "message A {} message B {} enum E { ZERO = 0; }";
        parse(&proto(version, &format!("message M {{ {body} }} {others}")))
    };
    let found = schema(reader).incompatibilities(&schema(writer));
    found
        .iter()
        .map(|violation| format!("{} {}", violation.path, violation.rule))
        .collect()
}

#[test]
fn texts_are_those_of_confluents_registry() {
    let schema = parse(&include_str!("testdata/harbour.proto").replace('\n', "\r\n"));
    assert_eq!(
        schema.canonical_text(),
        include_str!("testdata/harbour.canonical")
    );
    // Confluent sorts `default` among the options, and moves it to the end when it parses that text again.
    assert_eq!(
        schema.normalized_text(),
        parse(include_str!("testdata/harbour.normalized")).canonical_text()
    );
    let text = schema.text_without_extensions();
    assert!(
        text.contains("int32 length = 1;") && !text.contains("exten"),
        "{text}"
    );
}

#[test]
fn features_are_the_same_as_statements_and_as_one_value() {
    let schema = |option| parse(&proto(3, &format!("option {option}; message M {{}}")));
    let merged = schema("features = { field_presence: IMPLICIT }");
    assert_eq!(
        schema("features.field_presence = IMPLICIT").equivalence(&merged),
        Equivalence::Same
    );
}

#[test]
fn descriptor_keeps_its_map_entries_and_so_its_indexes() {
    let (source, generated) = (parse(ORDER), parse(ORDER_DESCRIPTOR));
    assert!(generated.canonical_text().contains("message CountsEntry"));
    assert_eq!(generated.record_name(&[0, 1]).unwrap(), "shop.Order.Line");
    assert_eq!(source.record_name(&[0, 0]).unwrap(), "shop.Order.Line");
    assert_eq!(generated.equivalence(&source), Equivalence::OtherIndexes);
    assert_eq!(generated.normalized_text(), source.normalized_text());
    assert_round_trips(&source);
    assert_round_trips(&generated);
}

#[test]
fn text_of_an_earlier_release_keeps_its_indexes() {
    let stored = |text: &str| ProtobufSchema::parse(text, &[], Origin::Stored).unwrap();
    assert_eq!(
        parse(ORDER_DESCRIPTOR).equivalence(&stored(ORDER_EARLIER)),
        Equivalence::EarlierIndexes
    );
    assert_eq!(
        parse(ORDER).equivalence(&stored(ORDER_EARLIER)),
        Equivalence::Same
    );
    let text = ORDER_EARLIER.replace("  }\n}\n", "  }\n\n  message Tax {\n  }\n}\n");
    let earlier = stored(&text);
    assert_eq!(earlier.canonical_text(), text);
    assert_eq!(earlier.record_name(&[0, 1]).unwrap(), "shop.Order.Line");
    assert_eq!(
        descriptor(&earlier).message_type[0].nested_type[1].name(),
        "Line"
    );
    let current = stored(parse(&text).canonical_text());
    assert_eq!(current.record_name(&[0, 1]).unwrap(), "shop.Order.Tax");
}

#[test]
fn group_in_a_descriptor_takes_an_index() {
    let text = proto(
        2,
        "message M { optional group G = 1 {} message A {} message B {} }",
    );
    let mut file = descriptor(&parse(&text));
    file.message_type[0].nested_type.rotate_right(1);
    assert_eq!(
        parse(&STANDARD.encode(file.encode_to_vec()))
            .record_name(&[0, 1])
            .unwrap(),
        "M.A"
    );
}

#[test]
fn similar_field_names_stay_distinct() {
    let schema = parse(&proto(
        3,
        "message M { int32 id = 1; int32 _id = 2; int32 a_b = 3; int32 aB = 4; }",
    ));
    let payload = encode(&schema, r#"{"id":1,"_id":2,"a_b":3,"aB":4}"#);
    assert_eq!(payload, [8, 1, 16, 2, 24, 3, 32, 4]);
    assert_eq!(
        decode(&schema, &payload),
        json!({"id": 1, "Id": 2, "a_b": 3, "aB": 4})
    );
    assert_eq!(descriptor(&schema).message_type[0].field[0].name(), "id");
    assert_rejected(
        &proto(3, "message M { int32 a = 1; int32 a = 2; }"),
        "conflicts with field 'a'",
    );
}

#[test]
fn package_may_be_named_after_a_topic() {
    let schema = parse(&proto(
        3,
        "package my-db.2027.orders; message Value { my-db.2027.orders.Key key = 1; } \
         message Key { int32 id = 1; }",
    ));
    assert_round_trips(&schema);
    assert_eq!(schema.record_name(&[0]).unwrap(), "my-db.2027.orders.Value");
    let payload = encode(&schema, r#"{"key": {"id": 7}}"#);
    assert_eq!(decode(&schema, &payload), json!({"key": {"id": 7}}));
    assert_rejected(&proto(3, "message my-value {}"), "expected '{'");
}

#[test]
fn undeclared_options_are_kept_and_their_imports_are_optional() {
    let schema = |value| {
        parse(&proto(
            3,
            &format!(
                "import 'acme.proto'; message M {{ string a = 1 [(acme.secret) = {value}]; }}"
            ),
        ))
    };
    assert!(
        schema(true)
            .canonical_text()
            .contains("[(acme.secret) = true]")
    );
    assert_eq!(
        schema(true).equivalence(&schema(false)),
        Equivalence::Different
    );
    assert!(descriptor(&schema(true)).dependency.is_empty());
}

#[test]
fn descriptor_types_are_linked_only_if_payloads_have_them() {
    assert_eq!(parse(ORDER).file.parent_pool().files().len(), 1);
    let body = "import 'google/protobuf/descriptor.proto'; message M { google.protobuf.FileDescriptorSet a = 1; }";
    assert!(parse(&proto(3, body)).compiled_bytes() > 300_000);
}

#[test]
fn messages_nest_up_to_the_limit() {
    let nested = |depth| {
        proto(
            3,
            &("message M {".repeat(depth) + "map<bool, M> m = 1;" + &"}".repeat(depth)),
        )
    };
    let schema = parse(&nested(64));
    assert_eq!(schema.record_name(&[0; 64]).unwrap().len(), 127);
    assert_eq!(descriptor(&schema).message_type.len(), 1);
    assert_rejected(&nested(65), "nested deeper than 64");
}

#[test]
fn proto2_features_survive_printing() {
    let schema = parse(&proto(
        2,
        r#"package p;
        import public "google/protobuf/descriptor.proto";
        option java_package = "p.java";
        extend google.protobuf.MethodOptions { repeated int32 retries = 50000; }
        enum E { option allow_alias = true; B = 2; A = -1; C = 2 [deprecated = true]; reserved 7; }
        message M {
          reserved 10 to 12; reserved "old"; extensions 100 to max;
          required double ratio = 1 [default = -inf];
          optional bytes raw = 2 [default = "\377a"];
          optional E choice = 3 [default = C, json_name = "pick"];
          repeated group Item = 4 { optional float size = 1 [default = 0.1]; }
        }
        extend M { optional string label = 100; }
        service S {
          rpc Run (stream M) returns (M) { option (retries) = 1; option (retries) = 2; }
        }"#,
    ));
    assert!(schema.canonical_text().contains(r#"[default = "\377a"]"#));
    assert_round_trips(&schema);
}

#[test]
fn indexes_count_only_message_statements() {
    let schema = parse(&proto(
        3,
        "message M { message A {} map<int32, A> x = 2; message B {} map<int32, B> y = 1; }",
    ));
    for schema in [&schema, &parse(&schema.normalized_text())] {
        let names = [&[][..], &[0, 0], &[0, 1], &[0, 2], &[1]]
            .map(|it| schema.record_name(it).unwrap_or_default());
        assert_eq!(names, ["M", "M.A", "M.B", "", ""]);
    }
    assert_round_trips(&schema);
}

#[test]
fn normalization_sorts_imports_fields_and_map_options() {
    let schema = |imports: [&str; 2], fields: &str, keys: [&str; 2]| {
        let imports = imports
            .map(|name| format!("import '{name}.proto';"))
            .concat();
        let params = keys
            .map(|key| format!("params {{ key: '{key}' value: 'v' }} "))
            .concat();
        let option = format!("option (confluent.file_meta) = {{ {params} }};");
        parse(&proto(
            3,
            &format!("{imports} {option} message M {{ {fields} }}"),
        ))
    };
    let (meta, date) = ("confluent/meta", "google/type/date");
    let left = schema([meta, date], "int32 a = 1; int32 b = 2;", ["x", "y"]);
    let right = schema([date, meta], "int32 b = 2; int32 a = 1;", ["y", "x"]);
    assert_ne!(left.canonical_text(), right.canonical_text());
    assert_eq!(right.equivalence(&left), Equivalence::Different);
    assert_eq!(
        parse(&right.normalized_text()).equivalence(&left),
        Equivalence::Same
    );
}

#[test]
fn every_built_in_file_can_be_imported() {
    let imports: Vec<_> = builtin::FILES
        .iter()
        .map(|(name, _)| format!("import '{name}';"))
        .collect();
    let body = "message M { google.type.Money price = 1; confluent.type.Decimal rate = 2; }";
    let schema = parse(&proto(3, &format!("{} {body}", imports.concat())));
    assert_eq!(
        encode(&schema, r#"{"price":{"units":"3"}}"#),
        [0x0a, 2, 0x10, 3]
    );
}

#[test]
fn confluent_options_need_no_import() {
    let body = r#"message Value {
        int32 age = 1 [(confluent.field_meta) = {
          params: [ { value: "int16", key: "connect.type" } ]
        }];
    }"#;
    let implicit = parse(&proto(3, body));
    let explicit = parse(&proto(3, &format!("import 'confluent/meta.proto'; {body}")));
    assert_eq!(implicit.equivalence(&explicit), Equivalence::Same);
    assert!(implicit.canonical_text().contains("connect.type"));
    assert_round_trips(&implicit);
    let unrelated = parse(&proto(3, "option java_package = 'confluent.field_meta';"));
    assert!(descriptor(&unrelated).dependency.is_empty());
}

#[test]
fn package_does_not_shadow_confluent_options() {
    for import in ["", "import 'confluent/meta.proto';"] {
        let message = "message M { int32 a = 1 [(confluent.field_meta) = { doc: 'years' }]; }";
        let body = format!("package io.confluent.connect; {import} {message}");
        let schema = parse(&proto(3, &body));
        assert!(schema.canonical_text().contains("years"));
        assert_round_trips(&schema);
    }
}

#[test]
fn explicit_map_entries_of_generated_java_classes_are_maps() {
    let explicit = "message M {
        repeated .M.TagsEntry tags = 1;
        message TagsEntry { option map_entry = true; string key = 1; int32 value = 2; }
    }";
    assert_eq!(
        parse(&proto(3, explicit)).equivalence(&parse(&proto(
            3,
            "message M { map<string, int32> tags = 1; }"
        ))),
        Equivalence::Same
    );
}

#[test]
fn imports_resolve_only_to_references() {
    let text = proto(3, "import 'Cargo.toml'; message M { Part part = 1; }");
    assert_rejected(&text, "add a reference");
    let with_part = |field: &str| {
        let part = proto(3, &format!("message Part {{ {field} }}"));
        ProtobufSchema::parse(
            &text,
            &[Dependency {
                name: "Cargo.toml",
                text: &part,
            }],
            Origin::Submitted,
        )
        .unwrap()
    };
    let schema = with_part("int32 id = 1;");
    let file = descriptor(&schema);
    assert_eq!(file.dependency, ["Cargo.toml"]);
    assert_eq!(file.message_type[0].field[0].type_name(), ".Part");
    assert_eq!(file.message_type[0].field[0].r#type(), Type::Message);
    assert_eq!(
        with_part("string id = 1;").incompatibilities(&schema)[0].path,
        "Part.id"
    );
}

#[test]
fn invalid_and_hostile_source_is_rejected() {
    assert_rejected(" ", "empty");
    assert_rejected(&proto(3, "message M {\n int32 = 1; }"), "line 3:");
    assert_rejected(&proto(3, "message M { Missing m = 1; }"), "Missing");
    assert_rejected(&proto(3, &"message M {".repeat(50_000)), "nested deeper");
    assert_rejected(
        &proto(3, &"message M { /* } */ ".repeat(5_000)),
        "nested deeper",
    );
    assert_rejected(
        &proto(3, &format!("option (a){} = 1;", ".b".repeat(50_000))),
        "nested deeper",
    );
    assert_rejected(
        &proto(3, &format!("package {};", "a".repeat(600))),
        "longer than",
    );
    assert_rejected(
        &proto(3, "message M { option map_entry = true; }"),
        "map entry",
    );
    assert_rejected(
        &proto(3, "message M { map<int32, XEntry> x = 1; }"),
        "map entry",
    );
    assert_rejected(
        &proto(3, "message M { reserved 1 to 5, 5; }"),
        "overlapping",
    );
    assert_rejected(
        &proto(3, "package google.protobuf; message FileOptions {}"),
        "built in",
    );
}

#[test]
fn hostile_descriptors_are_rejected() {
    let valid = descriptor(&parse(&proto(2, "message M { optional bytes b = 1; }")));
    let assert_change_rejected = |change: fn(&mut FileDescriptorProto), cause: &str| {
        let mut file = valid.clone();
        change(&mut file);
        assert_rejected(&STANDARD.encode(file.encode_to_vec()), cause);
    };
    assert_change_rejected(
        |file| file.syntax = Some("editions".into()),
        "proto2 and proto3",
    );
    assert_change_rejected(
        |file| file.package = Some("a; b".into()),
        "not the name of a package",
    );
    assert_change_rejected(
        |file| file.message_type[0].field[0].default_value = Some("\\777".into()),
        "escaped string",
    );
    assert_change_rejected(
        |file| {
            let uninterpreted_option = vec![UninterpretedOption::default()];
            let options = MessageOptions {
                uninterpreted_option,
                ..MessageOptions::default()
            };
            file.message_type[0].options = Some(options);
        },
        "uninterpreted",
    );
    assert_change_rejected(
        |file| {
            file.message_type[0].field[0].set_type(Type::Group);
            file.message_type[0].field[0].type_name = Some(".M".into());
        },
        "does not compile",
    );
    assert_rejected("////", "neither source nor");
}

#[test]
fn compatible_changes_are_accepted() {
    for (writer, reader) in [
        ("int32 a = 1;", "string b = 2; message New {}"),
        ("int32 a = 1;", "uint64 renamed = 1;"),
        ("bool a = 1;", "E a = 1;"),
        ("string a = 1;", "repeated bytes a = 1;"),
        ("map<string, int32> a = 1;", "map<string, int64> b = 1;"),
        ("M a = 1;", "oneof o { M a = 1; int32 b = 2; }"),
        (
            "oneof o { A a = 1; B b = 2; }",
            "oneof renamed { A a = 1; B b = 2; }",
        ),
        ("optional int32 a = 1;", ""),
        ("oneof o { A a = 1; B b = 2; }", ""),
        (
            "oneof o { A a = 1; B b = 2; }",
            "oneof o { A a = 1; } oneof p { B b = 2; }",
        ),
        (
            "oneof o { A a = 1; B b = 2; }",
            "oneof o { A a = 1; } B b = 2;",
        ),
    ] {
        assert_eq!(
            violations(3, writer, reader),
            [""; 0],
            "{writer} -> {reader}"
        );
    }
}

#[test]
fn incompatible_changes_name_the_path_and_the_rule() {
    let both = "oneof o { A a = 1; B b = 2; }";
    for (version, writer, reader, expected) in [
        (
            3,
            "int32 a = 1;",
            "sint32 a = 1;",
            "M.a FIELD_SCALAR_KIND_CHANGED",
        ),
        (3, "bytes a = 1;", "A a = 1;", "M.a FIELD_KIND_CHANGED"),
        (3, "A a = 1;", "B a = 1;", "M.a FIELD_NAMED_TYPE_CHANGED"),
        (
            3,
            "map<bool, A> a = 1;",
            "map<bool, B> a = 1;",
            "M.a.value FIELD_NAMED_TYPE_CHANGED",
        ),
        (3, "message N {}", "", "M.N MESSAGE_REMOVED"),
        (3, both, "oneof o { A a = 1; }", "M.b ONEOF_FIELD_REMOVED"),
        (3, both, "oneof p { A a = 1; }", "M.b ONEOF_FIELD_REMOVED"),
        (
            3,
            "A a = 1; B b = 2;",
            both,
            "M.o MULTIPLE_FIELDS_MOVED_TO_ONEOF",
        ),
        (
            3,
            "oneof o { A a = 1; } B b = 2;",
            both,
            "M.b FIELD_MOVED_TO_EXISTING_ONEOF",
        ),
        (2, "", "required A a = 1;", "M.a REQUIRED_FIELD_ADDED"),
        (2, "required A a = 1;", "", "M.a REQUIRED_FIELD_REMOVED"),
        (
            2,
            "optional bool a = 1;",
            "repeated bool a = 1;",
            "M.a FIELD_NUMERIC_LABEL_CHANGED",
        ),
    ] {
        assert_eq!(violations(version, writer, reader), [expected]);
    }
    let found = parse(&proto(3, "package a;")).incompatibilities(&parse(&proto(3, "package b;")));
    assert_eq!(found[0].rule, "PACKAGE_CHANGED");
}

#[test]
fn imported_message_may_move_to_another_package() {
    let schema = |package: &str, kind: &str| {
        let part = proto(
            3,
            &format!("package {package}; message Part {{ {kind} id = 1; }}"),
        );
        let text = proto(
            3,
            &format!("import 'part'; message M {{ {package}.Part part = 1; }}"),
        );
        let dependency = Dependency {
            name: "part",
            text: &part,
        };
        ProtobufSchema::parse(&text, &[dependency], Origin::Submitted).unwrap()
    };
    let writer = schema("v1", "int32");
    assert!(schema("v2", "int64").incompatibilities(&writer).is_empty());
    let found = schema("v2", "string").incompatibilities(&writer);
    assert_eq!(found[0].path, "v2.Part.id");
}

#[test]
fn findings_are_limited() {
    let messages: Vec<_> = (0..101).map(|at| format!("message N{at} {{}}")).collect();
    assert_eq!(violations(3, &messages.concat(), "").len(), 100);
}

#[test]
fn json_round_trips_with_default_values_and_exact_integers() {
    let schema = parse(ORDER);
    assert_eq!(
        encode(&schema, r#"{"orderId":150,"cash":false}"#),
        [0x08, 0x96, 0x01, 0x28, 0]
    );
    let payload = encode(
        &schema,
        r#"{"order_id":9007199254740993,"lines":[{"sku":"a"}]}"#,
    );
    assert_eq!(
        decode(&schema, &payload),
        json!({"orderId": "9007199254740993", "counts": {}, "lines": [{"sku": "a", "gift": false}]})
    );
}

#[test]
fn plain_json_accepts_csv_strings() {
    let schema = parse(ORDER);
    let row = r#"{"order_id":"7","cash":"TRUE","lines":"","note":""}"#;
    let mut out = Vec::new();
    assert!(schema.encode(&[], row, &mut out).is_err());
    schema.encode_plain(&[], row, &mut out).unwrap();
    assert_eq!(out, [0x08, 7, 0x28, 1, 0x32, 0]);
}

#[test]
fn data_errors_name_the_field() {
    let schema = parse(ORDER);
    let path = |json: &str| schema.encode(&[], json, &mut Vec::new()).unwrap_err().path;
    assert_eq!(path(r#"{"lines":[{},{"gift":3}]}"#), "lines[1].gift");
    assert_eq!(path(r#"{"unknown":1}"#), "unknown");
    assert_eq!(path("{} {}"), "");
    let invalid_text = length_delimited(3, &length_delimited(1, &[0xff]));
    assert_eq!(
        schema.validate(&[], &invalid_text).unwrap_err().path,
        "lines.sku"
    );
    assert_eq!(
        schema.validate(&[], &[0x0d, 0, 0, 0, 0]).unwrap_err().path,
        "order_id"
    );
    schema
        .validate(&[], &length_delimited(15, b"unknown field"))
        .unwrap();

    let schema = parse(&proto(
        2,
        "message M { repeated M m = 1; required int32 id = 2; }",
    ));
    let error = schema
        .encode(&[], r#"{"id":1,"m":[{}]}"#, &mut Vec::new())
        .unwrap_err();
    assert_eq!(error.path, "m[0].id");
    assert_eq!(schema.validate(&[], &[]).unwrap_err().path, "id");
}

#[test]
fn hostile_payloads_are_rejected() {
    let schema = parse(&proto(
        3,
        "import 'google/protobuf/any.proto';
         message M { repeated M m = 1; google.protobuf.Any any = 2; repeated int32 n = 3; }",
    ));
    let nested = |depth: usize| (1..depth).fold(Vec::new(), |inner, _| length_delimited(1, &inner));
    assert!(decode(&schema, &nested(50))["m"][0]["m"].is_array());
    schema.decode(&[], &nested(100), &mut Vec::new()).unwrap();
    let nested_any = (0..500).fold(Vec::new(), |inner, _| {
        length_delimited(
            2,
            &[length_delimited(1, b"x/M"), length_delimited(2, &inner)].concat(),
        )
    });
    for (payload, cause) in [
        (nested(101), "nested deeper"),
        (nested_any, "nested deeper"),
        (vec![0x7b; 100_000], "nested deeper"),
        (vec![0x0a, 0xff, 0xff, 0xff, 0xff, 0x0f], "truncated"),
        ([0x0a_u8, 0].repeat(300_000), "would exceed"),
        (length_delimited(3, &vec![0; 1_100_000]), "would exceed"),
    ] {
        let error = schema.decode(&[], &payload, &mut Vec::new()).unwrap_err();
        assert!(
            error.message.contains(cause),
            "expected {cause:?} in {:?}",
            error.message
        );
    }
    assert!(
        schema
            .encode(&[], &r#"{"m":["#.repeat(10_000), &mut Vec::new())
            .is_err()
    );
}

#[test]
fn raw_value_key_of_serde_json_is_an_ordinary_key() {
    let schema = parse(&proto(3, "message M { map<string, string> m = 1; }"));
    let json = r#"{"m":{"$serde_json::private::RawValue":"{}"}}"#;
    let mut out = Vec::new();
    schema.encode_plain(&[], json, &mut out).unwrap();
    assert_eq!(out, encode(&schema, json));
}
