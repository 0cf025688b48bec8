//! [`Load`]: connections that stay open between rounds, each of which repeats one request.

use std::fmt;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use kafka_protocol::messages::{FetchRequest, ProduceRequest};
use tokio::task::JoinSet;
use tokio::time::Instant;
use trimaran_api::client::basic_authorization;
use trimaran_tests::client::{KafkaConnection, Login, end_offset};
use trimaran_tests::cluster::{Cluster, NodeName};
use trimaran_types::PartitionIndex;

use super::setup::{PARTITIONS, PASSWORD, READ_TOPIC, USER, WRITTEN_TOPIC};
use crate::connection::Connection;
use crate::resources::ThreadTimes;
use crate::row::Row;
use crate::{kafka, produce};

/// How long the requests that are in flight at the end of a round may take.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Copy)]
pub(super) enum Protocol {
    Kafka,
    Http,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Action {
    SmallProduce,
    LargeProduce,
    SmallRead,
    LargeRead,
}

impl Action {
    const fn connections(self) -> u32 {
        match self {
            Self::SmallProduce | Self::SmallRead => 8 * PARTITIONS,
            Self::LargeProduce | Self::LargeRead => 2 * PARTITIONS,
        }
    }

    /// Returns the number of records that one request appends.
    const fn records(self) -> usize {
        match self {
            Self::SmallProduce => 1,
            Self::LargeProduce => kafka::RECORDS,
            Self::SmallRead | Self::LargeRead => 0,
        }
    }

    /// Returns the offset and the byte limit of a read.
    const fn read_range(self) -> Option<(i64, i32)> {
        match self {
            Self::SmallProduce | Self::LargeProduce => None,
            Self::SmallRead => Some((0, 2 * 1_024)),
            Self::LargeRead => Some((1, 1_024 * 1_024)),
        }
    }
}

/// The kind of request that a load repeats.
#[derive(Debug, Clone, Copy)]
pub(super) struct Workload(pub(super) Protocol, pub(super) Action);

impl fmt::Display for Workload {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let protocol = match self.0 {
            Protocol::Kafka => "Kafka",
            Protocol::Http => "HTTP",
        };
        let action = match self.1 {
            Action::SmallProduce => "produce 1 KiB",
            Action::LargeProduce => "produce 128 KiB",
            Action::SmallRead => "read 1 KiB",
            Action::LargeRead => "read 1 MiB",
        };
        formatter.pad(&format!("{protocol}, {action}"))
    }
}

/// A cluster, and how the load connects to it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Target<'a> {
    pub(super) cluster: &'a Cluster,
    channel: Channel<'a>,
}

#[derive(Debug, Clone, Copy)]
enum Channel<'a> {
    Plaintext,
    /// TLS with the password of [`USER`].
    LoggedIn,
    /// HTTPS without a login, at this address of the only broker.
    Anonymous(&'a str),
}

impl<'a> Target<'a> {
    pub(super) const fn plain(cluster: &'a Cluster) -> Self {
        let channel = Channel::Plaintext;
        Self { cluster, channel }
    }

    pub(super) const fn logged_in(cluster: &'a Cluster) -> Self {
        let channel = Channel::LoggedIn;
        Self { cluster, channel }
    }

    pub(super) const fn anonymous(cluster: &'a Cluster, address: &'a str) -> Self {
        let channel = Channel::Anonymous(address);
        Self { cluster, channel }
    }

    /// Connects to the leader of a partition.
    async fn connect(self, workload: Workload, partition: u32) -> Result<Client> {
        let Workload(protocol, action) = workload;
        let topic = action.read_range().map_or(WRITTEN_TOPIC, |_| READ_TOPIC);
        let (_, admin) = self.cluster.clients()?;
        let leader = admin.partition(topic, partition).await?.leader;
        let leader = leader.context("the partition has no leader")?.0;
        match protocol {
            Protocol::Kafka => self.connect_kafka(leader, action, partition).await,
            Protocol::Http => self.connect_http(leader, action, partition).await,
        }
    }

    async fn connect_kafka(self, broker: u32, action: Action, partition: u32) -> Result<Client> {
        let connection = if matches!(self.channel, Channel::Plaintext) {
            let broker = self.cluster.node(NodeName::Broker(broker))?;
            KafkaConnection::open(broker.kafka_address()).await?
        } else {
            let login = Login::password(USER, PASSWORD);
            self.cluster.kafka_as(broker, &login).await?
        };
        let partition = i32::try_from(partition)?;
        if let Some((offset, bytes_max)) = action.read_range() {
            let request = kafka::fetch_request(READ_TOPIC, partition, offset, bytes_max);
            let bytes_min = usize::try_from(bytes_max / 2)?;
            return Ok(Client::KafkaRead(connection, request, bytes_min));
        }
        let batch = kafka::batch(action.records())?;
        let request = kafka::produce_request(WRITTEN_TOPIC, partition, &batch);
        Ok(Client::KafkaProduce(connection, request))
    }

    async fn connect_http(self, broker: u32, action: Action, partition: u32) -> Result<Client> {
        let address = self.cluster.node(NodeName::Broker(broker))?.address();
        let ca_pem = self.cluster.authority().certificate_pem();
        let connection = match self.channel {
            Channel::Plaintext => Connection::open(address).await?,
            Channel::LoggedIn => Connection::open_tls(address, ca_pem).await?,
            Channel::Anonymous(address) => Connection::open_tls(address, ca_pem).await?,
        };
        let mut request = http_request(action, partition)?;
        if matches!(self.channel, Channel::LoggedIn) {
            let login = basic_authorization(USER, PASSWORD);
            request = request.replacen("\r\n", &format!("\r\nauthorization: {login}\r\n"), 1);
        }
        Ok(match action.read_range() {
            Some((_, bytes_max)) => {
                Client::HttpRead(connection, request, usize::try_from(bytes_max / 2)?)
            }
            None => Client::HttpProduce(connection, request),
        })
    }

    /// Returns the number of records that have ever been committed to [`WRITTEN_TOPIC`].
    pub(super) async fn committed_records(self) -> Result<u64> {
        let (rest, _) = self.cluster.clients()?;
        let mut records = 0;
        for partition in (0..PARTITIONS).map(PartitionIndex) {
            let offsets = end_offset(&rest, rest.any_broker(), WRITTEN_TOPIC, partition).await?;
            records += u64::try_from(offsets.end_offset.0)?;
        }
        Ok(records)
    }
}

/// Encodes a request. Produce requests name no partition, so that they take the broker's fast path.
fn http_request(action: Action, partition: u32) -> Result<String> {
    if let Some((offset, bytes_max)) = action.read_range() {
        return Ok(format!(
            "GET /topics/{READ_TOPIC}/partitions/{partition}/records?offset={offset}&\
             max_bytes={bytes_max} HTTP/1.1\r\nhost: bench\r\n\
             accept: application/vnd.kafka.json.v2+json\r\n\r\n"
        ));
    }
    let row = Row {
        records: action.records(),
        acks: "all",
        connections: 1,
    };
    let request = produce::request(row, &format!("/topics/{WRITTEN_TOPIC}"));
    Ok(String::from_utf8(request)?)
}

/// A connection with its request. A reader also has the fewest bytes that a response must contain.
enum Client {
    KafkaProduce(KafkaConnection, ProduceRequest),
    KafkaRead(KafkaConnection, FetchRequest, usize),
    HttpProduce(Connection, String),
    HttpRead(Connection, String, usize),
}

impl Client {
    /// Sends the request once, and checks the response.
    async fn send(&mut self) -> Result<()> {
        let (bytes, bytes_min) = match self {
            Self::KafkaProduce(connection, request) => {
                return kafka::produce(connection, request).await;
            }
            Self::HttpProduce(connection, request) => {
                return connection.exchange(request.as_bytes()).await;
            }
            Self::KafkaRead(connection, request, bytes_min) => {
                (kafka::fetch(connection, request).await?.len(), *bytes_min)
            }
            Self::HttpRead(connection, request, bytes_min) => {
                (connection.call(request.as_bytes()).await?, *bytes_min)
            }
        };
        ensure!(bytes >= bytes_min, "a read returned only {bytes} bytes");
        Ok(())
    }
}

/// The result of one round.
#[derive(Debug, Clone, Copy)]
pub(super) struct Round {
    pub(super) requests_per_second: f64,
    /// The CPU time of all brokers per request, in microseconds.
    pub(super) cpu_micros: f64,
}

/// The open connections of one workload to one target.
pub(super) struct Load {
    clients: Vec<Client>,
    broker_process_ids: Vec<u32>,
    records_per_request: u64,
    /// The records that the brokers have acknowledged in all rounds.
    pub(super) acknowledged_records: u64,
}

impl Load {
    pub(super) async fn connect(target: Target<'_>, workload: Workload) -> Result<Self> {
        let Workload(_, action) = workload;
        let mut clients = Vec::new();
        for number in 0..action.connections() {
            clients.push(target.connect(workload, number % PARTITIONS).await?);
        }
        let mut broker_process_ids = Vec::new();
        for name in target.cluster.names() {
            if matches!(name, NodeName::Broker(_)) {
                let id = target.cluster.node(name)?.process_id();
                broker_process_ids.push(id.context("the broker is not running")?);
            }
        }
        Ok(Self {
            clients,
            broker_process_ids,
            records_per_request: u64::try_from(action.records())?,
            acknowledged_records: 0,
        })
    }

    /// Sends requests on all connections for `length`, at least one on each, and waits for the last
    /// responses.
    pub(super) async fn run_round(&mut self, length: Duration) -> Result<Round> {
        let before = ThreadTimes::read(&self.broker_process_ids)?;
        let start = Instant::now();
        let mut tasks = JoinSet::new();
        for mut client in self.clients.drain(..) {
            tasks.spawn(async move {
                let mut requests = 0_u32;
                while requests == 0 || start.elapsed() < length {
                    client.send().await?;
                    requests += 1;
                }
                anyhow::Ok((client, requests))
            });
        }
        let ended = tokio::time::timeout(length + RESPONSE_TIMEOUT, tasks.join_all()).await;
        let elapsed = start.elapsed();
        let cpu = ThreadTimes::read(&self.broker_process_ids)?.since(&before);
        ensure!(
            !cpu.is_zero(),
            "/proc/PID/task/TID/schedstat reports no CPU time"
        );
        let mut requests = 0;
        for result in ended.context("a request got no response")? {
            let (client, count) = result?;
            self.clients.push(client);
            requests += count;
        }
        self.acknowledged_records += u64::from(requests) * self.records_per_request;
        Ok(Round {
            requests_per_second: f64::from(requests) / elapsed.as_secs_f64(),
            cpu_micros: cpu.as_secs_f64() * 1e6 / f64::from(requests),
        })
    }
}
