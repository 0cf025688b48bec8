//! [`NodeNetwork`]: the data plane's requests to other brokers and the controllers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, FutureExt as _};
use trimaran_api::controller::{
    AlterPartitionsRequest, AlterPartitionsResponse, IsrMember, PartitionAlteration, PartitionSize,
    TopicStatus,
};
use trimaran_api::controller::{RemoteChange, RemoteChanged};
use trimaran_api::replica::{
    Isolation, LeadershipsQuery, LeadershipsResponse, PartitionOffsets, ReadQuery,
};
use trimaran_api::rpc::Request;
use trimaran_api::{headers, paths};
use trimaran_data_plane::log_tiering::Registrar;
use trimaran_data_plane::network::{
    FetchStream, FollowerView, LeaderRecord, Network, PartitionLeadership, RpcError,
};
use trimaran_metadata::record::RemoteState;
use trimaran_records::BatchHeader;
use trimaran_replication::leader::{IsrProposal, IsrResponse, ProposedMember};
use trimaran_types::LeaderEpoch;
use trimaran_types::{
    BrokerEpoch, BrokerId, MetadataOffset, Offset, TopicIdPartition, TopicPartition,
};

use super::PeerClient;
use crate::ControllerClient;

/// How long the controllers may take to decide on ISR changes.
const ALTER_ISR_TIMEOUT: Duration = Duration::from_secs(5);

/// The HTTP implementation of the data plane's network for the broker `broker_id`.
#[derive(Debug)]
pub struct NodeNetwork {
    /// This broker.
    pub broker_id: BrokerId,
    /// The client for calls to other brokers.
    pub peers: PeerClient,
    /// The client for the controller quorum, which adds the cluster id to each request.
    pub controllers: Arc<ControllerClient>,
}

fn rpc_error(cause: impl std::fmt::Display) -> RpcError {
    RpcError(cause.to_string())
}

impl Registrar for NodeNetwork {
    fn register(
        &self,
        partition: TopicIdPartition,
        leader_epoch: LeaderEpoch,
        state: Option<RemoteState>,
    ) -> BoxFuture<'_, Result<(), RpcError>> {
        let change = RemoteChange::Register {
            partition,
            leader_epoch,
            state,
        };
        let request = Request::post(paths::REMOTE_CHANGES).timeout(ALTER_ISR_TIMEOUT);
        let response = self
            .controllers
            .call_msgpack::<RemoteChanged>(request.msgpack(&change));
        response.map(|it| it.map(drop).map_err(rpc_error)).boxed()
    }
}

impl Network for NodeNetwork {
    fn connect<'a>(
        &'a self,
        leader: BrokerId,
        address: &'a str,
    ) -> BoxFuture<'a, Result<Box<dyn FetchStream>, RpcError>> {
        super::leader_stream::open(&self.peers, leader, address)
            .map(|stream| stream.map_err(rpc_error))
            .boxed()
    }

    fn largest_replicas<'a>(
        &'a self,
        broker: BrokerId,
        address: &'a str,
        timeout: Duration,
    ) -> BoxFuture<'a, Option<Vec<(TopicIdPartition, u64)>>> {
        let request = Request::get(paths::LARGE_REPLICAS).timeout(timeout);
        async move {
            let sizes: Vec<PartitionSize> = self.peers.call(broker, address, request).await.ok()?;
            Some(
                sizes
                    .iter()
                    .map(|size| (size.partition, size.bytes))
                    .collect(),
            )
        }
        .boxed()
    }

    fn leader_record<'a>(
        &'a self,
        (leader, leader_epoch): (BrokerId, LeaderEpoch),
        address: &'a str,
        partition: TopicIdPartition,
        offset: Offset,
        timeout: Duration,
    ) -> BoxFuture<'a, Option<LeaderRecord>> {
        let get = move |path: &str| {
            let path = paths::fill(path, &[&partition.topic_id, &partition.partition]);
            Request::get(path).timeout(timeout)
        };
        async move {
            let request = get(paths::PARTITION_OFFSETS);
            let offsets: PartitionOffsets = self.peers.call(leader, address, request).await.ok()?;
            if offsets.leader_epoch != leader_epoch {
                return None;
            }
            if offsets.lacks_start {
                return Some(LeaderRecord::LostStart);
            }
            if offset >= offsets.log_end {
                return Some(LeaderRecord::Missing);
            }
            if offset < offsets.log_start {
                return Some(LeaderRecord::Deleted);
            }
            let query = ReadQuery {
                offset,
                bytes_max: 1,
                bytes_min: 1,
                wait_ms: 0,
                isolation: Isolation::ReadUncommitted,
            };
            let request = get(paths::PARTITION_READ).query(&query);
            let mut response = self.peers.send(leader, address, request).await.ok()?;
            let bytes = response.bytes_unless_stalled(timeout).await.ok()?;
            let header = BatchHeader::parse(&bytes).ok()?;
            if header.base_offset > offset {
                return Some(LeaderRecord::Compacted);
            }
            header.leader_epoch.map(LeaderRecord::InEpoch)
        }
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
            let request = Request::post(paths::ALTER_PARTITIONS)
                .timeout(ALTER_ISR_TIMEOUT)
                .msgpack(&request);
            let response = self
                .controllers
                .call_msgpack::<AlterPartitionsResponse>(request);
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
    ) -> BoxFuture<'a, Option<PartitionLeadership>> {
        let path = paths::fill(paths::TOPIC, &[&partition.topic]);
        let index = partition.partition;
        let timeout_ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
        async move {
            let request = Request::get(format!("{path}?partition={index}"))
                .header(headers::TIMEOUT_MS, timeout_ms)
                .header(headers::LINEARIZABLE, "1");
            let topic: TopicStatus = self.controllers.query(request, timeout).await.ok()?;
            let state = topic.partitions.iter().find(|it| it.partition == index);
            Some(PartitionLeadership {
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
        let request = Request::get(paths::REPLICA_LEADERSHIPS)
            .timeout(timeout)
            .query(&LeadershipsQuery {
                leader: self.broker_id,
                metadata_end,
            });
        async move {
            let response = self.peers.call(follower, address, request).await;
            let response: LeadershipsResponse = response.ok()?;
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
