//! Finds the offsets from which a follower gets the last records of a topic.

use std::collections::BTreeMap;

use tokio::time::Instant;
use trimaran_api::replica::Isolation;
use trimaran_api::rest::native::FieldFormat;
use trimaran_api::rest::search::{
    SearchDirection, SearchFilter, SearchRange, SearchRecord, SearchRequest, SearchResponse,
};
use trimaran_types::{KafkaError, Offset, PartitionIndex};

use super::{Follow, invalid_request};
use crate::records::RecordOps;
use crate::{OpError, OpResult, RequestContext};

impl RecordOps {
    /// Searches backwards, newest first, and returns for each partition where the last `count` matches begin.
    pub(super) async fn starts_of_last(
        &self,
        context: &RequestContext,
        request: &Follow,
        partitions: Vec<PartitionIndex>,
        count: u32,
    ) -> OpResult<BTreeMap<PartitionIndex, Offset>> {
        let of_token = context.fixed_key().map(|key| SearchFilter::Key {
            equals: key.to_owned(),
        });
        let filters: Vec<_> = request.filters.iter().cloned().chain(of_token).collect();
        let mut ranges: Vec<_> = partitions
            .into_iter()
            .map(|partition| SearchRange {
                partition,
                start: None,
                end: None,
            })
            .collect();
        let mut starts = BTreeMap::new();
        let mut missing = count;
        while missing > 0 && !ranges.is_empty() {
            if Instant::now() >= context.deadline {
                return Err(invalid_request(format!(
                    "the search for the last {count} matching records took too long; request fewer, or start at a time with 'from'"
                )));
            }
            let search = SearchRequest {
                ranges: Some(ranges),
                direction: SearchDirection::Backward,
                filters: filters.clone(),
                limit: Some(missing),
                max_field_bytes: Some(0),
                isolation_level: Isolation::ReadCommitted,
                decode: !filters.is_empty()
                    && [request.format, request.key_format].contains(&Some(FieldFormat::Schema)),
                readable: true,
                ..SearchRequest::default()
            };
            let json = Box::pin(self.search_records(context, &request.topic, search)).await?;
            let found: SearchResponse = serde_json::from_slice(&json)
                .map_err(|error| OpError::new(KafkaError::UnknownServerError, error.to_string()))?;
            if let Some(error) = found.errors.first() {
                let message = format!(
                    "cannot find the last records of partition {}: {}",
                    error.partition, error.message
                );
                return Err(OpError::new(KafkaError::LeaderNotAvailable, message));
            }
            for range in &found.ranges {
                starts.entry(range.partition).or_insert(range.end);
            }
            // The filter also matches the key in quotes, which the token does not cover.
            let key_size = context.fixed_key().map(str::len);
            let is_in_scope = |record: &&SearchRecord| {
                key_size.is_none() || record.key.as_ref().map(|key| key.size) == key_size
            };
            for record in found.records.iter().filter(is_in_scope) {
                let start = starts.entry(record.partition).or_insert(record.offset);
                *start = record.offset.min(*start);
                missing = missing.saturating_sub(1);
            }
            ranges = found.remaining;
        }
        Ok(starts)
    }
}
