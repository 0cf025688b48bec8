//! `kafka-console-producer`: sends each line of standard input as a record. It is idempotent, and
//! always waits for all in-sync replicas.

use std::collections::BTreeMap;
use std::io::{self, BufRead as _, BufReader};
use std::time::SystemTime;

use trimaran_kafka_client::{Client, ClientError, Properties, Target, check};
use trimaran_kafka_wire::records::produce::{self, ProduceRequest};
use trimaran_kafka_wire::topics::metadata::{self, MetadataRequest};
use trimaran_kafka_wire::transactions::init_producer_id::InitProducerIdRequest;
use trimaran_records::{BatchBuilder, BatchProducer, TimestampType, partition_for_key};
use trimaran_types::{KafkaError, ProducerEpoch, ProducerId, Timestamp};

use super::{Options, Result, Script, ScriptError, client_config, client_properties};
use super::{split_setting, timeout_ms};

pub(super) const SCRIPT: Script = Script {
    name: "kafka-console-producer",
    commands: &[],
    options: "bootstrap-server|broker-list= command-config|producer.config= \
              command-property|producer-property=* reader-property|property=* topic= sync \
              max-block-ms= request-required-acks=",
    alternative: "'trimaran produce'",
    run: |options| Box::pin(run(options)),
};

/// Kafka's default `batch.size`, after which records without a key also move to another partition.
const BATCH_BYTES: usize = 16 * 1024;

/// A record's key and value.
type Record = (Option<String>, Option<String>);

async fn run(options: &Options) -> Result {
    let format = LineFormat::new(options)?;
    let mut producer = Producer::new(options)?;
    let mut input = BufReader::with_capacity(1024 * 1024, io::stdin());
    let (mut records, mut line) = (Vec::new(), Vec::new());
    for number in 1_u64.. {
        line.clear();
        let read = input.read_until(b'\n', &mut line);
        if read.map_err(|it| ScriptError::Failed(format!("cannot read the input: {it}")))? == 0 {
            break;
        }
        let parsed = format.parse(&String::from_utf8_lossy(&line), number);
        let parsed = parsed.map(|record| records.push(record));
        // The next read may block, so the lines that have arrived are sent first.
        if parsed.is_err() || !input.buffer().contains(&b'\n') {
            producer.send(std::mem::take(&mut records)).await?;
        }
        parsed?;
    }
    Ok(())
}

/// The properties of Kafka's `LineMessageReader`.
struct LineFormat {
    key_separator: Option<String>,
    null_marker: Option<String>,
    ignores_errors: bool,
}

impl LineFormat {
    fn new(options: &Options) -> Result<Self> {
        let mut properties = Properties::default();
        for setting in options.values("reader-property") {
            let (key, value) = split_setting(setting)?;
            properties.set(key, value);
        }
        let is_set = |key| (properties.get(key)).is_some_and(|it| it.eq_ignore_ascii_case("true"));
        if is_set("parse.headers") {
            return Err(ScriptError::Usage("parse.headers is not supported".into()));
        }
        let separator = properties.0.get("key.separator").map_or("\t", |it| it);
        Ok(Self {
            key_separator: is_set("parse.key").then(|| separator.to_owned()),
            null_marker: properties.0.get("null.marker").cloned(),
            ignores_errors: is_set("ignore.error"),
        })
    }

    fn parse(&self, line: &str, number: u64) -> Result<Record> {
        let line = line.strip_suffix('\n').unwrap_or(line);
        let line = line.strip_suffix('\r').unwrap_or(line);
        let field = |text: &str| (self.null_marker.as_deref() != Some(text)).then(|| text.into());
        match self.key_separator.as_deref().map(|it| line.split_once(it)) {
            Some(Some((key, value))) => Ok((field(key), field(value))),
            Some(None) if !self.ignores_errors => Err(ScriptError::Failed(format!(
                "No key separator found on line number {number}: '{line}'"
            ))),
            _ => Ok((None, field(line))),
        }
    }
}

struct Producer {
    client: Client,
    topic: String,
    /// Whether a record that cannot be delivered ends the script. Without `--sync`, Kafka only logs it.
    stops_on_error: bool,
    /// The producer's id, and the next sequence number of each partition.
    session: Option<(BatchProducer, BTreeMap<i32, i32>)>,
    /// The bytes of the records without a key, added to a random start.
    keyless_bytes: usize,
}

impl Producer {
    fn new(options: &Options) -> Result<Self> {
        let mut properties = client_properties(options)?;
        for setting in options.values("command-property") {
            let (key, value) = split_setting(setting)?;
            properties.set(key, value);
        }
        if let Some(limit) = options.value("max-block-ms") {
            properties.set("max.block.ms", limit);
        }
        let client_id = properties.0.entry("client.id".to_owned());
        client_id.or_insert_with(|| "console-producer".to_owned());
        let mut config = client_config(&properties)?;
        config.retry_timeout = properties.duration("max.block.ms", 60_000)?;
        Ok(Self {
            client: Client::new(config),
            topic: options.required("topic")?.to_owned(),
            stops_on_error: options.has("sync"),
            session: None,
            keyless_bytes: usize::from(rand::random::<u16>()) * BATCH_BYTES,
        })
    }

    async fn send(&mut self, records: Vec<Record>) -> Result {
        if records.is_empty() {
            return Ok(());
        }
        let topic = match self.describe_topic().await {
            Ok(topic) => topic,
            Err(error) => return self.report(records.len(), &error.into()),
        };
        let count = u32::try_from(topic.partitions.len()).unwrap_or(u32::MAX);
        // The batches of each partition, with their sizes.
        let mut batches: BTreeMap<u32, Vec<(usize, Vec<Record>)>> = BTreeMap::new();
        for record in records {
            let bytes: usize = [&record.0, &record.1]
                .into_iter()
                .flatten()
                .map(String::len)
                .sum();
            let keyed = (record.0.as_ref()).and_then(|it| partition_for_key(it.as_bytes(), count));
            let sticky = (self.keyless_bytes / BATCH_BYTES) as u32 % count;
            self.keyless_bytes += if keyed.is_none() { bytes } else { 0 };
            let batches = batches.entry(keyed.map_or(sticky, |it| it.0)).or_default();
            // A record's framing takes about ten bytes.
            match batches.last_mut() {
                Some((size, batch)) if *size + bytes + 10 <= BATCH_BYTES => {
                    *size += bytes + 10;
                    batch.push(record);
                }
                _ => batches.push((bytes + 10, vec![record])),
            }
        }
        for (index, batches) in batches {
            for (_, batch) in batches {
                if let Err(error) = self.append(&topic, index.cast_signed(), &batch).await {
                    // The batch may have been written, so its sequence numbers must not be reused.
                    self.session = None;
                    self.report(batch.len(), &error)?;
                }
            }
        }
        Ok(())
    }

    fn report(&self, count: usize, error: &ScriptError) -> Result {
        if let ScriptError::Failed(cause) = error {
            eprintln!(
                "ERROR Error when sending {count} message(s) to topic {}: {cause}",
                self.topic
            );
        }
        match self.stops_on_error {
            true => Err(ScriptError::Reported),
            false => Ok(()),
        }
    }

    /// Waits until the topic exists. The broker may create it.
    async fn describe_topic(
        &mut self,
    ) -> std::result::Result<metadata::ResponseTopic, ClientError> {
        let mut topic = metadata::RequestTopic::default();
        topic.name.replace(self.topic.clone());
        let request = MetadataRequest {
            topics: Some(vec![topic]),
            ..Default::default()
        };
        let response = self.client.call(&Target::Any, &request, |response| {
            let code = response.topics.first().map(|it| it.error_code);
            let code = code.filter(|it| *it != KafkaError::UnknownTopicOrPartition.into());
            check(code.unwrap_or_default(), &None)?;
            match response.topics.first() {
                Some(topic) if !topic.partitions.is_empty() => Ok(()),
                _ => Err(ClientError::Broker(
                    KafkaError::LeaderNotAvailable.into(),
                    Some("the topic does not exist".to_owned()),
                )),
            }
        });
        Ok(response.await?.topics.swap_remove(0))
    }

    async fn append(
        &mut self,
        topic: &metadata::ResponseTopic,
        index: i32,
        records: &[Record],
    ) -> Result {
        let (mut producer, mut sequences) = match self.session.take() {
            Some(session) => session,
            None => (self.new_producer().await?, BTreeMap::new()),
        };
        let sequence = sequences.entry(index).or_default();
        producer.base_sequence = *sequence;
        let mut builder = BatchBuilder::new(TimestampType::CreateTime).producer(producer);
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let now = Timestamp(now.as_millis().try_into().unwrap_or(i64::MAX));
        for (key, value) in records {
            let [key, value] = [key, value].map(|it| it.as_deref().map(str::as_bytes));
            let pushed = builder.push(now, key, value, &[]);
            pushed.map_err(|error| ScriptError::Failed(error.to_string()))?;
            *sequence = sequence.checked_add(1).unwrap_or(0);
        }
        let records = builder.build().map(|it| it.into_bytes().into());
        let records = records.unwrap_or_default();
        let request = ProduceRequest {
            transactional_id: None,
            acks: -1,
            timeout_ms: timeout_ms(&self.client),
            topic_data: vec![produce::RequestTopic {
                name: self.topic.clone(),
                topic_id: topic.topic_id,
                partition_data: vec![produce::RequestPartition { index, records }],
            }],
        };
        let leader = Target::Leader(self.topic.clone(), index);
        let appended = self.client.call(&leader, &request, |response| {
            let mut partitions = response
                .responses
                .iter()
                .flat_map(|it| &it.partition_responses);
            partitions.try_for_each(|it| check(it.error_code, &it.error_message))
        });
        appended.await?;
        self.session = Some((producer, sequences));
        Ok(())
    }

    async fn new_producer(&mut self) -> Result<BatchProducer> {
        let request = InitProducerIdRequest::default();
        let response = (self.client).call(&Target::Any, &request, |it| check(it.error_code, &None));
        let response = response.await?;
        Ok(BatchProducer {
            id: ProducerId(response.producer_id),
            epoch: ProducerEpoch(response.producer_epoch),
            base_sequence: 0,
        })
    }
}
