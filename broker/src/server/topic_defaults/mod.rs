//! Writes the topic defaults of a broker's configuration to the cluster metadata, where all replicas
//! and the controllers read them.
//!
//! From `metadata.version` 12, the metadata stores the file as a layer of its own (ADR 0072). Below, the
//! values become dynamic cluster defaults: `merge` decides the changes, and `base_file` stores what the next
//! start needs to tell a changed configuration from a value that an operator has set (ADR 0041).

mod base_file;
mod merge;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use trimaran_api::controller::{AlterBrokerConfigsRequest, BrokerConfigs, BrokerFile, ConfigEntry};
use trimaran_api::paths;
use trimaran_api::rpc::{CallError, Request};
use trimaran_broker_cluster::ControllerClient;
use trimaran_broker_cluster::session::SessionState;
use trimaran_commit_log::{Disk, LogDir};
use trimaran_config::ConfigError;
use trimaran_metadata::{MetadataImage, MetadataVersion};
use trimaran_types::{Backoff, BrokerId, KafkaError};

use self::base_file::BaseFile;
use self::merge::{Merge, Values, merge};
use super::Fatal;
use super::config::BrokerConfig;
use super::membership::RegisteredBroker;
use super::tasks::Tasks;

/// The timeout for committing the changes, and again for receiving them in the metadata feed.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_BACKOFF: Backoff = Backoff::from_millis(100, 5_000);

/// Publishes the configured topic defaults, and returns once the broker's image has them. From then on, a
/// task publishes them again whenever the metadata lacks them.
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
        broker_id: config.broker_id,
        session: member.state.clone(),
        configured: config.logs.topic_defaults.clone(),
        base: load_base(&base_file),
        base_file,
        controllers: Arc::clone(&member.controllers),
        images: member.image.clone(),
    };
    let is_stored = has_stored_file(&writer.images.borrow(), config.broker_id);
    if writer.configured.is_empty() && writer.base.is_empty() && !is_stored {
        return Ok(());
    }
    writer.write_at_start().await?;
    writer.warn_about_overrides();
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
    broker_id: BrokerId,
    session: watch::Receiver<SessionState>,
    configured: Values,
    base: Values,
    base_file: BaseFile,
    controllers: Arc<ControllerClient>,
    images: watch::Receiver<Arc<MetadataImage>>,
}

impl DefaultsWriter {
    /// Returns the configured values that differ from the cluster's, each with the cluster's.
    fn differences(&self) -> Vec<(&str, &str, Option<String>)> {
        let image = self.images.borrow();
        let values = self.configured.iter().map(|(name, value)| {
            let current = image.configs.cluster_value(name).map(str::to_owned);
            (name.as_str(), value.as_str(), current)
        });
        let differing = values.filter(|(_, value, current)| current.as_deref() != Some(value));
        differing.collect()
    }

    fn warn_about_overrides(&self) {
        for (name, configured, current) in self.differences() {
            let Some(value) = current else { continue };
            let image = Arc::clone(&self.images.borrow());
            let in_files = image.configs.file_defaults().get(name);
            let command = match in_files.is_some_and(|it| it == configured) {
                true => format!("unset {name}"),
                false => format!("set {name}={configured}"),
            };
            tracing::warn!(
                "the cluster default {name}={value} takes precedence over this broker's configuration, \
                 because an operator or a broker with another configuration has set it; to change it, \
                 run: trimaran config {command}"
            );
        }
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
        let mut names: Vec<&str> = self.differences().iter().map(|(name, ..)| *name).collect();
        let removed = self
            .base
            .keys()
            .filter(|it| !self.configured.contains_key(*it));
        names.extend(removed.map(String::as_str));
        Fatal::Setting(ConfigError::Unusable {
            key: names.join("', '"),
            cause: format!(
                "the controllers rejected the new topic defaults: {message}; correct this broker's \
                 configuration, or the setting that conflicts with it"
            ),
        })
    }

    /// Writes again whenever the metadata changes.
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

    async fn write(&mut self) -> Result<(), CallError> {
        loop {
            let image = Arc::clone(&self.images.borrow_and_update());
            if !has_file_layer(&image) {
                return self.write_merged(cluster_defaults(&image)).await;
            }
            if self.is_settled(&image) {
                break;
            }
            self.commit(Vec::new()).await?;
            let mut images = self.images.clone();
            let settled = images.wait_for(|it| !has_file_layer(it) || self.is_settled(it));
            let _ = tokio::time::timeout(CHANGE_TIMEOUT, settled).await;
        }
        // The base shows the next start whether the file was edited.
        if self.base != self.configured {
            self.save_base(self.configured.clone()).await;
        }
        Ok(())
    }

    /// Returns whether `image` has this process's file, or shows that another process has replaced this one.
    fn is_settled(&self, image: &MetadataImage) -> bool {
        let stored = image.configs.broker_files().get(&self.broker_id);
        let epoch = self.session.borrow().broker_epoch;
        let registration = image.brokers.get(self.broker_id);
        stored.map_or(self.configured.is_empty(), |it| *it == self.configured)
            || registration.is_none_or(|it| it.broker_epoch > epoch)
    }

    /// Commits the changes of a merge into the dynamic values `before`, and then saves its base.
    async fn write_merged(&mut self, before: Values) -> Result<(), CallError> {
        let Merge { changes, base } = merge(&self.configured, &self.base, &before);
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
        // Other brokers can overwrite a value at once, and their files can keep a removed one, so this waits
        // only until the values that were set have changed.
        let has_changed = |image: &Arc<MetadataImage>| {
            let after = cluster_defaults(image);
            let mut set = changes.iter().filter(|(_, value)| value.is_some());
            has_file_layer(image) || set.all(|(name, _)| after.get(name) != before.get(name))
        };
        let mut images = self.images.clone();
        let _ = tokio::time::timeout(CHANGE_TIMEOUT, images.wait_for(has_changed)).await;
        Ok(())
    }

    async fn commit(&self, configs: Vec<ConfigEntry>) -> Result<(), CallError> {
        let change = AlterBrokerConfigsRequest {
            is_from_client: false,
            broker_id: None,
            configs,
            validate_only: false,
            file: Some(BrokerFile {
                broker_id: self.broker_id,
                values: self.configured.clone(),
                previous: self.base.clone(),
            }),
        };
        let request = Request::post(paths::BROKER_CONFIGS).json(&change);
        let _: BrokerConfigs = self.controllers.change(request, CHANGE_TIMEOUT).await?;
        tracing::info!(
            defaults = ?self.configured,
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

fn has_file_layer(image: &MetadataImage) -> bool {
    image.metadata_version() >= MetadataVersion::V12
}

fn has_stored_file(image: &MetadataImage, broker: BrokerId) -> bool {
    image.configs.broker_files().contains_key(&broker)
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
