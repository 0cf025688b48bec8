//! `kafka-console-producer`: sends each line of standard input as a record.
//!
//! `line_format` parses the lines, and `settings` reads the producer's properties.

mod line_format;
mod settings;

use std::cell::Cell;
use std::collections::BTreeMap;
use std::io::{self, BufRead as _, BufReader};
use std::time::SystemTime;

use trimaran_kafka_client::{Client, ClientError, Properties, Target, check};
use trimaran_kafka_wire::records::produce::{self, ProduceRequest, ProduceResponse};
use trimaran_kafka_wire::topics::metadata::{self, MetadataRequest};
use trimaran_kafka_wire::transactions::init_producer_id::InitProducerIdRequest;
use trimaran_records::{
    BatchBuilder, BatchProducer, Codec, DecompressLimits, RecordBatch, TimestampType, compress,
    partition_for_key,
};
use trimaran_types::{KafkaError, ProducerEpoch, ProducerId, Timestamp};

use super::{Options, Result, Script, ScriptError, client_config, timeout_ms};
use line_format::{LineFormat, Record, split_lines};
use settings::{Acks, Settings};

pub(super) const SCRIPT: Script = Script {
    name: "kafka-console-producer",
    commands: &[],
    options: "bootstrap-server|broker-list= command-config|producer.config= \
              command-property|producer-property=* reader-property|property=* topic= sync \
              reader-config= line-reader= compression-codec=? batch-size= max-partition-memory-bytes= \
              request-required-acks= message-send-max-retries= request-timeout-ms= max-block-ms= \
              timeout= metadata-expiry-ms= socket-buffer-size= retry-backoff-ms= max-memory-bytes=",
    alternative: "'trimaran produce'",
    run: |options| Box::pin(run(options)),
};

async fn run(options: &Options) -> Result {
    let format = LineFormat::new(options)?;
    let mut producer = Producer::new(options)?;
    let mut input = BufReader::with_capacity(1024 * 1024, io::stdin());
    let mut records = Vec::new();
    let mut bytes = Vec::new();
    let mut numbers = 1_u64..;
    loop {
        bytes.clear();
        let read = input.read_until(b'\n', &mut bytes);
        if read.map_err(|error| ScriptError::Failed(format!("cannot read the input: {error}")))?
            == 0
        {
            break;
        }
        let text = String::from_utf8_lossy(&bytes);
        let mut lines = split_lines(&text).zip(&mut numbers);
        let parsed = lines.try_for_each(|(line, number)| {
            format
                .parse(line, number)
                .map(|record| records.push(record))
        });
        // The next read may block, so the lines that have arrived are sent first.
        if parsed.is_err() || !input.buffer().contains(&b'\n') {
            producer.send(std::mem::take(&mut records)).await?;
        }
        parsed?;
    }
    Ok(())
}

struct Producer {
    client: Client,
    properties: Properties,
    settings: Settings,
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
        let properties = settings::properties(options)?;
        let settings = Settings::new(options, &properties)?;
        Ok(Self {
            client: new_client(&properties)?,
            properties,
            topic: options.required("topic")?.to_owned(),
            stops_on_error: options.has("sync"),
            session: None,
            keyless_bytes: usize::from(rand::random::<u16>()).wrapping_mul(settings.batch_bytes),
            settings,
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
        let batch_bytes = self.settings.batch_bytes;
        // The batches of each partition, with their sizes.
        let mut batches: BTreeMap<u32, Vec<(usize, Vec<Record>)>> = BTreeMap::new();
        for record in records {
            let bytes = record.bytes();
            let key = record.key.as_ref();
            let keyed = key.and_then(|it| partition_for_key(it.as_bytes(), count));
            let sticky = (self.keyless_bytes / batch_bytes) as u32 % count;
            if keyed.is_none() {
                self.keyless_bytes = self.keyless_bytes.wrapping_add(bytes);
            }
            let batches = batches.entry(keyed.map_or(sticky, |it| it.0)).or_default();
            match batches.last_mut() {
                Some((size, batch)) if *size + bytes <= batch_bytes => {
                    *size += bytes;
                    batch.push(record);
                }
                _ => batches.push((bytes, vec![record])),
            }
        }
        for (index, batches) in batches {
            for (_, batch) in batches {
                if let Err(error) = self.append(&topic, index.cast_signed(), &batch).await {
                    // The batch may have been written, so its sequence numbers must not be reused.
                    self.session = None;
                    let reported = self.report(batch.len(), &error);
                    if self.settings.acks != Acks::None {
                        reported?;
                    }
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
        let producer = self.reserve_sequences(index, records.len()).await?;
        let batch = encode(records, producer, self.settings.codec)?;
        let records = batch.map(|it| it.into_bytes().into()).unwrap_or_default();
        let request = ProduceRequest {
            transactional_id: None,
            acks: if self.settings.acks == Acks::All {
                -1
            } else {
                1
            },
            timeout_ms: timeout_ms(&self.client),
            topic_data: vec![produce::RequestTopic {
                name: self.topic.clone(),
                topic_id: topic.topic_id,
                partition_data: vec![produce::RequestPartition { index, records }],
            }],
        };
        let leader = Target::Leader(self.topic.clone(), index);
        let retries_left = Cell::new(self.settings.retries);
        let appended = self.client.call(&leader, &request, |response| {
            // Accepting a response is the only way to end the client's retries.
            let Some(left) = retries_left.get().checked_sub(1) else {
                return Ok(());
            };
            retries_left.set(left);
            check_partitions(response)
        });
        let result = check_partitions(&appended.await?);
        if result.is_err() {
            // The client has accepted the response, so it would keep using a former leader.
            self.client = new_client(&self.properties)?;
        }
        Ok(result?)
    }

    /// Returns the producer fields of a partition's next batch, or `None` without idempotence.
    async fn reserve_sequences(
        &mut self,
        index: i32,
        count: usize,
    ) -> Result<Option<BatchProducer>> {
        if self.settings.is_idempotent && self.session.is_none() {
            self.session = Some((self.new_producer().await?, BTreeMap::new()));
        }
        Ok(self.session.as_mut().map(|(producer, sequences)| {
            let next = sequences.entry(index).or_default();
            let base_sequence = *next;
            // Sequence numbers continue at 0 after the largest one.
            *next = next.wrapping_add(count as i32) & i32::MAX;
            BatchProducer {
                base_sequence,
                ..*producer
            }
        }))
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

fn new_client(properties: &Properties) -> Result<Client> {
    let mut config = client_config(properties)?;
    config.retry_timeout = properties.duration("max.block.ms", 60_000)?;
    Ok(Client::new(config))
}

/// Returns the batch with `records`, unless there are none.
fn encode(
    records: &[Record],
    producer: Option<BatchProducer>,
    codec: Option<Codec>,
) -> Result<Option<RecordBatch>> {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    if let Some(producer) = producer {
        builder = builder.producer(producer);
    }
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let now = Timestamp(now.as_millis().try_into().unwrap_or(i64::MAX));
    for record in records {
        let [key, value] = [&record.key, &record.value].map(|it| it.as_deref().map(str::as_bytes));
        let headers = record.headers.iter();
        let headers =
            headers.map(|(key, value)| (key.as_str(), value.as_deref().map(str::as_bytes)));
        let pushed = builder.push(now, key, value, &headers.collect::<Vec<_>>());
        pushed.map_err(|error| ScriptError::Failed(error.to_string()))?;
    }
    match (builder.build(), codec) {
        (Some(batch), Some(codec)) => compress(&batch, codec, &DecompressLimits::default())
            .map(Some)
            .map_err(|error| ScriptError::Failed(error.to_string())),
        (batch, _) => Ok(batch),
    }
}

fn check_partitions(response: &ProduceResponse) -> std::result::Result<(), ClientError> {
    let topics = response.responses.iter();
    let mut partitions = topics.flat_map(|topic| &topic.partition_responses);
    partitions.try_for_each(|it| check(it.error_code, &it.error_message))
}
