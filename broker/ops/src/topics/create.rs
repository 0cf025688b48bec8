//! Creates topics and adds partitions. The controllers validate and commit each change, and the
//! operation returns once the new partitions are usable through this broker.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use trimaran_api::controller::{
    AddPartitionsRequest, ConfigEntry, CreateTopicRequest, CreateTopicResponse, TopicStatus,
};
use trimaran_api::paths;
use trimaran_broker_coordinators::runtime::internal_topic_kind;
use trimaran_metadata::settings::REMOTE_STORAGE_ENABLE;
use trimaran_metadata::{MetadataImage, TopicImage};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{KafkaError, TopicId, TopicName};

use super::TopicOps;
use super::describe::{find_by_name, is_internal_topic};
use crate::security::audited_settings;
use crate::{OpError, OpResult, RequestContext};

/// How long a request waits for the leaders of new partitions to appear in this broker's metadata.
const LEADERS_TIMEOUT: Duration = Duration::from_secs(5);

/// The partition count and replication factor of a new topic. The controllers choose any value that
/// is `None`.
#[derive(Debug, Clone, Copy, Default)]
struct NewTopicCounts {
    partitions: Option<i64>,
    replication_factor: Option<i64>,
}

impl TopicOps {
    /// Creates a topic. Without a manual assignment, a missing partition count or replication factor
    /// is taken from the cluster's settings, or else from this broker's configuration file.
    ///
    /// # Errors
    /// Fails without Create on either the cluster or the topic, or if the controllers reject the
    /// topic or cannot be reached.
    pub async fn create_topic(
        &self,
        context: &RequestContext,
        request: CreateTopicRequest,
    ) -> OpResult<CreateTopicResponse> {
        self.require_creation(context, &request.name)?;
        self.authorizer
            .access(context)
            .require_for_origins(&request.configs)?;
        self.check_mutation_quota(context)?;
        self.commit_topic(context, request).await
    }

    /// Rejects settings that turn tiered storage on, unless this broker has a bucket. The controllers
    /// do not know the brokers' files.
    pub(crate) fn check_bucket(&self, configs: &[ConfigEntry]) -> OpResult<()> {
        let is_true = |value: &String| value.trim().eq_ignore_ascii_case("true");
        let mut switches = configs.iter().filter(|it| it.name == REMOTE_STORAGE_ENABLE);
        if self.has_bucket || !switches.any(|it| it.value.as_ref().is_some_and(is_true)) {
            return Ok(());
        }
        let message =
            "remote.storage.enable needs a bucket: set remote.log.storage.url on all brokers";
        Err(OpError::new(KafkaError::InvalidConfig, message))
    }

    /// Creates a topic for a caller that has the permission.
    async fn commit_topic(
        &self,
        context: &RequestContext,
        mut request: CreateTopicRequest,
    ) -> OpResult<CreateTopicResponse> {
        self.check_bucket(&request.configs)?;
        if request.assignments.is_none() {
            let default = self.default_topic_counts();
            request.partitions = request.partitions.or(default.partitions);
            request.replication_factor = request.replication_factor.or(default.replication_factor);
        }
        let created =
            self.controllers
                .post_change::<CreateTopicResponse>(context, paths::TOPICS, &request);
        let result = created.await;
        if request.validate_only {
            return result;
        }
        let created = result.as_ref().ok().map(|created| &created.topic);
        let details = json!({
            "topic_id": created.map(|topic| topic.topic_id),
            "partitions": created.map(|topic| topic.partitions.len()),
            "settings": audited_settings(&request.configs),
        });
        let resource = Resource::topic(&request.name);
        self.authorizer
            .audit_change(context, "create_topic", resource, details, &result);
        let created = result?;
        let topic = &created.topic;
        self.count_mutations(context, topic.partitions.len());
        let partitions = 0..topic.partitions.len();
        self.wait_for_leaders(topic.topic_id, partitions).await;
        Ok(created)
    }

    /// Checks the name and the settings of a new topic, regardless of its partitions and replicas.
    ///
    /// # Errors
    /// Fails as [`TopicOps::create_topic`] would.
    pub async fn validate_new_topic(
        &self,
        context: &RequestContext,
        name: &str,
        configs: Vec<ConfigEntry>,
    ) -> OpResult<()> {
        self.require_creation(context, name)?;
        let request = CreateTopicRequest {
            name: name.to_owned(),
            partitions: Some(1),
            replication_factor: None,
            assignments: None,
            configs,
            validate_only: true,
        };
        let validated =
            self.controllers
                .post_change::<CreateTopicResponse>(context, paths::TOPICS, &request);
        validated.await.map(drop)
    }

    /// Creates a topic with the default settings because a client asked for its metadata. Any
    /// failure but a denial is only logged, and the client learns that the topic is unknown.
    ///
    /// # Errors
    /// Fails if automatic creation is enabled, and the caller may not create the topic.
    pub(super) async fn auto_create_topic(
        &self,
        context: &RequestContext,
        name: &str,
    ) -> OpResult<()> {
        if !self.topic_defaults.auto_create {
            return Ok(());
        }
        self.require_creation(context, name)?;
        if TopicName::new(name).is_err() || is_internal_topic(name) {
            return Ok(());
        }
        let request = CreateTopicRequest {
            name: name.to_owned(),
            partitions: None,
            replication_factor: None,
            assignments: None,
            configs: Vec::new(),
            validate_only: false,
        };
        match self.commit_topic(context, request).await {
            Ok(_) => {
                tracing::info!(topic = %name, "created a topic automatically for a metadata request");
            }
            // Another request created the topic first.
            Err(error) if error.code == KafkaError::TopicAlreadyExists => {}
            Err(error) => {
                tracing::warn!(topic = %name, cause = error.message, "cannot create a topic");
            }
        }
        Ok(())
    }

    /// Returns the partition count of a new topic whose request specifies none. It needs no
    /// permission, because it only serves to limit the size of a request.
    pub fn default_partition_count(&self, _context: &RequestContext) -> i64 {
        let image = self.metadata.image();
        let dynamic = image.broker_config(self.metadata.broker_id(), "num.partitions");
        let dynamic = dynamic.and_then(|count| count.parse().ok());
        dynamic.or(self.topic_defaults.partitions).unwrap_or(1)
    }

    /// Adds partitions to a topic.
    ///
    /// # Errors
    /// Fails without Alter on the topic, if the topic is internal, or if the controllers reject the
    /// change or cannot be reached.
    pub async fn add_partitions(
        &self,
        context: &RequestContext,
        name: &TopicName,
        request: &AddPartitionsRequest,
    ) -> OpResult<TopicStatus> {
        self.authorizer
            .require_on_topic(context, Operation::Alter, name.as_str())?;
        self.check_mutation_quota(context)?;
        let result = self.commit_partitions(context, name, request).await;
        if !request.validate_only {
            let resource = Resource::topic(name.as_str());
            let details = json!({ "partitions": request.partitions });
            self.authorizer
                .audit_change(context, "create_partitions", resource, details, &result);
        }
        result
    }

    async fn commit_partitions(
        &self,
        context: &RequestContext,
        name: &TopicName,
        request: &AddPartitionsRequest,
    ) -> OpResult<TopicStatus> {
        if let Some(content) = internal_topic_kind(name.as_str()) {
            let message = format!(
                "cannot add partitions to {name}: its partition count determines which partition \
                 stores each of the {content}"
            );
            return Err(OpError::new(KafkaError::InvalidPartitions, message));
        }
        let current_count = {
            let image = self.metadata.image();
            let topic = image.topics.by_name(name);
            topic.map_or(0, TopicImage::partition_count)
        };
        let path = paths::fill(paths::TOPIC_PARTITIONS, &[name]);
        let topic: TopicStatus = self
            .controllers
            .post_change(context, &path, request)
            .await?;
        if !request.validate_only {
            let new_partitions = current_count..topic.partitions.len();
            self.count_mutations(context, new_partitions.len());
            self.wait_for_leaders(topic.topic_id, new_partitions).await;
        }
        Ok(topic)
    }

    /// Returns how many partitions a topic needs to have `total`, according to this broker's
    /// metadata. The result is 0 if the topic is unknown or has that many already, or if the caller
    /// may not alter it.
    pub fn partitions_to_add(&self, context: &RequestContext, topic: &str, total: usize) -> usize {
        let access = self.authorizer.access(context);
        if !access.is_visible(Operation::Alter, Resource::topic(topic)) {
            return 0;
        }
        let image = self.metadata.image();
        let topic = find_by_name(&image, topic);
        topic.map_or(0, |topic| total.saturating_sub(topic.partition_count()))
    }

    /// Waits, up to a timeout, until `new_partitions` have leaders in this broker's metadata. The
    /// partitions exist even if the wait times out.
    async fn wait_for_leaders(&self, topic_id: TopicId, new_partitions: Range<usize>) {
        let has_leaders = |image: &Arc<MetadataImage>| {
            image.topics.get(topic_id).is_some_and(|topic| {
                let mut states = topic.partitions().skip(new_partitions.start);
                topic.partition_count() >= new_partitions.end
                    && states.all(|(_, state)| state.leader.is_some())
            })
        };
        let mut images = self.metadata.images();
        if tokio::time::timeout(LEADERS_TIMEOUT, images.wait_for(has_leaders))
            .await
            .is_err()
        {
            tracing::warn!(
                %topic_id,
                "new partitions have no leader yet; run trimaran topic describe to see why"
            );
        }
    }

    /// Returns the replication factor of a new topic, unless the controllers choose it.
    pub fn default_replication_factor(&self) -> Option<i64> {
        self.default_topic_counts().replication_factor
    }

    /// Returns the counts for a new topic whose request specifies none. Cluster-wide settings,
    /// which the controllers apply, take precedence over this broker's configuration file.
    fn default_topic_counts(&self) -> NewTopicCounts {
        let (image, defaults) = (self.metadata.image(), &self.topic_defaults);
        let is_set = |key| image.configs.cluster().any(|(name, _)| name == key);
        NewTopicCounts {
            partitions: defaults.partitions.filter(|_| !is_set("num.partitions")),
            replication_factor: defaults
                .replication_factor
                .filter(|_| !is_set("default.replication.factor")),
        }
    }
}
