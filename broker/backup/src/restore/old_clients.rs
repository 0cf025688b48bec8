//! Detaches the clients of a deleted topic before a restore gives its name to another one.
//!
//! The Kafka protocol identifies a partition by name in a transaction and in a consumer's position. An open transaction
//! would commit without its earlier records, and a consumer would continue at its old offset.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};
use trimaran_api::rest::backup::RestoreRequest;
use trimaran_broker_coordinators::groups::RemoveTopicOwners;
use trimaran_broker_coordinators::runtime::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use trimaran_broker_coordinators::transactions::AbortTopicWriters;
use trimaran_broker_ops::OpResult;
use trimaran_metadata::MetadataVersion;
use trimaran_types::{Backoff, TopicIdPartition, TopicName};

use super::plan::Job;
use crate::cut::by_leader;
use crate::participant::BackupStep;
use crate::{BackupOps, list_names, unavailable};

/// How long a restore waits for a coordinator. One that stays offline must not prevent the restore.
const COORDINATOR_WAIT: Duration = Duration::from_secs(10);
const COORDINATOR_BACKOFF: Backoff = Backoff::from_millis(50, 1_000);

/// How long the topics stay closed after members were removed. A member reads at its old position until its next
/// heartbeat, which the default settings send within five seconds.
pub(super) const REJOIN_TIME: Duration = Duration::from_secs(7);

/// Selects the clients that [`BackupStep::DetachClients`] affects.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Detachment {
    clients: Clients,
    topics: BTreeSet<TopicName>,
    is_dry_run: bool,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Clients {
    Transactions,
    Groups,
}

impl Clients {
    const fn coordinator_topic(self) -> &'static str {
        match self {
            Self::Transactions => TRANSACTIONS_TOPIC,
            Self::Groups => OFFSETS_TOPIC,
        }
    }

    const fn effect(self) -> &'static str {
        match self {
            Self::Transactions => {
                "these open transactions are aborted, because they include a deleted topic of the same name, and their producers may need a restart"
            }
            Self::Groups => {
                "the members of these groups must join again, because they may have positions in a deleted topic of the same name"
            }
        }
    }
}

/// What [`BackupOps::detach_old_clients`] has done, or would do.
#[derive(Debug, Default)]
pub(super) struct Detached {
    pub effects: Vec<String>,
    pub warnings: Vec<String>,
    pub has_removed_members: bool,
}

impl BackupOps {
    /// Detaches the clients of the names that the restore has yet to create.
    pub(super) async fn detach_old_clients(
        &self,
        job: &Job,
        request: &RestoreRequest,
        is_dry_run: bool,
    ) -> Detached {
        let (image, mut detached) = (self.metadata.image(), Detached::default());
        let missing = job.missing_topics(&image).into_iter();
        let topics: BTreeSet<_> = missing
            .map(|(topic, _)| request.new_name.as_ref().unwrap_or(&topic.name).clone())
            .collect();
        if topics.is_empty() || image.metadata_version() < MetadataVersion::V12 {
            return detached;
        }
        let deadline = Instant::now()
            + if is_dry_run {
                Duration::ZERO
            } else {
                COORDINATOR_WAIT
            };
        for clients in [Clients::Transactions, Clients::Groups] {
            let detachment = Detachment {
                clients,
                topics: topics.clone(),
                is_dry_run,
            };
            let (mut names, mut backoff) = (BTreeSet::new(), COORDINATOR_BACKOFF);
            while let Err(error) = self.detach_everywhere(&detachment, &mut names).await {
                if Instant::now() >= deadline {
                    detached.warnings.push(format!(
                        "restart the clients that have used a deleted topic of the same name, because a partition of {} \
                         is unavailable: {error}",
                        clients.coordinator_topic()
                    ));
                    break;
                }
                sleep(backoff.next_delay()).await;
            }
            if !names.is_empty() {
                detached.has_removed_members |= matches!(clients, Clients::Groups);
                let names = list_names(names.iter().map(|name| format!("'{name}'")));
                detached
                    .effects
                    .push(format!("{}: {names}", clients.effect()));
            }
        }
        detached
    }

    /// Aborts the open transactions that include one of the `topics`, from `metadata.version` 12.
    ///
    /// # Errors
    /// Fails if a transaction coordinator is unavailable.
    pub async fn abort_writers(&self, topics: BTreeSet<TopicName>) -> OpResult<()> {
        if self.metadata.image().metadata_version() < MetadataVersion::V12 {
            return Ok(());
        }
        let detachment = Detachment {
            clients: Clients::Transactions,
            topics,
            is_dry_run: false,
        };
        let aborted = self
            .detach_everywhere(&detachment, &mut BTreeSet::new())
            .await;
        aborted.map_err(|error| unavailable(format!("cannot abort the open transactions, because a partition of {TRANSACTIONS_TOPIC} is unavailable: {error}")))
    }

    /// Adds the `names` of the affected clients, and fails unless all coordinators have responded.
    async fn detach_everywhere(
        &self,
        detachment: &Detachment,
        names: &mut BTreeSet<String>,
    ) -> OpResult<()> {
        let topic = detachment.clients.coordinator_topic();
        let leaders = by_leader(&self.metadata.image(), |it| it.name.as_str() == topic);
        let mut failure = leaders
            .contains_key(&None)
            .then(|| unavailable("it has no leader"));
        let step = |ids| BackupStep::DetachClients(detachment.clone(), ids);
        for (_, result) in self.run_at_leaders(&leaders, &step).await {
            match result {
                Ok(result) => names.extend(result.detached),
                Err(error) => failure = Some(error),
            }
        }
        failure.map_or(Ok(()), Err)
    }

    /// Runs [`BackupStep::DetachClients`] at the broker of these coordinators.
    pub(crate) async fn detach_local_clients(
        &self,
        detachment: Detachment,
        coordinators: &[TopicIdPartition],
    ) -> OpResult<Vec<String>> {
        let (topics, is_dry_run) = (Arc::new(detachment.topics), detachment.is_dry_run);
        Ok(match detachment.clients {
            Clients::Transactions => {
                let request = AbortTopicWriters { topics, is_dry_run };
                let ids = self
                    .transactions
                    .transaction_coordinators
                    .send_to_each(coordinators, request)
                    .await?;
                ids.iter().flatten().map(ToString::to_string).collect()
            }
            Clients::Groups => {
                let request = RemoveTopicOwners { topics, is_dry_run };
                let ids = self
                    .transactions
                    .group_coordinators
                    .send_to_each(coordinators, request)
                    .await?;
                ids.iter().flatten().map(ToString::to_string).collect()
            }
        })
    }
}
