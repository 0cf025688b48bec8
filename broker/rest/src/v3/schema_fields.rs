//! [`EncodedFields`]: encodes the keys and values of a chunk that select a schema.

use std::borrow::Cow;

use trimaran_api::ApiError;
use trimaran_broker_ops::records::produce::{
    EncodeError, EncodedField, JsonField, ProduceTopic, RecordError,
};
use trimaran_broker_ops::schemas::{Field, SubjectSchema};
use trimaran_broker_ops::{Ops, RequestContext};
use trimaran_broker_rest_common::error::schema_error;
use trimaran_broker_rest_common::params::{QueryArgs, bad_request};
use trimaran_rest_body::v3::ParsedRecord;

use super::receipt::{RecordVersions, rejected_record_error};

/// The REST Proxy's error code for a schema that cannot be found or registered.
const SCHEMA_LOOKUP_FAILED: u32 = 42207;

/// Reads the query parameter that selects the text form of Avro's logical types.
pub(super) fn is_readable(query: &QueryArgs) -> Result<bool, ApiError> {
    let text = query.text("readable").unwrap_or("false");
    text.to_ascii_lowercase().parse().map_err(|_| {
        bad_request(format!(
            "invalid value '{text:.64}' for 'readable': expected true or false"
        ))
    })
}

/// One result for each key and value with a schema, in the order of the records.
#[derive(Debug)]
pub(super) struct EncodedFields(std::vec::IntoIter<Result<EncodedField, EncodeError>>);

impl EncodedFields {
    /// Encodes the fields of the valid records. It does not wait if none has a schema.
    pub(super) async fn new(
        ops: &Ops,
        context: &RequestContext,
        topic: &ProduceTopic,
        records: &[Result<ParsedRecord<'_>, RecordError>],
        is_readable: bool,
    ) -> Result<Self, ApiError> {
        let fields = json_fields(records, is_readable);
        let results = match fields.is_empty() {
            true => Vec::new(),
            false => Box::pin(ops.records.encode_fields(context, topic, fields)).await?,
        };
        Ok(Self(results.into_iter()))
    }

    /// Returns the first schema error that a retry may not repeat.
    pub(super) fn retriable_error(&self) -> Option<ApiError> {
        self.0.as_slice().iter().find_map(|result| match result {
            Err(EncodeError::Schema(error)) if error.is_retriable => {
                Some(schema_error(error.clone(), SCHEMA_LOOKUP_FAILED))
            }
            _ => None,
        })
    }

    /// Replaces the JSON in the next valid record with its encoded form.
    pub(super) fn apply(
        &mut self,
        record: &mut ParsedRecord<'_>,
    ) -> Result<RecordVersions, ApiError> {
        // Both results are consumed before an error is returned, so that later records get theirs.
        let key = self.replace(record.key_schema.is_some(), &mut record.draft.key);
        let value = self.replace(record.value_schema.is_some(), &mut record.draft.value);
        Ok(RecordVersions {
            key: key?,
            value: value?,
        })
    }

    fn replace(
        &mut self,
        has_schema: bool,
        data: &mut Option<Cow<'_, [u8]>>,
    ) -> Result<Option<SubjectSchema>, ApiError> {
        if !has_schema {
            return Ok(None);
        }
        match self
            .0
            .next()
            .expect("each field with a schema has a result")
        {
            Ok(encoded) => {
                *data = encoded.bytes.map(Cow::Owned);
                Ok(Some(encoded.version))
            }
            Err(EncodeError::Schema(error)) => Err(schema_error(error, SCHEMA_LOOKUP_FAILED)),
            Err(EncodeError::Data(error)) => Err(rejected_record_error(&error)),
        }
    }
}

fn json_fields(
    records: &[Result<ParsedRecord<'_>, RecordError>],
    is_readable: bool,
) -> Vec<JsonField> {
    let mut fields = Vec::new();
    for record in records.iter().flatten() {
        for (field, selector, json) in [
            (Field::Key, &record.key_schema, &record.draft.key),
            (Field::Value, &record.value_schema, &record.draft.value),
        ] {
            fields.extend(selector.clone().map(|selector| JsonField {
                field,
                selector,
                json: json.as_deref().map(<[u8]>::to_vec),
                is_readable,
            }));
        }
    }
    fields
}
