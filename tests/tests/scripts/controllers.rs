//! The Kafka protocol on the port of a controller. No broker runs in these tests.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use trimaran_certificates::{Authority, NodeName, valid_for_days};
use trimaran_kafka_client::{
    Client, ClientConfig, Connection, Endpoint, Properties, Target, check,
};
use trimaran_kafka_wire::cluster::add_raft_voter::{AddRaftVoterRequest, Listener};
use trimaran_kafka_wire::cluster::describe_cluster::DescribeClusterRequest;
use trimaran_kafka_wire::cluster::describe_quorum::{
    DescribeQuorumRequest, RequestPartition, RequestTopic,
};
use trimaran_kafka_wire::cluster::remove_raft_voter::RemoveRaftVoterRequest;
use trimaran_kafka_wire::cluster::unregister_broker::UnregisterBrokerRequest;
use trimaran_kafka_wire::cluster::update_features::{
    FeatureUpdate, UpdateFeaturesRequest, UpdateFeaturesResponse,
};
use trimaran_kafka_wire::connection::api_versions::ApiVersionsRequest;
use trimaran_kafka_wire::security::create_acls::{AclCreation, CreateAclsRequest};
use trimaran_kafka_wire::security::delete_acls::{AclFilter, DeleteAclsRequest};
use trimaran_kafka_wire::security::describe_acls::DescribeAclsRequest;
use trimaran_kafka_wire::{ApiKey, ErrorCode};
use trimaran_tests::cluster::{Server, local_address};
use trimaran_types::KafkaError;

use super::{assert_fails, output};

const CLUSTER_ID: &str = "MkU3OEVBNTcwNTJENDM2Qg";
const MODULES: &str = "org.apache.kafka.common.security";

fn controller(id: usize, addresses: &[String], protocol: &str) -> Result<Server> {
    let voters = addresses
        .iter()
        .zip(1..)
        .map(|(it, id)| format!("{id}@{it}"));
    let mut server = Server::unconfigured()?;
    server.address.clone_from(&addresses[id - 1]);
    server.set("process.roles", "controller");
    server.set("node.id", id);
    server.set("cluster.id", CLUSTER_ID);
    server.set("listeners", format!("CONTROLLER://{}", server.address));
    server.set("controller.listener.names", "CONTROLLER");
    server.set(
        "listener.security.protocol.map",
        format!("CONTROLLER:{protocol}"),
    );
    server.set(
        "controller.quorum.voters",
        voters.collect::<Vec<_>>().join(","),
    );
    server.set("log.dirs", server.path("data").display());
    Ok(server)
}

/// Writes a client's file, and returns the options that use it.
fn script_options(server: &Server, settings: &str) -> Result<String> {
    let file = server.path("client.properties");
    std::fs::write(&file, settings)?;
    let (address, file) = (&server.address, file.display());
    Ok(format!(
        "--bootstrap-controller {address} --command-config {file}"
    ))
}

fn client_config(server: &Server, settings: &str) -> Result<ClientConfig> {
    let mut properties = Properties::default();
    for (key, value) in settings.lines().filter_map(|it| it.split_once('=')) {
        properties.set(key, value);
    }
    properties.set("bootstrap.servers", &server.address);
    let mut config = ClientConfig::new(&properties, None)?;
    config.targets_controllers = true;
    Ok(config)
}

async fn connect(server: &Server, settings: &str) -> Result<Connection> {
    let (host, port) = server.address.rsplit_once(':').context("no port")?;
    let config = Arc::new(client_config(server, settings)?);
    Ok(Connection::open(config, Endpoint::new(host, port.parse()?)).await?)
}

fn describe_quorum() -> DescribeQuorumRequest {
    DescribeQuorumRequest {
        topics: vec![RequestTopic {
            topic_name: "__cluster_metadata".to_owned(),
            partitions: vec![RequestPartition::default()],
        }],
    }
}

/// Sends each listed API that is not part of a login, and expects `denial` and no data.
async fn assert_denied(server: &Server, settings: &str, denial: KafkaError) -> Result<()> {
    let mut client = connect(server, settings).await?;
    let versions = ApiVersionsRequest {
        client_software_name: "test".to_owned(),
        client_software_version: "1".to_owned(),
        ..Default::default()
    };
    let versions = client.send(&versions).await?;
    assert_eq!(versions.error_code, ErrorCode::NONE);
    assert!(versions.finalized_features.is_empty() && versions.supported_features.is_empty());
    let cluster = client
        .send(&DescribeClusterRequest {
            endpoint_type: 2,
            ..Default::default()
        })
        .await?;
    assert!(cluster.cluster_id.is_empty() && cluster.brokers.is_empty());
    let creations = vec![denied_acl()];
    let filters = vec![AclFilter {
        resource_type_filter: 1,
        pattern_type_filter: 1,
        operation: 1,
        permission_type: 1,
        ..Default::default()
    }];
    let all_acls = DescribeAclsRequest {
        resource_type_filter: 1,
        pattern_type_filter: 1,
        operation: 1,
        permission_type: 1,
        ..Default::default()
    };
    let errors = [
        cluster.error_code,
        client.send(&describe_quorum()).await?.error_code,
        client
            .send(&UpdateFeaturesRequest::default())
            .await?
            .error_code,
        client
            .send(&UnregisterBrokerRequest::default())
            .await?
            .error_code,
        client
            .send(&AddRaftVoterRequest::default())
            .await?
            .error_code,
        client
            .send(&RemoveRaftVoterRequest::default())
            .await?
            .error_code,
        client.send(&all_acls).await?.error_code,
        client.send(&CreateAclsRequest { creations }).await?.results[0].error_code,
        client
            .send(&DeleteAclsRequest { filters })
            .await?
            .filter_results[0]
            .error_code,
    ];
    assert_eq!(errors, [ErrorCode::from(denial); 9]);
    let login_apis = [
        ApiKey::ApiVersions,
        ApiKey::SaslHandshake,
        ApiKey::SaslAuthenticate,
    ];
    assert_eq!(versions.api_keys.len(), errors.len() + login_apis.len());
    Ok(())
}

/// Announces a request of `length` bytes, and expects the controller to close the connection.
async fn assert_too_large(server: &mut Server, length: u32) -> Result<()> {
    let mut stream = TcpStream::connect(&server.address).await?;
    stream.write_u32(length).await?;
    let closed = tokio::time::timeout(Duration::from_secs(30), stream.read_u8());
    assert!(closed.await?.is_err());
    let line = format!("has {length} bytes, and the limit is {}", length - 1);
    server.wait_for_log(&line).await
}

#[tokio::test]
async fn tools_describe_and_change_a_quorum_without_brokers() -> Result<()> {
    let addresses = [local_address()?, local_address()?, local_address()?];
    let servers = (1..=3).map(|id| controller(id, &addresses, "PLAINTEXT"));
    let mut servers = servers.collect::<Result<Vec<_>>>()?;
    servers.iter_mut().try_for_each(Server::spawn)?;
    for address in &addresses {
        let id = output(&format!("kafka-cluster cluster-id -C {address}")).await?;
        assert_eq!(id, format!("Cluster ID: {CLUSTER_ID}\n"));
        let line = format!("kafka-metadata-quorum --bootstrap-controller {address} describe");
        let table = output(&format!("{line} --replication")).await?;
        let roles: Vec<_> = table
            .lines()
            .flat_map(|it| it.split_whitespace().last())
            .collect();
        assert_eq!(roles, ["Status", "Leader", "Follower", "Follower"]);
        assert!(output(&format!("{line} --status")).await?.contains(address));
    }
    let options = format!("--bootstrap-controller {}", addresses[0]);
    assert_fails(
        &format!("kafka-acls {options} --list"),
        "names no authoriser",
    )
    .await?;
    let as_broker = format!("kafka-cluster cluster-id -b {}", addresses[0]);
    assert_fails(&as_broker, "does not support Metadata").await?;
    assert_too_large(&mut servers[0], 8 * 1024 * 1024 + 1).await?;

    let mut client = Client::new(client_config(&servers[0], "")?);
    let request = describe_quorum();
    let quorum = client.call(&Target::Any, &request, |it| {
        check(it.error_code, &it.error_message)
    });
    let quorum = quorum.await?;
    let partition = &quorum.topics[0].partitions[0];
    let mut voters = partition.current_voters.iter();
    let follower = voters
        .find(|it| it.replica_id != partition.leader_id)
        .context("no follower")?;
    let (voter_id, voter_directory_id) = (follower.replica_id, follower.replica_directory_id);
    let list = format!("kafka-cluster list-endpoints {options}");
    let count = async || anyhow::Ok(output(&list).await?.matches(" controller").count());
    assert_eq!(count().await?, 3);
    let removal = RemoveRaftVoterRequest {
        cluster_id: None,
        voter_id,
        voter_directory_id,
    };
    client
        .call(&Target::Any, &removal, |it| {
            check(it.error_code, &it.error_message)
        })
        .await?;
    assert_eq!(client.controllers().await?.brokers.len(), 2);
    let node = quorum.nodes.iter().filter(|it| it.node_id == voter_id);
    let listeners: Vec<Listener> = node.flat_map(|it| it.listeners.clone()).collect();
    let addition = AddRaftVoterRequest {
        voter_id,
        voter_directory_id,
        listeners,
        ..Default::default()
    };
    client
        .call(&Target::Any, &addition, |it| {
            check(it.error_code, &it.error_message)
        })
        .await?;
    assert_eq!(count().await?, 3);
    Ok(())
}

#[tokio::test]
async fn feature_updates_on_a_controller_never_disable_queues() -> Result<()> {
    let mut server = controller(1, &[local_address()?], "PLAINTEXT")?;
    server.start().await?;
    let mut client = Client::new(client_config(&server, "")?);
    let mut downgrade = async |max_version_level| {
        let request = UpdateFeaturesRequest {
            feature_updates: vec![FeatureUpdate {
                feature: "metadata.version".to_owned(),
                max_version_level,
                upgrade_type: 2,
                ..Default::default()
            }],
            ..Default::default()
        };
        let verify = |it: &UpdateFeaturesResponse| check(it.error_code, &it.error_message);
        client.call(&Target::Any, &request, verify).await
    };
    downgrade(8).await?;
    let error = downgrade(5).await.expect_err("queues may exist");
    assert!(
        error
            .to_string()
            .contains("send this downgrade to a broker"),
        "{error}"
    );
    let error = downgrade(9).await.expect_err("the level is 8");
    assert!(error.to_string().contains("is at level 8"), "{error}");
    Ok(())
}

#[tokio::test]
async fn controller_with_sasl_serves_only_the_users_of_nodes() -> Result<()> {
    let mut server = controller(1, &[local_address()?], "SASL_PLAINTEXT")?;
    server.set("sasl.mechanism.controller.protocol", "PLAIN");
    server.set("super.users", "User:node;User:admin;User:ANONYMOUS");
    server.set(
        "listener.name.controller.plain.sasl.jaas.config",
        format!(
            "{MODULES}.plain.PlainLoginModule required username=node password=own \
             user_admin=right user_alice=hers;"
        ),
    );
    server.start().await?;
    assert_denied(&server, "", KafkaError::SaslAuthenticationFailed).await?;
    assert_too_large(&mut server, 16 * 1024 + 1).await?;
    for (mechanism, module) in [
        ("PLAIN", "plain.Plain"),
        ("SCRAM-SHA-256", "scram.Scram"),
        ("SCRAM-SHA-512", "scram.Scram"),
    ] {
        let options = |user: &str, password: &str| {
            let settings = format!(
                "security.protocol=SASL_PLAINTEXT\nsasl.mechanism={mechanism}\nsasl.jaas.config=\
                 {MODULES}.{module}LoginModule required username={user} password={password};"
            );
            script_options(&server, &settings)
        };
        for (user, password) in [("admin", "wrong"), ("admin", "own"), ("alice", "hers")] {
            let line = format!("kafka-cluster cluster-id {}", options(user, password)?);
            assert_fails(&line, "invalid credentials").await?;
        }
        let acls = format!("kafka-acls {}", options("admin", "right")?);
        output(&format!(
            "{acls} --add --allow-principal User:a --topic {mechanism}"
        ))
        .await?;
        let listed = output(&format!("{acls} --list")).await?;
        assert!(
            listed.contains(mechanism) && !listed.contains("denied"),
            "{listed}"
        );
    }
    Ok(())
}

#[tokio::test]
async fn controller_with_tls_serves_only_the_certificates_of_super_users() -> Result<()> {
    let mut server = controller(1, &[local_address()?], "SSL")?;
    let authority = Authority::create("CA", valid_for_days(1))?;
    let hosts = ["127.0.0.1".to_owned()];
    let node = authority.issue_node(&[NodeName::controller(1)], &hosts, valid_for_days(1))?;
    std::fs::write(server.path("node.pem"), node.keystore_pem())?;
    std::fs::write(server.path("ca.pem"), authority.certificate_pem())?;
    server.set("ssl.keystore.location", "node.pem");
    server.set("ssl.truststore.location", "ca.pem");
    server.set("super.users", "User:CN=admin");
    server.set("audit.log", "stdout");
    server.start().await?;
    assert!(connect(&server, "").await.is_err(), "plaintext is served");
    let anonymous = format!(
        "security.protocol=SSL\nssl.endpoint.identification.algorithm=\nssl.truststore.location={}",
        server.path("ca.pem").display()
    );
    assert_denied(&server, &anonymous, KafkaError::SaslAuthenticationFailed).await?;
    let certified = |name: &str| {
        let file = server.path(&format!("{name}.pem"));
        std::fs::write(
            &file,
            authority
                .issue_client(name, valid_for_days(1))?
                .keystore_pem(),
        )?;
        anyhow::Ok(format!(
            "{anonymous}\nssl.keystore.location={}",
            file.display()
        ))
    };
    assert_denied(
        &server,
        &certified("alice")?,
        KafkaError::ClusterAuthorizationFailed,
    )
    .await?;
    let options = script_options(&server, &certified("admin")?)?;
    output(&format!(
        "kafka-acls {options} --add --allow-principal User:a --topic audited"
    ))
    .await?;
    server.wait_for_log("audited").await?;
    let event = server.log_lines("audited").concat();
    assert!(event.contains("User:CN=admin"), "{event}");
    Ok(())
}

fn denied_acl() -> AclCreation {
    AclCreation {
        resource_type: 2,
        resource_name: "denied".to_owned(),
        resource_pattern_type: 3,
        principal: "User:alice".to_owned(),
        host: "*".to_owned(),
        operation: 2,
        permission_type: 3,
    }
}
