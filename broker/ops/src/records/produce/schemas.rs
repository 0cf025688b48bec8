//! Applies schemas to produced records: encodes JSON with them, and validates keys and values.

use std::borrow::Cow;
use std::collections::HashMap;

use trimaran_api::rest::WriteOutcome;
use trimaran_metadata::settings::SchemaValidation;
use trimaran_records::{DecompressLimits, RecordBatch, decompress};
use trimaran_rest_body::SchemaSelector;
use trimaran_rest_body::v2::ParsedBody;
use trimaran_types::schemas::SchemaId;
use trimaran_types::{KafkaError, TopicName};

use super::{Draft, ProduceRecordsError, ProduceTopic, RecordError};
use crate::records::RecordOps;
use crate::schemas::{Field, RecordSchemas, SchemaScope, SubjectSchema, Validator};
use crate::{OpError, OpResult, RequestContext};

/// The validation of a batch stops after this many invalid records.
const INVALID_RECORDS_MAX: usize = 100;

/// The ids of the schemas that encoded the keys and the values of a request.
#[derive(Debug, Clone, Copy, Default)]
pub struct SchemaIds {
    pub key: Option<SchemaId>,
    pub value: Option<SchemaId>,
}

/// A key or value that is to be encoded with a schema.
#[derive(Debug)]
pub struct JsonField {
    pub field: Field,
    pub selector: SchemaSelector,
    /// The data, or `None` if it is null.
    pub json: Option<Vec<u8>>,
    /// Whether Avro's logical types are given as text instead of in Avro's JSON encoding.
    pub is_readable: bool,
}

/// A key or value in the wire format, and the version that encoded it.
#[derive(Debug)]
pub struct EncodedField {
    pub bytes: Option<Vec<u8>>,
    pub version: SubjectSchema,
}

/// The reason why a key or value was not encoded.
#[derive(Debug)]
pub enum EncodeError {
    /// The schema cannot be found, registered or used by the caller.
    Schema(OpError),
    /// The data does not match the schema.
    Data(RecordError),
}

impl RecordOps {
    /// Encodes keys and values, and returns one result for each, in order.
    ///
    /// # Errors
    /// Fails if the caller has lost Write on the topic.
    pub async fn encode_fields(
        &self,
        context: &RequestContext,
        topic: &ProduceTopic,
        fields: Vec<JsonField>,
    ) -> OpResult<Vec<Result<EncodedField, EncodeError>>> {
        self.reject_denied_write(context, topic.name())?;
        let topic = topic.name().clone();
        let encode = move |schemas: &mut RecordSchemas| encode_each(schemas, &topic, &fields);
        SchemaScope::new(&self.schemas, context).run(encode).await
    }

    /// Returns for each record why it fails the topic's validation, if it does. The list is empty if
    /// the topic has no validation.
    pub(crate) async fn validate_drafts(
        &self,
        context: &RequestContext,
        topic: &TopicName,
        drafts: &[Draft<'_>],
    ) -> OpResult<Vec<Option<String>>> {
        if !self
            .metadata
            .with_image(|image| SchemaValidation::for_topic(image, topic).is_enabled())
        {
            return Ok(Vec::new());
        }
        let drafts: Vec<Draft<'static>> = drafts.iter().map(Draft::to_static).collect();
        let topic = topic.clone();
        let validate = move |schemas: &mut RecordSchemas| -> OpResult<Vec<Option<String>>> {
            let mut validator = Validator::new(schemas, &topic);
            drafts.iter().map(|it| validator.check_draft(it)).collect()
        };
        let scope = SchemaScope::new(&self.schemas, context);
        let causes = Box::pin(scope.run(validate)).await?;
        causes.map_err(nothing_written)
    }

    /// Returns the index of each of the first records that fail the topic's validation, and the cause.
    pub(super) async fn validate_batch_schemas(
        &self,
        context: &RequestContext,
        topic: TopicName,
        batch: RecordBatch,
    ) -> OpResult<Vec<(u32, String)>> {
        let validate = move |schemas: &mut RecordSchemas| invalid_records(schemas, &topic, &batch);
        SchemaScope::new(&self.schemas, context)
            .run(validate)
            .await?
    }
}

fn encode_each(
    schemas: &mut RecordSchemas,
    topic: &TopicName,
    fields: &[JsonField],
) -> Vec<Result<EncodedField, EncodeError>> {
    let mut writers = HashMap::new();
    let results = fields.iter().map(|item| {
        let writer = (writers.entry((item.field, &item.selector)))
            .or_insert_with(|| schemas.writer_schema(topic, item.field, &item.selector));
        let writer = (writer.as_ref())
            .map_err(|error: &OpError| EncodeError::Schema(nothing_written(error.clone())))?;
        let bytes =
            (item.json.as_deref()).map(|json| schemas.encode(writer, json, item.is_readable));
        Ok(EncodedField {
            bytes: bytes.transpose().map_err(EncodeError::Data)?,
            version: writer.version.clone(),
        })
    });
    results.collect()
}

/// Encodes the records of a body with its schemas, if it has any, and validates them for the topic.
pub(super) fn encode_and_validate<E>(
    schemas: &mut RecordSchemas,
    topic: &TopicName,
    body: &mut ParsedBody<'_>,
) -> Result<SchemaIds, ProduceRecordsError<E>> {
    let mut find = |field, selector: Option<&SchemaSelector>| {
        let writer = selector.map(|selector| schemas.writer_schema(topic, field, selector));
        (writer.transpose()).map_err(|it| ProduceRecordsError::<E>::Schema(nothing_written(it)))
    };
    let key = find(Field::Key, body.key_schema.as_ref())?;
    let value = find(Field::Value, body.value_schema.as_ref())?;
    for (index, draft) in body.drafts.iter_mut().enumerate() {
        for (writer, data) in [(&key, &mut draft.key), (&value, &mut draft.value)] {
            if let (Some(writer), Some(data)) = (writer, data) {
                let bytes = schemas.encode(writer, data, false);
                let bytes =
                    bytes.map_err(|error| ProduceRecordsError::<E>::Record { index, error })?;
                *data = Cow::Owned(bytes);
            }
        }
    }
    let mut validator = Validator::new(schemas, topic);
    for (index, draft) in body.drafts.iter().enumerate() {
        if let Some(cause) = validator.check_draft(draft).map_err(nothing_written)? {
            let error = RecordError::SchemaValidation(cause);
            return Err(ProduceRecordsError::Record { index, error });
        }
    }
    Ok(SchemaIds {
        key: key.map(|writer| writer.version.entry.id),
        value: value.map(|writer| writer.version.entry.id),
    })
}

fn invalid_records(
    schemas: &mut RecordSchemas,
    topic: &TopicName,
    batch: &RecordBatch,
) -> OpResult<Vec<(u32, String)>> {
    let unreadable = |cause: String| OpError::new(KafkaError::InvalidRecord, cause);
    let records = decompress(batch, &DecompressLimits::default());
    let records = records.map_err(|error| unreadable(error.to_string()))?;
    let mut validator = Validator::new(schemas, topic);
    let mut invalid = Vec::new();
    for (record, index) in records.views().zip(0_u32..) {
        let record = record.map_err(|error| unreadable(error.to_string()))?;
        // Every Kafka producer retries after this code, unlike after `BROKER_NOT_AVAILABLE`.
        let cause = (validator.check_view(&record))
            .map_err(|error| OpError::new(KafkaError::RequestTimedOut, error.message))?;
        invalid.extend(cause.map(|cause| (index, cause)));
        if invalid.len() == INVALID_RECORDS_MAX {
            break;
        }
    }
    Ok(invalid)
}

fn nothing_written(error: OpError) -> OpError {
    error.with_outcome(WriteOutcome::NothingWritten)
}
