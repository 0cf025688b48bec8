//! [`LagReport`]: the lag of a consumer group in each partition, and in total.

use serde::{Deserialize, Serialize};
use trimaran_api::rest::LagData;
use trimaran_types::{Offset, PartitionIndex, Timestamp, TopicName};

/// Selects the partitions of a [`LagReport`]. The default selects all of them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LagFilter {
    /// Selects only the partitions of this topic.
    pub topic: Option<TopicName>,
    /// Selects only the partitions with this index.
    pub partition: Option<PartitionIndex>,
}

impl LagFilter {
    fn matches(&self, lag: &LagData) -> bool {
        self.topic
            .as_ref()
            .is_none_or(|topic| *topic == lag.topic_name)
            && self.partition.is_none_or(|index| index == lag.partition_id)
    }
}

/// One measurement of a group's lag.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LagReport {
    /// The group.
    pub group: String,
    /// The time of the measurement, in milliseconds since 1970.
    pub measured_at: Timestamp,
    /// The total lag of the listed partitions, in records.
    pub total_lag: i64,
    /// Whether the totals omit a partition whose lag is unknown, or there is none to measure.
    #[serde(default)]
    pub is_incomplete: bool,
    /// The age of the oldest unconsumed record, in seconds.
    pub max_lag_seconds: f64,
    /// The lag in each partition of the group's topics, except for empty ones that it does not use.
    pub lags: Vec<LagData>,
}

impl LagReport {
    /// Reports the entries of `lags` that `filter` selects. Unknown values do not count towards
    /// the totals.
    pub fn new(
        group: String,
        measured_at: Timestamp,
        mut lags: Vec<LagData>,
        filter: &LagFilter,
    ) -> Self {
        lags.retain(|lag| filter.matches(lag));
        let seconds = lags.iter().filter_map(|lag| lag.lag_seconds);
        Self {
            group,
            measured_at,
            total_lag: lags.iter().filter_map(|lag| lag.lag).sum(),
            is_incomplete: is_lag_incomplete(&lags),
            max_lag_seconds: seconds.fold(0.0, f64::max),
            lags,
        }
    }
}

/// Returns whether a total of `lags` would pass an unknown lag off as zero. An empty partition has none, even without a commit.
pub fn is_lag_incomplete(lags: &[LagData]) -> bool {
    lags.is_empty()
        || lags
            .iter()
            .any(|lag| lag.lag.is_none() && lag.log_end_offset != Some(Offset::ZERO))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lag(topic: &str, partition: u32, records: Option<i32>) -> LagData {
        serde_json::from_value(serde_json::json!({
            "kind": "KafkaConsumerLag", "metadata": { "self": "x" },
            "cluster_id": "AAAAAAAAAAAAAAAAAAAAAg", "consumer_group_id": "g", "topic_name": topic,
            "partition_id": partition, "lag": records, "lag_seconds": records.map(f64::from),
            "consumer_id": "", "client_id": "",
        }))
        .unwrap()
    }

    #[test]
    fn totals_cover_only_the_selected_partitions() {
        let lags = vec![
            lag("a", 0, Some(2)),
            lag("a", 1, Some(3)),
            lag("a", 2, None),
            lag("b", 0, Some(9)),
        ];
        for (topic, partition, expected) in [
            (None, None, (4, 14, 9.0)),
            (Some("a"), None, (3, 5, 3.0)),
            (Some("a"), Some(0), (1, 2, 2.0)),
            (Some("c"), None, (0, 0, 0.0)),
        ] {
            let filter = LagFilter {
                topic: topic.map(|topic| TopicName::new(topic).unwrap()),
                partition: partition.map(PartitionIndex),
            };
            let report = LagReport::new("g".to_owned(), Timestamp(0), lags.clone(), &filter);
            assert_eq!(
                (report.lags.len(), report.total_lag, report.max_lag_seconds),
                expected
            );
            assert_eq!(report.is_incomplete, partition.is_none());
        }
    }
}
