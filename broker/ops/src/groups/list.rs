//! Lists the groups of this broker, and those of the whole cluster.
//!
//! A caller with Describe on the cluster sees all groups, and any other caller those that it may
//! describe.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use serde::de::DeserializeOwned;
use trimaran_api::paths;
use trimaran_api::rest::GroupOverview;
use trimaran_api::rpc::{CallError, Request};
use trimaran_broker_coordinators::groups::queues::SnapshotQueues;
use trimaran_broker_coordinators::groups::{CoordinationError, ListGroups, offsets_topic};
use trimaran_coordinator::{GroupDescription, GroupId, GroupState, ShareGroupDescription};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{BrokerId, KafkaError};

use super::GroupOps;
use super::describe::overview;
use crate::security::Access;
use crate::{OpError, OpResult, RequestContext};

/// Timeout for querying another broker for its groups.
const TIMEOUT: Duration = Duration::from_secs(10);

/// A group in the list of the cluster's groups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedGroup {
    /// The broker that coordinates the group.
    pub coordinator: BrokerId,
    /// The group's summary.
    pub overview: GroupOverview,
}

impl GroupOps {
    /// Lists the consumer groups that this broker coordinates, without those that have just moved to
    /// another broker.
    ///
    /// # Errors
    /// Returns `COORDINATOR_LOAD_IN_PROGRESS` if one of the coordinators does not respond.
    pub async fn list_local_groups(
        &self,
        context: &RequestContext,
    ) -> OpResult<Vec<GroupDescription>> {
        let mut all = without_moved(self.query_local_groups().await)?;
        let access = self.authorizer.access(context);
        all.retain(|it| is_listed(&access, it.group_id.as_str()));
        Ok(all)
    }

    /// Lists the share groups that this broker coordinates, with their states.
    ///
    /// # Errors
    /// Fails as [`GroupOps::list_local_groups`] does.
    pub async fn list_local_share_groups(
        &self,
        context: &RequestContext,
    ) -> OpResult<Vec<(GroupId, GroupState)>> {
        let coordinators = self.group_coordinators.all_local();
        let results = join_all(coordinators.iter().map(|it| it.send(SnapshotQueues))).await;
        let access = self.authorizer.access(context);
        let groups = without_moved(results)?.into_iter().map(|it| it.description);
        let groups = groups.filter(|it| is_listed(&access, it.group.as_str()));
        let groups = groups.map(|it| (it.group.clone(), share_group_state(&it)));
        Ok(groups.collect())
    }

    /// Lists the groups of the cluster, sorted by id.
    ///
    /// # Errors
    /// Fails if any coordinator is unavailable, because the list would be incomplete.
    pub async fn list_groups(&self, context: &RequestContext) -> OpResult<Vec<ListedGroup>> {
        let brokers = self.coordinating_brokers()?;
        let queries = brokers
            .iter()
            .map(|(broker_id, address)| self.groups_on_broker(*broker_id, address));
        let mut listed = Vec::new();
        for (&coordinator, groups) in brokers.keys().zip(join_all(queries).await) {
            listed.extend(groups?.into_iter().map(|overview| ListedGroup {
                coordinator,
                overview,
            }));
        }
        let access = self.authorizer.access(context);
        listed.retain(|it| is_listed(&access, &it.overview.group_id));
        listed.sort_by(|a, b| a.overview.group_id.cmp(&b.overview.group_id));
        Ok(listed)
    }

    /// Returns this broker's part of the cluster's list of groups.
    ///
    /// It checks no permission, because only brokers call it, and they filter the result.
    ///
    /// # Errors
    /// Fails if one of the coordinators has moved or does not respond.
    pub async fn coordinated_groups(&self) -> OpResult<Vec<GroupOverview>> {
        let mut overviews = Vec::new();
        for groups in self.query_local_groups().await {
            overviews.extend(groups?.iter().map(|it| {
                let members = it.members.iter().map(|member| member.is_classic);
                overview(&it.group_id, it.kind, it.state, &it.assignor, members)
            }));
        }
        Ok(overviews)
    }

    async fn query_local_groups(&self) -> Vec<Result<Vec<GroupDescription>, CoordinationError>> {
        let coordinators = self.group_coordinators.all_local();
        join_all(coordinators.iter().map(|it| it.send(ListGroups))).await
    }

    /// Returns the brokers that coordinate groups, with their inter-node addresses.
    pub(crate) fn coordinating_brokers(&self) -> OpResult<BTreeMap<BrokerId, String>> {
        let image = self.metadata.image();
        let topic = offsets_topic(&image);
        let mut brokers = BTreeMap::new();
        for (partition, state) in topic.into_iter().flat_map(|topic| topic.partitions()) {
            let Some(leader) = state.leader else {
                let message = format!(
                    "the groups of __consumer_offsets-{partition} currently have no coordinator"
                );
                return Err(OpError::new(KafkaError::CoordinatorNotAvailable, message));
            };
            let broker = image.brokers.get(leader);
            let address = broker.map(|broker| broker.inter_node_address.clone());
            brokers.insert(leader, address.unwrap_or_default());
        }
        Ok(brokers)
    }

    async fn groups_on_broker(
        &self,
        broker_id: BrokerId,
        address: &str,
    ) -> OpResult<Vec<GroupOverview>> {
        if broker_id == self.metadata.broker_id() {
            return self.coordinated_groups().await;
        }
        self.list_at(broker_id, address, paths::COORDINATED_GROUPS)
            .await
    }

    /// Requests another broker's part of a list of groups.
    pub(crate) async fn list_at<T: DeserializeOwned>(
        &self,
        broker_id: BrokerId,
        address: &str,
        path: &str,
    ) -> OpResult<Vec<T>> {
        let request = Request::get(path).timeout(TIMEOUT);
        let result = self.peers.call(broker_id, address, request).await;
        result.map_err(|error| match error {
            CallError::Refused(response) => OpError::relayed(response),
            error => {
                let message = format!("failed to list the groups of broker {broker_id}: {error}");
                OpError::new(KafkaError::CoordinatorNotAvailable, message)
            }
        })
    }
}

/// Joins the groups of this broker's coordinators, and leaves out the coordinators that have moved.
fn without_moved<T>(results: Vec<Result<Vec<T>, CoordinationError>>) -> OpResult<Vec<T>> {
    let mut all = Vec::new();
    for groups in results {
        match groups {
            Ok(groups) => all.extend(groups),
            Err(CoordinationError::NotCoordinator) => {}
            Err(error) => {
                let code = KafkaError::CoordinatorLoadInProgress;
                return Err(OpError::new(code, error.to_string()));
            }
        }
    }
    Ok(all)
}

/// Returns the state of a share group. It never rebalances, and HTTP workers are not members.
pub(crate) const fn share_group_state(group: &ShareGroupDescription) -> GroupState {
    match group.members.is_empty() {
        true => GroupState::Empty,
        false => GroupState::Stable,
    }
}

/// Returns whether a list of groups may show `group` to the caller.
pub(crate) fn is_listed(access: &Access<'_>, group: &str) -> bool {
    access.is_visible(Operation::Describe, Resource::CLUSTER)
        || access.is_visible(Operation::Describe, Resource::group(group))
}
