//! Records with schemas on a real cluster: REST produce and consume, validation, and search.

use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kafka_protocol::messages::ProduceRequest;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::protocol::StrBytes;
use serde_json::{Value, json};
use trimaran_records::{BatchBuilder, Codec, DecompressLimits, TimestampType, compress};
use trimaran_tests::client::{KafkaConnection, Rest};
use trimaran_tests::cluster::{Cluster, ClusterSpec, scenario};
use trimaran_tests::until;
use trimaran_types::{KafkaError, Timestamp};

const TIMEOUT: Duration = Duration::from_secs(60);
const AVRO: &str = r#"{"type":"record","name":"Order","fields":[{"name":"amount","type":"int"}]}"#;
const JSON_SCHEMA: &str = r#"{"type":"object","properties":{"amount":{"type":"integer"}}}"#;
const PROTOBUF: &str = r#"syntax = "proto3"; message Order { int32 amount = 1; }"#;

fn media_type(format: &str) -> String {
    format!("application/vnd.kafka.{format}.v2+json")
}

/// Sends a v2 produce request, and returns the body of the response.
async fn produce_v2(rest: &Rest, topic: &str, format: &str, body: Value) -> Result<Value> {
    let url = rest.url(rest.any_broker(), &format!("/topics/{topic}"));
    let request = rest.http().post(url).body(body.to_string());
    let response = request.header("content-type", media_type(format)).send();
    Ok(response.await?.json().await?)
}

/// Streams one v3 record for each value, and returns the receipts.
async fn produce_v3(cluster: &Cluster, topic: &str, values: &[Value]) -> Result<Vec<Value>> {
    let (rest, admin) = cluster.clients()?;
    let cluster_id = admin.cluster_id().await?;
    let path = format!("/v3/clusters/{cluster_id}/topics/{topic}/records");
    let records = values.iter().map(|it| json!({ "value": it }).to_string());
    let request = rest.http().post(rest.url(rest.any_broker(), &path));
    let request = request.header("content-type", "application/json");
    let response = request.body(records.collect::<String>()).send().await?;
    let text = response.text().await?;
    let receipts = text.lines().map(serde_json::from_str::<Value>);
    Ok(receipts.collect::<Result<_, _>>()?)
}

/// Reads `path` in a format, and returns the body of the response.
async fn read(rest: &Rest, path: &str, format: &str) -> Result<Value> {
    let request = rest.http().get(rest.url(rest.any_broker(), path));
    let response = request.header("accept", media_type(format)).send().await?;
    Ok(response.json().await?)
}

/// Returns one member of each object.
fn members(objects: &[Value], name: &str) -> Value {
    objects.iter().map(|object| object[name].clone()).collect()
}

/// Registers an Avro schema through a broker, and returns its id and GUID.
async fn register(rest: &Rest, broker: &str, subject: &str, schema: &str) -> Result<(i32, String)> {
    let url = rest.url(broker, &format!("/subjects/{subject}/versions"));
    let request = rest.http().post(url).json(&json!({ "schema": schema }));
    let response: Value = request.send().await?.error_for_status()?.json().await?;
    let id = response["id"].as_i64().context("no id")?.try_into()?;
    let guid = response["guid"].as_str().context("no GUID")?;
    Ok((id, guid.to_owned()))
}

fn with_id(id: i32, payload: &[u8]) -> Vec<u8> {
    [&[0_u8][..], &id.to_be_bytes()[..], payload].concat()
}

/// Returns the value of a schema header.
fn guid_header(guid: &str) -> Result<Vec<u8>> {
    let number = u128::from_str_radix(&guid.replace('-', ""), 16)?;
    Ok([&[1_u8][..], &number.to_be_bytes()[..]].concat())
}

#[test]
fn rest_clients_produce_and_consume_in_every_schema_format() {
    let spec = ClusterSpec::new(1, 3).broker_setting("offsets.topic.num.partitions", 1);
    scenario(&spec, async |cluster| {
        let (rest, admin) = cluster.clients()?;
        let formats: [(&str, &str, &[u8]); 3] = [
            ("avro", AVRO, &[2]),
            ("jsonschema", JSON_SCHEMA, br#"{"amount":1}"#),
            ("protobuf", PROTOBUF, &[0, 8, 1]),
        ];
        for ((format, schema, payload), id) in formats.into_iter().zip(1..) {
            admin.create_topic(format, 1, 1, &[]).await?;
            check_v2_produce(&rest, format, schema, id).await?;
            check_v3_produce(cluster, format, schema, id).await?;
            let path = format!("/topics/{format}/partitions/0/records?offset=0");
            let stored = read(&rest, &path, "binary").await?;
            let expected = STANDARD.encode(with_id(id, payload));
            ensure!(stored[0]["value"] == expected, "{stored}");
            let decoded = read(&rest, &path, format).await?;
            ensure!(decoded[0]["value"] == json!({ "amount": 1 }), "{decoded}");
            check_consumer(&rest, format).await?;
        }
        let plain = json!({ "records": [{ "value": 1 }] });
        produce_v2(&rest, "avro", "json", plain).await?;
        let error = read(&rest, "/topics/avro/partitions/0/records?offset=7", "avro").await?;
        ensure!(error["error_code"] == 42203, "{error}");
        Ok(())
    });
}

/// Writes the amounts 1 and 2, and a tombstone, to the topic that is named after the format.
async fn check_v2_produce(rest: &Rest, format: &str, schema: &str, id: i32) -> Result<()> {
    let order = |amount: Value| json!({ "value": { "amount": amount } });
    let by_text = json!({ "value_schema": schema, "records": [order(json!(1))] });
    let by_id = json!({ "value_schema_id": id, "records": [order(json!(2)), { "value": null }] });
    for body in [by_text, by_id] {
        let response = produce_v2(rest, format, format, body).await?;
        ensure!(response["value_schema_id"] == id, "{response}");
    }
    let (valid, invalid) = (order(json!(9)), order(json!("many")));
    for (field, schema, records, code) in [
        ("value_schema_id", json!(id), json!([{ "key": 1 }]), 42201),
        ("value_schema", Value::Null, json!([valid]), 42202),
        ("value_schema_id", json!(id), json!([valid, invalid]), 42203),
        ("value_schema", json!("{"), json!([valid]), 42205),
        ("value_schema_id", json!(99), json!([valid]), 40801),
    ] {
        let body = json!({ field: schema, "records": records });
        let response = produce_v2(rest, format, format, body).await?;
        ensure!(response["error_code"] == code, "{format}: {response}");
    }
    Ok(())
}

/// Writes the amounts 3 to 6, among records that are rejected.
async fn check_v3_produce(cluster: &Cluster, format: &str, schema: &str, id: i32) -> Result<()> {
    let kind = format.to_uppercase();
    let values = [
        json!({ "type": kind, "schema": schema, "data": { "amount": 3 } }),
        json!({ "schema_id": id, "data": { "amount": "many" } }),
        json!({ "schema_id": id, "data": { "amount": 4 } }),
        json!({ "schema_version": 2, "data": { "amount": 9 } }),
        json!({ "schema_version": 1, "data": { "amount": 5 } }),
        json!({ "data": { "amount": 6 } }),
    ];
    let receipts = produce_v3(cluster, format, &values).await?;
    let codes = members(&receipts, "error_code");
    let expected = json!([200, 400, 200, 42207, 200, 200]);
    ensure!(codes == expected, "{receipts:?}");
    let value = &receipts[5]["value"];
    ensure!(value["subject"] == format!("{format}-value"), "{value}");
    ensure!(value["type"] == kind && value["schema_id"] == id, "{value}");
    ensure!(value["schema_version"] == 1, "{value}");
    Ok(())
}

async fn check_consumer(rest: &Rest, format: &str) -> Result<()> {
    let settings = json!({ "name": "c", "format": format, "auto.offset.reset": "earliest" });
    let created = rest
        .post(&format!("/consumers/{format}"), &settings)
        .await?;
    ensure!(created.is_success(), "{created}");
    let consumer = format!("/consumers/{format}/instances/c");
    let (path, topics) = (
        format!("{consumer}/subscription"),
        json!({ "topics": [format] }),
    );
    let subscribed = rest.post(&path, &topics).await?;
    ensure!(subscribed.is_success(), "{subscribed}");
    let path = format!("{consumer}/records");
    let records = until("the consumer's records", TIMEOUT, async || {
        let records: Vec<Value> = serde_json::from_value(read(rest, &path, format).await?)?;
        Ok((!records.is_empty()).then_some(records))
    });
    let records = records.await?;
    let amounts = records.iter().map(|it| it["value"]["amount"].clone());
    let amounts: Value = amounts.collect();
    ensure!(amounts == json!([1, 2, null, 3, 4, 5, 6]), "{records:?}");
    Ok(())
}

/// A record's value and its schema header.
type KafkaRecord<'a> = (Option<&'a [u8]>, Option<&'a [u8]>);

/// Produces a compressed batch, and returns the indexes of the records that the leader rejects.
async fn produce_batch(
    leader: &mut KafkaConnection,
    topic: &'static str,
    records: &[KafkaRecord<'_>],
) -> Result<Vec<i32>> {
    let now = Timestamp(UNIX_EPOCH.elapsed()?.as_millis().try_into()?);
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    for (value, header) in records {
        let header = header.map(|header| ("__value_schema_id", Some(header)));
        builder.push(now, Some(b"key"), *value, header.as_slice())?;
    }
    let batch = builder.build().context("no records")?;
    let batch = compress(&batch, Codec::Lz4, &DecompressLimits::default())?;
    let partition = PartitionProduceData::default().with_records(Some(batch.into_bytes()));
    let topic = TopicProduceData::default()
        .with_name(StrBytes::from_static_str(topic).into())
        .with_partition_data(vec![partition]);
    let request = ProduceRequest::default()
        .with_transactional_id(None)
        .with_acks(-1)
        .with_timeout_ms(30_000)
        .with_topic_data(vec![topic]);
    let response = leader.call(9, &request).await?;
    let result = &response.responses[0].partition_responses[0];
    let errors = result.record_errors.iter();
    let rejected: Vec<i32> = errors.map(|error| error.batch_index).collect();
    let expected = match rejected.is_empty() {
        true => 0,
        false => KafkaError::InvalidRecord.code(),
    };
    ensure!(result.error_code == expected, "{result:?}");
    Ok(rejected)
}

#[test]
fn validation_reports_the_offending_records_on_both_front_ends() {
    scenario(&ClusterSpec::new(1, 3), async |cluster| {
        let (rest, admin) = cluster.clients()?;
        let (foreign, _) = register(&rest, rest.any_broker(), "other", "\"int\"").await?;
        for (topic, setting, expected) in [
            ("ids", "confluent.value.schema.validation", vec![3, 4, 5]),
            (
                "payloads",
                "value.schema.payload.validation",
                vec![3, 4, 5, 6],
            ),
        ] {
            admin
                .create_topic(topic, 1, 1, &[(setting, "true")])
                .await?;
            let servers = cluster.bootstrap_servers();
            let (_, mut leader) = until("the leader", TIMEOUT, async || {
                Ok(Some(KafkaConnection::to_leader(&servers, topic, 0).await?))
            })
            .await?;
            let subject = format!("{topic}-value");
            // At least two of these schemas are registered through a broker other than the leader.
            for (number, broker) in rest.brokers().iter().enumerate() {
                let schema = AVRO.replacen('{', &format!(r#"{{"doc":"{topic} {number}","#), 1);
                let (id, _) = register(&rest, broker, &subject, &schema).await?;
                let value = with_id(id, &[2]);
                let rejected =
                    produce_batch(&mut leader, topic, &[(Some(&value[..]), None)]).await?;
                ensure!(rejected.is_empty(), "schema {id} is unknown");
            }
            let (id, guid) = register(&rest, rest.any_broker(), &subject, AVRO).await?;
            let (header, valid, truncated) =
                (guid_header(&guid)?, with_id(id, &[2]), with_id(id, &[]));
            let (unknown, misplaced) = (with_id(999, &[2]), with_id(foreign, &[2]));
            let records: [KafkaRecord<'_>; 7] = [
                (Some(&valid), None),
                (None, None),
                (Some(&[2]), Some(&header)),
                (Some(b"plain"), None),
                (Some(&unknown), None),
                (Some(&misplaced), None),
                (Some(&truncated), None),
            ];
            let rejected = produce_batch(&mut leader, topic, &records).await?;
            ensure!(rejected == expected, "{topic}: {rejected:?}");
            ensure!(
                produce_batch(&mut leader, topic, &records[..3])
                    .await?
                    .is_empty()
            );
            check_rest_validation(cluster, topic, [&valid, &misplaced]).await?;
        }
        Ok(())
    });
}

/// Sends a valid and an invalid value through both versions of the REST API, to a topic of 6 records.
async fn check_rest_validation(cluster: &Cluster, topic: &str, values: [&[u8]; 2]) -> Result<()> {
    let (rest, _) = cluster.clients()?;
    let [valid, invalid] = values.map(|value| STANDARD.encode(value));
    let body = json!({ "records": [{ "value": valid }, { "value": invalid }] });
    let error = produce_v2(&rest, topic, "binary", body).await?;
    ensure!(error["kafka_error"] == "INVALID_RECORD", "{error}");
    ensure!(error["details"]["record"] == 1, "{error}");
    let values = [invalid, valid].map(|data| json!({ "type": "BINARY", "data": data }));
    let receipts = produce_v3(cluster, topic, &values).await?;
    let codes = members(&receipts, "error_code");
    ensure!(codes == json!([40002, 200]), "{receipts:?}");
    ensure!(receipts[1]["offset"] == 6, "{receipts:?}");
    Ok(())
}

#[test]
fn search_filters_and_returns_decoded_records() {
    scenario(&ClusterSpec::new(1, 3), async |cluster| {
        let (rest, admin) = cluster.clients()?;
        let configs = [("compression.type", "zstd")];
        admin.create_topic("orders", 1, 1, &configs).await?;
        let (id, guid) = register(&rest, rest.any_broker(), "orders-value", AVRO).await?;
        let record = |value: &[u8]| json!({ "value": STANDARD.encode(value) });
        let header = STANDARD.encode(guid_header(&guid)?);
        let records = [
            record(&with_id(id, &[2])),
            record(&with_id(id, &[42])),
            json!({ "value": "Kg==", "headers": [{ "key": "__value_schema_id", "value": header }] }),
            record(br#"{"amount":21}"#),
            record(&with_id(999, &[42])),
            record(&with_id(id, &[])),
        ];
        produce_v2(&rest, "orders", "binary", json!({ "records": records })).await?;
        let search = async |request: Value| -> Result<Vec<Value>> {
            let response = rest.post("/v1/topics/orders/search", &request).await?;
            let mut response: Value = response.success()?;
            Ok(serde_json::from_value(response["records"].take())?)
        };

        let filters = json!([{ "type": "json", "path": "amount", "equals": "21" }]);
        let found = search(json!({ "filters": filters })).await?;
        ensure!(members(&found, "offset") == json!([3]), "{found:?}");
        let request = json!({ "filters": filters, "decode": true, "max_field_bytes": 9 });
        let found = search(request).await?;
        ensure!(members(&found, "offset") == json!([1, 2, 3]), "{found:?}");
        let json = STANDARD.encode(r#"{"amount""#);
        let expected = json!({
            "size": 6,
            "base64": STANDARD.encode(with_id(id, &[42])),
            "decoded": { "schema_id": id, "schema_type": "AVRO", "size": 13, "base64": json },
        });
        ensure!(found[0]["value"] == expected, "{found:?}");

        let all = search(json!({ "decode": true })).await?;
        let is_decoded = all.iter().map(|it| it["value"]["decoded"].is_object());
        let expected = [true, true, true, false, false, false];
        ensure!(is_decoded.eq(expected), "{all:?}");
        Ok(())
    });
}
