//! Creates a topic unless it exists as requested, and changes its partitions and settings together.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use trimaran_api::controller::{AddPartitionsRequest, ConfigEntry, CreateTopicRequest};
use trimaran_api::rest::ConfigSource;
use trimaran_api::rest::topics::{TopicBody, TopicChangeBody, TopicOutline};
use trimaran_metadata::TopicImage;
use trimaran_metadata::settings::{removed_setting, topic_setting};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{KafkaError, TopicName};

use super::{InheritedFrom, SettingsOps, SettingsResource};
use crate::{OpError, OpResult, Reason, RequestContext};

impl SettingsOps {
    /// Creates a topic, or checks that the existing one has the requested values. Returns whether it is new.
    ///
    /// A creation needs Create. A check needs Describe, and covers the settings only with DescribeConfigs.
    ///
    /// # Errors
    /// Fails if the existing topic differs, or like `TopicOps::create_topic`.
    pub async fn declare_topic(
        &self,
        context: &RequestContext,
        name: &TopicName,
        body: TopicBody,
    ) -> OpResult<(TopicOutline, bool)> {
        let configs = config_entries(&body.settings)?;
        // Any other caller gets the denial of a creation, whether or not the topic exists.
        let may_learn_existence = {
            let (access, topic) = (
                self.authorizer.access(context),
                Resource::topic(name.as_str()),
            );
            access.is_granted(Operation::Describe, topic)
                || access.is_granted(Operation::Create, topic)
                || access.is_granted(Operation::Create, Resource::CLUSTER)
        };
        if may_learn_existence {
            self.topics.catch_up_on_name(name).await?;
        }
        if !may_learn_existence
            || self
                .metadata
                .with_image(|image| image.topics.by_name(name).is_none())
        {
            let request = CreateTopicRequest {
                name: name.to_string(),
                partitions: body.partitions.map(i64::from),
                replication_factor: body.replication_factor.map(i64::from),
                assignments: None,
                configs: configs.clone(),
                validate_only: false,
            };
            match Box::pin(self.topics.create_topic(context, request)).await {
                Ok(created) => {
                    let partitions = &created.topic.partitions;
                    let replication_factor = partitions
                        .first()
                        .map_or(0, |partition| partition.replicas.len());
                    return Ok((
                        TopicOutline {
                            topic: name.clone(),
                            partitions: partitions.len(),
                            replication_factor,
                            unchecked_settings: Vec::new(),
                        },
                        true,
                    ));
                }
                Err(error) if error.code == KafkaError::TopicAlreadyExists => {}
                Err(error) => return Err(error),
            }
        }
        Ok((
            self.check_declared_topic(context, name, &body, configs)
                .await?,
            false,
        ))
    }

    /// Describes an existing topic, and fails if it differs from the request.
    async fn check_declared_topic(
        &self,
        context: &RequestContext,
        name: &TopicName,
        body: &TopicBody,
        configs: Vec<ConfigEntry>,
    ) -> OpResult<TopicOutline> {
        let mut outline = outline(&self.topics.describe_topic(context, name).await?);
        let mut differences = BTreeMap::new();
        let counts = [
            (
                "partitions",
                body.partitions.map(|count| count as usize),
                outline.partitions,
            ),
            (
                "replication_factor",
                body.replication_factor.map(usize::from),
                outline.replication_factor,
            ),
        ];
        for (field, requested, actual) in counts {
            if requested.is_some_and(|requested| requested != actual) {
                differences.insert(field.to_owned(), json!(actual));
            }
        }
        let may_read_settings = self
            .authorizer
            .access(context)
            .is_granted(Operation::DescribeConfigs, Resource::topic(name.as_str()));
        if !may_read_settings {
            outline.unchecked_settings = configs.into_iter().map(|entry| entry.name).collect();
        } else if !configs.is_empty() {
            let current = self
                .describe_topic_settings(context, name, InheritedFrom::Cluster)
                .await?;
            for entry in configs {
                let actual = current.iter().find(|setting| setting.name == entry.name);
                let is_equal = match normalised(&entry)? {
                    Some(value) => {
                        actual.is_some_and(|setting| setting.value.as_ref() == Some(&value))
                    }
                    None => actual
                        .is_none_or(|setting| setting.source != ConfigSource::DynamicTopicConfig),
                };
                if !is_equal {
                    differences.insert(
                        entry.name,
                        json!(actual.and_then(|setting| setting.value.as_ref())),
                    );
                }
            }
        }
        if differences.is_empty() {
            return Ok(outline);
        }
        let actual = json!(differences);
        let message = format!(
            "topic {name} exists with {actual}; change it with PATCH, or omit those fields"
        );
        Err(OpError::new(KafkaError::TopicAlreadyExists, message)
            .with_reason(Reason::TopicDiffers)
            .with_details(json!({ "actual": actual })))
    }

    /// Changes a topic's settings and adds partitions. Both are validated before either is applied.
    ///
    /// It needs Describe, AlterConfigs for settings, and Alter for more partitions.
    ///
    /// # Errors
    /// Fails if the topic is unknown, or the controllers reject a change.
    pub async fn change_topic(
        &self,
        context: &RequestContext,
        name: &TopicName,
        body: TopicChangeBody,
    ) -> OpResult<TopicOutline> {
        let configs = config_entries(&body.settings)?;
        let mut outline = outline(&self.topics.describe_topic(context, name).await?);
        let partitions = body
            .partitions
            .filter(|count| *count as usize != outline.partitions);
        let growth = |count: u32, validate_only| AddPartitionsRequest {
            partitions: count.into(),
            assignments: None,
            validate_only,
        };
        if !configs.is_empty() {
            if let Some(count) = partitions {
                Box::pin(
                    self.topics
                        .add_partitions(context, name, &growth(count, true)),
                )
                .await?;
            }
            let resource = SettingsResource::Topic(name.clone());
            Box::pin(self.alter_settings(context, &resource, configs, false)).await?;
        }
        if let Some(count) = partitions {
            outline.partitions = Box::pin(self.topics.add_partitions(
                context,
                name,
                &growth(count, false),
            ))
            .await?
            .partitions
            .len();
        }
        Ok(outline)
    }
}

fn outline(topic: &TopicImage) -> TopicOutline {
    let first = topic.partitions().next();
    TopicOutline {
        topic: topic.name.clone(),
        partitions: topic.partition_count(),
        unchecked_settings: Vec::new(),
        replication_factor: first.map_or(0, |(_, state)| {
            state.replicas.len() - state.adding_replicas.len()
        }),
    }
}

fn config_entries(settings: &BTreeMap<String, Value>) -> OpResult<Vec<ConfigEntry>> {
    let entry = |(name, value): (&String, &Value)| {
        let value = match value {
            Value::Null => None,
            Value::String(text) => Some(text.clone()),
            Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
            Value::Array(_) | Value::Object(_) => {
                let message =
                    format!("the setting '{name:.100}' must be a string, a number or a boolean");
                return Err(OpError::new(KafkaError::InvalidConfig, message));
            }
        };
        Ok(ConfigEntry {
            name: name.clone(),
            value,
        })
    };
    settings.iter().map(entry).collect()
}

/// Returns a requested value as the cluster would store it, or `None` if it would store none.
fn normalised(entry: &ConfigEntry) -> OpResult<Option<String>> {
    if removed_setting(&entry.name).is_some() {
        return Ok(None);
    }
    let invalid = |cause: String| {
        OpError::new(
            KafkaError::InvalidConfig,
            format!("invalid setting '{:.100}': {cause}", entry.name),
        )
    };
    let setting = topic_setting(&entry.name)
        .ok_or_else(|| invalid("topics have no such setting".to_owned()))?;
    let value = entry
        .value
        .as_deref()
        .map(|text| setting.values.normalise(text));
    value
        .transpose()
        .map_err(|error| invalid(error.to_string()))
}
