//! A mirror copies the source's schema registry with its ids, and leaves both registries usable.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use axum::http::{StatusCode, Uri};
use axum::response::{IntoResponse as _, Redirect, Response};
use parking_lot::Mutex;
use serde_json::{Value, json};
use trimaran_tests::client::Login;
use trimaran_tests::cluster::{ADMIN, ADMIN_PASSWORD, Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;

const TIMEOUT: Duration = Duration::from_secs(90);
const NO_BODY: Value = Value::Null;
const ALL_VERSIONS: &str = "GET /schemas?deleted=true&subjectPrefix=:*:";
const PROMOTE: &str = "POST /v1/mirrors/m/promote";

/// Runs a test with a source, which has a topic, and a destination.
fn run(source: &ClusterSpec, test: impl AsyncFnOnce(&mut Cluster, &Cluster) -> Result<()>) {
    scenario(&ClusterSpec::new(1, 1), async |destination| {
        let mut source = Cluster::start(source).await?;
        let clusters = succeed(&source, "GET /v3/clusters", NO_BODY).await?;
        let id = clusters["data"][0]["cluster_id"]
            .as_str()
            .context("no id")?;
        let topic = json!({ "topic_name": "orders", "partitions_count": 1 });
        succeed(&source, &format!("POST /v3/clusters/{id}/topics"), topic).await?;
        let result = Box::pin(test(&mut source, destination)).await;
        result
            .and_then(|()| source.check_health())
            .with_context(|| source.report())
    });
}

fn registry_url(cluster: &Cluster) -> String {
    cluster.url(&cluster.broker_addresses()[0], "")
}

/// Sends a request such as `GET /subjects`, with a body unless that is null.
async fn send(cluster: &Cluster, line: &str, body: Value) -> Result<(u16, Value)> {
    let (method, path) = line.split_once(' ').context("no method")?;
    let mut request = cluster
        .http()
        .request(method.parse()?, registry_url(cluster) + path);
    if !body.is_null() {
        request = request.json(&body);
    }
    let response = request.timeout(TIMEOUT).send().await?;
    let (status, text) = (response.status().as_u16(), response.text().await?);
    ensure!(!text.contains(ADMIN_PASSWORD), "{line}: {text}");
    Ok((status, serde_json::from_str(&text).unwrap_or_default()))
}

async fn succeed(cluster: &Cluster, line: &str, body: Value) -> Result<Value> {
    let (status, response) = send(cluster, line, body).await?;
    ensure!(status < 300, "{line}: {status} {response}");
    Ok(response)
}

/// Returns an Avro record whose fields have defaults, so that all its versions are compatible.
fn record(name: &str, field: &str) -> Value {
    let fields = json!([{ "name": field, "type": "int", "default": 0 }]);
    json!({ "schema": json!({ "type": "record", "name": name, "fields": fields }).to_string() })
}

/// Returns a record that refers to the record `Money` in version 1 of the subject `money`.
fn invoice() -> Value {
    let fields = json!([{ "name": "total", "type": "Money" }]);
    json!({
        "schema": json!({ "type": "record", "name": "Invoice", "fields": fields }).to_string(),
        "references": [{ "name": "Money", "subject": "money", "version": 1 }],
    })
}

/// Registers a schema, and returns its id.
async fn register(cluster: &Cluster, subject: &str, body: Value) -> Result<i64> {
    let response = succeed(cluster, &format!("POST /subjects/{subject}/versions"), body).await?;
    response["id"].as_i64().context("no id")
}

/// Returns the body that checks a mirror of a cluster without TLS.
fn check_body(source: &Cluster, registry: &str) -> Value {
    json!({ "source": source.bootstrap_servers(), "options": { "schema_registry": registry } })
}

async fn create(destination: &Cluster, mut body: Value) -> Result<Value> {
    body["name"] = json!("m");
    succeed(destination, "POST /v1/mirrors", body).await
}

async fn wait_until_equal(source: &Cluster, destination: &Cluster, line: &str) -> Result<()> {
    let expected = succeed(source, line, NO_BODY).await?;
    until(line, TIMEOUT, async || {
        let (_, actual) = send(destination, line, NO_BODY).await?;
        let (_, status) = send(destination, "GET /v1/mirrors/m", NO_BODY).await?;
        ensure!(
            actual == expected,
            "{actual}, not {expected}; errors: {}",
            status["errors"]
        );
        Ok(Some(()))
    })
    .await
}

/// Waits until the mirror has synced, and has exactly one error for each of these texts.
async fn wait_for_errors(cluster: &Cluster, texts: &[&str]) -> Result<()> {
    until("the mirror's errors", TIMEOUT, async || {
        let status = succeed(cluster, "GET /v1/mirrors/m", NO_BODY).await?;
        let errors = &status["errors"];
        let has_all = texts.iter().all(|it| errors.to_string().contains(it));
        ensure!(
            has_all && errors.as_array().map(Vec::len) == Some(texts.len()),
            "{errors}"
        );
        Ok((!texts.is_empty() || !status["synced_at"].is_null()).then_some(()))
    })
    .await
}

#[test]
fn schemas_follow_until_the_promotion_and_after_the_reversal() {
    run(&ClusterSpec::new(1, 1), async |a, b| {
        register(a, "money", record("Money", "cents")).await?;
        register(a, "a%2Fb%20c", invoice()).await?;
        register(a, ":.staging:money", record("Staged", "a")).await?;
        register(a, "orders-value", record("Order", "a")).await?;
        register(a, "orders-value", record("Order", "b")).await?;
        succeed(a, "DELETE /subjects/orders-value/versions/1", NO_BODY).await?;
        succeed(a, "PUT /config/money", json!({ "compatibility": "FULL" })).await?;
        succeed(a, "PUT /config/cash", json!({ "alias": "money" })).await?;
        let body = check_body(a, &registry_url(a));
        let check = succeed(b, "POST /v1/mirror-check", body.clone()).await?;
        ensure!(check["schema_subjects"] == 4, "{check}");
        create(b, body).await?;
        for line in [ALL_VERSIONS, "GET /config/money", "GET /config/cash"] {
            wait_until_equal(a, b, line).await?;
        }

        register(a, "orders-value", record("Order", "c")).await?;
        succeed(a, "DELETE /subjects/a%2Fb%20c", NO_BODY).await?;
        succeed(a, "DELETE /subjects/money", NO_BODY).await?;
        succeed(a, "PUT /config", json!({ "compatibility": "FORWARD" })).await?;
        for line in [ALL_VERSIONS, "GET /config"] {
            wait_until_equal(a, b, line).await?;
        }
        wait_for_errors(b, &[]).await?;

        succeed(a, "DELETE /subjects/a%2Fb%20c?permanent=true", NO_BODY).await?;
        let last = register(a, "orders-value", record("Order", "d")).await?;
        succeed(b, PROMOTE, json!({ "quiet_ms": 100 })).await?;
        let latest = succeed(b, "GET /subjects/orders-value/versions/latest", NO_BODY).await?;
        ensure!(latest["id"] == last, "{latest}");
        succeed(
            b,
            "GET /subjects/a%2Fb%20c/versions/1?deleted=true",
            NO_BODY,
        )
        .await?;
        let fresh = register(b, "orders-value", record("Order", "e")).await?;
        ensure!(fresh > last + 100_000, "{fresh}");
        reverse(a, b).await
    });
}

#[test]
fn versions_of_a_subject_that_is_also_an_alias_are_copied() {
    run(&ClusterSpec::new(1, 1), async |a, b| {
        register(a, "old", record("Old", "a")).await?;
        register(a, "new", record("New", "a")).await?;
        succeed(a, "PUT /config/old", json!({ "alias": "new" })).await?;
        create(b, check_body(a, &registry_url(a))).await?;
        for line in [ALL_VERSIONS, "GET /config/old"] {
            wait_until_equal(a, b, line).await?;
        }
        b.trimaran(&["mirror", "verify", "m"]).await?;
        succeed(b, PROMOTE, json!({ "quiet_ms": 100 }))
            .await
            .map(drop)
    });
}

/// Makes `a` follow `b`, and then promotes it again.
async fn reverse(a: &Cluster, b: &Cluster) -> Result<()> {
    let mut body = check_body(b, &registry_url(b));
    body["topics"] = succeed(b, "GET /v1/mirrors/m", NO_BODY).await?["topics"].take();
    succeed(a, "POST /v1/mirrors/m/reverse", body).await?;
    succeed(b, "DELETE /v1/mirrors/m", NO_BODY).await?;
    wait_until_equal(b, a, "GET /subjects/orders-value/versions/latest").await?;
    let own = register(a, "own", record("Own", "a")).await?;
    let theirs = register(b, "orders-value", record("Order", "f")).await?;
    ensure!(own > theirs + 100_000, "{own}, {theirs}");
    wait_until_equal(b, a, "GET /subjects/orders-value/versions/latest").await?;
    wait_for_errors(a, &[]).await?;
    succeed(a, PROMOTE, json!({ "quiet_ms": 100 })).await?;
    ensure!(register(a, "orders-value", record("Order", "g")).await? == own + 1);
    Ok(())
}

#[test]
fn conflicts_are_reported_and_refuse_a_promotion_but_not_a_failover() {
    run(&ClusterSpec::new(1, 1), async |source, destination| {
        register(destination, "own", record("Own", "a")).await?;
        register(source, "money", record("Money", "cents")).await?;
        register(source, "invoice", invoice()).await?;
        register(source, "orders-value", record("Order", "a")).await?;
        let own = succeed(destination, "GET /schemas/ids/1", NO_BODY).await?;
        let body = check_body(source, &registry_url(source));
        let check = succeed(destination, "POST /v1/mirror-check", body.clone()).await?;
        let taken =
            "version 1 of subject 'money': this cluster has given its id 1 to another schema";
        ensure!(check["warnings"].to_string().contains(taken), "{check}");
        create(destination, body).await?;
        let dependent = "subject 'invoice': it refers to version 1 of subject 'money'";
        wait_for_errors(destination, &[taken, dependent]).await?;
        wait_until_equal(source, destination, "GET /schemas/ids/3").await?;

        register(destination, "orders-value", record("Order", "here")).await?;
        register(source, "orders-value", record("Order", "there")).await?;
        let number = "version 2 of subject 'orders-value': it has id 4 in the source";
        wait_for_errors(destination, &[taken, dependent, number]).await?;
        let (status, refusal) = send(destination, PROMOTE, json!({ "quiet_ms": 100 })).await?;
        ensure!(
            status == 409 && refusal.to_string().contains(number),
            "{refusal}"
        );
        for query in ["", "?permanent=true"] {
            let line = format!("DELETE /subjects/orders-value/versions/2{query}");
            succeed(destination, &line, NO_BODY).await?;
        }
        wait_until_equal(source, destination, "GET /subjects/orders-value/versions/2").await?;
        ensure!(succeed(destination, "GET /schemas/ids/1", NO_BODY).await? == own);

        source.kill(NodeName::Broker(1))?;
        succeed(destination, "POST /v1/mirrors/m/failover", json!({})).await?;
        let fresh = register(destination, "orders-value", record("Order", "later")).await?;
        ensure!(fresh > 100_000, "{fresh}");
        Ok(())
    });
}

#[test]
fn registry_login_works_over_tls_and_is_never_revealed() {
    run(
        &ClusterSpec::new(1, 1).secure(),
        async |source, destination| {
            register(source, "orders-value", record("Order", "a")).await?;
            let (url, ca) = (registry_url(source), source.authority().certificate_pem());
            let mut body = check_body(source, &url);
            body["source_config"] = secure_source_config(ca);
            let with = |key: &str, value: &str| {
                let mut body = body.clone();
                body["source_config"][key] = json!(value);
                body
            };
            let login = format!("{ADMIN}:{ADMIN_PASSWORD}");
            let Login::Certificate(keystore) = source.certificate_login(ADMIN)? else {
                unreachable!("the login is a certificate");
            };
            for (key, value, subjects) in [
                ("schema.registry.basic.auth.user.info", &login, json!(1)),
                ("schema.registry.ssl.keystore.key", &keystore, json!(1)),
                (
                    "basic.auth.user.info",
                    &format!("{login}-wrong"),
                    Value::Null,
                ),
                ("bearer.auth.token", &login, Value::Null),
            ] {
                let check = succeed(destination, "POST /v1/mirror-check", with(key, value)).await?;
                let is_rejected = check["warnings"].to_string().contains("status 401");
                ensure!(
                    check["schema_subjects"] == subjects && is_rejected == subjects.is_null(),
                    "{key}: {check}"
                );
            }

            let mut in_url = body.clone();
            in_url["options"]["schema_registry"] =
                json!(url.replace("://", &format!("://{login}@")));
            let update =
                json!({ "options": in_url["options"], "source_config": in_url["source_config"] });
            let file = with(
                "schema.registry.ssl.truststore.location",
                &source.ca_file().display().to_string(),
            );
            for mut invalid in [in_url, file, with("basic.auth.user.info", ADMIN_PASSWORD)] {
                invalid["name"] = json!("m");
                let (status, response) = send(destination, "POST /v1/mirrors", invalid).await?;
                ensure!(status == 400, "{response}");
            }
            create(destination, with("basic.auth.user.info", &login)).await?;
            wait_until_equal(source, destination, ALL_VERSIONS).await?;
            let (status, response) = send(destination, "PATCH /v1/mirrors/m", update).await?;
            ensure!(status == 400, "{response}");
            let elsewhere = json!({ "options": { "schema_registry": registry_url(destination) } });
            let (status, response) = send(destination, "PATCH /v1/mirrors/m", elsewhere).await?;
            ensure!(
                status == 400,
                "the login would reach another server: {response}"
            );
            for name in destination.names() {
                ensure!(
                    !destination.node(name)?.log().contains(ADMIN_PASSWORD),
                    "{name}"
                );
            }
            Ok(())
        },
    );
}

/// Starts a server on the loopback address, and returns its URL and the requests that it has received.
async fn serve<F>(
    handler: impl Fn(Uri) -> F + Clone + Send + Sync + 'static,
) -> Result<(String, Arc<Mutex<Vec<String>>>)>
where
    F: Future<Output = Response> + Send + 'static,
{
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let (url, requests) = (
        format!("http://{}", listener.local_addr()?),
        Arc::new(Mutex::new(Vec::new())),
    );
    let received = Arc::clone(&requests);
    let router = axum::Router::new().fallback(move |uri: Uri| {
        received.lock().push(uri.to_string());
        handler(uri)
    });
    tokio::spawn(axum::serve(listener, router).into_future());
    Ok((url, requests))
}

/// Forwards a request, but like Redpanda's registry has no `GET /schemas` and reports no highest id.
async fn forward(http: reqwest::Client, registry: String, uri: Uri) -> Response {
    let target = registry + &uri.to_string().replace("fetchMaxId=true", "");
    match http.get(target).send().await {
        _ if uri.path() == "/schemas" => StatusCode::NOT_FOUND.into_response(),
        Ok(response) => (
            response.status(),
            response.bytes().await.unwrap_or_default(),
        )
            .into_response(),
        Err(_) => StatusCode::BAD_GATEWAY.into_response(),
    }
}

#[test]
fn unchanged_registry_costs_few_requests_and_a_new_schema_arrives_at_once() {
    run(&ClusterSpec::new(1, 1), async |source, destination| {
        for number in 0..80 {
            register(
                source,
                &format!("s{number:03}"),
                record("R", &format!("f{number}")),
            )
            .await?;
        }
        for number in 0..25 {
            register(source, "s000", record("R", &format!("g{number}"))).await?;
        }
        let (http, registry) = (source.http().clone(), registry_url(source));
        let (url, requests) =
            serve(move |uri| forward(http.clone(), registry.clone(), uri)).await?;
        create(destination, check_body(source, &url)).await?;
        wait_until_equal(source, destination, ALL_VERSIONS).await?;

        requests.lock().clear();
        let count = until("a whole sync", TIMEOUT, async || {
            let requests = requests.lock();
            let mut syncs = requests.split(|it| it == "/subjects?deleted=true&offset=0");
            let count = syncs.nth(1).map(|it| it.len() + 1);
            Ok(count.filter(|_| syncs.next().is_some()))
        });
        let count = count.await?;
        // One more request lists the aliases once a minute.
        ensure!((13..=14).contains(&count), "{count}: {:?}", requests.lock());
        // Rereading the subjects in turn would reach this one only after minutes.
        register(source, "s079", record("R", "new")).await?;
        wait_until_equal(source, destination, "GET /subjects/s079/versions/2").await
    });
}

#[test]
fn unreadable_subject_fails_the_verification_and_does_not_block_the_others() {
    run(&ClusterSpec::new(1, 1), async |source, destination| {
        for subject in ["a", "b", "c"] {
            register(source, subject, record("R", subject)).await?;
        }
        let (http, registry) = (source.http().clone(), registry_url(source));
        let (url, _) = serve(move |uri: Uri| {
            let forwarding = forward(http.clone(), registry.clone(), uri.clone());
            async move {
                match uri.path() {
                    "/subjects/a/versions" => StatusCode::GATEWAY_TIMEOUT.into_response(),
                    "/subjects/b/versions" => StatusCode::NOT_FOUND.into_response(),
                    _ => forwarding.await,
                }
            }
        })
        .await?;
        create(destination, check_body(source, &url)).await?;
        wait_until_equal(source, destination, "GET /subjects/c/versions/1").await?;
        wait_for_errors(destination, &["subject 'a'", "subject 'b'"]).await?;
        let result = succeed(destination, "POST /v1/mirrors/m/verify", json!({})).await?;
        ensure!(
            result["mismatches"][0]["subject"] == "the schemas",
            "{result}"
        );
        Ok(())
    });
}

#[test]
fn redirects_and_oversized_responses_of_a_registry_are_reported() {
    run(&ClusterSpec::new(1, 1), async |source, destination| {
        let (other, redirected) = serve(async |_| "[]".into_response()).await?;
        let (url, _) = serve(move |uri: Uri| {
            std::future::ready(match uri.path() {
                "/moved/subjects" => Redirect::temporary(&other).into_response(),
                "/large/subjects" => " ".repeat(17 << 20).into_response(),
                _ => json!({ "echo": ADMIN_PASSWORD })
                    .to_string()
                    .into_response(),
            })
        })
        .await?;
        for (path, cause) in [
            ("moved", "redirects are not followed"),
            ("large", "too large"),
            ("echo", "does not follow the Schema Registry API"),
        ] {
            let mut body = check_body(source, &format!("{url}/{path}"));
            body["source_config"] = json!({ "bearer.auth.token": ADMIN_PASSWORD });
            let check = succeed(destination, "POST /v1/mirror-check", body).await?;
            ensure!(check["warnings"].to_string().contains(cause), "{check}");
        }
        ensure!(redirected.lock().is_empty());
        Ok(())
    });
}

fn secure_source_config(ca: &str) -> Value {
    json!({
        "security.protocol": "SASL_SSL",
        "sasl.mechanism": "PLAIN",
        "sasl.jaas.config": format!("org.apache.kafka.common.security.plain.PlainLoginModule required username=\"{ADMIN}\" password=\"{ADMIN_PASSWORD}\";"),
        "ssl.truststore.certificates": ca,
        "schema.registry.ssl.truststore.certificates": ca,
    })
}
