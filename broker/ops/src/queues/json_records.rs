//! Receives records for an HTTP worker, and encodes them as JSON with their receipts.

use std::time::Duration;

use tokio::time::Instant;
use trimaran_api::rest::native::FieldFormat;
use trimaran_api::rest::queues::QueueFormat;
use trimaran_broker_cluster::response_body::reserve_response;
use trimaran_coordinator::{Disposition, GroupId, Holder, OffsetRange};
use trimaran_data_plane::codec_work::CodecWork;
use trimaran_records::{
    DecompressLimits, RecordBatch, RecordView, decompress, decompression_effort,
};
use trimaran_security::acl::Operation;
use trimaran_types::limits::READ_BYTES_MAX;
use trimaran_types::{KafkaError, Offset, TopicIdPartition, TopicName};

use super::QueueOps;
use super::leases::require_read;
use super::letters::OWN_DEAD_LETTERS;
use super::reading::{Corrections, LeasedBatches};
use super::receipts::Receipt;
use super::receive::Receive;
use crate::records::follow::{LineWriter, View};
use crate::records::json::{JsonEncoder, JsonRepresentation, number_text};
use crate::schemas::{RecordSchemas, SchemaScope};
use crate::{ByteShare, OpError, OpResult, Reason, RequestContext};

/// No further record is added to a response of this size, which compressed batches can reach.
const RESPONSE_BYTES_MAX: usize = 3 * READ_BYTES_MAX;

/// An HTTP worker's request for records.
#[derive(Debug, Clone)]
pub struct ReceiveJson {
    /// The group.
    pub group: GroupId,
    /// The topic.
    pub topic: TopicName,
    /// The most records to return.
    pub records_max: u32,
    /// A soft limit on the stored size of the records, in bytes.
    pub bytes_max: usize,
    /// How long to wait for the first record.
    pub wait: Duration,
    /// The duration of the leases in milliseconds, or `None` for the group's.
    pub lease_ms: Option<u32>,
    /// The representation of keys and values.
    pub format: ReceiveFormat,
}

/// How a queue's records are encoded.
#[derive(Debug, Clone, Copy)]
pub enum ReceiveFormat {
    /// With this format for both keys and values.
    Queue(QueueFormat),
    /// As a read of the topic returns them, with these preferred formats.
    Topic {
        key_format: Option<FieldFormat>,
        format: Option<FieldFormat>,
    },
}

impl ReceiveFormat {
    fn uses_schemas(self) -> bool {
        match self {
            Self::Queue(format) => format == QueueFormat::Schema,
            Self::Topic { key_format, format } => {
                View::unfiltered(key_format, format).uses_schemas()
            }
        }
    }
}

impl QueueOps {
    /// Leases records, and returns the body of the response with its share of the response budget. It
    /// needs Read on the group and on the topic, and creates the group.
    ///
    /// # Errors
    /// Fails if the topic does not exist or cannot be read, or the coordinator is unavailable.
    pub async fn receive_json(
        &self,
        context: &RequestContext,
        request: ReceiveJson,
    ) -> OpResult<(Vec<u8>, ByteShare)> {
        require_read(&self.authorizer.access(context), &request.group)?;
        self.authorizer
            .require_on_topic(context, Operation::Read, request.topic.as_str())?;
        if self
            .share_settings(&request.group)
            .dead_letter_topic
            .as_ref()
            == Some(&request.topic)
        {
            return Err(OpError::new(KafkaError::InvalidRequest, OWN_DEAD_LETTERS));
        }
        let deadline = Instant::now() + request.wait;
        loop {
            let holder = Holder(rand::random());
            let receive = Receive {
                group: request.group.clone(),
                holder,
                partitions: self.partitions_of(&request.topic).await?,
                records_max: request.records_max,
                bytes_max: request.bytes_max,
                wait: deadline.saturating_duration_since(Instant::now()),
                lease_ms: request.lease_ms,
                is_http: true,
                acknowledgements: Vec::new(),
            };
            let received = Box::pin(self.receive_batches(context, receive)).await?;
            let is_over = received.partitions.is_empty() || Instant::now() >= context.deadline;
            let error = received.partitions.iter().find_map(|it| it.error.clone());
            let encoder = ResponseEncoder {
                request: request.clone(),
                holder,
                lease_ms: received.lease_ms,
                partitions: received.partitions,
            };
            let (response, share) = Box::pin(self.encode_response(context, encoder)).await?;
            match error {
                Some(error) if response.count == 0 => return Err(error),
                // Otherwise compaction had removed all leased records.
                _ if response.count > 0 || is_over => return Ok((response.json, share)),
                _ => {}
            }
        }
    }

    /// Returns the partitions of a topic, or an error if it does not exist.
    pub(super) async fn partitions_of(&self, topic: &TopicName) -> OpResult<Vec<TopicIdPartition>> {
        let resolved = self.topics.resolve_topic(topic).await?;
        let indexes = resolved.topic().partitions().map(|(index, _)| index);
        indexes.map(|index| resolved.partition(index)).collect()
    }

    /// Encodes the records, and reports the leased offsets that the response leaves out.
    async fn encode_response(
        &self,
        context: &RequestContext,
        encoder: ResponseEncoder,
    ) -> OpResult<(EncodedResponse, ByteShare)> {
        let (group, holder) = (encoder.request.group.clone(), encoder.holder);
        let mut unsent: Vec<_> = encoder
            .partitions
            .iter()
            .map(LeasedBatches::all_unsent)
            .collect();
        let batches = encoder.partitions.iter().flat_map(|it| &it.batches);
        let (bytes, effort) = batches.fold((0, 0_usize), |(bytes, effort), batch| {
            let more = decompression_effort(batch.header(), batch.bytes());
            (bytes + batch.bytes().len(), effort.saturating_add(more))
        });
        let sizes: Vec<_> = encoder
            .partitions
            .iter()
            .map(|it| (it.partition, it.leased_count(), it.bytes()))
            .collect();
        let encoded = if encoder.request.format.uses_schemas() {
            let scope = SchemaScope::new(&self.schemas, context);
            let encode = move |schemas: &mut RecordSchemas| encoder.encode(Some(schemas));
            scope.run(encode).await
        } else {
            let effort = effort.saturating_add(CodecWork::json_effort(bytes));
            let encoding = self.codecs.run(effort, move || encoder.encode(None));
            encoding.await.map_err(OpError::from)
        };
        let mut result = encoded.flatten().and_then(|response| {
            let share = reserve_response(
                &self.memory.for_responses(&context.principal),
                response.json.len(),
            );
            Ok((response, share.map_err(OpError::relayed)?))
        });
        let corrections = match &mut result {
            Ok((response, _)) => {
                // A response that is full leaves out the last leases.
                let mut uncounted = response.count;
                for (partition, leased, bytes) in sizes {
                    self.traffic
                        .fetched(context, partition, leased.min(uncounted), bytes);
                    uncounted = uncounted.saturating_sub(leased);
                }
                &mut response.corrections
            }
            Err(_) => &mut unsent,
        };
        self.send_corrections(&group, holder, std::mem::take(corrections))
            .await;
        result
    }
}

/// The body of a response, and what the coordinator must learn about the offsets that it leaves out.
#[derive(Debug)]
struct EncodedResponse {
    json: Vec<u8>,
    count: usize,
    corrections: Vec<Corrections>,
}

#[derive(Debug)]
struct ResponseEncoder {
    request: ReceiveJson,
    holder: Holder,
    lease_ms: u32,
    partitions: Vec<LeasedBatches>,
}

impl ResponseEncoder {
    fn encode(&self, mut schemas: Option<&mut RecordSchemas>) -> OpResult<EncodedResponse> {
        let mut response = EncodedResponse {
            json: format!(r#"{{"lease_ms":{},"records":["#, self.lease_ms).into_bytes(),
            count: 0,
            corrections: Vec::new(),
        };
        for read in &self.partitions {
            let mut ranges = Vec::new();
            for batch in &read.batches {
                let (sent, otherwise) =
                    self.write_batch(&mut response, read, batch, schemas.as_deref_mut())?;
                let extent =
                    OffsetRange::new(batch.header().base_offset, batch.header().next_offset());
                let leased = read.leases_within(extent).flat_map(OffsetRange::offsets);
                let left_out = leased.filter(|it| sent.binary_search(it).is_err());
                ranges.extend(left_out.map(|it| (OffsetRange::single(it), otherwise)));
                if otherwise == Disposition::Missing {
                    ranges.extend(gap_after_leases(read, batch).map(|it| (it, otherwise)));
                }
            }
            response.corrections.push((read.partition, ranges));
        }
        response.json.extend_from_slice(b"]}");
        Ok(response)
    }

    /// Writes the leased records of a batch. Returns their offsets, and the disposition of the batch's
    /// other leased offsets.
    fn write_batch(
        &self,
        response: &mut EncodedResponse,
        read: &LeasedBatches,
        batch: &RecordBatch,
        mut schemas: Option<&mut RecordSchemas>,
    ) -> OpResult<(Vec<Offset>, Disposition)> {
        // Records that cannot be decoded fail like any others, and so become dead letters.
        let undecodable = Disposition::Release { delay_ms: None };
        let mut sent = Vec::new();
        let Ok(plain) = decompress(batch, &DecompressLimits::default()) else {
            return Ok((sent, undecodable));
        };
        let leased_end = read.leases.last().map_or(Offset::ZERO, |it| it.range.end);
        for record in plain.views() {
            let Ok(record) = record else {
                return Ok((sent, undecodable));
            };
            if record.offset >= leased_end {
                break;
            }
            let Some(lease) = read.lease_at(record.offset) else {
                continue;
            };
            if response.json.len() >= RESPONSE_BYTES_MAX {
                return Ok((sent, Disposition::Unsent));
            }
            if response.count > 0 {
                response.json.push(b',');
            }
            self.write_record(
                &mut response.json,
                &record,
                read.partition,
                lease.delivery_count,
                schemas.as_deref_mut(),
            )?;
            response.count += 1;
            sent.push(record.offset);
        }
        Ok((sent, Disposition::Missing))
    }

    /// Writes a record with its receipt.
    fn write_record(
        &self,
        out: &mut Vec<u8>,
        record: &RecordView<'_>,
        partition: TopicIdPartition,
        delivery_count: u16,
        schemas: Option<&mut RecordSchemas>,
    ) -> OpResult<()> {
        match self.request.format {
            ReceiveFormat::Queue(format) => {
                self.write_queue_fields(out, record, partition, format, schemas)?
            }
            ReceiveFormat::Topic { key_format, format } => {
                let view = &View::unfiltered(key_format, format);
                LineWriter {
                    view,
                    topic: &self.request.topic,
                    partition: partition.partition,
                    out,
                    schemas,
                }
                .write_record(record)?;
                out.truncate(out.len() - "}\n".len());
            }
        }
        let receipt = Receipt {
            partition,
            offset: record.offset,
            holder: self.holder,
        };
        out.extend_from_slice(br#","delivery_count":"#);
        number_text::push(out, delivery_count.into());
        out.extend_from_slice(br#","receipt":""#);
        out.extend_from_slice(receipt.encode(&self.request.group).as_bytes());
        out.extend_from_slice(br#""}"#);
        Ok(())
    }

    /// Writes a record without its closing brace, in the requested format, or in base64 if its value does not have
    /// it. An error would keep the worker from ever receiving, and so from rejecting, the record.
    fn write_queue_fields(
        &self,
        out: &mut Vec<u8>,
        record: &RecordView<'_>,
        partition: TopicIdPartition,
        requested: QueueFormat,
        mut schemas: Option<&mut RecordSchemas>,
    ) -> OpResult<()> {
        let binary = QueueFormat::Binary;
        let is_text = record
            .key
            .is_some_and(|key| std::str::from_utf8(key).is_ok());
        let mut fallbacks = [
            (requested, if is_text { QueueFormat::Text } else { binary }),
            (binary, binary),
        ]
        .into_iter();
        let (start, mut formats) = (out.len(), (requested, requested));
        let (name, key_name) = loop {
            let (format, name) = representation(formats.0);
            let (key_format, key_name) = representation(formats.1);
            let encoder = JsonEncoder {
                format,
                key_format,
                is_v1: false,
            };
            match encoder.encode_record(
                out,
                &self.request.topic,
                partition.partition,
                record,
                schemas.as_deref_mut(),
            ) {
                Ok(()) => break (name, key_name),
                Err(error) if error.reason == Some(Reason::FormatMismatch) => {
                    formats = fallbacks.next().ok_or(error)?
                }
                Err(error) => return Err(error),
            }
            out.truncate(start);
        };
        out.pop();
        out.extend_from_slice(br#","format":""#);
        out.extend_from_slice(name.as_bytes());
        if key_name != name {
            out.extend_from_slice(br#"","key_format":""#);
            out.extend_from_slice(key_name.as_bytes());
        }
        out.push(b'"');
        Ok(())
    }
}

/// Returns the offsets from the end of the leases up to the next record, if compaction has removed the
/// records there. Skipping them saves a worker one request to the coordinator for each.
fn gap_after_leases(read: &LeasedBatches, batch: &RecordBatch) -> Option<OffsetRange> {
    let (header, first) = (batch.header(), read.leases.last()?.range.end);
    let is_compacted = header.record_count <= header.last_offset_delta;
    if !is_compacted || first >= header.next_offset() {
        return None;
    }
    let mut end = header.next_offset();
    for record in decompress(batch, &DecompressLimits::default())
        .ok()?
        .views()
    {
        let offset = record.ok()?.offset;
        if offset >= first {
            end = offset;
            break;
        }
    }
    (first < end).then_some(OffsetRange::new(first, end))
}

/// Returns the representation of a format, and the format's name.
const fn representation(format: QueueFormat) -> (JsonRepresentation, &'static str) {
    match format {
        QueueFormat::Json => (JsonRepresentation::Json, "json"),
        QueueFormat::Text => (JsonRepresentation::Text, "text"),
        QueueFormat::Binary => (JsonRepresentation::Binary, "binary"),
        QueueFormat::Schema => (JsonRepresentation::Schema, "schema"),
    }
}
