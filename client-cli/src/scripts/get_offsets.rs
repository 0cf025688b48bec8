//! `kafka-get-offsets`: prints the offsets at the ends of partitions, or at a timestamp.

use std::ops::Range;

use regex::Regex;
use trimaran_kafka_client::{Client, ClientError};
use trimaran_types::KafkaError;

use super::offsets::{self, Offsets, Partition, Topics};
use super::topics::topic_filter;
use super::{Options, Result, Script, ScriptError, connect};

pub(super) const SCRIPT: Script = Script {
    name: "kafka-get-offsets",
    commands: &[],
    options: "bootstrap-server|broker-list= command-config= topic= partitions= topic-partitions= \
              time= exclude-internal-topics",
    alternative: "'trimaran topic'",
    run: |options| Box::pin(run(options)),
};

/// The names of the special timestamps -1, -2 and so on.
const TIME_NAMES: [&str; 6] = [
    "latest",
    "earliest",
    "max-timestamp",
    "earliest-local",
    "latest-tiered",
    "earliest-pending-upload",
];

const ALL_INDEXES: Range<i32> = 0..i32::MAX;

/// Selects a range of partitions in each topic that matches a pattern.
struct Selector {
    topics: Regex,
    indexes: Range<i32>,
}

impl Selector {
    /// Parses `[PATTERN][:INDEX]` or `[PATTERN]:[START]-[END]`. The end is exclusive.
    fn parse(text: &str) -> Result<Self> {
        let (pattern, indexes) = text.split_once(':').unwrap_or((text, ""));
        let bound = |bound: &str, default| match bound {
            "" => Some(default),
            _ => bound.parse().ok().filter(|index: &i32| *index >= 0),
        };
        let indexes = match indexes.split_once('-') {
            Some((start, end)) => {
                (bound(start, 0).zip(bound(end, i32::MAX))).map(|(start, end)| start..end)
            }
            None if indexes.is_empty() => Some(ALL_INDEXES),
            None => indexes.parse().ok().map(only),
        };
        let invalid = || {
            let expected = "expected a value such as orders, orders:1 or orders:2-5";
            ScriptError::Usage(format!("'{text}' is invalid; {expected}"))
        };
        Ok(Self {
            topics: topic_filter(if pattern.is_empty() { ".*" } else { pattern })?,
            indexes: indexes.ok_or_else(invalid)?,
        })
    }

    fn matches(&self, (topic, index): &Partition) -> bool {
        self.indexes.contains(index) && self.topics.is_match(topic)
    }
}

const fn only(index: i32) -> Range<i32> {
    index..index.saturating_add(1)
}

async fn run(options: &Options) -> Result {
    let (selectors, timestamp) = (selectors(options)?, timestamp(options)?);
    let client = &mut connect(options)?;
    let mut metadata = client.metadata(None).await?;
    if options.has("exclude-internal-topics") {
        metadata.topics.retain(|topic| !topic.is_internal);
    }
    let mut topics = Topics::new(&metadata, |_| true);
    (topics.leaders).retain(|partition, _| selectors.iter().any(|it| it.matches(partition)));
    if topics.leaders.is_empty() {
        return Err(ScriptError::Failed("no partition matches".to_owned()));
    }
    let mut offsets = Vec::from_iter(list_available(client, &topics, timestamp).await);
    // Kafka sorts the names as text, so partition 10 precedes partition 2.
    offsets.sort_by_cached_key(|((topic, index), _)| format!("{topic}-{index}"));
    for ((topic, index), offset) in offsets {
        print_line!("{topic}:{index}:{offset}");
    }
    Ok(())
}

fn selectors(options: &Options) -> Result<Vec<Selector>> {
    options.exclude("topic-partitions", &["topic", "partitions"])?;
    if let Some(list) = options.value("topic-partitions") {
        let texts = list.trim_end_matches(',').split(',');
        return texts.map(Selector::parse).collect();
    }
    let topics = topic_filter(options.value("topic").unwrap_or(".*"))?;
    let selector = |indexes| Selector {
        topics: topics.clone(),
        indexes,
    };
    let Some(list) = options.value("partitions").filter(|it| !it.is_empty()) else {
        return Ok(vec![selector(ALL_INDEXES)]);
    };
    let indexes = list.split_terminator(',').map(|index| index.parse().ok());
    let selectors: Option<_> = indexes.map(|index| index.map(only).map(selector)).collect();
    let invalid = || format!("--partitions needs numbers with commas, not '{list}'");
    selectors.ok_or_else(|| ScriptError::Usage(invalid()))
}

fn timestamp(options: &Options) -> Result<i64> {
    let text = options.value("time").unwrap_or("latest");
    let named = (1..).zip(TIME_NAMES).find(|(_, name)| *name == text);
    let timestamp = named.map(|(code, _): (i64, _)| -code);
    timestamp.or_else(|| text.parse().ok()).ok_or_else(|| {
        let names = TIME_NAMES.join(", ");
        ScriptError::Usage(format!(
            "--time needs milliseconds since 1970, or one of: {names}"
        ))
    })
}

/// Returns the offsets of all partitions in `topics`. As in Kafka, an unavailable partition is
/// reported, but does not change the exit status.
async fn list_available(client: &mut Client, topics: &Topics, timestamp: i64) -> Offsets {
    let skip = |(topic, index): &Partition, error: &ClientError| {
        eprintln!("WARN Skipping {topic}-{index}: {error}");
    };
    for (partition, _) in topics.leaders.iter().filter(|(_, it)| it.is_none()) {
        skip(partition, &KafkaError::LeaderNotAvailable.into());
    }
    let mut offsets = Offsets::new();
    for partitions in topics.by_leader(topics.leaders.keys()).into_values() {
        let partitions: Vec<Partition> = partitions.into_iter().cloned().collect();
        match offsets::list(client, topics, &partitions, timestamp, false).await {
            Ok(found) => offsets.extend(found),
            Err(error) => partitions.iter().for_each(|it| skip(it, &error)),
        }
    }
    offsets
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selector_has_an_index_or_a_half_open_range() {
        let indexes = |text| Selector::parse(text).ok().map(|it| it.indexes);
        assert_eq!(indexes("a"), Some(ALL_INDEXES));
        assert_eq!(indexes("a:3"), Some(3..4));
        assert_eq!(indexes(":1-3"), Some(1..3));
        assert_eq!(indexes("a-b:-2"), Some(0..2));
        assert_eq!(indexes("a:2-"), Some(2..i32::MAX));
        for invalid in ["a:x", "a:1:2", "a:1--2", "(:1"] {
            assert_eq!(indexes(invalid), None, "{invalid}");
        }
    }
}
