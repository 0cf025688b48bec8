//! [`read_whole`]: reads all records of a partition through one broker.

use std::time::Duration;

use anyhow::{Result, ensure};
use trimaran_api::rest::OffsetsV2;
use trimaran_types::{Offset, PartitionIndex};

use super::Rest;
use super::consumer::{ReadOutcome, read};
use crate::history::FinalRead;

/// Maximum wait for a partition to become readable up to the expected offset.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the offsets of a partition as reported by `broker`.
pub async fn end_offset(
    rest: &Rest,
    broker: &str,
    topic: &str,
    partition: PartitionIndex,
) -> Result<OffsetsV2> {
    let path = format!("/topics/{topic}/partitions/{partition}/offsets");
    rest.get_at(broker, &path).await?.success()
}

/// Reads a whole partition. First waits for its end offset to reach `end_min`, because a new
/// leader's high watermark may lag.
pub async fn read_whole(
    rest: &Rest,
    broker: &str,
    topic: &str,
    partition: PartitionIndex,
    end_min: Offset,
) -> Result<FinalRead> {
    let what = format!("{topic}-{partition} to be readable up to {end_min} through {broker}");
    let offsets = crate::until(&what, TIMEOUT, async || {
        let offsets = end_offset(rest, broker, topic, partition).await?;
        ensure!(
            offsets.end_offset >= end_min,
            "the end offset is {}",
            offsets.end_offset
        );
        Ok(Some(offsets))
    })
    .await?;
    let mut records = Vec::new();
    let mut position = offsets.beginning_offset;
    let what = format!(
        "the records of {topic}-{partition} up to {}",
        offsets.end_offset
    );
    crate::until(&what, TIMEOUT, async || {
        while position < offsets.end_offset {
            let outcome = read(rest, broker, topic, partition, position, Duration::ZERO).await?;
            let ReadOutcome::Records(fetched) = outcome else {
                return Ok(None);
            };
            let Some(last) = fetched.last() else {
                return Ok(None);
            };
            position = last.offset.next();
            records.extend(fetched);
        }
        Ok(Some(()))
    })
    .await?;
    // Drop records appended after the end offset was fetched.
    records.retain(|record| record.offset < offsets.end_offset);
    Ok(FinalRead {
        topic: topic.to_owned(),
        through: broker.to_owned(),
        partition,
        start: offsets.beginning_offset,
        end: offsets.end_offset,
        records,
        ..FinalRead::default()
    })
}
