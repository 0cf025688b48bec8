//! Determines where a consumer starts in partitions that have no committed offset.

use futures_util::StreamExt as _;
use futures_util::stream;
use trimaran_api::ApiError;
use trimaran_api::replica::Isolation;
use trimaran_types::{Offset, TopicIdPartition};

use crate::coordinators::groups::{ConsumerName, CoordinatorHandle, OffsetReset};
use crate::rest::Caller;
use crate::rest::group_forwarding::GroupHttpError;

/// Maximum number of concurrent offset queries.
const QUERY_CONCURRENCY: usize = 32;

/// Sets the consumer's position in each of its partitions that has none yet, according to its
/// offset reset policy. Partitions whose leader does not respond are retried on the next read.
pub(super) async fn initialise_positions(
    service: &Caller,
    coordinator: &CoordinatorHandle,
    name: &ConsumerName,
) -> Result<(), GroupHttpError> {
    let consumer_name = name.clone();
    let (settings, unpositioned) = coordinator
        .call(move |shard| shard.partitions_without_start(&consumer_name))
        .await?;
    if unpositioned.is_empty() {
        return Ok(());
    }
    let image = service.image();
    // Skip partitions without a leader; the next read retries them.
    let has_leader = |id: &TopicIdPartition| {
        image
            .partition(*id)
            .is_some_and(|state| state.leader.is_some())
    };
    let unpositioned = unpositioned.into_iter().filter(has_leader).collect();
    let starts =
        query_reset_offsets(service, settings.reset, settings.isolation, unpositioned).await;
    let starts: Vec<_> = starts
        .into_iter()
        .filter_map(|(id, offset)| Some((id, offset.ok()?)))
        .collect();
    let name = name.clone();
    coordinator
        .call(move |shard| shard.set_start_offsets(&name, &starts))
        .await?;
    Ok(())
}

/// Queries each partition's leader for its log start offset or, depending on `reset`, its end
/// offset at this isolation level.
pub(super) async fn query_reset_offsets(
    service: &Caller,
    reset: OffsetReset,
    isolation: Isolation,
    partitions: Vec<TopicIdPartition>,
) -> Vec<(TopicIdPartition, Result<Offset, ApiError>)> {
    let queries = partitions.into_iter().map(|id| async move {
        let offset = match reset {
            OffsetReset::Earliest => service.router().log_start(id).await,
            OffsetReset::Latest => {
                let offsets = service.router().offsets(id, None).await;
                offsets.map(|offsets| offsets.end_for(isolation))
            }
        };
        (id, offset.map_err(ApiError::from))
    });
    stream::iter(queries)
        .buffer_unordered(QUERY_CONCURRENCY)
        .collect()
        .await
}
