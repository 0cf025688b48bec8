//! [`NodeNetwork`]: the data plane's requests to other brokers and the controllers, including the
//! follower's side of a replica fetch stream.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::future::{BoxFuture, FutureExt as _};
use http::StatusCode;
use tokio::io::AsyncWriteExt as _;
use trimaran_api::controller::{
    AlterPartitionsRequest, AlterPartitionsResponse, IsrMember, PartitionAlteration, TopicStatus,
};
use trimaran_api::replica::fetch_stream::{INTERRUPT, PROTOCOL, decode_response, encode_request};
use trimaran_api::replica::{
    FetchPartition, IncrementalFetchRequest, LeadershipsQuery, LeadershipsResponse,
    REPLICA_FETCH_PROTOCOL, ReplicaFetchRequest, ReplicaFetchResponse,
};
use trimaran_api::rpc::{CallError, Request};
use trimaran_api::{headers, paths};
use trimaran_data_plane::network::{
    FetchStream, FollowerView, Network, PartitionLeadership, RpcError,
};
use trimaran_data_plane::transfer_progress::TransferProgress;
use trimaran_replication::leader::{IsrProposal, IsrResponse, ProposedMember};
use trimaran_transport::Upgraded;
use trimaran_types::limits::{BATCH_BYTES_MAX, REPLICA_FETCH_BYTES_MAX};
use trimaran_types::{BrokerEpoch, BrokerId, MetadataOffset, TopicIdPartition, TopicPartition};

use super::PeerClient;
use super::stream::{
    MessageError, read_frame_with_progress, read_message, reserve_input, write_message,
};
use crate::ControllerClient;

/// How long the controllers may take to decide on ISR changes.
const ALTER_ISR_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum size of a response that a follower accepts, in bytes. The leader has separate budgets
/// for reads from disk and from memory, and may exceed each by one batch.
const RESPONSE_BYTES_MAX: usize = 64 * 1024 * 1024 + 2 * BATCH_BYTES_MAX;
/// The size of the read buffer, which is reused between responses.
const INPUT_BYTES: usize = 64 * 1024;
/// The maximum wait for a leader running the first release, whose fetches cannot be interrupted.
const LEGACY_WAIT_MS_MAX: u64 = 50;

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

impl Network for NodeNetwork {
    fn connect<'a>(
        &'a self,
        leader: BrokerId,
        address: &'a str,
    ) -> BoxFuture<'a, Result<Box<dyn FetchStream>, RpcError>> {
        open_fetch_stream(&self.peers, leader, address)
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

/// Opens a stream to the leader at `address`.
async fn open_fetch_stream(
    peers: &PeerClient,
    leader: BrokerId,
    address: &str,
) -> Result<Box<dyn FetchStream>, CallError> {
    let open = |protocol| peers.open_stream(leader, address, paths::REPLICA_FETCH, protocol);
    match open(PROTOCOL).await {
        Ok(stream) => Ok(Box::new(LeaderStream {
            stream,
            input: BytesMut::new(),
            output: BytesMut::new(),
            progress: TransferProgress::default(),
        })),
        // The leader runs the first release, so fall back to the legacy protocol.
        Err(CallError::Refused(api_error)) if api_error.status == StatusCode::UPGRADE_REQUIRED => {
            Ok(Box::new(LegacyStream {
                stream: open(REPLICA_FETCH_PROTOCOL).await?,
                input: BytesMut::new(),
                output: Vec::new(),
                positions: BTreeMap::new(),
            }))
        }
        Err(error) => Err(error),
    }
}

/// A connection to a leader that has been upgraded to the fetch stream protocol.
struct LeaderStream {
    stream: Upgraded,
    input: BytesMut,
    output: BytesMut,
    progress: TransferProgress,
}

impl std::fmt::Debug for LeaderStream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("LeaderStream")
    }
}

impl LeaderStream {
    async fn exchange(
        &mut self,
        fetch: &IncrementalFetchRequest,
        interrupt: BoxFuture<'_, ()>,
    ) -> Result<ReplicaFetchResponse, MessageError> {
        self.output.clear();
        encode_request(fetch, &mut self.output);
        self.stream.write_all(&self.output).await?;
        reserve_input(&mut self.input, INPUT_BYTES);
        let uninterrupted_response = tokio::select! {
            response = self.read_response() => Some(response?),
            () = interrupt => None,
        };
        let response = match uninterrupted_response {
            Some(response) => response,
            None => {
                self.stream.write_all(&INTERRUPT).await?;
                self.read_response().await?
            }
        };
        // Replace the buffer after a large response. Otherwise its unused tail would keep the large
        // allocation alive while the stream is idle.
        if response.len() > 2 * REPLICA_FETCH_BYTES_MAX {
            self.input = BytesMut::from(&self.input[..]);
        }
        Ok(decode_response(response)?)
    }

    async fn read_response(&mut self) -> Result<Bytes, MessageError> {
        let (stream, input, progress) = (&mut self.stream, &mut self.input, &self.progress);
        read_frame_with_progress(stream, input, RESPONSE_BYTES_MAX, || progress.advance()).await
    }
}

impl FetchStream for LeaderStream {
    fn report_progress_to(&mut self, progress: &TransferProgress) {
        self.progress = progress.clone();
    }

    fn fetch<'a>(
        &'a mut self,
        fetch: &'a IncrementalFetchRequest,
        interrupt: BoxFuture<'a, ()>,
    ) -> BoxFuture<'a, Result<ReplicaFetchResponse, RpcError>> {
        let result = self.exchange(fetch, interrupt);
        result.map(|result| result.map_err(rpc_error)).boxed()
    }
}

/// A fetch stream to a leader running the first release, which needs the full partition list in
/// every request.
struct LegacyStream {
    stream: Upgraded,
    input: BytesMut,
    output: Vec<u8>,
    positions: BTreeMap<TopicIdPartition, FetchPartition>,
}

impl std::fmt::Debug for LegacyStream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("LegacyStream")
    }
}

impl LegacyStream {
    /// Merges an incremental fetch into the stored positions and returns the full request.
    fn full_request(&mut self, fetch: &IncrementalFetchRequest) -> ReplicaFetchRequest {
        let changed = fetch.changed.iter().cloned();
        self.positions
            .extend(changed.map(|position| (position.partition, position)));
        for partition in &fetch.removed {
            self.positions.remove(partition);
        }
        let mut partitions: Vec<FetchPartition> = self.positions.values().cloned().collect();
        let first =
            partitions.partition_point(|position| Some(position.partition) < fetch.first_partition);
        partitions.rotate_left(first);
        ReplicaFetchRequest {
            replica_id: fetch.replica_id,
            broker_epoch: fetch.broker_epoch,
            wait_ms: fetch.wait_ms.min(LEGACY_WAIT_MS_MAX),
            bytes_max: fetch.bytes_max,
            partitions,
        }
    }
}

impl FetchStream for LegacyStream {
    fn fetch<'a>(
        &'a mut self,
        fetch: &'a IncrementalFetchRequest,
        _interrupt: BoxFuture<'a, ()>,
    ) -> BoxFuture<'a, Result<ReplicaFetchResponse, RpcError>> {
        let request = self.full_request(fetch);
        async move {
            write_message(&mut self.stream, &mut self.output, &request).await?;
            reserve_input(&mut self.input, INPUT_BYTES);
            read_message(&mut self.stream, &mut self.input, RESPONSE_BYTES_MAX).await
        }
        .map(|result: Result<_, MessageError>| result.map_err(rpc_error))
        .boxed()
    }
}
