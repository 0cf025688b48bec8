//! One of a broker's two log directories hangs. Partitions in the other one still serve consumers, followers and
//! searches by time.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use kafka_protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{CreateTopicsRequest, FetchRequest, ListOffsetsRequest, TopicName};
use kafka_protocol::protocol::StrBytes;
use serde_json::json;
use tokio::task::JoinSet;
use trimaran_tests::client::{KafkaConnection, Rest};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, SlowDisk, scenario};
use trimaran_tests::until;

const TIMEOUT: Duration = Duration::from_secs(30);
const TOPIC: &str = "dirs";
const LEADER: NodeName = NodeName::Broker(1);

/// A topic with one partition in each log directory of [`LEADER`].
struct Setup {
    /// The directory that is going to hang.
    folder: PathBuf,
    hung: i32,
    healthy: i32,
    kafka_address: String,
    rest: Rest,
}

fn with_disk(brokers: u32, body: impl AsyncFnOnce(&mut Cluster, &SlowDisk) -> Result<()>) {
    let Some(disk) = SlowDisk::build().expect("the slow-disk library builds") else {
        return;
    };
    let spec = disk.apply_to(ClusterSpec::new(1, brokers).broker_setting("num.network.threads", 1));
    scenario(&spec, async |cluster| body(cluster, &disk).await);
}

#[test]
fn a_fetch_that_spans_directories_returns_the_records_of_the_healthy_one() {
    with_disk(1, async |cluster, disk| {
        let setup = Setup::with_cold_logs(cluster).await?;
        disk.hang(&setup.folder)?;
        for _ in 0..40 {
            let has_records = setup.fetch_both().await?;
            ensure!(has_records == [false, true], "{has_records:?}");
        }
        disk.release()?;
        until("records of both partitions", TIMEOUT, async || {
            Ok((setup.fetch_both().await? == [true, true]).then_some(()))
        })
        .await
    });
}

#[test]
fn searches_by_time_in_a_hung_directory_do_not_block_those_in_another() {
    with_disk(1, async |cluster, disk| {
        let setup = Setup::with_cold_logs(cluster).await?;
        disk.hang(&setup.folder)?;
        let mut searches = JoinSet::new();
        for _ in 0..4 {
            searches.spawn(search(setup.kafka_address.clone(), vec![setup.hung]));
        }
        setup.until_blocked(disk, "open", 4).await?;
        let errors = search(setup.kafka_address.clone(), vec![setup.hung, setup.healthy]).await?;
        ensure!(errors[0] != 0 && errors[1] == 0, "errors {errors:?}");
        disk.release()
    });
}

#[test]
fn followers_replicate_from_the_healthy_directory_while_a_write_to_the_other_hangs() {
    with_disk(2, async |cluster, disk| {
        let setup = Setup::new(cluster, &[1, 2]).await?;
        disk.hang(&setup.folder)?;
        let hung_write = tokio::spawn(produce(setup.rest.clone(), setup.hung));
        setup.until_blocked(disk, "write", 1).await?;
        // With min.insync.replicas=2, each acknowledgement needs a fetch of the follower.
        for _ in 0..20 {
            produce(setup.rest.clone(), setup.healthy).await?;
        }
        disk.release()?;
        hung_write.abort();
        until("a write to the released directory", TIMEOUT, async || {
            produce(setup.rest.clone(), setup.hung).await.map(Some)
        })
        .await
    });
}

impl Setup {
    async fn new(cluster: &mut Cluster, replicas: &[i32]) -> Result<Self> {
        let first = cluster.node(LEADER)?.data_path().to_owned();
        let folder = first.with_extension("second");
        let log_dirs = format!("log.dirs={},{}", first.display(), folder.display());
        cluster.kill(LEADER)?;
        cluster
            .node_mut(LEADER)?
            .add_arguments(["--set".to_owned(), log_dirs]);
        cluster.restart(LEADER).await?;
        let node = cluster.node(LEADER)?;
        let kafka_address = node.kafka_address().to_owned();
        let rest = Rest::new(cluster.http().clone(), vec![node.address().to_owned()], 1)?;
        create_topic(&kafka_address, replicas).await?;
        for partition in [0, 1] {
            until("the first write", TIMEOUT, async || {
                produce(rest.clone(), partition).await.map(Some)
            })
            .await?;
        }
        let is_in_folder =
            |partition: &i32| folder.join(format!("logs/{TOPIC}-{partition}")).exists();
        let hung = [0, 1].into_iter().find(is_in_folder);
        let hung = hung.context("the second directory has no partition")?;
        let healthy = 1 - hung;
        ensure!(
            !is_in_folder(&healthy),
            "the first directory has no partition"
        );
        Ok(Self {
            folder,
            hung,
            healthy,
            kafka_address,
            rest,
        })
    }

    /// After a restart no records are in the broker's memory, so a read has to open a file.
    async fn with_cold_logs(cluster: &mut Cluster) -> Result<Self> {
        let setup = Self::new(cluster, &[1]).await?;
        cluster.node_mut(LEADER)?.terminate(TIMEOUT).await?;
        cluster.restart(LEADER).await?;
        until("the broker to lead again", TIMEOUT, async || {
            let errors = list_offsets(&setup.kafka_address, &[0, 1], -1).await?;
            Ok((errors == [0, 0]).then_some(()))
        })
        .await?;
        Ok(setup)
    }

    async fn until_blocked(&self, disk: &SlowDisk, call: &str, count: usize) -> Result<()> {
        let partition = format!("{TOPIC}-{}/", self.hung);
        until("calls to hang", TIMEOUT, async || {
            Ok((disk.blocked_calls(call, &partition) >= count).then_some(()))
        })
        .await
    }

    /// Whether one fetch returns records of the hung and of the healthy partition, in this order.
    async fn fetch_both(&self) -> Result<Vec<bool>> {
        let partitions = [self.hung, self.healthy].map(|partition| {
            FetchPartition::default()
                .with_partition(partition)
                .with_partition_max_bytes(1 << 20)
        });
        let topic = FetchTopic::default()
            .with_topic(topic_name())
            .with_partitions(partitions.to_vec());
        let request = FetchRequest::default()
            .with_max_wait_ms(10_000)
            .with_min_bytes(1)
            .with_topics(vec![topic]);
        let mut connection = KafkaConnection::open(&self.kafka_address).await?;
        let response = connection.call(11, &request).await?;
        let partitions = &response.responses[0].partitions;
        ensure!(
            partitions.iter().all(|it| it.error_code == 0),
            "{partitions:?}"
        );
        let records = partitions.iter().map(|it| it.records.as_ref());
        Ok(records
            .map(|it| it.is_some_and(|bytes| !bytes.is_empty()))
            .collect())
    }
}

fn topic_name() -> TopicName {
    StrBytes::from_static_str(TOPIC).into()
}

async fn create_topic(address: &str, replicas: &[i32]) -> Result<()> {
    let assignments = [0, 1].map(|partition| {
        CreatableReplicaAssignment::default()
            .with_partition_index(partition)
            .with_broker_ids(replicas.iter().map(|id| (*id).into()).collect())
    });
    let topic = CreatableTopic::default()
        .with_name(topic_name())
        .with_num_partitions(-1)
        .with_replication_factor(-1)
        .with_assignments(assignments.to_vec());
    let request = CreateTopicsRequest::default().with_topics(vec![topic]);
    let response = KafkaConnection::open(address)
        .await?
        .call(5, &request)
        .await?;
    ensure!(response.topics[0].error_code == 0, "{response:?}");
    Ok(())
}

/// Produces one record with `acks=all`.
async fn produce(rest: Rest, partition: i32) -> Result<()> {
    let path = format!("/topics/{TOPIC}/partitions/{partition}");
    let response = rest
        .post(&path, &json!({ "records": [{ "value": "YQ==" }] }))
        .await?;
    ensure!(
        response.is_success() && response.body["offsets"][0]["offset"].is_u64(),
        "{response}"
    );
    Ok(())
}

/// Searches the partitions by time, and returns their error codes.
async fn search(address: String, partitions: Vec<i32>) -> Result<Vec<i16>> {
    list_offsets(&address, &partitions, 1).await
}

async fn list_offsets(address: &str, partitions: &[i32], timestamp: i64) -> Result<Vec<i16>> {
    let queries = partitions.iter().map(|partition| {
        ListOffsetsPartition::default()
            .with_partition_index(*partition)
            .with_timestamp(timestamp)
    });
    let topic = ListOffsetsTopic::default()
        .with_name(topic_name())
        .with_partitions(queries.collect());
    let request = ListOffsetsRequest::default()
        .with_replica_id((-1).into())
        .with_topics(vec![topic]);
    let response = KafkaConnection::open(address)
        .await?
        .call(7, &request)
        .await?;
    // The response need not list the partitions in the order of the request.
    let results = &response.topics[0].partitions;
    let error_code = |partition: &i32| {
        let result = results.iter().find(|it| it.partition_index == *partition);
        Ok(result.context("a partition is missing")?.error_code)
    };
    partitions.iter().map(error_code).collect()
}
