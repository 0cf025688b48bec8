//! [`SourceQuery`]: what a mirror reads from a Trimaran source beyond Kafka's APIs. This file has both sides (ADR 0065).

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;
use trimaran_api::body::{from_msgpack, to_msgpack};
use trimaran_broker_coordinators::runtime::OFFSETS_TOPIC;
use trimaran_broker_ops::{OpError, OpResult, RequestContext};
use trimaran_metadata::record::SourceHistory;
use trimaran_metadata::settings::backs_up_all_topics;
use trimaran_metadata::{MetadataImage, MetadataRecord, catalog_records, has_same_catalog};
use trimaran_mirror::rules::failover_points::SourceCut;
use trimaran_mirror::source::{Source, SourceError};
use trimaran_security::acl::{Acl, Operation, Resource};
use trimaran_types::schemas::ContextName;
use trimaran_types::{KafkaError, Offset, TopicIdPartition};

use super::history::history_of;
use super::{MirrorOps, conflict, invalid};

/// The size at which a page of the catalog ends.
const PAGE_BYTES: usize = 4 * 1024 * 1024;
/// How many revisions of the catalog a broker keeps for their further pages.
const SERVED_CATALOGS_MAX: usize = 4;

/// A request to another cluster, which may run another release.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum SourceQuery {
    /// Returns a [`SourceSummary`].
    Summary,
    /// Returns the ACLs that the mirror of this name has copied.
    CopiedAcls(String),
    /// Returns the ids of the queues for which no record has expired.
    QueuesWithoutLoss,
    /// Returns the term and the time of the metadata log's entry at this index, unless that is purged.
    Entry(u64),
    /// Returns a [`SourceCut`].
    Cut { holds_commits: bool },
    /// Returns the [`CatalogPage`] that begins with the record `from`. It is empty if the version is `known`.
    Catalog {
        known: Option<CatalogVersion>,
        from: usize,
        /// The version of the first page. The source serves the rest of it, even if the catalog has changed since.
        #[serde(default)]
        continued: Option<CatalogVersion>,
    },
}

/// What every mirror needs to know of a Trimaran source.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct SourceSummary {
    /// The highest schema id in use, and the highest that was ever assigned or reserved, in each context.
    pub schema_ids: Vec<(ContextName, i32, i32)>,
    /// The cluster of which the source is itself a standby.
    pub standby_of: Option<String>,
    /// The position of the responding broker, which may be behind.
    #[serde(default)]
    pub history: Option<SourceHistory>,
    /// The topics that the caller may not describe. Only a caller that may read the catalog gets them.
    #[serde(default)]
    pub hidden_topics: Vec<String>,
    #[serde(default)]
    pub backs_up_all_topics: bool,
    /// The offsets that salvages have lost, in the topics that the caller may describe.
    #[serde(default)]
    pub lost_offsets: Vec<(TopicIdPartition, Vec<Range<Offset>>)>,
}

/// Identifies the content of a catalog.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct CatalogVersion {
    /// The term and the index of an entry in the metadata log, after which the catalog had this content.
    revision: (u64, u64),
    pub has_credentials: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct CatalogPage {
    pub version: CatalogVersion,
    pub records: Vec<MetadataRecord>,
    pub has_more: bool,
    /// The current position in the metadata log.
    #[serde(default)]
    pub history: Option<SourceHistory>,
}

/// The revisions of the catalog that this broker last served, each with an image that has it. The latest is first.
pub(crate) type ServedCatalogs = VecDeque<((u64, u64), Arc<MetadataImage>)>;

impl SourceQuery {
    /// Sends a query that a standby depends on.
    pub(super) async fn send<T: DeserializeOwned>(&self, source: &mut Source) -> OpResult<T> {
        let result = Box::pin(source.query(encode(self)?)).await?;
        decode(&result.ok_or_else(|| conflict("a standby's source must be a Trimaran cluster with metadata.version 11; for another source, use --acls, --quotas and --schema-registry"))?)
    }

    /// Returns `None` if the source lacks the API, or denies the query.
    pub(super) async fn try_send<T: DeserializeOwned>(
        &self,
        source: &mut Source,
    ) -> OpResult<Option<T>> {
        match Box::pin(source.query(encode(self)?)).await {
            Err(SourceError::Client(error))
                if error.kafka_error() == Some(KafkaError::ClusterAuthorizationFailed) =>
            {
                Ok(None)
            }
            result => result?.map(|bytes| decode(&bytes)).transpose(),
        }
    }
}

fn encode(message: &impl Serialize) -> OpResult<Vec<u8>> {
    to_msgpack(message)
        .map_err(|error| OpError::new(KafkaError::UnknownServerError, error.to_string()))
}

/// The decoder's message could quote a credential.
fn decode<T: DeserializeOwned>(bytes: &[u8]) -> OpResult<T> {
    from_msgpack(bytes).map_err(|_| {
        invalid("the other cluster's message is invalid; upgrade both clusters to the same release")
    })
}

/// Returns the size of a record in a page or an entry.
pub(super) fn record_bytes(record: &MetadataRecord) -> usize {
    encode(record).map_or(0, |bytes| bytes.len())
}

impl MirrorOps {
    /// Executes the encoded query of another cluster's mirror, and returns the encoded result.
    ///
    /// # Errors
    /// Fails without Describe on the cluster. The queries of a standby hold commits and reveal everything, so they need Alter.
    pub fn describe_source<'a>(
        &'a self,
        context: &'a RequestContext,
        query: &'a [u8],
    ) -> BoxFuture<'a, OpResult<Vec<u8>>> {
        Box::pin(async move {
            self.authorizer
                .require_on_cluster(context, Operation::Describe)?;
            match decode(query)? {
                SourceQuery::Summary => encode(&self.summarise(context)),
                SourceQuery::CopiedAcls(mirror) => encode(
                    &self
                        .metadata
                        .image()
                        .mirrors
                        .acls_of(&mirror)
                        .collect::<Vec<&Acl>>(),
                ),
                SourceQuery::QueuesWithoutLoss => {
                    let mut queues = Box::pin(self.queues.all_queues()).await?;
                    queues.retain(|queue| {
                        queue
                            .partitions
                            .iter()
                            .all(|partition| partition.counts.expired == 0)
                    });
                    encode(&queues.iter().map(|queue| &queue.group).collect::<Vec<_>>())
                }
                SourceQuery::Entry(index) => {
                    self.authorizer
                        .require_on_cluster(context, Operation::Alter)?;
                    let entry = Box::pin(self.controllers.metadata_entry(index)).await?;
                    encode(&entry.map(|entry| (entry.term, entry.timestamp)))
                }
                SourceQuery::Cut { holds_commits } => {
                    let image = self.image_for_standby(context).await?;
                    // A standby that disconnects must not leave the commits held.
                    let cut =
                        tokio::spawn(Box::pin(self.clone().take_cut(image, holds_commits))).await;
                    encode(&cut.map_err(|error| {
                        OpError::new(KafkaError::UnknownServerError, error.to_string())
                    })??)
                }
                SourceQuery::Catalog {
                    known,
                    from,
                    continued,
                } => {
                    let current = self.image_for_standby(context).await?;
                    let history = history_of(&current);
                    let catalog = self.catalog_of(current, continued);
                    encode(&CatalogPage {
                        history,
                        ..self.catalog_page(context, catalog, known, from)
                    })
                }
            }
        })
    }

    /// Returns the current metadata. A stale image would make the standby undo changes.
    async fn image_for_standby(&self, context: &RequestContext) -> OpResult<Arc<MetadataImage>> {
        self.authorizer
            .require_on_cluster(context, Operation::Alter)?;
        if !self.has_standbys() {
            return Err(invalid(
                "the source of a standby needs metadata.version 11; run there: trimaran features upgrade",
            ));
        }
        self.schemas.catch_up_with_registry().await?;
        Ok(self.metadata.image())
    }

    async fn take_cut(
        self,
        before: Arc<MetadataImage>,
        holds_commits: bool,
    ) -> OpResult<SourceCut> {
        let mut cut = Box::pin(self.backup.cut_for_standby(&before, holds_commits)).await;
        self.schemas.catch_up_with_registry().await?;
        let after = self.metadata.image();
        let has_grown = after.topics.iter().any(|topic| {
            before
                .topics
                .get(topic.topic_id)
                .is_none_or(|old| old.partition_count() < topic.partition_count())
        });
        if has_grown {
            cut.inconsistency = Some("partitions were created during the cut".to_owned());
        }
        // The groups' offsets in a deleted topic are gone, but the standby keeps its own.
        cut.topics.retain(|id, _| after.topics.get(*id).is_some());
        if let Some(topic) = after
            .topics
            .iter()
            .find(|it| it.name.as_str() == OFFSETS_TOPIC)
        {
            let may_lack_commits = topic.partitions().map(|(partition, state)| {
                // Only a sole replica serves without its oldest segments, as in a cluster of one broker.
                let topic_id = topic.topic_id;
                let replica = self.router.local().get(TopicIdPartition {
                    topic_id,
                    partition,
                });
                let has_lost_start = replica.is_some_and(|it| it.status().lost_from.is_some());
                has_lost_start
                    || state.history.may_lack_commits
                    || !state.history.lost_offsets.is_empty()
            });
            cut.salvaged_coordinators = may_lack_commits.collect();
        }
        Ok(cut)
    }

    fn catalog_page(
        &self,
        context: &RequestContext,
        (revision, image): ((u64, u64), Arc<MetadataImage>),
        known: Option<CatalogVersion>,
        from: usize,
    ) -> CatalogPage {
        let principal = &context.principal;
        let version = CatalogVersion {
            revision,
            has_credentials: context.connection.is_tls()
                && !principal.is_anonymous()
                && self.authorizer.security.policy.is_super_user(principal),
        };
        let mut page = CatalogPage {
            version,
            records: Vec::new(),
            has_more: false,
            history: None,
        };
        if known == Some(version) {
            return page;
        }
        let mut bytes = 0;
        for mut record in catalog_records(&image).into_iter().skip(from) {
            if bytes >= PAGE_BYTES {
                page.has_more = true;
                break;
            }
            if !version.has_credentials {
                record.blank_credential();
            }
            bytes += record_bytes(&record);
            page.records.push(record);
        }
        let credentials = page
            .records
            .iter()
            .filter(|record| matches!(record, MetadataRecord::UserScramCredential(_)))
            .count();
        if version.has_credentials && credentials > 0 {
            self.authorizer.audit_change(
                context,
                "read_credentials",
                Resource::CLUSTER,
                json!({ "credentials": credentials }),
                &Ok(()),
            );
        }
        page
    }

    /// Returns the revision to serve, and an image that has it.
    fn catalog_of(
        &self,
        current: Arc<MetadataImage>,
        continued: Option<CatalogVersion>,
    ) -> ((u64, u64), Arc<MetadataImage>) {
        let mut served = self.served_catalogs.lock();
        let is_continued =
            |revision: &(u64, u64)| continued.is_some_and(|it| it.revision == *revision);
        if let Some(catalog) = served.iter().find(|(revision, _)| is_continued(revision)) {
            return catalog.clone();
        }
        let unchanged = served.pop_front_if(|(_, earlier)| has_same_catalog(earlier, &current));
        let position = (current.position.term, current.position.index);
        let catalog = (
            unchanged.map_or(position, |(revision, _)| revision),
            current,
        );
        served.push_front(catalog.clone());
        served.truncate(SERVED_CATALOGS_MAX);
        catalog
    }

    fn summarise(&self, context: &RequestContext) -> SourceSummary {
        let (image, access) = (self.metadata.image(), self.authorizer.access(context));
        let schemas = &image.schemas;
        let used: std::collections::BTreeMap<_, _> = schemas
            .schemas()
            .map(|schema| (&schema.context, schema.id.0))
            .collect();
        let ids = schemas.contexts_with_ids().into_iter().map(|context| {
            (
                context.clone(),
                used.get(&context).copied().unwrap_or(0),
                schemas.highest_id(&context).0,
            )
        });
        let reads_catalog = access.is_visible(Operation::Alter, Resource::CLUSTER);
        let names = image.topics.iter().map(|topic| topic.name.as_str());
        let hidden = names.filter(|name| {
            reads_catalog && !access.is_visible(Operation::Describe, Resource::topic(name))
        });
        let mut lost_offsets = Vec::new();
        for topic in image.topics.iter() {
            let (topic_id, resource) = (topic.topic_id, Resource::topic(topic.name.as_str()));
            for (partition, state) in topic.partitions() {
                let lost = &state.history.lost_offsets;
                if !lost.is_empty() && access.is_visible(Operation::Describe, resource) {
                    lost_offsets.push((
                        TopicIdPartition {
                            topic_id,
                            partition,
                        },
                        lost.to_vec(),
                    ));
                }
            }
        }
        SourceSummary {
            lost_offsets,
            schema_ids: ids.collect(),
            standby_of: image
                .mirrors
                .standby()
                .map(|mirror| mirror.source_cluster_id.clone()),
            history: history_of(&image),
            hidden_topics: hidden.map(str::to_owned).collect(),
            backs_up_all_topics: backs_up_all_topics(&image),
        }
    }
}
