//! Bad connections, certificates and credentials are rejected quickly, the node's log names the cause,
//! and other clients notice nothing.

use anyhow::{Context as _, Result, ensure};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use trimaran_api::paths;
use trimaran_tests::client::{KafkaConnection, Login};
use trimaran_tests::cluster::{
    ADMIN, Cluster, ClusterSpec, NodeName, block_on, configured_scenario, free_port,
};

use super::bystander::Bystander;
use super::identity_provider::{AUDIENCE, ISSUER, IdentityProvider, claims, unsigned};
use super::invalid_certificates::invalid_keystores;
use super::rejection::{expect_plaintext_rejected, expect_rejection, wait_for_log};
use super::{BROKER, CONTROLLER, TIMEOUT, send};

/// The addresses of the broker's listeners other than SASL_SSL, HTTPS and INTER_NODE.
struct OtherListeners {
    ssl: String,
    plaintext: String,
    http: String,
}

#[test]
fn bad_input_is_rejected_and_logged_without_disturbing_other_clients() -> Result<()> {
    let address = || free_port().map(|port| format!("127.0.0.1:{port}"));
    let others = OtherListeners {
        ssl: address()?,
        plaintext: address()?,
        http: address()?,
    };
    let mut provider = IdentityProvider::new()?;
    let spec = ClusterSpec::new(1, 1)
        .secure()
        .broker_setting("listener.name.ssl.ssl.client.auth", "required")
        .broker_setting("sasl.oauthbearer.jwks.endpoint.url", &provider.jwks_url)
        .broker_setting("sasl.oauthbearer.jwks.endpoint.refresh.ms", 1_000)
        .broker_setting("sasl.oauthbearer.expected.issuer", ISSUER)
        .broker_setting("sasl.oauthbearer.expected.audience", AUDIENCE);
    let configure = |cluster: &Cluster| {
        let broker = cluster.node(BROKER)?;
        broker.set_client_listeners(&[
            format!("SASL_SSL://{}", broker.kafka_address()),
            format!("HTTPS://{}", broker.address()),
            format!("SSL://{}", others.ssl),
            format!("PLAINTEXT://{}", others.plaintext),
            format!("HTTP://{}", others.http),
        ])
    };
    configured_scenario(&spec, configure, async |cluster| {
        let bystander = Bystander::start(cluster).await?;
        unreachable_key_set(cluster, &mut provider).await?;
        invalid_tokens(cluster, &provider).await?;
        wrong_passwords(cluster).await?;
        expect_plaintext_rejected(cluster).await?;
        tls_at_plaintext_ports(cluster, &others).await?;
        invalid_client_certificates(cluster, &others).await?;
        certificates_of_other_nodes(cluster).await?;
        oversized_requests_before_login(cluster).await?;
        cluster.wait_for_health(1, "HEALTHY", &[]).await?;
        bystander.finish().await
    });
    Ok(())
}

async fn whoami(cluster: &Cluster, login: &Login) -> Result<String> {
    let url = cluster.url(cluster.node(BROKER)?.address(), paths::WHOAMI);
    send(cluster.http_as(login)?.get(url)).await
}

/// Checks that `login` fails with SASL_AUTHENTICATION_FAILED over Kafka, and with `status` over HTTP.
async fn expect_failed_login(
    cluster: &Cluster,
    login: &Login,
    status: &str,
    cause: &str,
) -> Result<()> {
    let broker = cluster.node(BROKER)?;
    expect_rejection(broker, cluster.kafka_as(1, login), "error 58", cause).await?;
    expect_rejection(broker, whoami(cluster, login), status, cause).await
}

async fn unreachable_key_set(cluster: &Cluster, provider: &mut IdentityProvider) -> Result<()> {
    let login = provider.sign(&claims(AUDIENCE, 3_600)?);
    expect_failed_login(cluster, &login, "503", "could not fetch the keys").await?;
    wait_for_log(cluster.node(BROKER)?, 0, "Connection refused").await?;
    let parts = [provider.jwks_url.as_str(), "rejects all OAuth tokens"];
    cluster.wait_for_health(1, "DEGRADED", &parts).await?;

    provider.serve()?;
    cluster.wait_for_health(1, "HEALTHY", &[]).await?;
    cluster.kafka_as(1, &login).await?;
    let identity = whoami(cluster, &login).await?;
    ensure!(identity.contains("User:service"), "{identity}");
    Ok(())
}

async fn invalid_tokens(cluster: &Cluster, provider: &IdentityProvider) -> Result<()> {
    let valid = claims(AUDIENCE, 3_600)?;
    for (login, cause) in [
        (
            provider.sign(&claims(AUDIENCE, -3_600)?),
            "the token expired",
        ),
        (
            provider.sign(&claims("payroll", 3_600)?),
            "the token's audience",
        ),
        (unsigned(&valid), "the token is unsigned"),
        (
            IdentityProvider::new()?.sign(&valid),
            "the token's signature is invalid",
        ),
    ] {
        expect_failed_login(cluster, &login, "401", cause).await?;
    }
    Ok(())
}

async fn wrong_passwords(cluster: &Cluster) -> Result<()> {
    for (user, cause) in [
        (ADMIN, "the password is wrong"),
        ("nobody", "the user does not exist"),
    ] {
        expect_failed_login(cluster, &Login::password(user, "a guess"), "401", cause).await?;
    }
    Ok(())
}

async fn tls_at_plaintext_ports(cluster: &Cluster, others: &OtherListeners) -> Result<()> {
    for (address, cause) in [
        (
            &others.plaintext,
            "the client uses TLS, which this listener does not support",
        ),
        (
            &others.http,
            "the client started TLS at a plaintext listener",
        ),
    ] {
        let attempt = Login::None.connect_tls(address, cluster.authority().certificate_pem());
        expect_rejection(cluster.node(BROKER)?, attempt, "", cause).await?;
    }
    Ok(())
}

/// Sends `bytes` over TLS, and returns the start of the response. Fails if there is none.
async fn exchange(cluster: &Cluster, address: &str, login: &Login, bytes: &[u8]) -> Result<String> {
    let ca_pem = cluster.authority().certificate_pem();
    let mut stream = login.connect_tls(address, ca_pem).await?;
    stream.write_all(bytes).await?;
    stream.flush().await?;
    let mut start = [0; "HTTP/1.1 200".len()];
    stream.read_exact(&mut start).await?;
    Ok(String::from_utf8_lossy(&start).into_owned())
}

async fn invalid_client_certificates(cluster: &Cluster, others: &OtherListeners) -> Result<()> {
    const REQUEST: &[u8] = b"GET /healthz HTTP/1.1\r\nhost: localhost\r\n\r\n";
    let (broker, controller) = (cluster.node(BROKER)?, cluster.node(CONTROLLER)?);
    let http_listeners = [
        (broker, broker.address()),
        (broker, broker.inter_node_address()),
        (controller, controller.address()),
    ];
    let use_kafka = async |login: &Login| {
        let ca_pem = cluster.authority().certificate_pem();
        let mut connection = KafkaConnection::open_tls(&others.ssl, ca_pem, login).await?;
        connection.broker_addresses().await
    };
    let valid = cluster.certificate_login("alice")?;
    use_kafka(&valid).await?;
    for (_, address) in http_listeners {
        let response = exchange(cluster, address, &valid, REQUEST).await?;
        ensure!(response == "HTTP/1.1 200", "{response} from {address}");
    }
    for (keystore, cause) in invalid_keystores(cluster.authority(), None)? {
        let login = Login::Certificate(keystore);
        // As in Kafka, clients may have X.509 v1 certificates. Nodes may not.
        let is_valid_for_clients = cause == "is X.509 v1";
        if is_valid_for_clients {
            use_kafka(&login).await?;
            ensure!(exchange(cluster, broker.address(), &login, REQUEST).await? == "HTTP/1.1 200");
        } else {
            expect_rejection(broker, use_kafka(&login), "", cause).await?;
        }
        for (node, address) in http_listeners.into_iter().skip(is_valid_for_clients.into()) {
            let attempt = exchange(cluster, address, &login, REQUEST);
            expect_rejection(node, attempt, "alert", cause).await?;
        }
    }
    expect_rejection(
        broker,
        use_kafka(&Login::None),
        "",
        "presented no certificate",
    )
    .await
}

/// A valid node certificate does not allow what only another node may do.
async fn certificates_of_other_nodes(cluster: &Cluster) -> Result<()> {
    let (broker, controller) = (cluster.node(BROKER)?, cluster.node(CONTROLLER)?);
    let client_of =
        |name| cluster.http_as(&Login::Certificate(cluster.issue_node_keystore(name, 90)?));
    let session = paths::BROKER_SESSION.replace("{broker_id}", "1");
    let request = client_of(NodeName::Broker(2))?.get(cluster.url(controller.address(), &session));
    expect_rejection(
        controller,
        send(request),
        "403",
        "the certificate of broker-1",
    )
    .await?;
    let url = cluster.url(broker.inter_node_address(), paths::REPLICA_FETCH);
    let request = client_of(CONTROLLER)?.post(url);
    expect_rejection(
        broker,
        send(request),
        "403",
        "presented that of controller-1",
    )
    .await
}

async fn oversized_requests_before_login(cluster: &Cluster) -> Result<()> {
    let broker = cluster.node(BROKER)?;
    // The size would be acceptable after a login.
    let frame = [600_000_u32.to_be_bytes(), [0, 18, 0, 0]].concat();
    let attempt = exchange(cluster, broker.kafka_address(), &Login::None, &frame);
    expect_rejection(broker, attempt, "", "sasl.server.max.receive.size").await?;
    // The response arrives although the body is never sent.
    let head = b"POST /topics/t HTTP/1.1\r\nhost: localhost\r\ncontent-length: 1000000000\r\n\r\n";
    let response = exchange(cluster, broker.address(), &Login::None, head).await?;
    ensure!(response == "HTTP/1.1 401", "{response}");
    Ok(())
}

#[test]
fn node_with_an_unusable_keystore_exits_and_names_the_cause() -> Result<()> {
    /// The magic number, the version and the entry count of a Java keystore.
    const JKS: [u8; 12] = [0xfe, 0xed, 0xfe, 0xed, 0, 0, 0, 2, 0, 0, 0, 0];
    let mut cluster = Cluster::prepare(&ClusterSpec::new(1, 1).secure())?;
    for (name, other) in [(BROKER, NodeName::Broker(2)), (CONTROLLER, BROKER)] {
        let other_keystore = cluster.issue_node_keystore(other, 90)?;
        let other_cause = format!("this node is {name}, but the certificate belongs to {other}");
        let invalid = invalid_keystores(cluster.authority(), Some(name))?;
        let invalid = invalid.iter().map(|(pem, cause)| (pem.as_bytes(), *cause));
        for (keystore, cause) in invalid.chain([
            (other_keystore.as_bytes(), other_cause.as_str()),
            (&JKS[..], "the JKS file is truncated"),
        ]) {
            let file = cluster.keystore_file(name);
            std::fs::write(&file, keystore)?;
            let node = cluster.node_mut(name)?;
            let log_start = node.log().len();
            node.start()?;
            let status = block_on(node.wait_for_exit(TIMEOUT))?;
            let log = node.log().split_off(log_start);
            let names_file = log.contains(file.to_str().context("the path is not UTF-8")?);
            ensure!(
                status.code() == Some(2) && names_file && log.contains(cause),
                "expected '{cause}' from {name}, which ended with {status}: {log}"
            );
        }
    }
    Ok(())
}
