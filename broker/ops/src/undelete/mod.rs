//! Restores a deleted topic, unless that would harm running clients (ADR 0051).
//!
//! A client that has used another topic of the same name would apply that topic's offsets or
//! sequence numbers to the restored one. `census` finds such clients.

mod census;
#[cfg(test)]
mod undelete_test;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use trimaran_api::controller::{
    DeletedLogs, DeletedTopicStatus, RestoredTopic, UndeleteTopicRequest,
};
use trimaran_api::paths;
use trimaran_broker_cluster::peer::PeerClient;
use trimaran_data_plane::blocking::task_error;
use trimaran_data_plane::replicas::Replicas;
use trimaran_metadata::MetadataImage;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{Backoff, KafkaError, MetadataOffset, TopicName};

use crate::controllers::Controllers;
use crate::groups::{GroupOps, is_listed};
use crate::metadata::BrokerMetadata;
use crate::security::{Access, Authorizer};
use crate::topics::{TopicOps, TopicUser};
use crate::{OpError, OpResult, Reason, RequestContext};

use census::{Census, Scope};
pub use census::{UsersQuery, UsersReport};

/// How long a restoration waits for coordinators that are moving or loading.
const CENSUS_TIMEOUT: Duration = Duration::from_secs(3);
/// The most clients that a message names.
const NAMED_MAX: usize = 50;

/// The restoration of deleted topics.
#[derive(Debug, Clone)]
pub struct UndeleteOps {
    pub(crate) metadata: Arc<BrokerMetadata>,
    pub(crate) controllers: Arc<Controllers>,
    pub(crate) authorizer: Arc<Authorizer>,
    pub(crate) topics: Arc<TopicOps>,
    pub(crate) groups: Arc<GroupOps>,
    pub(crate) replicas: Arc<Replicas>,
    pub(crate) peers: PeerClient,
    /// The single permit for measuring deleted logs, so that a hung disk blocks only one thread.
    pub(crate) measurement: Arc<Semaphore>,
}

impl UndeleteOps {
    /// Returns the deleted logs of each nearly full directory that can be read, for the controller.
    ///
    /// # Errors
    /// Fails if the previous measurement is still running.
    pub async fn report_deleted_logs(&self) -> OpResult<Vec<DeletedLogs>> {
        let permit = Arc::clone(&self.measurement)
            .try_acquire_owned()
            .map_err(|_| {
                OpError::new(
                    KafkaError::RequestTimedOut,
                    "a measurement is still running",
                )
            })?;
        let replicas = Arc::clone(&self.replicas);
        let task = trimaran_runtime::spawn_blocking(move || {
            let _permit = permit;
            replicas
                .dirs()
                .iter()
                .filter_map(|dir| {
                    let space = replicas.deleted_logs(dir)?;
                    Some(DeletedLogs {
                        directory: dir.id(),
                        free_bytes: space.free_bytes,
                        required_bytes: space.required_bytes,
                        topic_bytes: space.topic_bytes,
                        unparked: space.unparked,
                    })
                })
                .collect()
        });
        Ok(task.await.map_err(task_error)?)
    }

    /// Restores a deleted topic.
    ///
    /// # Errors
    /// Fails unless the caller may both create and delete the topic, or if the controllers reject
    /// the request. Without `force`, it also fails if clients may be using another topic of this name.
    pub async fn undelete_topic(
        &self,
        context: &RequestContext,
        name: &TopicName,
        request: &UndeleteTopicRequest,
    ) -> OpResult<RestoredTopic> {
        self.topics.authorize_undelete(context, name, request)?;
        let result = Box::pin(self.check_and_restore(context, name, request)).await;
        let resource = Resource::topic(name.as_str());
        self.authorizer
            .audit_change(context, "undelete_topic", resource, json!(request), &result);
        result
    }

    async fn check_and_restore(
        &self,
        context: &RequestContext,
        name: &TopicName,
        request: &UndeleteTopicRequest,
    ) -> OpResult<RestoredTopic> {
        if !request.force {
            self.topics.catch_up_on_name(name).await?;
        }
        let image = self.metadata.image();
        let query = plan_census(&image, name, request);
        let before = match &query {
            Some(query) if request.force => self.take_census(query).await,
            Some(query) => self.require_no_users(context, query).await?,
            None => Census::default(),
        };
        // Controllers of earlier releases reject `force`.
        let change = UndeleteTopicRequest {
            force: false,
            ..request.clone()
        };
        let path = paths::fill(paths::UNDELETE_TOPIC, &[name]);
        let topic: DeletedTopicStatus = self
            .controllers
            .post_change(context, &path, &change)
            .await?;
        self.metadata
            .wait_until(|image| image.topics.get(topic.topic_id).is_some())
            .await;

        // A client may have started between the check and the restoration.
        let query = UsersQuery {
            name: name.clone(),
            topic_id: topic.topic_id,
            deleted_at: query.map_or(MetadataOffset::ZERO, |query| query.deleted_at),
            scope: Scope::ConnectionsAfterRestoration,
        };
        let mut census = self.take_census(&query).await;
        census.users.extend(before.users);
        census.gaps.extend(before.gaps);
        let mut warnings = census.warnings(&self.authorizer.access(context));
        let previous = image
            .topics
            .by_name(name)
            .filter(|live| request.replace && live.topic_id != topic.topic_id);
        let current = self.metadata.image();
        if previous.is_some_and(|live| current.live_or_deleted_topic(live.topic_id).is_none()) {
            warnings.push("the replaced topic was purged, and cannot be restored".to_owned());
        }
        let restored = current.topics.get(topic.topic_id);
        if restored.is_some_and(|restored| {
            restored
                .partitions()
                .any(|(_, state)| state.leader.is_none())
        }) {
            warnings.push("some partitions have no leader, because their replicas are out of service: see `trimaran health`".to_owned());
        }
        let replaced = previous.and_then(|live| current.deleted_topics.get(live.topic_id));
        Ok(RestoredTopic {
            topic,
            replaced: replaced.map(Into::into),
            warnings,
        })
    }

    /// Fails if a client would be harmed, or if the name was reused and the census is incomplete.
    async fn require_no_users(
        &self,
        context: &RequestContext,
        query: &UsersQuery,
    ) -> OpResult<Census> {
        let name = &query.name;
        let deadline = context.deadline_within(CENSUS_TIMEOUT);
        let mut backoff = Backoff::from_millis(100, 1_000);
        loop {
            let census = self.take_census(query).await;
            if !census.users.is_empty() {
                let users = name_users(&self.authorizer.access(context), &census.users);
                let message = format!(
                    "cannot restore topic '{name}' while clients of another topic of that name are \
                     running, because they could skip or lose records: {users}; stop them first, or \
                     accept that with the option 'force'"
                );
                return Err(OpError::new(KafkaError::InvalidRequest, message)
                    .with_reason(Reason::TopicInUse));
            }
            let Some(gap) = census.gaps.first().filter(|_| query.scope == Scope::All) else {
                return Ok(census);
            };
            if Instant::now() >= deadline {
                let message = format!(
                    "cannot check whether clients use topic '{name}', because {gap}; try again, or \
                     stop its clients and use the option 'force'"
                );
                return Err(OpError::new(KafkaError::CoordinatorNotAvailable, message));
            }
            tokio::time::sleep(backoff.next_delay()).await;
        }
    }
}

/// Returns the query for the affected clients, or `None` for a request that the controllers reject.
fn plan_census(
    image: &MetadataImage,
    name: &TopicName,
    request: &UndeleteTopicRequest,
) -> Option<UsersQuery> {
    let namesakes = || {
        image
            .deleted_topics
            .named(name)
            .map(|deleted| &deleted.deletion)
    };
    let mut selected =
        namesakes().filter(|deletion| request.topic_id.is_none_or(|id| id == deletion.topic_id));
    let deletion = selected.next()?;
    let is_taken = image.topics.by_name(name).is_some();
    if selected.next().is_some() || (is_taken && !request.replace) {
        return None;
    }
    let was_reused = is_taken
        || deletion.has_purged_namesake
        || namesakes().any(|other| other.offset > deletion.offset);
    Some(UsersQuery {
        name: name.clone(),
        topic_id: deletion.topic_id,
        deleted_at: deletion.offset,
        scope: if was_reused {
            Scope::All
        } else {
            Scope::Connections
        },
    })
}

impl Census {
    fn warnings(&self, access: &Access<'_>) -> Vec<String> {
        let mut warnings = Vec::new();
        if !self.users.is_empty() {
            warnings.push(format!(
                "restart these clients of another topic of this name, and check their offsets: {}",
                name_users(access, &self.users)
            ));
        }
        warnings.extend(
            self.gaps
                .iter()
                .map(|gap| format!("not all clients were checked, because {gap}")),
        );
        warnings.extend(self.older_brokers.iter().map(|broker| {
            format!("broker {broker} runs an earlier release, so its clients outside groups were not checked")
        }));
        warnings
    }
}

/// Names the clients that the caller may describe, and counts the others.
fn name_users(access: &Access<'_>, users: &BTreeSet<TopicUser>) -> String {
    let sees_cluster = access.is_visible(Operation::Describe, Resource::CLUSTER);
    let visible = users.iter().filter_map(|user| match user {
        TopicUser::Group(id) => is_listed(access, id).then(|| format!("group '{id}'")),
        TopicUser::Transaction(id) => access
            .is_visible(Operation::Describe, Resource::transactional_id(id))
            .then(|| format!("the open transaction of '{id}'")),
        TopicUser::Mirror(name) => sees_cluster.then(|| format!("mirror '{name}'")),
        TopicUser::Consumer(label) => sees_cluster.then(|| format!("consumer {label}")),
        TopicUser::Waiting(label) => sees_cluster.then(|| format!("client {label}")),
        TopicUser::Producer(label) => sees_cluster.then(|| format!("producer {label}")),
    });
    let mut names: Vec<_> = visible.collect();
    let hidden = users.len() - names.len();
    if names.len() > NAMED_MAX {
        let omitted = names.split_off(NAMED_MAX).len();
        names.push(format!("{omitted} more"));
    }
    if hidden > 0 {
        names.push(format!("{hidden} that you may not describe"));
    }
    names.join(", ")
}
