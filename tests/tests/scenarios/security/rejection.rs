//! Checks that a node rejects an attempt quickly, and that its log names the cause.

use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use trimaran_tests::client::{KafkaConnection, Login};
use trimaran_tests::cluster::{Cluster, Node, NodeName};
use trimaran_tests::until;

use super::send;

/// Shorter than the timeouts of a handshake and a login, so that a timeout cannot pass for a rejection.
const REJECTION_TIMEOUT: Duration = Duration::from_secs(8);
const LOG_TIMEOUT: Duration = Duration::from_secs(10);

/// Checks that `attempt` fails with an error that contains `client_error`, and that `node` then logs
/// `cause`. A node suppresses the sixth identical line within ten seconds, so no attempt may be repeated
/// that often on one listener.
pub(super) async fn expect_rejection<T>(
    node: &Node,
    attempt: impl Future<Output = Result<T>>,
    client_error: &str,
    cause: &str,
) -> Result<()> {
    let log_start = node.log().len();
    let result = tokio::time::timeout(REJECTION_TIMEOUT, attempt).await;
    let Err(error) = result.with_context(|| format!("no rejection in time for '{cause}'"))? else {
        bail!("{} accepted the attempt for '{cause}'", node.name());
    };
    let error = format!("{error:#}");
    ensure!(
        error.contains(client_error),
        "expected '{client_error}' for '{cause}': {error}"
    );
    wait_for_log(node, log_start, cause).await
}

/// Waits until `node` has logged `text` after the first `log_start` bytes. Audit events do not count.
pub(super) async fn wait_for_log(node: &Node, log_start: usize, text: &str) -> Result<()> {
    let what = format!("{} to log '{text}'", node.name());
    until(&what, LOG_TIMEOUT, async || {
        let log = node.log();
        let mut lines = log.get(log_start..).unwrap_or_default().lines();
        let is_logged = lines.any(|line| !line.starts_with('{') && line.contains(text));
        Ok(is_logged.then_some(()))
    })
    .await
}

/// Checks that every node rejects plaintext on each of its usual ports.
pub(super) async fn expect_plaintext_rejected(cluster: &Cluster) -> Result<()> {
    const CAUSE: &str = "the client sent plaintext to a TLS listener";
    let http = cluster.http_as(&Login::None)?;
    for name in cluster.names() {
        let node = cluster.node(name)?;
        let mut http_addresses = vec![node.address()];
        if matches!(name, NodeName::Broker(_)) {
            http_addresses.push(node.inter_node_address());
            let mut kafka = KafkaConnection::open(node.kafka_address()).await?;
            expect_rejection(node, kafka.broker_addresses(), "", CAUSE).await?;
        }
        for address in http_addresses {
            let request = send(http.get(format!("http://{address}/healthz")));
            expect_rejection(node, request, "use https://", CAUSE).await?;
        }
    }
    Ok(())
}
