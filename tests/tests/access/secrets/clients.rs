//! Sends passwords, tokens and SCRAM credentials to the brokers, in valid and in malformed requests.

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use kafka_protocol::protocol::Request;
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use trimaran_security::acl::{Operation, Resource};
use trimaran_security::users::ScramMechanism;
use trimaran_tests::client::{KafkaConnection, Login, exchange};
use trimaran_tests::cluster::{ADMIN, ADMIN_PASSWORD, Cluster, NodeName};
use trimaran_tests::until;

use super::{Run, Source};
use crate::access::TIMEOUT;
use crate::access::message::{error_codes, message, text};
use crate::access::routes::{cluster_id, url};
use crate::access::tokens::TokenIssuer;

/// The user whose SCRAM credentials the test chooses.
pub(super) const SCRAM_USER: &str = "carol";

const ITERATIONS: u32 = 4_096;

pub(super) async fn use_secrets(
    cluster: &Cluster,
    issuer: &TokenIssuer,
    run: &mut Run,
) -> Result<()> {
    let v3 = format!("/v3/clusters/{}", cluster_id(cluster).await?);
    let topic = json!({ "topic_name": run.planted });
    let create = cluster
        .http()
        .post(url(cluster, 1, &format!("{v3}/topics"))?);
    ensure!(run.send(create.json(&topic)).await? == 201);
    cluster
        .allow("alice", Operation::Read, Resource::group(&run.planted))
        .await?;

    let password = run.secrets.password("alice's password");
    let wrong = run.secrets.password("a wrong password");
    let certificate = cluster.certificate_login("alice")?;
    if let Login::Certificate(pem) = &certificate {
        run.add_key("alice's key", pem)?;
    }
    let logins = [
        (cluster.create_user("alice", &password).await?, true),
        (token(run, issuer.token("alice")), true),
        (certificate, true),
        (Login::password("alice", &wrong), false),
        (Login::password("unknown", &wrong), false),
        (token(run, issuer.token_until("alice", 1_000)), false),
        (token(run, TokenIssuer::new()?.token("alice")), false),
        (Login::Token(wrong.clone()), false),
    ];
    for (login, is_valid) in &logins {
        for broker in [1, 2] {
            log_in(cluster, run, broker, login, *is_valid).await?;
        }
    }
    for mechanism in ScramMechanism::ALL {
        use_scram(cluster, run, mechanism).await?;
    }
    send_malformed_logins(cluster, run).await?;
    send_malformed_http(cluster, run).await?;
    send_malformed_changes(cluster, run, &v3).await
}

/// Adds a token's signature to the secrets. Its other parts are the same in every token.
pub(super) fn token(run: &mut Run, token: String) -> Login {
    let signature = token.rsplit('.').next().unwrap_or_default();
    run.secrets.add("a token", signature.as_bytes());
    Login::Token(token)
}

/// Sends a Kafka request, and records the response or the reason why there is none.
pub(super) async fn call<R>(
    run: &mut Run,
    connection: &mut KafkaConnection,
    version: i16,
    request: &R,
) -> Result<R::Response>
where
    R: Request<Response: std::fmt::Debug>,
{
    let response = connection.call(version, request).await;
    run.record(
        Source::KafkaResponse,
        &format!("API key {}", R::KEY),
        format!("{response:?}"),
    );
    response
}

/// Logs in over both protocols, and sends a request that is forwarded and one that is denied.
async fn log_in(
    cluster: &Cluster,
    run: &mut Run,
    broker: u32,
    login: &Login,
    is_valid: bool,
) -> Result<()> {
    let http = cluster.http_as(login)?;
    let topic = url(cluster, broker, &format!("/topics/{}", run.planted))?;
    ensure!(run.send(http.get(topic)).await? == if is_valid { 403 } else { 401 });
    let group = url(cluster, broker, &format!("/consumers/{}", run.planted))?;
    run.send(http.post(group).json(&json!({}))).await?;
    if login.sasl_message().is_some() {
        let result = cluster.kafka_as(broker, login).await.map(drop);
        ensure!(result.is_ok() == is_valid, "{result:?}");
        run.record(Source::KafkaResponse, "a login", format!("{result:?}"));
    }
    Ok(())
}

/// Stores a credential whose salt and keys the test knows, and logs in with it.
async fn use_scram(cluster: &Cluster, run: &mut Run, mechanism: ScramMechanism) -> Result<()> {
    let password = run.secrets.password("a SCRAM password");
    let salt: [u8; 32] = rand::random();
    let salted = mechanism.salt_password(password.as_bytes(), &salt, ITERATIONS);
    let client_key = mechanism.hmac(&salted, b"Client Key");
    let stored_key = mechanism.hash(&client_key);
    for (name, value) in [
        ("salt", &salt[..]),
        ("salted password", &salted),
        ("client key", &client_key),
        ("stored key", &stored_key),
        ("server key", &mechanism.hmac(&salted, b"Server Key")),
    ] {
        run.secrets
            .add(&format!("{} {name}", mechanism.name()), value);
    }
    let mut admin = cluster
        .kafka_as(1, &Login::password(ADMIN, ADMIN_PASSWORD))
        .await?;
    for (code, iterations, is_valid) in [
        (9, 4_096, false),
        (mechanism.code(), 1, false),
        (mechanism.code(), 4_096, true),
    ] {
        let request = message!(AlterUserScramCredentialsRequest { upsertions: [{
            name: text(SCRAM_USER), mechanism: code, iterations: iterations,
            salt: salt.to_vec().into(), salted_password: salted.clone().into()
        }] });
        let response = format!("{:?}", call(run, &mut admin, 0, &request).await?);
        ensure!(error_codes(&response).is_empty() == is_valid, "{response}");
    }
    let login = Login::password(SCRAM_USER, &password);
    until("the credential", TIMEOUT, async || {
        Ok(Some(cluster.kafka_as(2, &login).await?))
    })
    .await?;
    for (key, expected_code) in [(&client_key, 0), (&stored_key, 58)] {
        let mut connection = begin_login(cluster, mechanism.name()).await?;
        let first = format!("n={SCRAM_USER},r=nonce");
        let request = message!(SaslAuthenticateRequest {
            auth_bytes: format!("n,,{first}").into()
        });
        // SCRAM sends the salt to the client, so this response is not recorded.
        let challenge = String::from_utf8(connection.call(2, &request).await?.auth_bytes.into())?;
        let last = format!(
            "c=biws,{}",
            challenge.split(',').next().context("no nonce")?
        );
        let signature = mechanism.hmac(
            &stored_key,
            format!("{first},{challenge},{last}").as_bytes(),
        );
        let proof: Vec<u8> = key.iter().zip(signature).map(|(a, b)| a ^ b).collect();
        run.secrets.add("a SCRAM proof", &proof);
        let last = format!("{last},p={}", STANDARD.encode(proof));
        let request = message!(SaslAuthenticateRequest {
            auth_bytes: last.into()
        });
        let response = call(run, &mut connection, 2, &request).await?;
        ensure!(response.error_code == expected_code, "{response:?}");
    }
    Ok(())
}

async fn begin_login(cluster: &Cluster, mechanism: &str) -> Result<KafkaConnection> {
    let mut connection = cluster.kafka_as(2, &Login::None).await?;
    connection
        .call(
            1,
            &message!(SaslHandshakeRequest {
                mechanism: text(mechanism)
            }),
        )
        .await?;
    Ok(connection)
}

/// Sends each mechanism the messages of the others, and messages with a missing or an extra part.
async fn send_malformed_logins(cluster: &Cluster, run: &mut Run) -> Result<()> {
    let secret = run
        .secrets
        .password("a password in a malformed SASL message");
    let messages = [
        secret.clone(),
        format!("alice\0{secret}"),
        format!("bob\0alice\0{secret}"),
        format!("\0alice\0{secret}\0{secret}"),
        format!("n,,n=alice,p={secret}"),
        format!("n,,\x01auth={secret}\x01\x01"),
        format!("n,,\x01auth=Basic {secret}\x01\x01"),
        format!("n,,\x01auth=Bearer {secret}.{secret}.{secret}\x01\x01"),
    ];
    for mechanism in ["PLAIN", "SCRAM-SHA-256", "OAUTHBEARER"] {
        for bytes in &messages {
            let mut connection = begin_login(cluster, mechanism).await?;
            let request = message!(SaslAuthenticateRequest {
                auth_bytes: Bytes::from(bytes.clone())
            });
            // The first message may already end the connection.
            for _ in 0..2 {
                call(run, &mut connection, 2, &request).await.ok();
            }
        }
    }
    Ok(())
}

/// Sends credentials in invalid headers, in invalid requests, and to listeners that expect others.
async fn send_malformed_http(cluster: &Cluster, run: &mut Run) -> Result<()> {
    let secret = run
        .secrets
        .password("a password in a malformed HTTP request");
    let basic = STANDARD.encode(format!("alice:{secret}"));
    let http = cluster.http_as(&Login::None)?;
    for value in [
        secret.clone(),
        basic.clone(),
        format!("Basic{basic}"),
        format!("Basic alice:{secret}"),
        format!("Basic {}", STANDARD.encode(&secret)),
        format!("Bearer {basic}"),
        format!("Digest {secret}"),
    ] {
        let request = http
            .get(url(cluster, 1, "/topics")?)
            .header("authorization", value);
        ensure!(run.send(request).await? == 401);
    }
    let (broker, controller) = (
        cluster.node(NodeName::Broker(1))?,
        cluster.node(NodeName::Controller(1))?,
    );
    let ca_pem = cluster.authority().certificate_pem();
    for address in [
        broker.address(),
        broker.kafka_address(),
        broker.inter_node_address(),
        controller.address(),
    ] {
        for separator in [": ", " : ", ": \x01"] {
            let request = format!(
                "GET /v1/topics HTTP/1.1\r\nAuthorization{separator}Basic {basic}\r\nHost: localhost\r\nConnection: close\r\n\r\n"
            );
            let plaintext = exchange(address, &[request.as_bytes()]).await?;
            run.record(Source::HttpResponse, address, plaintext.body.to_string());
            let mut stream = Login::None.connect_tls(address, ca_pem).await?;
            stream.write_all(request.as_bytes()).await?;
            let mut response = Vec::new();
            // A listener may reset the connection after an invalid request.
            tokio::time::timeout(TIMEOUT, stream.read_to_end(&mut response))
                .await?
                .ok();
            run.record(Source::HttpResponse, address, response);
        }
    }
    Ok(())
}

/// Sends passwords in invalid changes of users and settings.
async fn send_malformed_changes(cluster: &Cluster, run: &mut Run, v3: &str) -> Result<()> {
    let secret = run.secrets.password("a password in an invalid change");
    let digits = rand::random_range(10_u64.pow(17)..10_u64.pow(18));
    run.secrets
        .add("a numeric password", digits.to_string().as_bytes());
    for body in [
        secret.clone(),
        format!("password={secret}"),
        format!(r#""{secret}""#),
        format!(r#"{{"password": "{secret}"#),
        format!(r#"{{"password": {secret}}}"#),
        format!(r#"{{"password": {digits}}}"#),
        format!(r#"{{"password": ["{secret}"]}}"#),
        format!(r#"{{"pasword": "{secret}"}}"#),
        format!(r#"{{"password": "{secret}\q"}}"#),
        format!(r#"{{"password": "{}"}}"#, secret.repeat(100)),
        format!(r#"{{"password": "{secret}", "iterations": 1}}"#),
        format!(r#"{{"password": "{secret}", "mechanisms": ["MD5"]}}"#),
    ] {
        let request = cluster.http().put(url(cluster, 1, "/v1/users/dave")?);
        let status = run
            .send(
                request
                    .header("content-type", "application/json")
                    .body(body.clone()),
            )
            .await?;
        run.expect((400..500).contains(&status), body);
    }
    let mut admin = cluster
        .kafka_as(1, &Login::password(ADMIN, ADMIN_PASSWORD))
        .await?;
    let topic = run.planted.clone();
    for name in [
        "ssl.key.password",
        "listener.name.https.ssl.keystore.key",
        "sasl.jaas.config",
    ] {
        for owner in [
            "broker-configs",
            "brokers/1/configs",
            &format!("topics/{topic}/configs"),
        ] {
            let request = cluster
                .http()
                .put(url(cluster, 1, &format!("{v3}/{owner}/{name}"))?);
            run.send(request.json(&json!({ "value": secret }))).await?;
        }
        for (resource_type, resource_name) in [(4, ""), (4, "1"), (2, topic.as_str())] {
            let request = message!(IncrementalAlterConfigsRequest { resources: [{
                resource_type: resource_type, resource_name: text(resource_name),
                configs: [{ name: text(name), value: Some(text(&secret)) }]
            }] });
            call(run, &mut admin, 1, &request).await?;
        }
        let body = json!({ "topic_name": "other", "configs": [{ "name": name, "value": secret }] });
        run.send(
            cluster
                .http()
                .post(url(cluster, 1, &format!("{v3}/topics"))?)
                .json(&body),
        )
        .await?;
    }
    Ok(())
}
