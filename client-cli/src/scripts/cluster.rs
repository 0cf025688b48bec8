//! The scripts that describe a cluster: `kafka-broker-api-versions`, `kafka-cluster` and
//! `kafka-metadata-quorum`.

use std::sync::Arc;
use std::time::Duration;

use trimaran_kafka_client::{Client, Connection, Endpoint, Target, check};
use trimaran_kafka_wire::ApiKey;
use trimaran_kafka_wire::cluster::describe_quorum::{
    DescribeQuorumRequest, Node, ReplicaState, RequestPartition, RequestTopic, ResponsePartition,
};
use trimaran_types::DirectoryId;

use super::{Options, Result, Script, ScriptError, client_config, client_properties, connect};

pub(super) const API_VERSIONS: Script = Script {
    name: "kafka-broker-api-versions",
    commands: &[],
    options: "bootstrap-server= command-config=",
    alternative: "'trimaran health'",
    run: |options| Box::pin(api_versions(options)),
};

pub(super) const CLUSTER: Script = Script {
    name: "kafka-cluster",
    commands: &["cluster-id", "list-endpoints"],
    options: "bootstrap-server|b= bootstrap-controller|C= command-config|config|c=",
    alternative: "'trimaran broker', 'trimaran quorum' or 'trimaran-server health'",
    run: |options| Box::pin(describe_cluster(options)),
};

pub(super) const QUORUM: Script = Script {
    name: "kafka-metadata-quorum",
    commands: &["describe"],
    options: "bootstrap-server= bootstrap-controller= command-config= status replication",
    alternative: "'trimaran quorum'",
    run: |options| Box::pin(describe_quorum(options)),
};

async fn api_versions(options: &Options) -> Result {
    let mut config = client_config(&client_properties(options)?)?;
    // Kafka's script tries each bootstrap server once.
    config.retry_timeout = Duration::ZERO;
    let mut client = Client::new(config);
    for broker in client.metadata(Some(&[])).await?.brokers {
        let endpoint = Endpoint::new(&broker.host, broker.port);
        let (id, rack) = (broker.node_id, broker.rack.as_deref().unwrap_or("null"));
        let node = format!("{endpoint} (id: {id} rack: {rack} isFenced: false)");
        match Connection::open(Arc::clone(client.config()), endpoint).await {
            Ok(connection) => print_line!("{node} -> (\n\t{}\n)", list_versions(&connection)),
            Err(error) => print_line!("{node} -> ERROR: {error}"),
        }
    }
    Ok(())
}

fn list_versions(connection: &Connection) -> String {
    let lines = connection.api_versions().iter().map(|it| {
        let api = ApiKey::from_code(it.api_key);
        let mut line = format!("{}({}): ", api.map_or("UNKNOWN", ApiKey::name), it.api_key);
        if it.min_version != it.max_version {
            line.push_str(&format!("{} to ", it.min_version));
        }
        let usable = api.and_then(|api| connection.version(api));
        let usable = usable.map(|version| format!(" [usable: {version}]"));
        format!("{line}{}{}", it.max_version, usable.unwrap_or_default())
    });
    lines.collect::<Vec<_>>().join(",\n\t")
}

async fn cluster_id(client: &mut Client) -> Result<String> {
    if client.config().targets_controllers {
        return Ok(client.controllers().await?.cluster_id);
    }
    let id = client.metadata(Some(&[])).await?.cluster_id;
    id.ok_or_else(|| ScriptError::Failed("the cluster has no id yet".to_owned()))
}

async fn describe_cluster(options: &Options) -> Result {
    let client = &mut connect(options)?;
    if options.positional[0] == "cluster-id" {
        print_line!("Cluster ID: {}", cluster_id(client).await?);
        return Ok(());
    }
    if client.config().targets_controllers {
        return list_controllers(client).await;
    }
    let brokers = client.metadata(Some(&[])).await?.brokers;
    let hosts = brokers.iter().map(|it| it.host.len()).max().unwrap_or(0);
    let racks = brokers.iter().filter_map(|it| it.rack.as_ref());
    let racks = racks.map(String::len).max().unwrap_or(10);
    let print = |[id, host, port, rack, state, kind]: [&str; 6]| {
        print_line!("{id:10} {host:hosts$} {port:10} {rack:racks$} {state:10} {kind:15}");
    };
    print(["ID", "HOST", "PORT", "RACK", "STATE", "ENDPOINT_TYPE"]);
    for it in &brokers {
        let [id, port] = [it.node_id, it.port].map(|number| number.to_string());
        let rack = it.rack.as_deref().unwrap_or("null");
        print([&id, &it.host, &port, rack, "unfenced", "broker"]);
    }
    Ok(())
}

async fn list_controllers(client: &mut Client) -> Result {
    let controllers = client.controllers().await?.brokers;
    let hosts = controllers
        .iter()
        .map(|it| it.host.len())
        .max()
        .unwrap_or(0);
    let print = |[id, host, port, rack, kind]: [&str; 5]| {
        print_line!("{id:10} {host:hosts$} {port:10} {rack:10} {kind:15}");
    };
    print(["ID", "HOST", "PORT", "RACK", "ENDPOINT_TYPE"]);
    for it in &controllers {
        let [id, port] = [it.broker_id, it.port].map(|number| number.to_string());
        print([&id, &it.host, &port, "null", "controller"]);
    }
    Ok(())
}

async fn describe_quorum(options: &Options) -> Result {
    let action = options.action(&["status", "replication"])?;
    let client = &mut connect(options)?;
    let id = cluster_id(client).await?;
    let request = DescribeQuorumRequest {
        topics: vec![RequestTopic {
            topic_name: "__cluster_metadata".to_owned(),
            partitions: vec![RequestPartition::default()],
        }],
    };
    let response = client.call(&Target::Any, &request, |response| {
        check(response.error_code, &response.error_message)?;
        let mut partitions = response.topics.iter().flat_map(|it| &it.partitions);
        partitions.try_for_each(|it| check(it.error_code, &it.error_message))
    });
    let response = response.await?;
    let no_leader = || ScriptError::Failed("the quorum has no leader".to_owned());
    let mut partitions = response.topics.iter().flat_map(|it| &it.partitions);
    let quorum = partitions.next().ok_or_else(no_leader)?;
    let voters = &quorum.current_voters;
    let leader = voters.iter().find(|it| it.replica_id == quorum.leader_id);
    let leader = leader.ok_or_else(no_leader)?;
    if action == "replication" {
        print_replication(quorum, leader);
        return Ok(());
    }
    let slowest = voters.iter().min_by_key(|it| it.log_end_offset);
    let slowest = slowest.unwrap_or(leader);
    let lag_ms = match [leader, slowest].map(|it| it.last_caught_up_timestamp) {
        _ if slowest == leader => 0,
        [leader, slowest] if leader >= 0 && slowest >= 0 => leader - slowest,
        _ => -1,
    };
    print_line!("ClusterId:              {id}");
    print_line!("LeaderId:               {}", quorum.leader_id);
    print_line!("LeaderEpoch:            {}", quorum.leader_epoch);
    print_line!("HighWatermark:          {}", quorum.high_watermark);
    let lag = leader.log_end_offset.saturating_sub(slowest.log_end_offset);
    print_line!("MaxFollowerLag:         {lag}");
    print_line!("MaxFollowerLagTimeMs:   {lag_ms}");
    let [voters, observers] = [voters, &quorum.observers].map(|it| replicas(it, &response.nodes));
    print_line!("CurrentVoters:          [{voters}]\nCurrentObservers:       [{observers}]");
    Ok(())
}

fn print_replication(quorum: &ResponsePartition, leader: &ReplicaState) {
    let header =
        "NodeId DirectoryId LogEndOffset Lag LastFetchTimestamp LastCaughtUpTimestamp Status";
    let mut rows: Vec<Vec<String>> = vec![header.split(' ').map(str::to_owned).collect()];
    let followers = quorum.current_voters.iter().filter(|it| *it != leader);
    let replicas = std::iter::once((leader, "Leader"))
        .chain(followers.map(|it| (it, "Follower")))
        .chain(quorum.observers.iter().map(|it| (it, "Observer")));
    for (it, status) in replicas {
        rows.push(vec![
            it.replica_id.to_string(),
            DirectoryId::from_uuid(it.replica_directory_id).to_string(),
            it.log_end_offset.to_string(),
            (leader.log_end_offset.saturating_sub(it.log_end_offset)).to_string(),
            it.last_fetch_timestamp.to_string(),
            it.last_caught_up_timestamp.to_string(),
            status.to_owned(),
        ]);
    }
    for row in &rows {
        let cells = row.iter().enumerate().map(|(column, cell)| {
            let width = rows.iter().map(|it| it[column].len()).max().unwrap_or(0);
            format!("{cell:width$}\t")
        });
        print_line!("{}", cells.collect::<String>());
    }
}

fn replicas(replicas: &[ReplicaState], nodes: &[Node]) -> String {
    let describe = |replica: &ReplicaState| {
        let mut text = format!("{{\"id\": {}", replica.replica_id);
        if !replica.replica_directory_id.is_nil() {
            let id = DirectoryId::from_uuid(replica.replica_directory_id);
            text.push_str(&format!(", \"directoryId\": \"{id}\""));
        }
        let node = nodes.iter().filter(|it| it.node_id == replica.replica_id);
        let endpoints: Vec<_> = (node.flat_map(|it| &it.listeners))
            .map(|it| format!("{}://{}", it.name, Endpoint::new(&it.host, it.port.into())))
            .collect();
        if !endpoints.is_empty() {
            text.push_str(&format!(", \"endpoints\": {endpoints:?}"));
        }
        text + "}"
    };
    replicas.iter().map(describe).collect::<Vec<_>>().join(", ")
}
