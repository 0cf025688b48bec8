//! How the [`Reader`] follows added partitions and a topic that is created again.

use std::time::Duration;

use tokio::time::{sleep, timeout};
use trimaran_api::controller::TopicStatus;
use trimaran_types::{PartitionIndex, TopicId};

use super::{Event, Reader, WATCH_INTERVAL};
use crate::consume::StartPosition;
use crate::failure::{Failure, Result};
use crate::output::notice;
use crate::topic::describe;

/// How long a member of a group waits for its topic's id.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(2);

impl Reader<'_> {
    pub(super) fn watch_topic(&mut self, pause: Duration) {
        let request = describe(self.connection, &self.arguments.topic);
        self.requests.push(Box::pin(async move {
            sleep(pause).await;
            Event::Described(request.await)
        }));
    }

    /// Returns whether the topic was created again, if the controllers can tell.
    pub(super) async fn check_topic(&mut self) -> Result<bool> {
        match describe(self.connection, &self.arguments.topic).await {
            Ok(topic) => self.follow_topic(&topic),
            Err(_) => Ok(false),
        }
    }

    /// Like [`Self::check_topic`], but returns the topic's id, unless the controllers do not report it promptly.
    pub(super) async fn confirm_topic(&mut self) -> Result<Option<TopicId>> {
        let description = describe(self.connection, &self.arguments.topic);
        let Ok(Ok(topic)) = timeout(CONFIRMATION_TIMEOUT, description).await else {
            return Ok(None);
        };
        self.follow_topic(&topic).map(|_| self.topic_id)
    }

    /// Handles a page of another topic with the same name. Either that topic is new, or the broker's metadata is outdated.
    pub(super) async fn discard_page_of_other_topic(
        &mut self,
        partitions: &[PartitionIndex],
    ) -> Result {
        if self.check_topic().await? {
            return Ok(());
        }
        let message = format!(
            "a broker has served another topic with the name '{}'",
            self.arguments.topic
        );
        let failure = Failure::failed(message).transient();
        partitions
            .iter()
            .try_for_each(|partition| self.outage.add(Some(*partition), failure.clone()))
    }

    /// Adopts added partitions with `--follow`, and starts again if the topic is a new one. Returns whether it is.
    pub(super) fn follow_topic(&mut self, topic: &TopicStatus) -> Result<bool> {
        let previous_id = self.topic_id.replace(topic.topic_id);
        let is_recreated = previous_id.is_some_and(|id| id != topic.topic_id);
        let name = &topic.name;
        if is_recreated && !self.arguments.follow {
            let message = format!("topic '{name}' was deleted and created again while it was read");
            return Err(Failure::failed(message).try_next("the same command again"));
        }
        if !self.arguments.follow {
            return Ok(false);
        }
        if is_recreated {
            notice(&format!(
                "warning: topic '{name}' was created again; continuing at its first record"
            ));
        }
        // The group's coordinator follows the topic for its members.
        if self.group.is_some() {
            self.note_offline_partitions(topic)?;
            return Ok(is_recreated);
        }
        if is_recreated {
            self.forget_partitions();
        }
        for status in &topic.partitions {
            let partition = status.partition;
            if self
                .arguments
                .partition
                .is_some_and(|only| only != partition.0)
                || self.reading.contains_key(&partition)
            {
                continue;
            }
            let start = self
                .pending
                .entry(partition)
                .or_insert(StartPosition::Earliest.into());
            let counts_from_end = matches!(
                start.position,
                StartPosition::Latest | StartPosition::BeforeEnd(_)
            );
            if counts_from_end && status.leader.is_none() {
                start.offline_epoch.get_or_insert(status.leader_epoch);
            }
        }
        self.partition_count = self.pending.len() + self.reading.len();
        Ok(is_recreated)
    }

    /// The polls of a group do not report the partitions that they cannot read.
    fn note_offline_partitions(&mut self, topic: &TopicStatus) -> Result {
        for status in &topic.partitions {
            let partition = Some(status.partition);
            if status.leader.is_some() {
                self.outage.remove(partition);
                continue;
            }
            let failure =
                Failure::failed(format!("{}-{} has no leader", topic.name, status.partition));
            self.outage.add(partition, failure.transient())?;
        }
        Ok(())
    }

    fn forget_partitions(&mut self) {
        self.requests.clear();
        self.pending.clear();
        self.reading.clear();
        for partitions in [
            &mut self.resolving,
            &mut self.busy,
            &mut self.served,
            &mut self.too_short,
        ] {
            partitions.clear();
        }
        (self.has_shared_request, self.start_error) = (false, None);
        self.outage.remove_if(|_| true);
        self.watch_topic(WATCH_INTERVAL.0);
    }
}
