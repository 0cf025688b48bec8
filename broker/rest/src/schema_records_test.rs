//! Tests records with schemas on a broker whose controllers are unreachable.

use std::sync::Arc;

use axum::body::Body;
use axum::http::Request;
use serde_json::{Value, json};
use trimaran_metadata::record::{Config, ConfigResourceType, FeatureLevel, Schema, SubjectVersion};
use trimaran_metadata::{MetadataRecord, MetadataVersion, schema_fingerprint};
use trimaran_security::acl::{Operation, Resource};
use trimaran_test_broker::{TestBroker, cluster_id};
use trimaran_types::schemas::{
    SchemaDefinition, SchemaId, SchemaReference, SchemaType, SchemaVersion, SubjectName,
};

use super::test_client::TestResponse;
use crate::test_client::HttpClient;

const AVRO: &str = "application/vnd.kafka.avro.v2+json";
const PARTITION: &str = "/topics/t/partitions/0";
/// The number 21, encoded with schema 1.
const ENCODED: &str = "AAAAAAEq";

fn replay(broker: &TestBroker, records: &[MetadataRecord]) {
    let image = broker.images.borrow().replay_pending(records);
    broker.images.send_replace(Arc::new(image.unwrap()));
}

/// Registers the Avro schema `"int"` under `t-value`, with id 1.
fn with_schema(broker: TestBroker) -> TestBroker {
    let definition = SchemaDefinition {
        schema_type: SchemaType::Avro,
        text: "\"int\"".into(),
        references: Vec::new(),
        metadata: None,
        rule_set: None,
    };
    let schema = Schema {
        context: Default::default(),
        id: SchemaId(1),
        guid: schema_fingerprint(&definition),
        definition,
    };
    let version = SubjectVersion {
        subject: SubjectName::new("t-value").unwrap(),
        version: SchemaVersion(1),
        id: SchemaId(1),
        deleted: false,
    };
    let level = FeatureLevel {
        level_12_at: None,
        origin: None,
        name: MetadataVersion::FEATURE.to_owned(),
        level: MetadataVersion::V5.0,
    };
    replay(&broker, &[level.into(), schema.into(), version.into()]);
    broker
}

/// Produces the number 21 with the schema that `field` selects.
async fn produce_avro(broker: &TestBroker, field: &str, schema: Value) -> TestResponse {
    let body = json!({ field: schema, "records": [{ "value": 21 }] });
    broker.post(PARTITION, AVRO, &body.to_string()).await
}

async fn read_avro(broker: &TestBroker) -> TestResponse {
    let request = Request::get(format!("{PARTITION}/records?offset=0")).header("accept", AVRO);
    broker.request(request.body(Body::empty()).unwrap()).await
}

async fn search_first_value(broker: &TestBroker) -> Value {
    let body = r#"{"decode":true,"ranges":[{"partition":0}]}"#;
    let response = broker.post("/v1/topics/t/search", "application/json", body);
    response.await.json()["records"][0]["value"].take()
}

#[tokio::test]
async fn subject_permission_is_checked_on_every_request() {
    let broker = with_schema(TestBroker::enforcing().await);
    let subject = Resource::subject("t-value");
    broker.allow("ANONYMOUS", Operation::All, Resource::topic("t"));
    broker.allow("ANONYMOUS", Operation::Read, subject);
    let selectors = [
        ("value_schema", json!(r#"{"type": "int"}"#)),
        ("value_schema_id", json!(1)),
    ];
    for (field, schema) in selectors.clone() {
        let response = produce_avro(&broker, field, schema).await;
        assert_eq!(response.json()["value_schema_id"], 1, "{response:?}");
    }
    assert_eq!(read_avro(&broker).await.json()[0]["value"], 21);
    let decoded = json!({ "schema_id": 1, "schema_type": "AVRO", "size": 2, "base64": "MjE=" });
    assert_eq!(search_first_value(&broker).await["decoded"], decoded);

    broker.deny("ANONYMOUS", Operation::Read, subject);
    for (field, schema) in selectors {
        let response = produce_avro(&broker, field, schema).await;
        assert_eq!(response.error_code(), 40301, "{field}");
    }
    assert_eq!(read_avro(&broker).await.error_code(), 40301);
    let plain = json!({ "size": 6, "base64": ENCODED });
    assert_eq!(search_first_value(&broker).await, plain);
}

#[tokio::test]
async fn validation_without_a_controller_rejects_only_what_is_certainly_invalid() {
    let broker = with_schema(TestBroker::serving().await);
    let config = Config {
        resource_type: ConfigResourceType::Topic,
        resource_name: "t".to_owned(),
        name: "value.schema.payload.validation".to_owned(),
        value: Some("true".to_owned()),
    };
    replay(&broker, &[config.into()]);
    // The values are valid, null, without an id, without a payload, and of the unknown schema 2.
    for (value, status) in [
        (Some(ENCODED), 200),
        (None, 200),
        (Some("Kg=="), 400),
        (Some("AAAAAAE="), 400),
        (Some("AAAAAAIq"), 503),
    ] {
        let body = json!({ "records": [{ "key": "Kg==", "value": value }] }).to_string();
        let response = broker.post(PARTITION, "application/json", &body).await;
        assert_eq!(response.status.as_u16(), status, "{value:?}: {response:?}");
    }
}

#[tokio::test]
async fn request_with_an_idempotency_key_writes_nothing_if_a_schema_is_uncertain() {
    let broker = with_schema(TestBroker::serving().await);
    let record = |id: i32| json!({ "partition_id": 0, "value": { "schema_id": id, "data": 21 } });
    let request = Request::post(format!("/v3/clusters/{}/topics/t/records", cluster_id()))
        .header("content-type", "application/json")
        .header("idempotency-key", "order-1")
        .body(Body::from(format!("{}{}", record(1), record(2))));
    let response = broker.request(request.unwrap()).await;
    assert_eq!(response.status.as_u16(), 503, "{response:?}");
    let response = produce_avro(&broker, "value_schema_id", json!(1)).await;
    assert_eq!(response.json()["offsets"][0]["offset"], 0, "{response:?}");
}

#[tokio::test]
async fn schema_text_with_inlined_types_selects_the_version_with_references() {
    const ENUM: &str = r#"{"type":"enum","name":"E","symbols":["A"]}"#;
    let broker = with_schema(TestBroker::enforcing().await);
    broker.allow("ANONYMOUS", Operation::All, Resource::topic("t"));
    broker.allow("ANONYMOUS", Operation::Read, Resource::subject("t-value"));
    let reference = SchemaReference {
        name: "E".to_owned(),
        subject: SubjectName::new("t-value").unwrap(),
        version: SchemaVersion(2),
    };
    for (number, text, references) in [
        (2, ENUM, Vec::new()),
        (3, r#"["null","E"]"#, vec![reference]),
    ] {
        let definition = SchemaDefinition {
            schema_type: SchemaType::Avro,
            text: text.into(),
            references,
            metadata: None,
            rule_set: None,
        };
        let schema = Schema {
            context: Default::default(),
            id: SchemaId(number),
            guid: schema_fingerprint(&definition),
            definition,
        };
        let version = SubjectVersion {
            subject: SubjectName::new("t-value").unwrap(),
            version: SchemaVersion(number),
            id: SchemaId(number),
            deleted: false,
        };
        replay(&broker, &[schema.into(), version.into()]);
    }
    let inlined = format!(r#"["null",{ENUM}]"#);
    let body = json!({ "value_schema": inlined, "records": [{ "value": { "E": "A" } }] });
    let response = broker.post(PARTITION, AVRO, &body.to_string()).await;
    assert_eq!(response.json()["value_schema_id"], 3);
}
