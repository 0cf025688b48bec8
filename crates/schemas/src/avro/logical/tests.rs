//! Compares the encoding of logical types with that of `apache-avro`.

use apache_avro::types::Value;
use apache_avro::writer::datum::GenericDatumWriter;

use crate::DataError;
use crate::avro::AvroSchema;

fn schema_text(logical: &str) -> String {
    let base = match logical {
        "decimal" | "big-decimal" => r#""bytes""#,
        "fixed decimal" | "fixed uuid" => r#""fixed","name":"F","size":16"#,
        "uuid" => r#""string""#,
        "date" | "time-millis" => r#""int""#,
        _ => r#""long""#,
    };
    let logical = logical.trim_start_matches("fixed ");
    let kind = format!(r#"{{"type":{base},"logicalType":"{logical}","precision":10,"scale":2}}"#);
    format!(r#"{{"type":"record","name":"R","fields":[{{"name":"a","type":{kind}}}]}}"#)
}

/// Returns the payload for a cell of a table, and how it is shown.
fn convert(logical: &str, cell: &str, offset: &str) -> Result<(Vec<u8>, String), DataError> {
    let schema = AvroSchema::parse(&schema_text(logical), &[]).unwrap();
    let (mut payload, mut json) = (Vec::new(), Vec::new());
    schema.encode_plain(
        &serde_json::json!({ "a": cell }).to_string(),
        offset.parse().ok(),
        &mut payload,
    )?;
    schema.decode_readable(&payload, &mut json)?;
    let json: serde_json::Value = serde_json::from_slice(&json).unwrap();
    Ok((payload, json["a"].as_str().unwrap().to_owned()))
}

#[test]
fn readable_values_have_the_bytes_of_an_independent_encoder() {
    const UUID: &str = "67e55044-10b1-426f-9247-bb680e5fe0c8";
    let decimal = |bytes: &[u8]| Value::Decimal(apache_avro::Decimal::new(bytes).unwrap());
    #[rustfmt::skip]
    let cases = [
        ("decimal", "12.34", decimal(&[4, 0xd2]), "12.34"),
        ("decimal", " 12,34", decimal(&[4, 0xd2]), "12.34"),
        ("decimal", "1.2800", decimal(&[0, 0x80]), "1.28"),
        ("decimal", "1,234.5", decimal(&[1, 0xe2, 0x3a]), "1234.50"),
        ("decimal", "1.234,5", decimal(&[1, 0xe2, 0x3a]), "1234.50"),
        ("decimal", "-0", decimal(&[0]), "0.00"),
        ("fixed decimal", "-5E-2", decimal(&[0xfb]), "-0.05"),
        ("big-decimal", "-1.500", Value::BigDecimal("-1.500".parse().unwrap()), "-1.500"),
        ("uuid", &UUID.replace('-', ""), Value::Uuid(UUID.parse().unwrap()), UUID),
        ("fixed uuid", UUID, Value::Uuid(UUID.parse().unwrap()), UUID),
        ("date", "29.2.2024", Value::Date(19_782), "2024-02-29"),
        ("date", "1969/12/31 00:00:00", Value::Date(-1), "1969-12-31"),
        ("time-millis", "12:05 am", Value::TimeMillis(300_000), "00:05:00.000"),
        ("time-micros", "13:00:01,5", Value::TimeMicros(46_801_500_000), "13:00:01.500000"),
        ("timestamp-millis", "1700000000123", Value::TimestampMillis(1_700_000_000_123), "2023-11-14T22:13:20.123Z"),
        ("timestamp-millis", "1970-01-01 00:00", Value::TimestampMillis(5_400_000), "1970-01-01T01:30:00.000Z"),
        ("timestamp-micros", "1970-01-01 00:59:59.999999+01", Value::TimestampMicros(-1), "1969-12-31T23:59:59.999999Z"),
        ("local-timestamp-nanos", "1970-01-01T00:00:01", Value::LocalTimestampNanos(1_000_000_000), "1970-01-01T00:00:01.000000000"),
    ];
    for (logical, cell, value, shown) in cases {
        let schema = apache_avro::Schema::parse_str(&schema_text(logical)).unwrap();
        let writer = GenericDatumWriter::builder(&schema).build().unwrap();
        let expected = (
            writer
                .write_value_to_vec(Value::Record(vec![("a".into(), value)]))
                .unwrap(),
            shown.to_owned(),
        );
        assert_eq!(
            convert(logical, cell, "-01:30").unwrap(),
            expected,
            "{cell}"
        );
        assert_eq!(convert(logical, shown, "").unwrap(), expected, "{shown}");
    }
}

#[test]
fn ambiguous_and_lossy_input_is_rejected_with_its_field() {
    for (logical, cell, cause) in [
        ("decimal", "1,230", "ambiguous"),
        ("decimal", "12.345", "2 decimal places"),
        ("decimal", "1e8", "precision 10"),
        ("decimal", "1.2.3", "not a decimal"),
        ("big-decimal", "1.234,567.890", "not a decimal"),
        ("decimal", "", "not a decimal"),
        ("date", "03/04/2026", "day or the month"),
        ("date", "20260131", "number of days"),
        ("date", "2026", "number of days"),
        ("date", "46085", "spreadsheets"),
        ("local-timestamp-millis", "46085", "spreadsheets"),
        ("timestamp-millis", "2026", "milliseconds"),
        ("date", "2026-02-29", "not a date"),
        ("date", "2026-01-31 10:00", "not a date"),
        ("time-millis", "10:00:00.0001", "3 decimal places"),
        ("timestamp-millis", "1700000000", "milliseconds"),
        ("timestamp-micros", "1700000000000", "microseconds"),
        ("timestamp-millis", "2026-01-31 10:00", "no time zone"),
        ("timestamp-nanos", "9999-01-01 0:00Z", "range"),
        ("local-timestamp-millis", "2026-01-31T10:00Z", "time zone"),
        ("fixed uuid", "0123456789abcdef", "not a UUID"),
    ] {
        let error = convert(logical, cell, "").unwrap_err();
        assert!(
            error.path == "a" && error.message.contains(cause),
            "{cell}: {error}"
        );
    }
}
