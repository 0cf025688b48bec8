//! [`NodeNetwork`]: how the data plane reaches other brokers and the controllers, over HTTP.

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
use trimaran_data_plane::network::{FetchStream, FollowerView, Leadership, Network, NoAnswer};
use trimaran_replication::leader::{IsrAnswer, IsrProposal, ProposedMember};
use trimaran_types::{
    BrokerEpoch, BrokerId, ClusterId, MetadataOffset, TopicIdPartition, TopicPartition,
};

/// How long the controllers may take to decide on ISR changes.
const ISR_ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// The other nodes of the cluster, as broker `broker_id` reaches them.
#[derive(Debug)]
pub(crate) struct NodeNetwork {
    /// This broker.
    pub(crate) broker_id: BrokerId,
    /// The cluster that it belongs to.
    pub(crate) cluster_id: ClusterId,
    /// The client for calls to other brokers.
    pub(crate) http: reqwest::Client,
    /// The quorum.
    pub(crate) controllers: Arc<Controllers>,
}

fn no_answer(cause: impl std::fmt::Display) -> NoAnswer {
    NoAnswer(cause.to_string())
}

impl Network for NodeNetwork {
    fn connect<'a>(
        &'a self,
        leader: BrokerId,
        address: &'a str,
    ) -> BoxFuture<'a, Result<Box<dyn FetchStream>, NoAnswer>> {
        leader_stream::connect(&self.http, self.cluster_id, leader, address)
            .map(|stream| stream.map_err(no_answer))
            .boxed()
    }

    fn alter_isr<'a>(
        &'a self,
        broker_epoch: BrokerEpoch,
        proposals: &'a BTreeMap<TopicIdPartition, IsrProposal>,
    ) -> BoxFuture<'a, Result<Vec<(TopicIdPartition, IsrAnswer)>, NoAnswer>> {
        let request = AlterPartitionsRequest {
            broker_id: self.broker_id,
            broker_epoch,
            partitions: proposals.iter().map(alteration).collect(),
        };
        async move {
            let message = body::to_msgpack(&request).map_err(no_answer)?;
            let answer = self
                .controllers
                .try_once::<AlterPartitionsResponse>(|http, base| {
                    http.post(format!("{base}{}", paths::ALTER_PARTITIONS))
                        .header(headers::CLUSTER_ID, self.cluster_id.to_string())
                        .header(http::header::CONTENT_TYPE, headers::MSGPACK)
                        .header(http::header::ACCEPT, headers::MSGPACK)
                        .timeout(ISR_ANSWER_TIMEOUT)
                        .body(message.clone())
                });
            let results = answer.await.map_err(no_answer)?.partitions.into_iter();
            let told = results.map(|it| {
                let answer = it.error.map_or(IsrAnswer::Committed, IsrAnswer::Failed);
                (it.partition, answer)
            });
            Ok(told.collect())
        }
        .boxed()
    }

    fn leadership<'a>(
        &'a self,
        partition: &'a TopicPartition,
        timeout: Duration,
    ) -> BoxFuture<'a, Option<Leadership>> {
        let path = paths::fill(paths::TOPIC, &[&partition.topic]);
        let only = partition.partition;
        let told = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
        async move {
            let answer: Result<TopicStatus, CallError> = self
                .controllers
                .call(timeout, |http, base| {
                    http.get(format!("{base}{path}?partition={only}"))
                        .timeout(timeout)
                        .header(headers::TIMEOUT_MS, told)
                        .header(headers::LINEARIZABLE, "1")
                })
                .await;
            let topic = answer.ok()?;
            let state = topic.partitions.iter().find(|it| it.partition == only);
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
