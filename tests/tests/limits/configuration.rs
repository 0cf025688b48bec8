//! Tests that nodes fail to start with unknown keys, invalid values or insecure listeners.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, Reservation, block_on, free_port};

const TIMEOUT: Duration = Duration::from_secs(30);

const CONTROLLER: NodeName = NodeName::Controller(1);
const BROKER: NodeName = NodeName::Broker(1);

/// A node, a setting and the fragments that its error must contain.
type Row = (NodeName, &'static str, &'static [&'static str]);

const ROWS: &[Row] = &[
    (
        CONTROLLER,
        "controller.qourum.voters=x",
        &["did you mean", "controller.quorum.voters"],
    ),
    (
        CONTROLLER,
        "broker.session.timeout.ms=soon",
        &["broker.session.timeout.ms", "soon"],
    ),
    (CONTROLLER, "node.id=9", &["9", "voters"]),
    (CONTROLLER, "controller.quorum.voters=", &["voters"]),
    (BROKER, "log.dirz=/tmp/x", &["did you mean", "log.dirs"]),
    (
        BROKER,
        "log.retention.hours=two",
        &["log.retention.hours", "two"],
    ),
    (
        BROKER,
        "broker.heartbeat.interval.ms=0",
        &["broker.heartbeat.interval.ms", "0"],
    ),
    (BROKER, "node.id=minus-one", &["node.id", "minus-one"]),
    (
        BROKER,
        "listeners.client=here:now",
        &["listeners.client", "here:now"],
    ),
];

#[test]
fn invalid_configuration_is_rejected_with_key_and_reason() {
    // Without this, each case would wait for the budget again.
    let _reservation = Reservation::acquire(1);
    let outcome = block_on(async {
        for (name, setting, fragments) in ROWS {
            let output = failed_start_log(*name, &[setting]).await?;
            for part in *fragments {
                ensure!(
                    output.contains(part),
                    "output of {name} --set {setting} lacks '{part}': {output}"
                );
            }
        }
        Ok(())
    });
    outcome.unwrap();
}

#[test]
fn non_loopback_listener_requires_allow_insecure() {
    // Without this, each case would wait for the budget again.
    let _reservation = Reservation::acquire(1);
    let outcome = block_on(async {
        for (name, key) in [
            (CONTROLLER, "listeners"),
            (BROKER, "listeners.client"),
            (BROKER, "listeners.inter_node"),
        ] {
            let listener = format!("{key}=0.0.0.0:{}", free_port()?);
            let output = failed_start_log(name, &[&listener])
                .await
                .with_context(|| listener.clone())?;
            ensure!(
                output.contains("allow_insecure"),
                "{name} --set {listener}: {output}"
            );
        }
        Ok(())
    });
    outcome.unwrap();
}

fn overrides(settings: &[&str]) -> Vec<String> {
    let pairs = settings
        .iter()
        .map(|setting| ["--set".to_owned(), (*setting).to_owned()]);
    pairs.flatten().collect()
}

/// Starts a node that must fail and returns its log. A broker is started together with a
/// controller.
async fn failed_start_log(name: NodeName, settings: &[&str]) -> Result<String> {
    let mut cluster = Cluster::prepare(&ClusterSpec::new(1, 1))?;
    if name == BROKER {
        cluster.node_mut(CONTROLLER)?.start()?;
    }
    let node = cluster.node_mut(name)?;
    node.add_arguments(overrides(settings));
    node.start()?;
    let status = node
        .wait_for_exit(TIMEOUT)
        .await
        .with_context(|| node.log())?;
    let log = node.log();
    ensure!(!status.success(), "{name} exited with code 0: {log}");
    ensure!(!log.contains("panicked"), "{name} panicked: {log}");
    Ok(log)
}
