//! [`SchemaValidation`]: the topic settings that make brokers check records against the registry.

use trimaran_types::TopicName;

use crate::image::MetadataImage;

/// The default of the `confluent.*.subject.name.strategy` settings.
pub(super) const DEFAULT_STRATEGY: &str =
    "io.confluent.kafka.serializers.subject.TopicNameStrategy";

/// The class names that Confluent accepts as a strategy, and their short forms.
pub(super) const STRATEGY_NAMES: &[&str] = &[
    "TopicNameStrategy",
    "RecordNameStrategy",
    "TopicRecordNameStrategy",
    DEFAULT_STRATEGY,
    "io.confluent.kafka.serializers.subject.RecordNameStrategy",
    "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy",
];

/// How the subject of a key or value is derived.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum SubjectNameStrategy {
    /// The topic's name, followed by `-key` or `-value`.
    #[default]
    TopicName,
    /// The full name of the record type.
    RecordName,
    /// The topic's name, a hyphen, and the full name of the record type.
    TopicRecordName,
}

impl SubjectNameStrategy {
    fn from_setting(value: &str) -> Self {
        match value.rsplit('.').next() {
            Some("RecordNameStrategy") => Self::RecordName,
            Some("TopicRecordNameStrategy") => Self::TopicRecordName,
            _ => Self::TopicName,
        }
    }
}

/// The checks of a topic's keys or of its values.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct FieldValidation {
    /// Whether the schema id must be registered under the subject.
    pub id: bool,
    /// Whether the payload must conform to its schema. This includes the check of the id.
    pub payload: bool,
    /// How the subject is derived.
    pub strategy: SubjectNameStrategy,
}

impl FieldValidation {
    /// Returns whether any check is on.
    pub const fn is_enabled(&self) -> bool {
        self.id || self.payload
    }
}

/// The checks of a topic's records against the schema registry.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SchemaValidation {
    /// The checks of the keys.
    pub key: FieldValidation,
    /// The checks of the values.
    pub value: FieldValidation,
}

impl SchemaValidation {
    /// Reads the settings of `topic`. They have no broker or cluster defaults.
    pub fn for_topic(image: &MetadataImage, topic: &TopicName) -> Self {
        let Self { mut key, mut value } = Self::default();
        for (name, text) in image.configs.topic(topic) {
            match name {
                "confluent.key.schema.validation" => key.id = text == "true",
                "confluent.value.schema.validation" => value.id = text == "true",
                "key.schema.payload.validation" => key.payload = text == "true",
                "value.schema.payload.validation" => value.payload = text == "true",
                "confluent.key.subject.name.strategy" => {
                    key.strategy = SubjectNameStrategy::from_setting(text);
                }
                "confluent.value.subject.name.strategy" => {
                    value.strategy = SubjectNameStrategy::from_setting(text);
                }
                _ => {}
            }
        }
        Self { key, value }
    }

    /// Returns whether any check is on.
    pub const fn is_enabled(&self) -> bool {
        self.key.is_enabled() || self.value.is_enabled()
    }

    /// Returns whether `name` is one of these topic settings, which need `metadata.version` 5.
    pub fn is_setting(name: &str) -> bool {
        matches!(
            name,
            "confluent.key.schema.validation"
                | "confluent.value.schema.validation"
                | "confluent.key.subject.name.strategy"
                | "confluent.value.subject.name.strategy"
                | "key.schema.payload.validation"
                | "value.schema.payload.validation"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::image::ConfigResource;
    use crate::settings::topic_setting;

    #[test]
    fn each_setting_changes_only_its_own_check() {
        type Edit = fn(&mut SchemaValidation);
        #[rustfmt::skip]
        let cases: [(&str, &str, Edit); 7] = [
            ("confluent.key.schema.validation", "false", |_| {}),
            ("confluent.key.schema.validation", "true", |it| it.key.id = true),
            ("confluent.value.schema.validation", "true", |it| it.value.id = true),
            ("key.schema.payload.validation", "true", |it| it.key.payload = true),
            ("value.schema.payload.validation", "true", |it| it.value.payload = true),
            ("confluent.key.subject.name.strategy", "RecordNameStrategy",
                |it| it.key.strategy = SubjectNameStrategy::RecordName),
            ("confluent.value.subject.name.strategy", STRATEGY_NAMES[5],
                |it| it.value.strategy = SubjectNameStrategy::TopicRecordName),
        ];
        let topic = TopicName::new("t").unwrap();
        for (name, text, edit) in cases {
            assert!(SchemaValidation::is_setting(name), "{name}");
            let values = topic_setting(name).unwrap().values;
            assert_eq!(values.normalise(text).as_deref(), Ok(text));
            let (mut image, mut expected) = (MetadataImage::default(), SchemaValidation::default());
            let resource = ConfigResource::Topic(topic.clone());
            image.configs.set(&resource, name, Some(text));
            edit(&mut expected);
            assert_eq!(SchemaValidation::for_topic(&image, &topic), expected);
            assert_eq!(expected.is_enabled(), text == "true");
        }
    }
}
