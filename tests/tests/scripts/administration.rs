//! The scripts for topics, settings and the cluster, without security.

use anyhow::Result;
use trimaran_tests::cluster::{Server, local_address};

use super::{Call, assert_fails, output};

#[tokio::test]
async fn topics_are_created_listed_extended_and_deleted() -> Result<()> {
    let mut server = Server::combined()?;
    server.start().await?;
    let topics = format!(
        "/opt/kafka/bin/kafka-topics.sh --bootstrap-server={}",
        server.address
    );
    let create = format!(
        "{topics} --create -topic orders --partitions 2 --conf retention.ms=9000000 \
         --config min.insync.replicas=1"
    );
    assert_eq!(output(&create).await?, "Created topic orders.\n");
    let (out, _) = Call::new(&create)?.run("", 1).await?;
    assert_eq!(
        out,
        "Error while executing topic command : Topic 'orders' already exists.\n"
    );
    assert_eq!(output(&format!("{create} --if-not-exists")).await?, "");
    output(&format!(
        "{topics} --create --topic orders2 --replica-assignment 1,1"
    ))
    .await?;
    assert_eq!(
        output(&format!("{topics} --list --topic ord.*")).await?,
        "orders\norders2\n"
    );
    output(&format!("{topics} --alter --topic orders --partitions 3")).await?;
    let describe = format!("{topics} --describe --topic orders");
    let text = output(&describe).await?;
    let last =
        "\tTopic: orders\tPartition: 2\tLeader: 1\tReplicas: 1\tIsr: 1\tElr: \tLastKnownElr: \n";
    assert!(
        text.contains("\tPartitionCount: 3\tReplicationFactor: 1\tConfigs: "),
        "{text}"
    );
    assert!(
        text.contains("retention.ms=9000000") && text.ends_with(last),
        "{text}"
    );
    assert_eq!(
        output(&format!("{describe} --under-replicated-partitions")).await?,
        ""
    );
    let summary = text.lines().next().unwrap_or_default();
    assert_eq!(
        output(&format!("{describe} --topics-with-overrides")).await?,
        format!("{summary}\n")
    );
    let at_minimum = output(&format!("{describe} --at-min-isr-partitions")).await?;
    assert_eq!(format!("{summary}\n{at_minimum}"), text);
    output(&format!("{topics} --delete --topic orders")).await?;
    assert_fails(&describe, "Topic 'orders' does not exist as expected").await?;
    output(&format!("{topics} --delete --topic orders --if-exists")).await?;
    assert_eq!(
        output(&format!("{topics} --list --exclude-internal")).await?,
        "orders2\n"
    );
    Ok(())
}

#[tokio::test]
async fn scripts_find_diverged_records_although_patterns_do_not() -> Result<()> {
    let mut server = Server::combined()?;
    server.start().await?;
    let name = "orders.diverged-1799040356";
    let target = format!("--bootstrap-server {} --topic {name}", server.address);
    output(&format!("kafka-topics {target} --create")).await?;
    assert_eq!(
        output(&format!("kafka-get-offsets {target}")).await?,
        format!("{name}:0:0\n")
    );
    let reset =
        format!("kafka-consumer-groups {target} --group g --reset-offsets --to-earliest --execute");
    assert!(output(&reset).await?.contains(name));
    output(&format!("kafka-topics {target} --delete --if-exists")).await?;
    // This would fail if the topic still existed.
    output(&format!("kafka-topics {target} --create")).await?;
    Ok(())
}

#[tokio::test]
async fn settings_users_and_quotas_are_changed_and_described() -> Result<()> {
    let mut server = Server::combined()?;
    server.start().await?;
    let address = format!("--bootstrap-server {}", server.address);
    output(&format!(
        "kafka-topics {address} --create --topic a --config segment.ms=9000000"
    ))
    .await?;
    let topic = format!("kafka-configs {address} --entity-type topics --entity-name a");
    let change = "--alter --add-config cleanup.policy=[compact,delete] --delete-config segment.ms";
    assert_eq!(
        output(&format!("{topic} {change}")).await?,
        "Completed updating config for topic a.\n"
    );
    let text = output(&format!("{topic} --describe")).await?;
    let start = "Dynamic configs for topic a are:\n  cleanup.policy=compact,delete sensitive=false \
                 synonyms={DYNAMIC_TOPIC_CONFIG:cleanup.policy=compact,delete";
    assert!(
        text.starts_with(start) && text.lines().count() == 2,
        "{text}"
    );
    assert_fails(&format!("{topic} --alter --add-config bogus=1"), "bogus").await?;
    let user = format!("kafka-configs {address} --user carol");
    for setting in [
        "SCRAM-SHA-512=[iterations=8192,password=secret]",
        "producer_byte_rate=10485760",
    ] {
        output(&format!("{user} --alter --add-config {setting}")).await?;
    }
    assert_eq!(
        output(&format!("{user} --describe")).await?,
        "Quota configs for user-principal 'carol' are producer_byte_rate=1.048576E7\n\
         SCRAM credential configs for user-principal 'carol' are SCRAM-SHA-512=iterations=8192\n"
    );
    let first = "--add-config SCRAM-SHA-256=[password=secret] --delete-config SCRAM-SHA-512";
    output(&format!("{user} --alter {first}")).await?;
    output(&format!("{user} --alter --delete-config SCRAM-SHA-256")).await?;
    output(&format!(
        "{user} --alter --delete-config producer_byte_rate"
    ))
    .await?;
    assert_eq!(output(&format!("{user} --describe")).await?, "");
    let groups = format!("kafka-configs {address} --entity-type groups");
    let timeout = "consumer.session.timeout.ms=50000";
    output(&format!(
        "{groups} --entity-name g --alter --add-config {timeout}"
    ))
    .await?;
    let listing = output(&format!("{groups} --describe")).await?;
    assert!(
        listing.starts_with(&format!("Dynamic configs for group g are:\n  {timeout} ")),
        "{listing}"
    );
    let subscriptions = format!("kafka-configs {address} --entity-type client-metrics");
    let subscription = format!("{subscriptions} --entity-name lag --alter");
    output(&format!("{subscription} --add-config interval.ms=5000")).await?;
    let listing = output(&format!("{subscriptions} --describe")).await?;
    assert!(
        listing.contains("lag are:\n  interval.ms=5000 "),
        "{listing}"
    );
    output(&format!("{subscription} --delete-config interval.ms")).await?;
    assert_eq!(output(&format!("{subscriptions} --describe")).await?, "");
    Ok(())
}

#[tokio::test]
async fn health_checks_succeed_only_while_a_broker_serves() -> Result<()> {
    let mut server = Server::combined()?;
    server.set_variable("CLUSTER_ID", "MkU3OEVBNTcwNTJENDM2Qg");
    let address = server.address.clone();
    let versions = format!("kafka-broker-api-versions --bootstrap-server {address}");
    assert_fails(&versions, "Connection refused").await?;
    let servers = format!("{},{address}", local_address()?);
    let ready = format!("cub kafka-ready -b {servers} 1 90");
    tokio::try_join!(output(&ready), server.start())?;
    assert_fails(
        &format!("cub kafka-ready -b {address} 2 1"),
        "not ready after 1 s",
    )
    .await?;
    output(&format!(
        "cub sr-ready {} 90",
        server.http_address()?.replace(':', " ")
    ))
    .await?;
    let text = output(&versions).await?;
    let start = format!("{address} (id: 1 rack: null isFenced: false) -> (\n\tProduce(0): ");
    assert!(
        text.starts_with(&start) && text.contains("\tFetch(1): 4 to "),
        "{text}"
    );
    let id = output(&format!("kafka-cluster cluster-id -b {address}")).await?;
    assert_eq!(id, "Cluster ID: MkU3OEVBNTcwNTJENDM2Qg\n");
    let quorum = format!("kafka-metadata-quorum --bootstrap-server {address} describe --status");
    assert!(
        output(&quorum)
            .await?
            .contains("\nLeaderId:               1\n")
    );
    Ok(())
}

#[tokio::test]
async fn unsupported_options_name_the_command_to_use() -> Result<()> {
    for (line, cause) in [
        (
            "kafka-topics --list --zookeeper z:2181",
            "use 'trimaran topic'",
        ),
        ("kafka-topics --de", "'de' is ambiguous"),
        ("kafka-topics --list --create", "exactly one action"),
        ("kafka-topics --create --topic a --topic b", "only once"),
        ("kafka-topics --list", "--bootstrap-server is required"),
        ("kafka-acls --list --user-principal a", "use 'trimaran acl'"),
        (
            "kafka-acls --remove --topic t --operation Read",
            "--operation requires --allow-principal",
        ),
        (
            "kafka-consumer-groups --validate-regex a",
            "'trimaran group'",
        ),
        (
            "kafka-console-consumer --formatter a.Formatter",
            "use 'trimaran consume'",
        ),
        (
            "kafka-configs --describe --entity-type quotas",
            "'trimaran quota'",
        ),
        (
            "kafka-console-producer --line-reader x",
            "use 'trimaran produce'",
        ),
        ("kafka-cluster unregister", "use 'trimaran broker'"),
    ] {
        assert_fails(line, cause).await?;
    }
    Call::new("cub zk-ready z:2181 1")?.run("", 2).await?;
    Ok(())
}
