//! `trimaran topic create`: creates a topic.

use clap::Args;
use reqwest::Method;
use trimaran_api::controller::ConfigEntry;
use trimaran_api::rest::{CreateTopicBody, TopicData, TopicV2};
use trimaran_metadata::settings::topic_setting;
use trimaran_types::TopicName;

use crate::config::config_entry;
use crate::connection::Connection;
use crate::failure::Result;

/// Arguments of `trimaran topic create`.
#[derive(Debug, Args)]
pub(crate) struct CreateArguments {
    /// The name of the new topic: up to 249 letters, digits, '.', '_' and '-'.
    pub(crate) topic: TopicName,
    /// The number of partitions. Default: the cluster's default (1).
    #[arg(short, long, value_parser = clap::value_parser!(i64).range(1..=10_000))]
    pub(crate) partitions: Option<i64>,
    /// The number of replicas per partition. Default: 3, or the number of brokers if there are
    /// fewer.
    #[arg(short, long, value_parser = clap::value_parser!(i64).range(1..=100))]
    pub(crate) replication_factor: Option<i64>,
    /// A setting, such as min.insync.replicas=2; may be repeated.
    #[arg(short, long = "config", value_name = "NAME=VALUE", value_parser = config_entry)]
    pub(crate) configs: Vec<ConfigEntry>,
}

impl CreateArguments {
    /// Creates the topic.
    pub(crate) async fn create(&self, connection: &Connection) -> Result<TopicData> {
        let cluster_id = connection.cluster_id().await?;
        let body = CreateTopicBody {
            topic_name: self.topic.to_string(),
            partitions_count: self.partitions,
            replication_factor: self.replication_factor,
            replicas_assignments: None,
            configs: self.configs.clone(),
            validate_only: false,
        };
        let path = format!("v3/clusters/{cluster_id}/topics");
        connection
            .send_mutation(Method::POST, &path, Some(&body))
            .await
    }

    /// Returns a warning if a topic with little redundancy has fewer replicas than the cluster's default asks for.
    pub(super) async fn replication_warning(
        &self,
        connection: &Connection,
        created: &TopicData,
    ) -> Option<String> {
        let replicas = created.replication_factor;
        if self.replication_factor.is_some() || replicas >= 3 {
            return None;
        }
        let path = format!(
            "v3/clusters/{}/broker-configs/default.replication.factor",
            created.cluster_id
        );
        let setting: serde_json::Value = connection.get(&path, &[]).await.ok()?;
        let default: usize = setting["value"]
            .as_str()
            .filter(|_| setting["is_default"] == false)?
            .parse()
            .ok()?;
        (default > replicas).then(|| {
            format!("warning: default.replication.factor is {default}, but only {replicas} of the brokers can take a replica")
        })
    }

    /// Describes how the existing topic differs from the options.
    pub(super) async fn differences(&self, connection: &Connection) -> Result<Vec<String>> {
        let existing: TopicV2 = connection
            .get(&format!("topics/{}", self.topic), &[])
            .await?;
        let replicas = existing
            .partitions
            .first()
            .map_or(0, |partition| partition.replicas.len());
        let counts = [
            ("partitions", self.partitions, existing.partitions.len()),
            ("replicas", self.replication_factor, replicas),
        ];
        let counts = counts.into_iter().filter_map(|(name, requested, actual)| {
            let requested =
                requested.filter(|requested| usize::try_from(*requested) != Ok(actual))?;
            Some(format!("{actual} {name} instead of {requested}"))
        });
        let settings = self.configs.iter().filter_map(|entry| {
            let (requested, actual) = (
                entry.value.as_deref()?,
                existing.configs.get(&entry.name)?.as_ref()?,
            );
            let stored = topic_setting(&entry.name)?
                .values
                .normalise(requested)
                .ok()?;
            (stored != *actual).then(|| format!("{}={actual} instead of {requested}", entry.name))
        });
        Ok(counts.chain(settings).collect())
    }
}

/// Returns a warning if `min.insync.replicas` exceeds the replication factor. The cluster accepts
/// this, as Kafka does, and lowers it to the number of replicas.
pub(crate) fn min_isr_warning(configs: &[ConfigEntry], created: &TopicData) -> Option<String> {
    let min_isr = configs
        .iter()
        .rfind(|it| it.name == "min.insync.replicas")?;
    let min_isr: usize = min_isr.value.as_ref()?.trim().parse().ok()?;
    let replicas = created.replication_factor;
    (min_isr > replicas).then(|| {
        format!(
            "warning: min.insync.replicas is {min_isr} and the topic has {replicas} replicas: \
             writes with acks=all need all of them, and fail while any is out of sync"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warns_if_min_isr_exceeds_the_replication_factor() {
        let created: TopicData = serde_json::from_value(serde_json::json!({
            "kind": "KafkaTopic", "metadata": { "self": "", "resource_name": "" },
            "cluster_id": "AAAAAAAAAAAAAAAAAAAAAg", "topic_name": "t", "is_internal": false,
            "replication_factor": 3, "partitions_count": 1,
            "partitions": { "related": "" }, "configs": { "related": "" },
            "partition_reassignments": { "related": "" },
        }))
        .unwrap();
        let min_isr_config =
            |value: &str| [config_entry(&format!("min.insync.replicas={value}")).unwrap()];
        assert_eq!(min_isr_warning(&[], &created), None);
        assert_eq!(min_isr_warning(&min_isr_config("3"), &created), None);
        let text = min_isr_warning(&min_isr_config("4"), &created).unwrap();
        assert!(text.contains("has 3 replicas"), "{text}");
    }
}
