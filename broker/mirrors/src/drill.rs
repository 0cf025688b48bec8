//! [`MirrorOps::compare_restore`]: compares restored topics with their originals, by offset and by live key.

use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::json;
use trimaran_api::rest::backup::CompareRestoreRequest;
use trimaran_api::rest::mirrors::{Verification, VerifyCursor};
use trimaran_broker_ops::{OpResult, RequestContext};
use trimaran_metadata::record::SourceCredentials;
use trimaran_metadata::settings::COORDINATOR_TOPICS;
use trimaran_metadata::{MetadataImage, TopicImage};
use trimaran_mirror::source::Source;
use trimaran_types::{Offset, PartitionIndex, TopicName};

use super::verify::{Origin, TopicPair, Verifier};
use super::{MirrorOps, conflict};

/// The most topics that one request looks at.
const TOPICS_MAX: usize = 64;

impl MirrorOps {
    /// Compares the restored records with those of the cluster `source` for a few seconds, and returns where to continue.
    ///
    /// # Errors
    /// Fails without Alter on the cluster, without a bucket, or if either side cannot be read.
    pub fn compare_restore<'a>(
        &'a self,
        context: &'a RequestContext,
        request: CompareRestoreRequest,
    ) -> BoxFuture<'a, OpResult<Verification>> {
        let details = json!({ "source": request.source, "topics": request.topics });
        Box::pin(self.administer(
            context,
            "compare_restore",
            details,
            self.compare_step(request),
        ))
    }

    async fn compare_step(&self, request: CompareRestoreRequest) -> OpResult<Verification> {
        self.backup.require_bucket()?;
        let (image, from) = (self.metadata.image(), request.from.as_ref());
        let mut topics = select(&image, &request.topics)?;
        let mut result = Verification {
            partitions_total: topics.iter().map(|topic| topic.partition_count()).sum(),
            ..Verification::default()
        };
        if from.is_none() {
            result.not_compared.push(
                "the groups' offsets, the settings, the schemas and the access rules".to_owned(),
            );
        }
        topics.retain(|topic| from.is_none_or(|from| from.topic <= topic.name));
        let later = topics.get(TOPICS_MAX).map(|topic| VerifyCursor {
            topic: topic.name.clone(),
            partition: PartitionIndex(0),
            offset: Offset::ZERO,
            end: None,
        });
        topics.truncate(TOPICS_MAX);
        let ids: Vec<_> = topics.iter().map(|topic| topic.topic_id).collect();
        let provenances = stream::iter(ids).map(|id| self.backup.provenance(id));
        let provenances: Vec<_> = provenances
            .buffered(TOPICS_MAX)
            .boxed()
            .try_collect()
            .await?;
        let names: Vec<&str> = provenances
            .iter()
            .flatten()
            .map(|it| it.name.as_str())
            .collect();
        let credentials = SourceCredentials(request.source_config.0);
        let source = Box::pin(Source::new(&request.source, &credentials, None)).await?;
        let mut verifier = Verifier::new(self, &image, source, &names, result).await?;
        for (topic, provenance) in topics.into_iter().zip(&provenances) {
            let Some(provenance) = provenance else {
                let omitted = format!("topic {}, whose records are not from a restore", topic.name);
                verifier.result.not_compared.push(omitted);
                continue;
            };
            let pair = TopicPair {
                topic,
                source_name: provenance.name.as_str(),
                origin: Origin::Restored(&provenance.partitions),
            };
            if !verifier.verify_topic(&pair, from).await? {
                return Ok(verifier.result);
            }
        }
        verifier.result.next = later;
        Ok(verifier.result)
    }
}

/// Returns the topics with these `names`, or all, sorted by name.
fn select<'a>(image: &'a MetadataImage, names: &[TopicName]) -> OpResult<Vec<&'a TopicImage>> {
    if let Some(name) = names
        .iter()
        .find(|name| image.topics.by_name(name).is_none())
    {
        return Err(conflict(format!("this cluster has no topic '{name}'")));
    }
    let topics = image.topics.iter().filter(|topic| match names.is_empty() {
        true => !COORDINATOR_TOPICS.contains(&topic.name.as_str()),
        false => names.contains(&topic.name),
    });
    let topics: Vec<_> = topics.collect();
    match topics.iter().find(|topic| topic.is_closed) {
        Some(topic) => Err(conflict(format!(
            "the restore of '{}' is unfinished",
            topic.name
        ))),
        None => Ok(topics),
    }
}
