//! The scripts' TLS and SASL settings.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use axum::http::{HeaderMap, StatusCode};
use trimaran_api::client::basic_authorization;
use trimaran_certificates::{Authority, valid_for_days};
use trimaran_kafka_client::{ClientConfig, Connection, Endpoint, Properties};
use trimaran_kafka_wire::topics::metadata::MetadataRequest;
use trimaran_tests::cluster::{
    ADMIN, ADMIN_PASSWORD, Cluster, NodeName, Server, local_address, scenario,
};

use super::{Call, assert_fails, output};
use crate::access::tokens::TokenIssuer;

const MODULES: &str = "org.apache.kafka.common.security";

/// Writes a client's file, and returns the options that use it.
fn connection_options(file: &Path, address: &str, settings: &str) -> Result<String> {
    fs::write(file, settings)?;
    Ok(format!(
        "--bootstrap-server {address} --command-config {}",
        file.display()
    ))
}

fn sasl_options(cluster: &Cluster, mechanism: &str, settings: &str) -> Result<String> {
    let settings = format!(
        "security.protocol=SASL_SSL\nssl.truststore.location={}\nsasl.mechanism={mechanism}\n{settings}",
        cluster.ca_file().display()
    );
    let address = cluster.node(NodeName::Broker(1))?.kafka_address();
    connection_options(
        &cluster.path().join("client.properties"),
        address,
        &settings,
    )
}

fn login_module(mechanism: &str, password: &str) -> String {
    let module = if mechanism == "PLAIN" {
        "plain.Plain"
    } else {
        "scram.Scram"
    };
    format!("{MODULES}.{module}LoginModule required username=\"{ADMIN}\" password=\"{password}\";")
}

#[test]
fn passwords_come_from_the_settings_or_a_jaas_file() -> Result<()> {
    scenario(&TokenIssuer::new()?.cluster_spec(1), async |cluster| {
        for mechanism in ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"] {
            let options = |password| {
                let login = format!("sasl.jaas.config={}", login_module(mechanism, password));
                sasl_options(cluster, mechanism, &login)
            };
            assert_fails(
                &format!("kafka-topics --list {}", options("wrong")?),
                "cannot log in",
            )
            .await?;
            output(&format!(
                "kafka-topics --create --topic {mechanism} {}",
                options(ADMIN_PASSWORD)?
            ))
            .await?;
        }
        let acls = format!("kafka-acls {}", sasl_options(cluster, "PLAIN", "")?);
        assert_fails(&format!("{acls} --list"), "sasl.jaas.config").await?;
        let file = cluster.path().join("jaas.conf");
        fs::write(
            &file,
            format!(
                "KafkaClient {{ {} }};",
                login_module("PLAIN", ADMIN_PASSWORD)
            ),
        )?;
        let java = format!(
            "-Xmx1g -Djava.security.auth.login.config={}",
            file.display()
        );
        let run = async |arguments: &str| {
            let call = Call::new(&format!("{acls} {arguments}"))?.variable("KAFKA_OPTS", &java);
            anyhow::Ok(call.run("", 0).await?.0)
        };
        run("--add --allow-principal User:zed --consumer --topic t --group g").await?;
        assert_eq!(
            run("--list --group g").await?,
            "Current ACLs for resource `ResourcePattern(resourceType=GROUP, name=g, patternType=LITERAL)`:\n\
             \t(principal=User:zed, host=*, operation=READ, permissionType=ALLOW)\n\n"
        );
        run("--add --allow-principal User:yan --group g --resource-pattern-type prefixed").await?;
        let matching = "--group g --resource-pattern-type match";
        assert_eq!(
            run(&format!("--list {matching}"))
                .await?
                .matches("principal=")
                .count(),
            2
        );
        let own = run(&format!("--list {matching} --principal User:yan")).await?;
        assert!(
            own.contains("PREFIXED") && !own.contains("LITERAL"),
            "{own}"
        );
        run(&format!(
            "--remove {matching} --allow-principal User:yan --force"
        ))
        .await?;
        let remove =
            format!("{acls} --remove --topic t --allow-principal User:zed --operation Read");
        for (input, status, remaining) in [("", 1, 2), ("n\n", 0, 2), ("Y\n", 0, 1)] {
            let call = Call::new(&remove)?.variable("KAFKA_OPTS", &java);
            call.run(input, status).await?;
            assert_eq!(
                run("--list --topic t").await?.matches("User:zed").count(),
                remaining
            );
        }
        run("--remove --topic t --force").await?;
        assert_eq!(run("--list").await?, run("--list --group g").await?);
        Ok(())
    });
    Ok(())
}

#[test]
fn tokens_come_from_an_endpoint_or_a_file() -> Result<()> {
    let issuer = TokenIssuer::new()?;
    let token = issuer.token(ADMIN);
    scenario(&issuer.cluster_spec(1), async |cluster| {
        let granted = serde_json::json!({ "access_token": token }).to_string();
        let grant = async move |headers: HeaderMap, form: String| match headers["authorization"]
            == basic_authorization("app", "right")
            && form == "grant_type=client_credentials&scope=a+b"
        {
            true => (StatusCode::OK, granted),
            false => (
                StatusCode::UNAUTHORIZED,
                r#"{"error":"invalid_client"}"#.into(),
            ),
        };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
        let endpoint = format!("http://{}/token", listener.local_addr()?);
        let router = axum::Router::new().route("/token", axum::routing::post(grant));
        tokio::spawn(axum::serve(listener, router).into_future());
        let list = |url: &str, secret: &str| {
            let settings = format!(
                "sasl.oauthbearer.token.endpoint.url={url}\nsasl.jaas.config={MODULES}.oauthbearer.\
                 OAuthBearerLoginModule required clientId=app clientSecret={secret} scope=\"a b\";"
            );
            sasl_options(cluster, "OAUTHBEARER", &settings)
                .map(|it| format!("kafka-acls --list {it}"))
        };
        output(&list(&endpoint, "right")?).await?;
        assert_fails(&list(&endpoint, "wrong")?, "invalid_client").await?;
        let file = cluster.path().join("token");
        let line = list(&format!("file:{}", file.display()), "unused")?;
        fs::write(&file, &token)?;
        output(&line).await?;
        fs::write(&file, TokenIssuer::new()?.token(ADMIN))?;
        assert_fails(&line, "cannot log in").await
    });
    Ok(())
}

#[test]
fn a_connection_outlives_its_first_session() -> Result<()> {
    const LIFETIME_MS: u64 = 3_000;
    let spec = TokenIssuer::new()?.cluster_spec(1);
    scenario(
        &spec.broker_setting("connections.max.reauth.ms", LIFETIME_MS),
        async |cluster| {
            let login = format!("sasl.jaas.config={}", login_module("PLAIN", ADMIN_PASSWORD));
            sasl_options(cluster, "PLAIN", &login)?;
            let mut properties =
                Properties::read(&cluster.path().join("client.properties").to_string_lossy())?;
            let address = cluster.node(NodeName::Broker(1))?.kafka_address();
            properties.set("bootstrap.servers", address);
            let address: std::net::SocketAddr = address.parse()?;
            let endpoint = Endpoint::new(&address.ip().to_string(), address.port().into());
            let mut connection =
                Connection::open(ClientConfig::new(&properties, None)?.into(), endpoint).await?;
            // The passing of the session's lifetime is the condition under test.
            tokio::time::sleep(Duration::from_millis(LIFETIME_MS + 100)).await;
            assert_eq!(
                connection
                    .send(&MetadataRequest::default())
                    .await?
                    .brokers
                    .len(),
                1
            );
            Ok(())
        },
    );
    Ok(())
}

#[tokio::test]
async fn both_sides_verify_certificates() -> Result<()> {
    let (mut server, address) = (Server::combined()?, local_address()?);
    let authority = Authority::create("trusted", valid_for_days(1))?;
    let node = "broker-1".parse().map_err(anyhow::Error::msg)?;
    let broker = authority.issue_node(&[node], &["localhost".to_owned()], valid_for_days(1))?;
    let client = authority.issue_client("alice", valid_for_days(1))?;
    let other = Authority::create("other", valid_for_days(1))?;
    fs::write(server.path("ca"), authority.certificate_pem())?;
    fs::write(server.path("other"), other.certificate_pem())?;
    fs::write(server.path("broker"), broker.keystore_pem())?;
    fs::write(server.path("client"), client.keystore_pem())?;
    server.set(
        "listeners",
        format!("{},SSL://{address}", server.properties["listeners"]),
    );
    server.set("listener.name.ssl.ssl.keystore.location", "broker");
    server.set("listener.name.ssl.ssl.truststore.location", "ca");
    server.set("listener.name.ssl.ssl.client.auth", "required");
    server.start().await?;
    let store =
        |kind: &str, name: &str| format!("ssl.{kind}.location={}\n", server.path(name).display());
    let [trust, distrust, key] = [
        store("truststore", "ca"),
        store("truststore", "other"),
        store("keystore", "client"),
    ];
    let line = |address: &str, settings: &str| {
        let settings = format!("security.protocol=SSL\n{settings}");
        let options = connection_options(&server.path("client.properties"), address, &settings);
        options.map(|it| format!("kafka-cluster cluster-id {it}"))
    };
    let (named, valid) = (
        address.replace("127.0.0.1", "localhost"),
        format!("{trust}{key}"),
    );
    output(&line(&named, &valid)?).await?;
    assert_fails(&line(&address, &valid)?, "IP address mismatch").await?;
    let any_host = "ssl.endpoint.identification.algorithm=";
    output(&line(&address, &format!("{valid}{any_host}"))?).await?;
    assert_fails(
        &line(&named, &format!("{distrust}{key}{any_host}"))?,
        "check ssl.truststore",
    )
    .await?;
    assert_fails(&line(&named, &trust)?, "certificate required").await
}
