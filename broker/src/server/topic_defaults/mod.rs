//! Writes the topic defaults of a broker's configuration to the cluster metadata, where all replicas
//! and the controllers read them.
//!
//! `merge` decides the changes, and `base_file` stores what the next start needs to tell a changed
//! configuration from a value that an operator has set dynamically.

mod base_file;
mod merge;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use trimaran_api::controller::{AlterBrokerConfigsRequest, BrokerConfigs, ConfigEntry};
use trimaran_api::paths;
use trimaran_api::rpc::{CallError, Request};
use trimaran_broker_cluster::ControllerClient;
use trimaran_commit_log::{Disk, LogDir};
use trimaran_config::ConfigError;
use trimaran_metadata::MetadataImage;
use trimaran_types::{Backoff, KafkaError};

use self::base_file::BaseFile;
use self::merge::{Merge, Values, merge};
use super::Fatal;
use super::config::BrokerConfig;
use super::membership::RegisteredBroker;
use super::tasks::Tasks;

/// The timeout for committing the changes, and again for receiving them in the metadata feed.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_BACKOFF: Backoff = Backoff::from_millis(100, 5_000);

/// Merges the configured topic defaults into the cluster's, and returns once the broker's image has
/// them. From then on, a task restores any of them that is unset dynamically, because in Kafka the
/// configured value then applies again.
pub(super) async fn apply(
    config: &BrokerConfig,
    disk: &Arc<dyn Disk>,
    member: &RegisteredBroker,
    tasks: &Tasks,
    stop: &CancellationToken,
) -> Result<(), Fatal> {
    let log_dirs = member.locked_dirs.dirs.iter().map(LogDir::data_dir);
    let Some(base_file) = BaseFile::locate(disk, &log_dirs.collect::<Vec<&Path>>()) else {
        return Ok(());
    };
    let mut writer = DefaultsWriter {
        configured: config.logs.topic_defaults.clone(),
        base: load_base(&base_file),
        base_file,
        controllers: Arc::clone(&member.controllers),
        images: member.image.clone(),
    };
    let Merge {
        overrides, base, ..
    } = writer.merge();
    if base.is_empty() && writer.base.is_empty() {
        return Ok(());
    }
    writer.write_at_start().await?;
    for (name, value) in overrides {
        let configured = writer.configured.get(&name).map_or("", String::as_str);
        tracing::warn!(
            "the cluster default {name}={value} takes precedence over this broker's configuration, \
             because an operator or a broker with another configuration has set it; to change it, \
             run: trimaran config set {name}={configured}"
        );
    }
    tasks.run_forever("topic defaults", stop, writer.maintain());
    Ok(())
}

/// Without a base, the merge changes none of the cluster's existing values, which is safe.
fn load_base(file: &BaseFile) -> Values {
    file.load().unwrap_or_else(|error| {
        tracing::warn!(
            path = %file.path().display(),
            %error,
            "cannot read which topic defaults this broker has applied; the cluster keeps its values"
        );
        Values::new()
    })
}

struct DefaultsWriter {
    configured: Values,
    base: Values,
    base_file: BaseFile,
    controllers: Arc<ControllerClient>,
    images: watch::Receiver<Arc<MetadataImage>>,
}

impl DefaultsWriter {
    fn merge(&self) -> Merge {
        let cluster = cluster_defaults(&self.images.borrow());
        merge(&self.configured, &self.base, &cluster)
    }

    /// Retries until the controllers accept or reject the changes.
    async fn write_at_start(&mut self) -> Result<(), Fatal> {
        let mut backoff = RETRY_BACKOFF;
        while let Err(error) = self.write().await {
            match &error {
                // The change is too large while brokers are missing, possibly including this one.
                CallError::Refused(rejection)
                    if rejection.body.kafka_error == Some(KafkaError::PolicyViolation) =>
                {
                    break;
                }
                CallError::Refused(rejection) if !error.is_retriable() => {
                    return Err(self.rejection(&rejection.body.message));
                }
                _ => pause_after(&error, &mut backoff).await,
            }
        }
        Ok(())
    }

    fn rejection(&self, message: &str) -> Fatal {
        let names: Vec<String> = self.merge().changes.into_keys().collect();
        Fatal::Setting(ConfigError::Unusable {
            key: names.join("', '"),
            cause: format!(
                "the controllers rejected the new topic defaults: {message}; correct this broker's \
                 configuration, or the setting that conflicts with it"
            ),
        })
    }

    /// Merges again whenever the metadata changes.
    async fn maintain(mut self) {
        let mut backoff = RETRY_BACKOFF;
        loop {
            if let Err(error) = self.write().await {
                pause_after(&error, &mut backoff).await;
                continue;
            }
            backoff.reset();
            if self.images.changed().await.is_err() {
                // The metadata follower's task reports why it has ended.
                std::future::pending::<()>().await;
            }
        }
    }

    /// Commits the changes of a merge, and then saves its base.
    async fn write(&mut self) -> Result<(), CallError> {
        let before = cluster_defaults(&self.images.borrow_and_update());
        let Merge { changes, base, .. } = merge(&self.configured, &self.base, &before);
        if !changes.is_empty() {
            let entries = changes.clone().into_iter();
            self.commit(
                entries
                    .map(|(name, value)| ConfigEntry { name, value })
                    .collect(),
            )
            .await?;
        }
        if base != self.base {
            self.save_base(base).await;
        }
        // Other brokers can overwrite a value or restore a removed one at once, so this waits only
        // until the values that were set have changed.
        let has_changed = |image: &Arc<MetadataImage>| {
            let after = cluster_defaults(image);
            let mut set = changes.iter().filter(|(_, value)| value.is_some());
            set.all(|(name, _)| after.get(name) != before.get(name))
        };
        let mut images = self.images.clone();
        let _ = tokio::time::timeout(CHANGE_TIMEOUT, images.wait_for(has_changed)).await;
        Ok(())
    }

    async fn commit(&self, configs: Vec<ConfigEntry>) -> Result<(), CallError> {
        let change = AlterBrokerConfigsRequest {
            broker_id: None,
            configs,
            validate_only: false,
        };
        let request = Request::post(paths::BROKER_CONFIGS).json(&change);
        let _: BrokerConfigs = self.controllers.change(request, CHANGE_TIMEOUT).await?;
        let describe = |ConfigEntry { name, value }: &ConfigEntry| match value {
            Some(value) => format!("{name}={value}"),
            None => format!("{name} removed"),
        };
        let changes: Vec<String> = change.configs.iter().map(describe).collect();
        tracing::info!(
            changes = changes.join(", "),
            "applied this broker's topic defaults to the cluster"
        );
        Ok(())
    }

    /// A broker with a full disk must still start, so a failure is only logged.
    async fn save_base(&mut self, base: Values) {
        self.base.clone_from(&base);
        let file = self.base_file.clone();
        let saved = trimaran_runtime::spawn_blocking(move || file.save(base)).await;
        if let Err(error) = saved.unwrap_or_else(|error| Err(error.into())) {
            tracing::warn!(
                path = %self.base_file.path().display(),
                %error,
                "cannot record which topic defaults this broker has applied; correct the cause, and \
                 restart the broker before changing them in its configuration"
            );
        }
    }
}

fn cluster_defaults(image: &MetadataImage) -> Values {
    let owned = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
    image.configs.cluster().map(owned).collect()
}

/// Waits before a retry, and logs the first of consecutive failures.
async fn pause_after(error: &CallError, backoff: &mut Backoff) {
    if backoff.failures() == 0 {
        tracing::warn!(%error, "cannot apply this broker's topic defaults yet; retrying");
    }
    tokio::time::sleep(backoff.next_delay()).await;
}
