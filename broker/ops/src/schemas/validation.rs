//! [`Validator`]: checks produced records against the registry, as their topic's settings require.

use std::collections::HashSet;

use trimaran_metadata::settings::SchemaValidation;
use trimaran_records::RecordView;
use trimaran_rest_body::Draft;
use trimaran_types::TopicName;
use trimaran_types::schemas::{ContextName, SchemaId};

use super::encoding::SubjectRule;
use super::lookup::unregistered_id;
use super::records::{Field, FieldData, Permission, RecordSchemas, mismatch_error};
use crate::{OpResult, Reason};

/// Checks the records of one topic. The producer needs no permission on the subjects.
///
/// Each check returns why the record is invalid, or `None` if it is valid. It fails with a retriable
/// error if the broker cannot confirm that a schema is missing, or if the checks take too long.
#[derive(Debug)]
pub(crate) struct Validator<'a> {
    schemas: &'a mut RecordSchemas,
    topic: &'a TopicName,
    rules: SchemaValidation,
    /// The schemas, with their Protobuf message indexes, that belong to the field's subject.
    accepted: HashSet<(Field, SchemaId, Vec<u32>, ContextName)>,
}

impl<'a> Validator<'a> {
    pub(crate) fn new(schemas: &'a mut RecordSchemas, topic: &'a TopicName) -> Self {
        Self {
            rules: SchemaValidation::for_topic(&schemas.image, topic),
            schemas,
            topic,
            accepted: HashSet::new(),
        }
    }

    /// Checks a record of a batch.
    pub(crate) fn check_view(&mut self, record: &RecordView<'_>) -> OpResult<Option<String>> {
        self.check_record(|field| field.read(record))
    }

    /// Checks a record that is not yet part of a batch.
    pub(crate) fn check_draft(&mut self, draft: &Draft<'_>) -> OpResult<Option<String>> {
        self.check_record(|field| {
            let bytes = match field {
                Field::Key => draft.key.as_deref(),
                Field::Value => draft.value.as_deref(),
            }?;
            let header = (draft.headers.iter()).rfind(|header| header.name == field.header_name());
            let header = header.and_then(|header| header.value.as_deref());
            Some(FieldData { bytes, header })
        })
    }

    fn check_record<'r>(
        &mut self,
        read: impl Fn(Field) -> Option<FieldData<'r>>,
    ) -> OpResult<Option<String>> {
        if self.rules.key.payload || self.rules.value.payload {
            self.schemas.check_deadline()?;
        }
        for field in [Field::Key, Field::Value] {
            if field.rules(self.rules).is_enabled()
                && let Some(data) = read(field)
                && let Err(error) = self.check_field(field, data)
            {
                if error.reason == Some(Reason::NoController) {
                    return Err(error);
                }
                let (name, cause) = (field.name(), error.message);
                let message =
                    format!("the {name} fails the topic's schema validation: {cause:.400}");
                return Ok(Some(message));
            }
        }
        Ok(None)
    }

    fn check_field(&mut self, field: Field, data: FieldData<'_>) -> OpResult<()> {
        let rules = field.rules(self.rules);
        let payload = self
            .schemas
            .split((self.topic, field), data, Permission::NotRequired)?;
        let (id, parsed) = (payload.schema.stored.id, &payload.schema.parsed);
        let usage = (
            field,
            id,
            payload.message_indexes,
            payload.schema.stored.context.clone(),
        );
        let indexes = &usage.2;
        if !self.accepted.contains(&usage) {
            let rule = SubjectRule {
                topic: self.topic,
                field,
                strategy: rules.strategy,
            };
            let subject = rule.subject(|| Ok(parsed.record_name(indexes)))?;
            let subject = self.schemas.image.schemas.resolve_alias(subject);
            // A namesake in another context can have another owner, so it does not count.
            if subject.context() != usage.3 {
                return Err(self.schemas.miss(unregistered_id(&subject, id)));
            }
            self.schemas.version_with_id(&subject, id)?;
            self.accepted.insert(usage.clone());
        }
        if rules.payload {
            let validated = parsed.validate(indexes, payload.bytes);
            validated.map_err(|error| mismatch_error(id, &error))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::Instant;
    use trimaran_transport::Peer;
    use trimaran_types::KafkaError;

    use super::*;
    use crate::schemas::SchemaScope;
    use crate::test_broker::TestBroker;
    use crate::{ClientListener, RequestContext};

    #[tokio::test]
    async fn payload_validation_stops_at_the_deadline_of_its_run() {
        let broker = TestBroker::serving().await;
        let ops = broker.app.ops().unwrap();
        let timeout = Duration::from_secs(30);
        let context = RequestContext::new(ClientListener::Kafka, Peer::default(), timeout);
        let work = |schemas: &mut RecordSchemas| {
            let topic = TopicName::new("t").unwrap();
            let mut validator = Validator::new(schemas, &topic);
            validator.rules.value.payload = true;
            let before = validator.check_draft(&Draft::default());
            validator.schemas.deadline = Instant::now();
            (before, validator.check_draft(&Draft::default()))
        };
        let (before, after) = SchemaScope::new(&ops.schemas, &context)
            .run(work)
            .await
            .unwrap();
        assert_eq!(before, Ok(None));
        assert_eq!(after.unwrap_err().code, KafkaError::RequestTimedOut);
    }
}
