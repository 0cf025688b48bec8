//! Two Kafka listeners give their own addresses, and share the connection limit of an address.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use anyhow::{Result, ensure};
use kafka_protocol::messages::{DescribeClusterRequest, FindCoordinatorRequest};
use trimaran_tests::client::KafkaConnection;
use trimaran_tests::cluster::{
    Cluster, ClusterSpec, NodeName, configured_scenario, free_port, scenario,
};
use trimaran_tests::until;

use super::rejection::expect_rejection;
use super::{BROKER, TIMEOUT};

#[test]
fn each_listener_gives_its_own_addresses_and_connections_are_limited_per_address() -> Result<()> {
    let outside_ports = [free_port()?, free_port()?];
    let spec = ClusterSpec::new(1, 2)
        .broker_setting(
            "listener.security.protocol.map",
            "INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT",
        )
        .broker_setting("max.connections.per.ip", 2)
        .broker_setting("max.connections.per.ip.overrides", "127.0.0.1:1000");
    let configure = |cluster: &Cluster| {
        for (id, port) in (1..).zip(outside_ports) {
            let broker = cluster.node(NodeName::Broker(id))?;
            let inside = format!("INSIDE://{}", broker.kafka_address());
            broker.set(
                "advertised.listeners",
                format!("{inside},OUTSIDE://localhost:{port}"),
            )?;
            let http = format!("HTTP://{}", broker.address());
            broker.set_client_listeners(&[inside, format!("OUTSIDE://127.0.0.1:{port}"), http])?;
        }
        Ok(())
    };
    configured_scenario(&spec, configure, async |cluster| {
        let (_, admin) = cluster.clients()?;
        admin.create_topic("orders", 2, 2, &[]).await?;
        let inside = cluster.bootstrap_servers();
        check_addresses((1..).zip(inside.split(',').map(str::to_owned)).collect()).await?;
        let outside = outside_ports.map(|port| format!("localhost:{port}"));
        check_addresses((1..).zip(outside).collect()).await?;
        check_connection_limit(cluster, &format!("127.0.0.1:{}", outside_ports[0])).await
    });
    Ok(())
}

#[test]
fn connection_limits_change_at_run_time_and_return_to_those_of_the_file() {
    scenario(&ClusterSpec::new(1, 1), async |cluster| {
        let address = cluster.bootstrap_servers();
        let connect = async |host: u8| -> Result<KafkaConnection> {
            let source = Ipv4Addr::new(127, 0, 0, host);
            let mut connection = KafkaConnection::open_from(source, &address).await?;
            connection.broker_addresses().await?;
            Ok(connection)
        };
        let wait_until = async |host: u8, is_admitted: bool| {
            until("the limit to apply", TIMEOUT, async || {
                Ok((connect(host).await.is_ok() == is_admitted).then_some(()))
            })
            .await
        };
        let mut held = Vec::new();
        for _ in 0..30 {
            held.push(connect(2).await?);
        }
        let own_exclusion = [
            "config",
            "set",
            "max.connections.per.ip.overrides=127.0.0.1:0",
        ];
        let rejection = cluster.trimaran(&own_exclusion).await.err();
        assert!(
            format!("{rejection:?}").contains("would lock out 127.0.0.1"),
            "{rejection:?}"
        );
        for (key, value, other_host_is_admitted) in [
            ("max.connections", "30", false),
            ("max.connections.per.ip", "30", true),
            ("max.connections.per.ip.overrides", "127.0.0.2:1", true),
        ] {
            let setting = format!("{key}={value}");
            let set = ["config", "set", "--broker", "1", &setting];
            cluster.trimaran(&set).await?;
            wait_until(2, false).await?;
            wait_until(3, other_host_is_admitted).await?;
            held[29].broker_addresses().await?;
            let unset = ["config", "unset", "--broker", "1", key];
            cluster.trimaran(&unset).await?;
            wait_until(2, true).await?;
        }
        Ok(())
    });
}

/// Checks that a client of any of these addresses learns exactly these addresses, by broker id.
async fn check_addresses(expected: BTreeMap<i32, String>) -> Result<()> {
    for address in expected.values() {
        let mut connection = KafkaConnection::open(address).await?;
        let coordinator = until("a coordinator", TIMEOUT, async || {
            let request = FindCoordinatorRequest::default().with_key("billing".into());
            let response = connection.call(3, &request).await?;
            ensure!(response.error_code == 0, "{response:?}");
            Ok(Some(response))
        })
        .await?;
        let found = format!("{}:{}", coordinator.host.as_str(), coordinator.port);
        ensure!(
            expected.get(&coordinator.node_id.0) == Some(&found),
            "{coordinator:?} at {address}"
        );

        let in_metadata = connection.broker_addresses().await?;
        ensure!(in_metadata == expected, "{in_metadata:?} at {address}");
        let cluster = connection
            .call(0, &DescribeClusterRequest::default())
            .await?;
        let described: BTreeMap<i32, String> = (cluster.brokers.iter())
            .map(|it| (it.broker_id.0, format!("{}:{}", it.host.as_str(), it.port)))
            .collect();
        ensure!(described == expected, "{described:?} at {address}");
    }
    Ok(())
}

async fn check_connection_limit(cluster: &Cluster, outside: &str) -> Result<()> {
    let broker = cluster.node(BROKER)?;
    let connect = async |host: u8, address: &str| -> Result<KafkaConnection> {
        let source = Ipv4Addr::new(127, 0, 0, host);
        let mut connection = KafkaConnection::open_from(source, address).await?;
        connection.broker_addresses().await?;
        Ok(connection)
    };
    let first = connect(2, broker.kafka_address()).await?;
    let mut second = connect(2, outside).await?;
    expect_rejection(broker, connect(2, outside), "", "max.connections.per.ip").await?;
    second.broker_addresses().await?;
    // Another address has a limit of its own, and an override replaces the limit.
    let mut others = Vec::new();
    for host in [3, 1, 1, 1] {
        others.push(connect(host, outside).await?);
    }
    drop(first);
    until(
        "the closed connection to be released",
        TIMEOUT,
        async || connect(2, outside).await.map(|_| Some(())),
    )
    .await
}
