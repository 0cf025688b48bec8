//! Where a consumer begins in partitions of which nobody has committed an offset.

use futures_util::StreamExt as _;
use futures_util::stream;
use trimaran_api::ApiError;
use trimaran_api::replica::Isolation;
use trimaran_types::{Offset, TopicIdPartition};

use crate::groups::{ConsumerName, CoordinatorHandle, OffsetReset};
use crate::http::Service;
use crate::http::coordinated::GroupRefusal;

/// Leaders that are asked at a time.
const AT_ONCE: usize = 32;

/// Has the consumer know where it stands in every partition that it may read and whose leader says
/// where it begins or ends; the others are asked again with the next read.
pub(super) async fn find(
    service: &Service,
    coordinator: &CoordinatorHandle,
    name: &ConsumerName,
) -> Result<(), GroupRefusal> {
    let asking = name.clone();
    let (settings, unknown) = coordinator
        .call(move |shard| shard.partitions_without_start(&asking))
        .await?;
    if unknown.is_empty() {
        return Ok(());
    }
    let image = service.image();
    // One without a leader cannot be asked; the next read sees to it.
    let has_leader = |id: &TopicIdPartition| {
        image
            .partition(*id)
            .is_some_and(|state| state.leader.is_some())
    };
    let unknown = unknown.into_iter().filter(has_leader).collect();
    let starts = at(service, settings.reset, settings.isolation, unknown).await;
    let starts: Vec<_> = starts
        .into_iter()
        .filter_map(|(id, at)| Some((id, at.ok()?)))
        .collect();
    let name = name.clone();
    coordinator
        .call(move |shard| shard.begin_at(&name, &starts))
        .await?;
    Ok(())
}

/// The first offset of each partition, or its end for readers of this isolation, as its leader says.
pub(super) async fn at(
    service: &Service,
    end: OffsetReset,
    isolation: Isolation,
    partitions: Vec<TopicIdPartition>,
) -> Vec<(TopicIdPartition, Result<Offset, ApiError>)> {
    let asked = partitions.into_iter().map(|id| async move {
        let offset = match end {
            OffsetReset::Earliest => service.router().log_start(id).await,
            OffsetReset::Latest => {
                let offsets = service.router().offsets(id, None).await;
                offsets.map(|offsets| offsets.end_for(isolation))
            }
        };
        (id, offset.map_err(ApiError::from))
    });
    stream::iter(asked)
        .buffer_unordered(AT_ONCE)
        .collect()
        .await
}
