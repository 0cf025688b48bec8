//! [`Reader`]: tracks the partitions to read, their leaders and the position in each.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::time::Duration;

use futures_util::future::join_all;
use regex::Regex;
use tokio::time::{Instant, sleep};
use trimaran_kafka_client::{Client, ClientError, Properties, Target, check};
use trimaran_kafka_wire::topics::metadata::{MetadataRequest, RequestTopic};
use trimaran_types::KafkaError;

use super::fetch::{self, Fetched};
use super::membership::Membership;
use crate::scripts::offsets::{self, EARLIEST, LATEST, Offsets, Partition, Topics};
use crate::scripts::{Options, Result, ScriptError, client_config};

/// The interval between heartbeats and commits, and between checks for new partitions.
const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(3);
/// The pause after an error, and while there is nothing to read.
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// How long a leader waits for records. The records of other leaders are printed only afterwards.
const FETCH_WAIT_MS: i32 = 100;

enum Subscription {
    Topic(String),
    Pattern(Regex),
    Partition(Partition),
}

pub(super) struct Reader {
    properties: Properties,
    subscription: Subscription,
    /// The timestamp at which a partition without a valid position starts, unless that is an error.
    reset_to: Option<i64>,
    reads_committed: bool,
    client: Client,
    /// A client for each leader's address, so that their fetches run concurrently.
    leaders: BTreeMap<String, Client>,
    /// Only a named group is joined.
    membership: Option<Membership>,
    topics: Topics,
    /// `None` until the next join.
    assigned: Option<BTreeSet<Partition>>,
    positions: Offsets,
    maintain_at: Instant,
    is_idle: bool,
}

impl Reader {
    pub(super) fn new(options: &Options, properties: Properties) -> Result<Self> {
        let usage = |message: &str| ScriptError::Usage(message.to_owned());
        let subscription = subscription(options)?;
        let mut reset_to = match properties.get("auto.offset.reset").unwrap_or("latest") {
            "earliest" => Some(EARLIEST),
            "latest" => Some(LATEST),
            "none" => None,
            _ => return Err(usage("auto.offset.reset must be earliest, latest or none")),
        };
        let (mut positions, group) = (Offsets::new(), properties.get("group.id"));
        if let Subscription::Partition(partition) = &subscription {
            if group.is_some() {
                return Err(usage("a group cannot be used with --partition"));
            }
            match options
                .value("offset")
                .map(str::to_ascii_lowercase)
                .as_deref()
            {
                None if options.has("from-beginning") => {}
                None | Some("latest") => reset_to = Some(LATEST),
                Some("earliest") => reset_to = Some(EARLIEST),
                Some(text) => {
                    let offset = text.parse().ok().filter(|offset: &i64| *offset >= 0);
                    let invalid = || usage("--offset must be earliest, latest or a number from 0");
                    positions.insert(partition.clone(), offset.ok_or_else(invalid)?);
                }
            }
        }
        let reads_committed = match properties.get("isolation.level") {
            None | Some("read_uncommitted") => false,
            Some("read_committed") => true,
            _ => {
                return Err(usage(
                    "the isolation level must be read_committed or read_uncommitted",
                ));
            }
        };
        let mut config = client_config(&properties)?;
        // The reader retries by itself, with fresh metadata and a warning.
        config.retry_timeout = MAINTENANCE_INTERVAL;
        let membership = group.map(|group| Membership::new(group, &properties));
        Ok(Self {
            membership: membership.transpose()?,
            properties,
            subscription,
            reset_to,
            reads_committed,
            client: Client::new(config),
            leaders: BTreeMap::new(),
            topics: Topics::default(),
            assigned: None,
            positions,
            maintain_at: Instant::now(),
            is_idle: false,
        })
    }

    /// Returns the next records, or none after a short time. The caller moves the positions with
    /// [`Self::seek`]. This method may be cancelled.
    ///
    /// # Errors
    /// Fails if no retry can help.
    pub(super) async fn poll(&mut self) -> std::result::Result<Vec<Fetched>, Box<dyn Error>> {
        let error = match self.prepare_and_fetch().await {
            Ok(fetched) => return Ok(fetched),
            Err(error) => error.downcast::<ClientError>()?,
        };
        let membership = self.membership.as_mut();
        if membership.is_some_and(|membership| membership.needs_to_join(&error)) {
            self.assigned = None;
        } else if error.is_retriable() {
            eprintln!("WARN {error}");
            sleep(RETRY_PAUSE).await;
            self.maintain_at = Instant::now();
        } else {
            return Err(error);
        }
        Ok(Vec::new())
    }

    pub(super) fn seek(&mut self, partition: Partition, offset: i64) {
        self.positions.insert(partition, offset);
    }

    /// Commits the positions, and leaves the group.
    pub(super) async fn close(&mut self) -> std::result::Result<(), ClientError> {
        let Some(membership) = &mut self.membership else {
            return Ok(());
        };
        let committed = membership.commit(&self.topics, &self.positions).await;
        committed.and(membership.leave().await)
    }

    async fn prepare_and_fetch(&mut self) -> std::result::Result<Vec<Fetched>, Box<dyn Error>> {
        if self.maintain_at <= Instant::now() {
            self.refresh_topics().await?;
            self.maintain_at = Instant::now() + MAINTENANCE_INTERVAL;
            if let Some(membership) = self.membership.as_mut().filter(|_| self.assigned.is_some()) {
                membership.send_heartbeat().await?;
                membership.commit(&self.topics, &self.positions).await?;
            }
        }
        if self.assigned.is_none() {
            self.assigned = Some(self.assign().await?);
        }
        self.find_missing_positions().await?;
        self.fetch().await
    }

    async fn refresh_topics(&mut self) -> std::result::Result<(), ClientError> {
        let (named, pattern) = match &self.subscription {
            Subscription::Topic(topic) | Subscription::Partition((topic, _)) => (Some(topic), None),
            Subscription::Pattern(pattern) => (None, Some(pattern)),
        };
        let request_topic = |name: &String| RequestTopic {
            name: Some(name.clone()),
            ..Default::default()
        };
        let creates = self.properties.get("allow.auto.create.topics");
        let request = MetadataRequest {
            topics: named.map(|name| vec![request_topic(name)]),
            allow_auto_topic_creation: creates.is_none_or(|it| it.eq_ignore_ascii_case("true")),
            ..Default::default()
        };
        let response = (self.client).call(&Target::Any, &request, |it| check(it.error_code, &None));
        let mut metadata = response.await?;
        match pattern {
            Some(_) => metadata.topics.retain(|topic| !topic.is_internal),
            None => (metadata.topics.iter()).try_for_each(|it| check(it.error_code, &None))?,
        }
        let topics = Topics::new(&metadata, |name| pattern.is_none_or(|it| it.is_match(name)));
        if !topics.leaders.keys().eq(self.topics.leaders.keys()) {
            self.assigned = None;
        }
        self.topics = topics;
        Ok(())
    }

    /// Returns the partitions to read. In a group, they start at their committed offsets.
    async fn assign(&mut self) -> std::result::Result<BTreeSet<Partition>, ClientError> {
        let existing = self.topics.leaders.keys();
        self.positions
            .retain(|partition, _| self.topics.leaders.contains_key(partition));
        let Some(membership) = &mut self.membership else {
            return match &self.subscription {
                Subscription::Partition(partition)
                    if !self.topics.leaders.contains_key(partition) =>
                {
                    Err(KafkaError::UnknownTopicOrPartition.into())
                }
                Subscription::Partition(partition) => Ok([partition.clone()].into()),
                _ => Ok(existing.cloned().collect()),
            };
        };
        // Another member may continue from here. If this one was already removed, records repeat.
        match membership.commit(&self.topics, &self.positions).await {
            Err(error) if !membership.needs_to_join(&error) => return Err(error),
            _ => {}
        }
        let names: BTreeSet<&String> = existing.map(|(topic, _)| topic).collect();
        // No commit may follow the join with the positions of the previous generation.
        let previous = std::mem::take(&mut self.positions);
        let assigned = membership
            .join(names.into_iter().cloned().collect())
            .await?;
        let committed = offsets::committed(&mut self.client, &self.topics, &membership.group, true);
        let committed = committed.await?;
        for partition in &assigned {
            let offset = committed.get(partition).map(|(offset, _)| offset);
            if let Some(offset) = offset.max(previous.get(partition)) {
                self.positions.insert(partition.clone(), *offset);
            }
        }
        Ok(assigned)
    }

    async fn find_missing_positions(&mut self) -> std::result::Result<(), Box<dyn Error>> {
        let assigned = self.assigned.iter().flatten();
        let missing = assigned.filter(|partition| !self.positions.contains_key(*partition));
        let missing: Vec<Partition> = missing.cloned().collect();
        let Some((topic, index)) = missing.first() else {
            return Ok(());
        };
        let undefined =
            || format!("{topic}-{index} has no valid offset, and auto.offset.reset is none");
        let timestamp = self.reset_to.ok_or_else(undefined)?;
        let (client, topics) = (&mut self.client, &self.topics);
        let found = offsets::list(client, topics, &missing, timestamp, self.reads_committed);
        self.positions.extend(found.await?);
        Ok(())
    }

    async fn fetch(&mut self) -> std::result::Result<Vec<Fetched>, Box<dyn Error>> {
        let by_leader = self.topics.by_leader(self.positions.keys());
        if by_leader.is_empty() {
            sleep(RETRY_PAUSE).await;
        }
        self.leaders
            .retain(|address, _| by_leader.contains_key(address.as_str()));
        for address in by_leader.keys() {
            if !self.leaders.contains_key(*address) {
                let client = leader_client(&self.properties, address)?;
                self.leaders.insert((*address).to_owned(), client);
            }
        }
        // While one leader has a backlog, no idle one may hold up the next round.
        let wait_ms = if self.is_idle { FETCH_WAIT_MS } else { 0 };
        let requests = self.leaders.iter_mut().map(|(address, client)| {
            let (topics, partitions) = (&self.topics, &by_leader[address.as_str()]);
            let request = fetch::request(
                topics,
                partitions,
                &self.positions,
                wait_ms,
                self.reads_committed,
            );
            fetch::send(client, topics, request)
        });
        let (mut fetched, mut failure) = (Vec::new(), None);
        for results in join_all(requests).await {
            let results = results.unwrap_or_else(|error| {
                failure = Some(error);
                Vec::new()
            });
            for (partition, result) in results {
                match (
                    check(result.error_code, &None),
                    self.positions.get(&partition),
                ) {
                    (Ok(()), Some(position)) => {
                        fetched.push(fetch::decode(partition, *position, result)?)
                    }
                    (Err(error), _)
                        if error.kafka_error() != Some(KafkaError::OffsetOutOfRange) =>
                    {
                        failure = Some(error);
                    }
                    _ => drop(self.positions.remove(&partition)),
                }
            }
        }
        self.is_idle = fetched
            .iter()
            .all(|it| it.next_offset == self.positions[&it.partition]);
        // The error recurs once the other partitions have no records.
        match failure.filter(|_| self.is_idle) {
            Some(error) => Err(error.into()),
            None => Ok(fetched),
        }
    }
}

fn subscription(options: &Options) -> Result<Subscription> {
    options.exclude("offset", &["from-beginning"])?;
    options.exclude("include", &["partition"])?;
    if options.has("offset") {
        options.required("partition")?;
    }
    if options.action(&["topic", "include"])? == "include" {
        let pattern = options.required("include")?;
        let invalid = |_| ScriptError::Usage(format!("{pattern} is an invalid regex"));
        let pattern = Regex::new(&format!("^(?:{pattern})$")).map_err(invalid)?;
        return Ok(Subscription::Pattern(pattern));
    }
    let topic = options.required("topic")?.to_owned();
    Ok(match options.number("partition")? {
        Some(index) => Subscription::Partition((topic, index)),
        None => Subscription::Topic(topic),
    })
}

/// Returns a client that sends each request once, and only to `address`.
fn leader_client(properties: &Properties, address: &str) -> std::result::Result<Client, String> {
    let mut properties = properties.clone();
    properties.set("bootstrap.servers", address);
    let config = client_config(&properties);
    let mut config = config.map_err(|error| format!("cannot connect to {address}: {error:?}"))?;
    config.retry_timeout = Duration::ZERO;
    Ok(Client::new(config))
}
