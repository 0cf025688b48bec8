//! [`NodeNetwork`]: the data plane's HTTP connections to other brokers and the controllers.

mod leader_stream;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, FutureExt as _};
use trimaran_api::client::{CallError, Controllers, call};
use trimaran_api::controller::{
    AlterPartitionsRequest, AlterPartitionsResponse, IsrMember, PartitionAlteration, TopicStatus,
};
use trimaran_api::replica::{LeadershipsQuery, LeadershipsResponse};
use trimaran_api::{body, headers, paths};
use trimaran_data_plane::network::{FetchStream, FollowerView, Leadership, Network, RpcError};
use trimaran_replication::leader::{IsrProposal, IsrResponse, ProposedMember};
use trimaran_types::{
    BrokerEpoch, BrokerId, ClusterId, MetadataOffset, TopicIdPartition, TopicPartition,
};

/// How long the controllers may take to decide on ISR changes.
const ALTER_ISR_TIMEOUT: Duration = Duration::from_secs(5);

/// The HTTP implementation of the data plane's network for the broker `broker_id`.
#[derive(Debug)]
pub(crate) struct NodeNetwork {
    /// This broker.
    pub(crate) broker_id: BrokerId,
    /// This broker's cluster.
    pub(crate) cluster_id: ClusterId,
    /// The client for calls to other brokers.
    pub(crate) http: reqwest::Client,
    /// The client for the controller quorum.
    pub(crate) controllers: Arc<Controllers>,
}

fn rpc_error(cause: impl std::fmt::Display) -> RpcError {
    RpcError(cause.to_string())
}

impl Network for NodeNetwork {
    fn connect<'a>(
        &'a self,
        leader: BrokerId,
        address: &'a str,
    ) -> BoxFuture<'a, Result<Box<dyn FetchStream>, RpcError>> {
        leader_stream::connect(&self.http, self.cluster_id, leader, address)
            .map(|stream| stream.map_err(rpc_error))
            .boxed()
    }

    fn alter_isr<'a>(
        &'a self,
        broker_epoch: BrokerEpoch,
        proposals: &'a BTreeMap<TopicIdPartition, IsrProposal>,
    ) -> BoxFuture<'a, Result<Vec<(TopicIdPartition, IsrResponse)>, RpcError>> {
        let request = AlterPartitionsRequest {
            broker_id: self.broker_id,
            broker_epoch,
            partitions: proposals.iter().map(alteration).collect(),
        };
        async move {
            let message = body::to_msgpack(&request).map_err(rpc_error)?;
            let response = self
                .controllers
                .try_once::<AlterPartitionsResponse>(|http, base| {
                    http.post(format!("{base}{}", paths::ALTER_PARTITIONS))
                        .header(headers::CLUSTER_ID, self.cluster_id.to_string())
                        .header(http::header::CONTENT_TYPE, headers::MSGPACK)
                        .header(http::header::ACCEPT, headers::MSGPACK)
                        .timeout(ALTER_ISR_TIMEOUT)
                        .body(message.clone())
                });
            let results = response.await.map_err(rpc_error)?.partitions.into_iter();
            let outcomes = results.map(|it| {
                let result = it.error.map_or(IsrResponse::Committed, IsrResponse::Failed);
                (it.partition, result)
            });
            Ok(outcomes.collect())
        }
        .boxed()
    }

    fn leadership<'a>(
        &'a self,
        partition: &'a TopicPartition,
        timeout: Duration,
    ) -> BoxFuture<'a, Option<Leadership>> {
        let path = paths::fill(paths::TOPIC, &[&partition.topic]);
        let index = partition.partition;
        let timeout_ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
        async move {
            let response: Result<TopicStatus, CallError> = self
                .controllers
                .call(timeout, |http, base| {
                    http.get(format!("{base}{path}?partition={index}"))
                        .timeout(timeout)
                        .header(headers::TIMEOUT_MS, timeout_ms)
                        .header(headers::LINEARIZABLE, "1")
                })
                .await;
            let topic = response.ok()?;
            let state = topic.partitions.iter().find(|it| it.partition == index);
            Some(Leadership {
                topic_id: topic.topic_id,
                leader: state.and_then(|state| Some((state.leader?, state.leader_epoch))),
            })
        }
        .boxed()
    }

    fn follower_view<'a>(
        &'a self,
        follower: BrokerId,
        address: &'a str,
        metadata_end: MetadataOffset,
        timeout: Duration,
    ) -> BoxFuture<'a, Option<FollowerView>> {
        let request = self
            .http
            .get(format!("http://{address}{}", paths::REPLICA_LEADERSHIPS))
            .header(headers::CLUSTER_ID, self.cluster_id.to_string())
            .header(headers::TARGET_NODE, format!("broker-{follower}"))
            .timeout(timeout)
            .query(&LeadershipsQuery {
                leader: self.broker_id,
                metadata_end,
            });
        async move {
            let response: LeadershipsResponse = call(request, address).await.ok()?;
            Some(response.newer.map_or(FollowerView::NotNewer, |led| {
                FollowerView::Newer(Arc::new(led.into_iter().collect()))
            }))
        }
        .boxed()
    }
}

fn alteration((partition, proposal): (&TopicIdPartition, &IsrProposal)) -> PartitionAlteration {
    let member = |member: &ProposedMember| IsrMember {
        broker_id: member.broker,
        broker_epoch: member.broker_epoch,
    };
    PartitionAlteration {
        partition: *partition,
        leader_epoch: proposal.leader_epoch,
        partition_epoch: proposal.partition_epoch,
        new_isr: proposal.members.iter().map(member).collect(),
    }
}
