//! Asks every broker for the clients that use another topic under a deleted topic's name.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use http::StatusCode;
use serde::{Deserialize, Serialize};
use trimaran_api::paths;
use trimaran_api::rest::GroupOverview;
use trimaran_api::rpc::{CallError, Request};
use trimaran_broker_coordinators::groups::ListTopicReaders;
use trimaran_broker_coordinators::runtime::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use trimaran_broker_coordinators::transactions::ListTopicWriters;
use trimaran_metadata::{BrokerRegistration, MetadataImage};
use trimaran_types::{BrokerId, KafkaError, MetadataOffset, TopicId, TopicName};

use super::UndeleteOps;
use crate::fan_out::join_bounded;
use crate::groups::parse_group_id_allowing_empty;
use crate::topics::TopicUser;
use crate::{OpError, OpResult, RequestContext};

/// How long a broker may take to report its clients.
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);

/// A request between brokers for the clients that a restoration affects.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct UsersQuery {
    pub(super) name: TopicName,
    /// The topic to restore.
    pub(super) topic_id: TopicId,
    pub(super) deleted_at: MetadataOffset,
    pub(super) scope: Scope,
}

/// Where a broker looks for clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Scope {
    /// The metadata shows no reuse of the name. Below `metadata.version` 11 it shows no purged topic,
    /// which connections may have used.
    Connections,
    /// Connections, also those that only wait for the name, and groups, transactions and mirrors.
    All,
    /// The broker first waits until it has applied the restoration.
    ConnectionsAfterRestoration,
}

/// One broker's response to a [`UsersQuery`].
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct UsersReport {
    users: Vec<TopicUser>,
    /// The partitions of internal topics whose coordinators have responded.
    coordinators: Vec<String>,
    #[serde(skip)]
    is_from_older_broker: bool,
}

/// The responses of all brokers.
#[derive(Debug, Default)]
pub(super) struct Census {
    pub(super) users: BTreeSet<TopicUser>,
    /// The reasons why clients may be missing.
    pub(super) gaps: BTreeSet<String>,
    /// The brokers of earlier releases, which know only the members of groups.
    pub(super) older_brokers: Vec<BrokerId>,
}

impl UndeleteOps {
    /// Returns this broker's part of a census. It checks no permission, because only brokers call
    /// it, and they filter the result.
    ///
    /// # Errors
    /// Fails if a coordinator is moving or loading, or if this broker's metadata lags.
    pub async fn report_users(&self, query: &UsersQuery) -> OpResult<UsersReport> {
        let mut report = UsersReport::default();
        match query.scope {
            Scope::Connections => {}
            Scope::All => {
                report = self.query_coordinators(query).await?;
                // Such a client may have used the other topic on an earlier connection.
                let waiting = self.topics.users.waiting_for(&query.name, query.deleted_at);
                report.users.extend(waiting);
            }
            Scope::ConnectionsAfterRestoration => {
                let is_restored =
                    |image: &MetadataImage| image.topics.get(query.topic_id).is_some();
                self.metadata.wait_until(is_restored).await;
                if !is_restored(&self.metadata.image()) {
                    return Err(unavailable("the restoration has not been applied"));
                }
            }
        }
        report.users.extend(self.topics.users.of_namesakes(
            &query.name,
            query.topic_id,
            query.deleted_at,
        ));
        Ok(report)
    }

    async fn query_coordinators(&self, query: &UsersQuery) -> OpResult<UsersReport> {
        let local_id = Some(self.metadata.broker_id());
        let led = || coordinator_partitions(&self.metadata.image(), |leader| leader == local_id);
        let coordinators = led();
        let groups = self.groups.group_coordinators.all_local();
        let transactions = self.groups.transaction_coordinators.all_local();
        if groups.len() + transactions.len() != coordinators.len() || led() != coordinators {
            return Err(unavailable("a coordinator is moving"));
        }
        let readers = groups.iter().map(|coordinator| {
            coordinator.send(ListTopicReaders {
                topic: query.name.clone(),
                restored: query.topic_id,
            })
        });
        let readers = try_join_all(readers).await?;
        let writers = transactions
            .iter()
            .map(|coordinator| coordinator.send(ListTopicWriters(query.name.clone())));
        let writers = try_join_all(writers).await?;
        let readers = readers
            .iter()
            .flatten()
            .map(|id| TopicUser::Group(id.to_string()));
        let writers = writers
            .iter()
            .flatten()
            .map(|id| TopicUser::Transaction(id.to_string()));
        Ok(UsersReport {
            users: readers.chain(writers).collect(),
            coordinators,
            is_from_older_broker: false,
        })
    }

    pub(super) async fn take_census(&self, query: &UsersQuery) -> Census {
        let image = self.metadata.image();
        let mut requests = Vec::new();
        for broker in image.brokers.iter() {
            if broker.is_active() {
                let report =
                    tokio::time::timeout(REPORT_TIMEOUT, self.request_users(broker, query));
                requests.push(async move { (broker.broker_id, report.await) });
            }
        }
        let mut census = Census::default();
        let mut responded = BTreeSet::new();
        for (broker, report) in join_all(requests).await {
            if let Ok(Ok(report)) = report {
                census.users.extend(report.users);
                census
                    .older_brokers
                    .extend(report.is_from_older_broker.then_some(broker));
                responded.extend(report.coordinators);
            } else {
                // The error may name a group that the caller must not see.
                tracing::debug!(%broker, ?report, "failed to get the clients of a topic");
                census.gaps.insert(format!(
                    "broker {broker} or one of its coordinators does not respond"
                ));
            }
        }
        if query.scope == Scope::All {
            let expected = coordinator_partitions(&image, |_| true);
            let missing = expected
                .iter()
                .find(|partition| !responded.contains(*partition));
            census.gaps.extend(
                missing.map(|partition| format!("the coordinator of {partition} is unavailable")),
            );
            census.users.extend(interrupted_mirror(&image, query));
        }
        census
    }

    async fn request_users(
        &self,
        broker: &BrokerRegistration,
        query: &UsersQuery,
    ) -> OpResult<UsersReport> {
        if broker.broker_id == self.metadata.broker_id() {
            return self.report_users(query).await;
        }
        let request = Request::post(paths::TOPIC_USERS_REPORT)
            .json(query)
            .timeout(REPORT_TIMEOUT);
        match self
            .peers
            .call(broker.broker_id, &broker.inter_node_address, request)
            .await
        {
            Err(CallError::Refused(error)) if error.status == StatusCode::NOT_FOUND => {
                Box::pin(self.describe_groups_of_older_broker(broker, query)).await
            }
            result => result.map_err(|error| unavailable(&error.to_string())),
        }
    }

    async fn describe_groups_of_older_broker(
        &self,
        broker: &BrokerRegistration,
        query: &UsersQuery,
    ) -> OpResult<UsersReport> {
        let id = broker.broker_id;
        let mut report = UsersReport {
            users: Vec::new(),
            coordinators: coordinator_partitions(&self.metadata.image(), |leader| {
                leader == Some(id)
            }),
            is_from_older_broker: true,
        };
        if query.scope != Scope::All {
            return Ok(report);
        }
        let mut groups: Vec<GroupOverview> = self
            .groups
            .list_at(id, &broker.inter_node_address, paths::COORDINATED_GROUPS)
            .await?;
        groups.retain(|group| group.members > 0);
        let context = &RequestContext::internal(REPORT_TIMEOUT);
        let descriptions = groups.into_iter().map(|group| async move {
            let id = parse_group_id_allowing_empty(&group.group_id)?;
            self.groups.describe_group(context, &id).await
        });
        for group in join_bounded(descriptions).await {
            let group = group?;
            let reads_topic = group.members.iter().any(|member| {
                member.topic_names.contains(&query.name)
                    || member
                        .assignment
                        .iter()
                        .any(|topic| topic.name == query.name)
            });
            report
                .users
                .extend(reads_topic.then(|| TopicUser::Group(group.group_id.to_string())));
        }
        Ok(report)
    }
}

/// Returns the names of the partitions of the coordinators' topics, selected by their leaders.
fn coordinator_partitions(
    image: &MetadataImage,
    is_selected: impl Fn(Option<BrokerId>) -> bool,
) -> Vec<String> {
    let mut names = Vec::new();
    for name in [OFFSETS_TOPIC, TRANSACTIONS_TOPIC] {
        let topic = image
            .topics
            .by_name(&TopicName::new(name).expect("a valid name"));
        let partitions = topic.into_iter().flat_map(|topic| topic.partitions());
        let selected = partitions.filter(|(_, state)| is_selected(state.leader));
        names.extend(selected.map(|(index, _)| format!("{name}-{index}")));
    }
    names
}

/// Returns the running mirror that copies into the topic that has the name now.
fn interrupted_mirror(image: &MetadataImage, query: &UsersQuery) -> Option<TopicUser> {
    let live = image.topics.by_name(&query.name)?;
    let link = &image.mirrors.topic(live.topic_id)?.link;
    let is_copying = !link.phase.is_writable() && !image.mirrors.get(&link.mirror)?.is_paused;
    is_copying.then(|| TopicUser::Mirror(link.mirror.clone()))
}

fn unavailable(message: &str) -> OpError {
    OpError::new(KafkaError::CoordinatorNotAvailable, message)
}
