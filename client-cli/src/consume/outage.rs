//! [`Outage`]: the requests of `trimaran consume` that keep failing. It tells the user, and decides when to give up.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;
use trimaran_types::{KafkaError, PartitionIndex, TopicName};

use crate::failure::{Failure, Result};
use crate::output::notice;

/// The pause before a failed request is repeated.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(300);
/// A shorter outage, such as an election, is not reported.
const NOTICE_DELAY: Duration = Duration::from_secs(2);
/// The most partitions that a message lists.
const LISTED_PARTITIONS_MAX: usize = 5;

/// A partition, or `None` for a request of the group or the schema registry.
pub(super) type Subject = Option<PartitionIndex>;

#[derive(Debug)]
struct FailedRequest {
    first_at: Instant,
    last_at: Instant,
    failure: Failure,
}

#[derive(Debug)]
pub(super) struct Outage<'a> {
    topic: &'a TopicName,
    timeout: Option<Duration>,
    failing: BTreeMap<Subject, FailedRequest>,
    progress_at: Instant,
    is_reported: bool,
}

impl<'a> Outage<'a> {
    pub(super) fn new(topic: &'a TopicName, timeout: Option<Duration>) -> Self {
        Self {
            topic,
            timeout,
            failing: BTreeMap::new(),
            progress_at: Instant::now(),
            is_reported: false,
        }
    }

    /// Records a failure that may end by itself, and returns any other. A missing topic may be created again.
    pub(super) fn add(&mut self, subject: Subject, failure: Failure) -> Result {
        if !failure.is_transient() && !is_unknown_topic(&failure) {
            return Err(failure);
        }
        let last_at = Instant::now();
        let first_at = self
            .failing
            .get(&subject)
            .map_or(last_at, |earlier| earlier.first_at);
        self.failing.insert(
            subject,
            FailedRequest {
                first_at,
                last_at,
                failure,
            },
        );
        Ok(())
    }

    /// Forgets the failures of the subjects that `has_ended` selects.
    pub(super) fn remove_if(&mut self, has_ended: impl Fn(Subject) -> bool) {
        self.failing.retain(|subject, _| !has_ended(*subject));
    }

    pub(super) fn remove(&mut self, subject: Subject) {
        self.failing.remove(&subject);
    }

    /// Starts the timeout again, because records have arrived.
    pub(super) fn note_progress(&mut self) {
        self.progress_at = Instant::now();
    }

    pub(super) fn is_failing(&self, subject: Subject) -> bool {
        self.failing.contains_key(&subject)
    }

    /// Returns whether the subject has failed too recently for another attempt.
    pub(super) fn is_paused(&self, subject: Subject) -> bool {
        self.failing
            .get(&subject)
            .is_some_and(|request| request.last_at.elapsed() < RETRY_PAUSE)
    }

    /// Reports the beginning and the end of an outage, and fails once it has outlasted the timeout.
    pub(super) fn check(&mut self) -> Result {
        let Some(oldest) = self.failing.values().min_by_key(|request| request.first_at) else {
            if std::mem::take(&mut self.is_reported) {
                notice(&format!("{} can be read again", self.topic));
            }
            return Ok(());
        };
        let stalled_for = oldest.first_at.max(self.progress_at).elapsed();
        if let Some(timeout) = self.timeout.filter(|timeout| stalled_for >= *timeout) {
            let context = format!(
                "cannot read {} for {} s",
                self.subjects(),
                timeout.as_secs()
            );
            return Err(oldest.failure.clone().with_context(&context));
        }
        if !self.is_reported && oldest.first_at.elapsed() >= NOTICE_DELAY {
            notice(&format!(
                "warning: waiting for {}: {}",
                self.subjects(),
                oldest.failure.message()
            ));
            self.is_reported = true;
        }
        Ok(())
    }

    fn subjects(&self) -> String {
        let partitions: Vec<_> = self.failing.keys().flatten().collect();
        match partitions.len() {
            0 => self.topic.to_string(),
            1..=LISTED_PARTITIONS_MAX => {
                let names = partitions
                    .iter()
                    .map(|partition| format!("{}-{partition}", self.topic));
                names.collect::<Vec<_>>().join(", ")
            }
            count => format!("{count} partitions of {}", self.topic),
        }
    }
}

pub(super) fn is_unknown_topic(failure: &Failure) -> bool {
    failure.has_kafka_error(KafkaError::UnknownTopicOrPartition)
        || failure.has_kafka_error(KafkaError::UnknownTopicId)
}
