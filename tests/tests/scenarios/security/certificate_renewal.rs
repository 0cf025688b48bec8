//! Nodes load replaced certificates without a restart, keep the old one if a file is broken, and report
//! an approaching expiry.

use std::time::UNIX_EPOCH;

use anyhow::{Context as _, Result, ensure};
use trimaran_api::paths;
use trimaran_certificates::{CertificateInfo, read_certificates};
use trimaran_tests::client::Login;
use trimaran_tests::cluster::{ADMIN, Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;

use super::bystander::Bystander;
use super::{BROKER, CONTROLLER, TIMEOUT, send};

const NODES: [NodeName; 2] = [BROKER, CONTROLLER];

#[test]
fn certificates_are_reloaded_and_their_problems_are_reported() {
    scenario(&ClusterSpec::new(1, 1).secure(), run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let bystander = Bystander::start(cluster).await?;
    cluster.wait_for_health(1, "HEALTHY", &[]).await?;

    let keystores = replace_keystores(cluster, 20)?;
    wait_until_served(cluster, &keystores).await?;
    let parts = [
        "CN=broker-1 expires in 19 days",
        "CN=controller-1 expires in 19 days",
    ];
    cluster.wait_for_health(1, "DEGRADED", &parts).await?;
    for (name, keystore) in NODES.into_iter().zip(&keystores) {
        check_expiry_metric(cluster, name, keystore).await?;
    }

    // An interrupted copy leaves half a file.
    for (name, keystore) in NODES.into_iter().zip(&keystores) {
        std::fs::write(
            cluster.keystore_file(name),
            &keystore.as_bytes()[..keystore.len() / 2],
        )?;
    }
    let parts = ["cannot be reloaded", "broker-1.pem", "controller-1.pem"];
    cluster.wait_for_health(1, "DEGRADED", &parts).await?;
    check_served(cluster, &keystores).await?;

    let keystores = replace_keystores(cluster, 40)?;
    wait_until_served(cluster, &keystores).await?;
    cluster.wait_for_health(1, "HEALTHY", &[]).await?;
    bystander.finish().await
}

/// Gives each of [`NODES`] a new certificate, and returns the keystores.
fn replace_keystores(cluster: &Cluster, days: u32) -> Result<Vec<String>> {
    let replace = |name| {
        let keystore = cluster.issue_node_keystore(name, days)?;
        std::fs::write(cluster.keystore_file(name), &keystore)?;
        Ok(keystore)
    };
    NODES.into_iter().map(replace).collect()
}

async fn wait_until_served(cluster: &Cluster, keystores: &[String]) -> Result<()> {
    until("the new certificates", TIMEOUT, async || {
        check_served(cluster, keystores).await.map(Some)
    })
    .await
}

/// Checks that every port of [`NODES`] presents the certificate of its keystore.
async fn check_served(cluster: &Cluster, keystores: &[String]) -> Result<()> {
    for (name, keystore) in NODES.into_iter().zip(keystores) {
        let (node, expected) = (cluster.node(name)?, read_certificates(keystore.as_bytes())?);
        let addresses = [
            node.address(),
            node.inter_node_address(),
            node.kafka_address(),
        ];
        for address in addresses.into_iter().filter(|address| !address.is_empty()) {
            let ca_pem = cluster.authority().certificate_pem();
            let stream = Login::None.connect_tls(address, ca_pem).await?;
            let served = stream
                .get_ref()
                .1
                .peer_certificates()
                .context("no certificate")?;
            ensure!(
                served[0] == expected[0],
                "{name} presents another certificate at {address}"
            );
        }
    }
    Ok(())
}

async fn check_expiry_metric(cluster: &Cluster, name: NodeName, keystore: &str) -> Result<()> {
    let certificate = CertificateInfo::from_der(&read_certificates(keystore.as_bytes())?[0])?;
    let expiry = certificate.not_after.duration_since(UNIX_EPOCH)?.as_secs();
    let url = cluster.url(cluster.node(name)?.address(), paths::METRICS);
    let page = send(
        cluster
            .http_as(&cluster.certificate_login(ADMIN)?)?
            .get(url),
    )
    .await?;
    let listeners = match name {
        NodeName::Broker(_) => &["SASL_SSL", "HTTPS", "INTER_NODE"][..],
        NodeName::Controller(_) => &["CONTROLLER"],
    };
    for listener in listeners {
        let labels = format!("{{listener=\"{listener}\",certificate=\"own\"}}");
        let sample = format!("trimaran_tls_certificate_expiry_timestamp_seconds{labels} {expiry}");
        ensure!(
            page.lines().any(|line| line == sample),
            "{name} lacks {sample}:\n{page}"
        );
    }
    Ok(())
}
