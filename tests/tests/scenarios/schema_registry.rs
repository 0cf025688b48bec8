//! Confluent's Schema Registry API on a real cluster. Consecutive requests go to different brokers,
//! so every check also shows that a change is visible at once everywhere.

use std::cell::Cell;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use trimaran_api::rest::schemas::MEDIA_TYPE;
use trimaran_tests::cluster::{Cluster, ClusterSpec, scenario};

/// A client that sends each request to the next broker.
struct Registry<'a> {
    cluster: &'a Cluster,
    requests: Cell<usize>,
}

impl Registry<'_> {
    /// Sends a request such as `GET /subjects`, with a body unless that is null.
    async fn send(&self, line: &str, body: &Value) -> Result<(u16, Value)> {
        let (method, path) = line.split_once(' ').context("no method")?;
        let brokers = self.cluster.broker_addresses();
        let broker = &brokers[self.requests.replace(self.requests.get() + 1) % brokers.len()];
        let url = self.cluster.url(broker, path);
        let mut request = self.cluster.http().request(method.parse()?, url);
        if !body.is_null() {
            request = request
                .header("content-type", MEDIA_TYPE)
                .body(body.to_string());
        }
        let response = request.send().await?;
        let status = response.status().as_u16();
        let is_registry_type = response.headers()["content-type"] == MEDIA_TYPE;
        ensure!(
            is_registry_type || status == 404,
            "{line}: wrong media type"
        );
        Ok((status, response.json().await?))
    }

    async fn succeed(&self, line: &str, body: &Value) -> Result<Value> {
        let (status, response) = self.send(line, body).await?;
        ensure!(status == 200, "{line}: {response}");
        Ok(response)
    }

    /// Checks the response to a request without a body.
    async fn expect(&self, line: &str, expected: Value) -> Result<()> {
        let actual = self.succeed(line, &Value::Null).await?;
        ensure!(actual == expected, "{line}: {actual}, not {expected}");
        Ok(())
    }

    /// Checks that a request fails with `code` and its status, and returns the message.
    async fn reject(&self, line: &str, body: &Value, code: u32) -> Result<String> {
        let (status, response) = self.send(line, body).await?;
        let has_status = code.to_string().starts_with(&status.to_string());
        ensure!(
            has_status && response["error_code"] == code,
            "{line}: {status} {response}, not {code}"
        );
        Ok(response["message"].to_string())
    }

    /// Registers a schema, and checks its id and version.
    async fn register(&self, subject: &str, body: &Value, id: i32, version: i32) -> Result<Value> {
        let response = self
            .succeed(&format!("POST /subjects/{subject}/versions"), body)
            .await?;
        ensure!(
            response["id"] == id && response["version"] == version,
            "{subject}: {response}"
        );
        Ok(response)
    }
}

const NO_BODY: &Value = &Value::Null;

fn run(check: impl AsyncFn(&Registry<'_>) -> Result<()>) {
    scenario(&ClusterSpec::new(1, 3), async |cluster| {
        let requests = Cell::new(0);
        check(&Registry { cluster, requests }).await
    });
}

/// Returns the body for an Avro record with these fields.
fn record(name: &str, fields: Value) -> Value {
    let schema = json!({ "type": "record", "name": name, "fields": fields });
    json!({ "schema": format!("{schema:#}") })
}

fn order(amount_type: &str) -> Value {
    record("Order", json!([{ "name": "amount", "type": amount_type }]))
}

#[test]
fn schemas_are_registered_found_and_checked_through_any_broker() {
    run(async |registry| {
        registration_and_lookup(registry).await?;
        compatibility(registry).await?;
        invalid_requests(registry).await
    });
}

async fn registration_and_lookup(registry: &Registry<'_>) -> Result<()> {
    registry.expect("GET /subjects", json!([])).await?;
    let first = registry.register("a", &order("int"), 1, 1).await?;
    let by_id = registry.succeed("GET /schemas/ids/1", NO_BODY).await?;
    ensure!(
        by_id["schema"] == first["schema"] && by_id["schemaType"] == "AVRO",
        "{by_id}"
    );
    let guid = first["guid"].as_str().context("no GUID")?;
    registry
        .expect(&format!("GET /schemas/guids/{guid}"), by_id)
        .await?;
    registry
        .register("a", &json!({ "schema": first["schema"] }), 1, 1)
        .await?;
    let second = registry.register("a", &order("long"), 2, 2).await?;
    registry
        .expect("GET /subjects/a/versions/latest", second)
        .await?;
    registry.register("b%2Fc", &order("int"), 1, 1).await?;
    ensure!(registry.succeed("POST /subjects/a", &order("int")).await? == first);
    let uses = json!([{ "subject": "a", "version": 1 }, { "subject": "b/c", "version": 1 }]);
    let text = serde_json::from_str(first["schema"].as_str().context("no text")?)?;
    for (line, expected) in [
        (
            "GET /subjects?subjectPrefix=:*:&limit=-1",
            json!(["a", "b/c"]),
        ),
        ("GET /subjects?subjectPrefix=b", json!(["b/c"])),
        ("GET /subjects?deleted=false&deleted_only=true", json!([])),
        ("GET /subjects/a/versions?offset=1", json!([2])),
        ("GET /subjects/a/versions/1/schema", text),
        ("GET /schemas/ids/1/subjects", json!(["a", "b/c"])),
        ("GET /schemas/ids/1/versions", uses),
        ("GET /schemas?limit=1", json!([first])),
        ("GET /schemas/types", json!(["AVRO", "PROTOBUF", "JSON"])),
    ] {
        registry.expect(line, expected).await?;
    }
    let mut annotated = order("long");
    annotated["metadata"] = json!({ "properties": { "owner": "billing" } });
    annotated["ruleSet"] = json!({ "domainRules": [
        { "name": "positive", "kind": "CONDITION", "mode": "WRITE", "type": "CEL", "disabled": false },
    ] });
    registry.register("annotated", &annotated, 3, 1).await?;
    let stored = registry.succeed("GET /schemas/ids/3", NO_BODY).await?;
    ensure!(
        ["metadata", "ruleSet"]
            .iter()
            .all(|key| stored[*key] == annotated[*key]),
        "{stored}"
    );
    Ok(())
}

async fn compatibility(registry: &Registry<'_>) -> Result<()> {
    const REGISTER: &str = "POST /subjects/a/versions";
    let message = registry.reject(REGISTER, &order("string"), 409).await?;
    ensure!(
        message.contains("amount") && message.contains("version 2"),
        "{message}"
    );
    for (path, amount_type, expected) in [
        ("a/versions", "double", true),
        ("a/versions/latest", "int", false),
        ("a/versions/1", "int", true),
        ("empty/versions/latest", "string", true),
    ] {
        let line = format!("POST /compatibility/subjects/{path}?verbose=True");
        let result = registry.succeed(&line, &order(amount_type)).await?;
        ensure!(
            result["is_compatible"] == expected && (result["messages"] == json!([])) == expected,
            "{line}: {result}"
        );
    }
    let level = |name: &str| json!({ "compatibilityLevel": name });
    registry.reject("GET /config/a", NO_BODY, 40408).await?;
    registry
        .expect("GET /config/a?defaultToGlobal=true", level("BACKWARD"))
        .await?;
    registry
        .succeed("PUT /config", &json!({ "compatibility": "FULL" }))
        .await?;
    registry.reject(REGISTER, &order("double"), 409).await?;
    registry
        .succeed("PUT /config/a", &json!({ "compatibility": "none" }))
        .await?;
    registry.register("a", &order("string"), 4, 3).await?;
    registry.expect("DELETE /config/a", level("NONE")).await?;
    // Bytes and strings can read each other, so only the older versions stand in the way.
    registry
        .succeed(
            "PUT /config",
            &json!({ "compatibility": "BACKWARD_TRANSITIVE" }),
        )
        .await?;
    registry.reject(REGISTER, &order("bytes"), 409).await?;
    registry
        .expect("DELETE /config", level("BACKWARD_TRANSITIVE"))
        .await?;
    registry
        .register("a", &order("bytes"), 5, 4)
        .await
        .map(drop)
}

async fn invalid_requests(registry: &Registry<'_>) -> Result<()> {
    let oversized = json!({ "schema": format!("\"{}\"", "x".repeat(2 << 20)) });
    let with_text = |field: &str| json!({ "schema": "\"int\"", field: "{}" });
    for (line, body, code) in [
        ("GET /subjects/none/versions", Value::Null, 40401),
        ("GET /subjects/a/versions/9", Value::Null, 40402),
        ("GET /schemas/ids/99", Value::Null, 40403),
        ("GET /subjects/a/versions/0", Value::Null, 42202),
        ("GET /mode/a", Value::Null, 40409),
        ("GET /associations/resources/-/orders", Value::Null, 404),
        ("POST /subjects/a", order("float"), 40403),
        ("POST /subjects/a/versions", json!({ "schema": "{" }), 42201),
        ("POST /subjects/a/versions", json!({}), 42201),
        ("POST /subjects/a/versions", oversized, 42209),
        ("POST /subjects/c/versions", with_text("metadata"), 42201),
        ("POST /subjects/c/versions", with_text("ruleSet"), 42201),
        ("POST /subjects/a%0A/versions", order("int"), 42208),
        ("PUT /config", json!({ "compatibility": "SIDEWAYS" }), 42203),
        ("PUT /mode", json!({ "mode": "WRITEONLY" }), 42204),
    ] {
        registry.reject(line, &body, code).await?;
    }
    Ok(())
}

#[test]
fn references_deletion_and_modes_follow_the_rules_of_the_registry() {
    run(async |registry| {
        references_and_deletion(registry).await?;
        modes(registry).await
    });
}

async fn references_and_deletion(registry: &Registry<'_>) -> Result<()> {
    let mut invoice = record("Invoice", json!([{ "name": "order", "type": "Order" }]));
    invoice["references"] = json!([{ "name": "Order", "subject": "order", "version": -1 }]);
    registry
        .reject("POST /subjects/invoice/versions", &invoice, 42201)
        .await?;
    registry.register("order", &order("int"), 1, 1).await?;
    let registered = registry.register("invoice", &invoice, 2, 1).await?;
    ensure!(registered["references"][0]["version"] == 1, "{registered}");
    registry
        .expect("GET /subjects/order/versions/1/referencedby", json!([2]))
        .await?;
    registry
        .reject("DELETE /subjects/order", NO_BODY, 42206)
        .await?;
    registry
        .reject("DELETE /subjects/invoice?permanent=true", NO_BODY, 40405)
        .await?;
    registry
        .expect("DELETE /subjects/invoice/versions/latest", json!(1))
        .await?;
    registry.expect("GET /subjects", json!(["order"])).await?;
    registry
        .expect("GET /subjects?deletedOnly=true", json!(["invoice"]))
        .await?;
    registry.succeed("GET /schemas/ids/2", NO_BODY).await?;
    registry.register("invoice", &invoice, 2, 2).await?;
    registry
        .expect("GET /subjects/invoice/versions?deleted=true", json!([1, 2]))
        .await?;
    registry
        .succeed("DELETE /subjects/invoice", NO_BODY)
        .await?;
    registry
        .reject("DELETE /subjects/invoice", NO_BODY, 40404)
        .await?;
    registry
        .expect("DELETE /subjects/invoice?permanent=true", json!([1, 2]))
        .await?;
    registry
        .reject(
            "GET /subjects/invoice/versions?deleted=true",
            NO_BODY,
            40401,
        )
        .await?;
    // The id of the deleted schema is not used again.
    registry
        .register("order", &order("long"), 3, 2)
        .await
        .map(drop)
}

async fn modes(registry: &Registry<'_>) -> Result<()> {
    const REGISTER: &str = "POST /subjects/order/versions";
    let mode = |name: &str| json!({ "mode": name });
    let mut imported = order("string");
    (imported["id"], imported["version"]) = (json!(100), json!(7));
    registry.succeed("PUT /mode", &mode("READONLY")).await?;
    registry.reject(REGISTER, &order("double"), 42205).await?;
    registry.register("order", &order("long"), 3, 2).await?;
    registry.expect("DELETE /mode", mode("READONLY")).await?;
    registry
        .reject("POST /subjects/new/versions", &imported, 42205)
        .await?;
    registry
        .reject("PUT /mode/order", &mode("IMPORT"), 42205)
        .await?;
    registry
        .succeed("PUT /mode/order?force=true", &mode("IMPORT"))
        .await?;
    registry.expect("GET /mode/order", mode("IMPORT")).await?;
    registry.register("order", &imported, 100, 7).await?;
    registry
        .register("new", &order("bytes"), 101, 1)
        .await
        .map(drop)
}

#[test]
fn given_version_must_be_the_next_one_unless_an_import_restores_it() {
    run(async |registry| {
        let post = "POST /subjects/a/versions";
        let numbered = |version: i32| with(order("int"), "version", json!(version));
        registry.register("a", &numbered(1), 1, 1).await?;
        registry.reject(post, &numbered(1), 42201).await?;
        registry.reject(post, &numbered(3), 42201).await?;
        let config = json!({ "compatibility": "FULL", "normalize": true });
        registry.succeed("PUT /config/a", &config).await?;
        let version = registry
            .succeed("GET /subjects/a/versions/1", NO_BODY)
            .await?;
        registry.succeed("DELETE /subjects/a", NO_BODY).await?;
        registry.reject(post, &version, 42205).await?;
        registry
            .succeed("PUT /mode/a", &json!({ "mode": "IMPORT" }))
            .await?;
        let deleted = with(version.clone(), "deleted", json!(true));
        registry.register("a", &deleted, 1, 1).await?;
        registry.expect("GET /subjects", json!([])).await?;
        registry.register("a", &version, 1, 1).await?;
        registry
            .expect("GET /subjects/a/versions/latest", version)
            .await?;
        let config = json!({ "compatibilityLevel": "FULL", "normalize": true });
        registry.expect("GET /config/a", config).await?;
        let same_id = with(order("long"), "id", json!(1));
        registry.reject(post, &same_id, 42205).await.map(drop)
    });
}

#[test]
fn invalid_names_fail_checks_and_registrations_unless_validation_is_off() {
    run(async |registry| {
        let body = record("my-shop.Order", json!([]));
        let check = "POST /compatibility/subjects/a/versions";
        registry
            .reject("POST /subjects/a/versions", &body, 42201)
            .await?;
        registry.reject(check, &body, 42201).await?;
        let result = registry
            .succeed(&format!("{check}?verbose=true"), &body)
            .await?;
        let message = result["messages"][0].as_str().unwrap_or_default();
        ensure!(
            result["is_compatible"] == false && message.contains("`my-shop`"),
            "{result}"
        );
        registry
            .succeed("PUT /config", &json!({ "validateNewSchemas": false }))
            .await?;
        registry.register("a", &body, 1, 1).await?;
        // Producers keep finding a version that is already registered.
        registry.succeed("DELETE /config", NO_BODY).await?;
        registry.register("a", &body, 1, 1).await.map(drop)
    });
}

#[test]
fn serialized_and_normalised_forms_identify_the_same_schema() {
    run(async |registry| {
        let text = "syntax = \"proto3\";\r\nmessage Order { int64 id = 1; }\r\n";
        let mut body = json!({ "schemaType": "PROTOBUF", "schema": text });
        registry.register("proto", &body, 1, 1).await?;
        let serialized = registry
            .succeed("GET /schemas/ids/1?format=serialized", NO_BODY)
            .await?;
        ensure!(
            !serialized["schema"].to_string().contains("message "),
            "{serialized}"
        );
        body["schema"] = serialized["schema"].clone();
        registry.register("proto", &body, 1, 1).await?;
        for text in [
            r#"{"type":"string","maxLength":3}"#,
            r#"{"maxLength":3,"type":"string"}"#,
        ] {
            let body = json!({ "schemaType": "JSON", "schema": text });
            let line = "POST /subjects/json/versions?normalize=true";
            let registered = registry.succeed(line, &body).await?;
            ensure!(registered["id"] == 2, "{registered}");
            let found = registry.succeed("POST /subjects/json", &body).await?;
            ensure!(found == registered, "{text}: {found}");
        }
        Ok(())
    });
}

#[test]
fn raw_value_key_of_serde_json_is_an_ordinary_key_in_metadata() {
    run(async |registry| {
        let mut body = order("int");
        body["metadata"] = json!({});
        registry.register("a", &body, 1, 1).await?;
        body["metadata"] = json!({ "properties": { "$serde_json::private::RawValue": "{}" } });
        registry.register("a", &body, 2, 2).await.map(drop)
    });
}

#[test]
fn avro_schema_with_inlined_types_matches_the_version_with_references() {
    run(async |registry| {
        let invoice = |order: Value| record("Invoice", json!([{ "name": "order", "type": order }]));
        let inlined = |amount_type: &str| {
            let fields = json!([{ "name": "amount", "type": amount_type }]);
            invoice(json!({ "type": "record", "name": "Order", "fields": fields }))
        };
        let mut referring = invoice(json!("Order"));
        referring["references"] = json!([{ "name": "Order", "subject": "order", "version": 1 }]);
        registry.register("order", &order("int"), 1, 1).await?;
        let registered = registry.register("a", &referring, 2, 1).await?;
        let found = registry
            .succeed("POST /subjects/a", &inlined("int"))
            .await?;
        ensure!(found == registered, "{found}");
        registry.register("a", &inlined("int"), 2, 1).await?;
        registry.register("a", &inlined("long"), 3, 2).await?;
        registry
            .succeed("DELETE /subjects/a/versions/1", NO_BODY)
            .await?;
        registry
            .reject("POST /subjects/a", &inlined("int"), 40403)
            .await
            .map(drop)
    });
}

#[test]
fn latest_version_with_metadata_has_all_requested_properties() {
    run(async |registry| {
        for (number, major, owner) in [(1, "1", "x"), (2, "1", "y"), (3, "2", "x")] {
            let mut body = order("int");
            body["metadata"] = json!({ "properties": { "major": major, "owner": owner } });
            registry.register("a", &body, number, number).await?;
        }
        registry
            .succeed("DELETE /subjects/a/versions/3", NO_BODY)
            .await?;
        let line = |query: &str| format!("GET /subjects/a/metadata?{query}");
        for (query, version) in [
            ("key=major&value=1", 2),
            ("key=major&value=1&key=owner&value=x", 1),
            ("key=major&key=owner&value=2&value=x&deleted=true", 3),
        ] {
            let found = registry.succeed(&line(query), NO_BODY).await?;
            ensure!(found["version"] == version, "{query}: {found}");
        }
        for (query, code) in [("key=major&value=2", 40403), ("key=major", 40002)] {
            registry.reject(&line(query), NO_BODY, code).await?;
        }
        Ok(())
    });
}

fn with(mut body: Value, field: &str, value: Value) -> Value {
    body[field] = value;
    body
}

#[test]
fn contracts_are_inherited_merged_and_validated() {
    run(async |registry| {
        let rules = |name: &str| json!({ "domainRules": [{ "name": name, "type": "CEL" }] });
        let major = |number: i32| json!({ "properties": { "major": number } });
        let contract = with(
            with(order("int"), "metadata", major(1)),
            "ruleSet",
            rules("own"),
        );
        let first = registry.register("a", &contract, 1, 1).await?;
        ensure!(registry.register("a", &order("int"), 1, 1).await? == first);
        ensure!(registry.succeed("POST /subjects/a", &order("int")).await? == first);
        let config = json!({ "compatibilityGroup": "major", "overrideRuleSet": rules("forced") });
        registry.succeed("PUT /config/a", &config).await?;
        let second = registry.register("a", &order("long"), 2, 2).await?;
        let names = [0, 1].map(|it| &second["ruleSet"]["domainRules"][it]["name"]);
        ensure!(
            names == ["own", "forced"] && second["metadata"]["properties"]["major"] == "1",
            "{second}"
        );
        let post = "POST /subjects/a/versions";
        registry.reject(post, &order("string"), 409).await?;
        let third = registry
            .register("a", &with(order("string"), "metadata", major(2)), 3, 3)
            .await?;
        let fourth = registry
            .register("a", &json!({ "metadata": {}, "version": 4 }), 4, 4)
            .await?;
        ensure!(
            fourth["schema"] == third["schema"]
                && fourth["metadata"]["properties"] == json!({ "confluent:version": "4" })
        );
        registry.register("a", &order("string"), 4, 4).await?;
        registry.register("b", &contract, 1, 1).await?;
        let latest = with(order("int"), "version", json!(-1));
        registry.register("b", &latest, 5, 2).await?;
        let invalid_default = json!([{ "name": "a", "type": "string", "default": null }]);
        for (body, code) in [
            (json!({ "metadata": { "tags": ["PII"] } }), 42201),
            (json!({ "ruleSet": rules("a b") }), 42210),
            (json!({ "propagateSchemaTags": true }), 422),
            (record("Order", invalid_default), 42201),
        ] {
            registry.reject(post, &body, code).await?;
        }
        Ok(())
    });
}

#[test]
fn options_take_effect_or_are_rejected() {
    run(async |registry| {
        let object = |properties: &str| json!({ "schemaType": "JSON", "schema": format!("{{\"properties\":{{{properties}}}}}") });
        registry
            .succeed(
                "PUT /config",
                &json!({ "normalize": true, "validateFields": true }),
            )
            .await?;
        registry
            .register("a", &object(r#""x":{},"y":{}"#), 1, 1)
            .await?;
        registry
            .succeed("PUT /config/b", &json!({ "alias": "a" }))
            .await?;
        registry
            .register("b", &object(r#""y":{},"x":{}"#), 1, 1)
            .await?;
        let (post, wider) = (
            "POST /subjects/a/versions",
            object(r#""z":{"type":"string"}"#),
        );
        registry.reject(post, &wider, 409).await?;
        registry
            .succeed(
                "PUT /config",
                &json!({ "normalize": null, "compatibilityPolicy": "LENIENT" }),
            )
            .await?;
        registry.register("a", &wider, 2, 2).await?;
        registry
            .reject(
                post,
                &json!({ "metadata": { "properties": { "confluent:reserved": "z" } } }),
                409,
            )
            .await?;
        registry
            .reject(
                "PUT /config",
                &json!({ "compatibility": "NONE", "aliasForDeks": "k" }),
                422,
            )
            .await?;
        for query in ["findTags=PII", "referenceFormat=short", "deleted=1"] {
            registry
                .reject(&format!("GET /schemas/ids/1?{query}"), NO_BODY, 40002)
                .await?;
        }
        let expected = json!({ "compatibilityLevel": "BACKWARD", "validateFields": true, "compatibilityPolicy": "LENIENT" });
        registry.expect("GET /config", expected).await
    });
}

#[test]
fn contexts_have_their_own_ids_references_and_modes() {
    run(async |registry| {
        let references = json!([{ "name": "Order", "subject": "a", "version": 1 }]);
        let user = with(json!({ "schema": "[\"Order\"]" }), "references", references);
        registry.register("a", &order("int"), 1, 1).await?;
        let outer = registry.register("b", &user, 2, 1).await?;
        registry
            .succeed("PUT /mode", &json!({ "mode": "READONLY" }))
            .await?;
        registry
            .register(":.test:a", &order("string"), 1, 1)
            .await?;
        ensure!(registry.register(":.test:c", &user, 2, 1).await?["guid"] != outer["guid"]);
        for (path, kind) in [
            ("/schemas/ids/2/schema?", "int"),
            ("/schemas/ids/2/schema?subject=c&", "string"),
            ("/contexts/.test/schemas/ids/2/schema?", "string"),
        ] {
            let schema = registry
                .succeed(&format!("GET {path}format=resolved"), NO_BODY)
                .await?;
            ensure!(schema[0]["fields"][0]["type"] == kind, "{path}: {schema}");
        }
        registry
            .expect("GET /contexts", json!([".", ".test"]))
            .await?;
        registry
            .expect(
                "GET /contexts/.test/subjects",
                json!([":.test:a", ":.test:c"]),
            )
            .await?;
        registry
            .reject("DELETE /contexts/.test", NO_BODY, 42211)
            .await?;
        registry
            .reject("DELETE /subjects/:.test:a", NO_BODY, 42206)
            .await
            .map(drop)
    });
}
