//! [`MirrorOps::check_mirror`]: reports what a mirror would copy, and changes nothing.

use std::collections::BTreeMap;

use futures_util::future::BoxFuture;
use serde_json::json;
use tokio::time::Instant;
use trimaran_api::rest::mirrors::{CheckMirrorRequest, CheckedTopic, MirrorCheck};
use trimaran_broker_ops::{OpResult, RequestContext};
use trimaran_metadata::record::{Mirror, MirrorScope, SourceCredentials};
use trimaran_metadata::settings::default_replication_factor;
use trimaran_mirror::rules::catalog::Deviation;
use trimaran_mirror::rules::selection::Selection;
use trimaran_mirror::source::{Boundary, Source, SourceCluster};
use trimaran_types::Offset;

use super::readiness::omissions;
use super::schemas::SchemaMirror;
use super::sync::{TopicPlan, plan_topics};
use super::{MirrorOps, manage};

/// How long the check looks for old message formats.
const SAMPLING_TIME: std::time::Duration = std::time::Duration::from_secs(10);

type OffsetsByTopic = BTreeMap<String, Vec<Option<Offset>>>;

impl MirrorOps {
    /// Reads a cluster, and reports what a mirror of it would and would not copy.
    ///
    /// # Errors
    /// Fails if an option is invalid, or the source does not describe its topics.
    pub fn check_mirror<'a>(
        &'a self,
        context: &'a RequestContext,
        request: CheckMirrorRequest,
    ) -> BoxFuture<'a, OpResult<MirrorCheck>> {
        Box::pin(async move {
            self.administer(
                context,
                "check_mirror",
                json!({ "source": request.source }),
                async {
                    let credentials = SourceCredentials(request.source_config.0);
                    let scope = request.options.into();
                    manage::validate(&credentials, &scope)?;
                    let schemas =
                        SchemaMirror::new(&self.schemas, &scope, Some(&credentials)).await?;
                    let mut source = Source::new(&request.source, &credentials, None).await?;
                    let mut cluster = source.describe(None).await?;
                    let plan =
                        plan_topics(&mut source, &cluster, &self.metadata.image(), None, &scope)
                            .await?;
                    let mut check = MirrorCheck {
                        source_cluster_id: cluster.id.clone(),
                        source_brokers: cluster.brokers.len(),
                        ..MirrorCheck::default()
                    };
                    let mirror = unnamed_mirror(&cluster, scope.clone());
                    let facts = self.local_facts();
                    check.omissions =
                        plan.omissions(&facts.image, &scope, self.tiers_copies(&scope));
                    check.omissions.extend(omissions(&facts, &mirror));
                    cluster
                        .topics
                        .retain(|name, _| plan.copied.contains_key(name));
                    Box::pin(check_topics(&mut source, &cluster, plan, &mut check)).await;
                    Box::pin(check_groups(
                        &mut source,
                        &cluster,
                        &Selection::new(&scope)?,
                        &mut check,
                    ))
                    .await;
                    Box::pin(self.check_access(&mut source, &scope, &mut check)).await;
                    if let Some(schemas) = schemas {
                        let (subjects, problems) = Box::pin(schemas.check()).await;
                        check.schema_subjects = subjects;
                        check.warnings.extend(problems);
                    }
                    if scope.standby {
                        Box::pin(self.check_standby(&mut source, &mirror, &mut check)).await;
                    }
                    self.check_space(&mut check).await;
                    check
                        .warnings
                        .extend(self.require_level().err().map(|error| error.message));
                    Ok(check)
                },
            )
            .await
        })
    }

    async fn check_standby(&self, source: &mut Source, mirror: &Mirror, check: &mut MirrorCheck) {
        match self.check_new_standby(mirror, source).await {
            Ok(plan) => {
                let missing = plan
                    .unequal_users
                    .iter()
                    .filter(|(_, deviation)| *deviation == Deviation::Missing);
                check.missing_users = missing.map(|(name, _)| name.clone()).collect();
            }
            Err(error) => check.warnings.push(error.message),
        }
    }

    async fn check_access(
        &self,
        source: &mut Source,
        scope: &MirrorScope,
        check: &mut MirrorCheck,
    ) {
        match source.acls().await {
            Ok(acls) => check.acls = acls.map(|acls| acls.len()),
            Err(error) => check
                .warnings
                .push(format!("the source's ACLs cannot be read: {error}")),
        }
        match source.quotas().await {
            Ok(quotas) => check.quotas = Some(quotas.len()),
            Err(error) => check
                .warnings
                .push(format!("the source's quotas cannot be read: {error}")),
        }
        for (count, is_copied, what) in [
            (check.acls, scope.copy_acls, "ACLs"),
            (check.quotas, scope.copy_quotas, "quotas"),
        ] {
            if count > Some(0) && !is_copied && !scope.standby {
                check.warnings.push(format!(
                    "the source has {what}, which are copied only on request"
                ));
            }
        }
        match source.scram_users().await {
            Ok(users) => {
                let image = self.metadata.image();
                check.missing_users = users
                    .into_iter()
                    .filter(|name| image.users.get(name).is_none())
                    .collect();
            }
            Err(error) => check
                .warnings
                .push(format!("the source's users cannot be listed: {error}")),
        }
    }

    async fn check_space(&self, check: &mut MirrorCheck) {
        let configured = self.topics.default_replication_factor();
        let factor =
            configured.unwrap_or_else(|| default_replication_factor(&self.metadata.image()));
        check.replication_factor = usize::try_from(factor).unwrap_or(1);
        let bytes: Option<u64> = check.topics.iter().map(|topic| topic.bytes).sum();
        check.required_bytes = bytes.map(|bytes| bytes.saturating_mul(factor.unsigned_abs()));
        let reports = self.reports().await.into_values();
        check.free_bytes = reports.map(|report| report?.free_bytes).sum();
        if let (Some(required), Some(free)) = (check.required_bytes, check.free_bytes)
            && required > free
        {
            check.warnings.push(format!(
                "the topics need {required} bytes, and the brokers have {free}"
            ));
        }
    }
}

/// Returns the mirror that a check describes.
fn unnamed_mirror(source: &SourceCluster, scope: MirrorScope) -> Mirror {
    Mirror {
        name: String::new(),
        source: String::new(),
        source_cluster_id: source.id.clone(),
        credentials: None,
        scope,
        is_paused: false,
        adds_topics: true,
        skipped_topics: Vec::new(),
        source_history: None,
    }
}

async fn check_topics(
    source: &mut Source,
    cluster: &SourceCluster,
    plan: TopicPlan,
    check: &mut MirrorCheck,
) {
    let sizes = source.sizes(cluster).await;
    if let Err(error) = &sizes {
        check.warnings.push(format!(
            "the sizes of the source's topics cannot be read: {error}"
        ));
    }
    let starts = source.offsets(cluster, Boundary::Start).await;
    let ends = source.offsets(cluster, Boundary::End).await;
    check.skipped_topics = [plan.skipped, plan.excluded].concat();
    check
        .skipped_topics
        .sort_by(|left, right| left.name.cmp(&right.name));
    for (name, settings) in plan.copied {
        let ranges = starts[&name].iter().zip(&ends[&name]);
        let lengths: Vec<_> = ranges
            .filter_map(|(start, end)| Some((*end)?.distance_from((*start)?)))
            .collect();
        if lengths.len() < ends[&name].len() {
            check.warnings.push(format!(
                "topic {name} has a partition that does not report its offsets"
            ));
        }
        if settings.is_source_tiered {
            check.warnings.push(format!(
                "topic {name} is tiered, and the source does not report the size of its remote records"
            ));
        }
        check.topics.push(CheckedTopic {
            partitions: ends[&name].len(),
            offsets: lengths
                .iter()
                .fold(0, |sum: u64, length| sum.saturating_add_signed(*length)),
            bytes: sizes
                .as_ref()
                .ok()
                .filter(|_| !settings.is_source_tiered)
                .map(|sizes| sizes.get(&name).copied().unwrap_or(0)),
            settings: settings.copied,
            skipped_settings: settings.skipped,
            name,
        });
    }
    sample_records(source, cluster, (&starts, &ends), &mut check.warnings).await;
}

/// Reads the first batch of each partition, which shows missing permissions and old formats.
async fn sample_records(
    source: &mut Source,
    cluster: &SourceCluster,
    (starts, ends): (&OffsetsByTopic, &OffsetsByTopic),
    warnings: &mut Vec<String>,
) {
    let deadline = Instant::now() + SAMPLING_TIME;
    for (name, topic) in &cluster.topics {
        if Instant::now() > deadline {
            warnings.push(format!("there was no time to read the records of topic {name} and those after it; check fewer topics at once"));
            return;
        }
        for (index, (start, end)) in (0..).zip(starts[name].iter().zip(&ends[name])) {
            // Some brokers check the permission to read only with a fetch, so one is always sent.
            let Some(start) = start.filter(|_| start < end || index == 0) else {
                continue;
            };
            let problem = match source.read((name, topic.id), index, start, 1_024).await {
                Ok(read) if read.old_format_end.is_none() => continue,
                Ok(_) => "has records in message format 0 or 1, at which its copy stops until an operator skips them".to_owned(),
                Err(error) => format!("cannot be read: {error}"),
            };
            warnings.push(format!("topic {name} {problem}"));
            break;
        }
    }
}

async fn check_groups(
    source: &mut Source,
    cluster: &SourceCluster,
    selection: &Selection,
    check: &mut MirrorCheck,
) {
    let groups = source
        .groups(cluster, &selection.groups)
        .await
        .unwrap_or_else(|error| {
            check
                .warnings
                .push(format!("the source's groups cannot be listed: {error}"));
            Vec::new()
        });
    for group in groups {
        match group.offsets {
            Ok(offsets) if offsets.is_empty() => {}
            Ok(_) => check.groups.push(group.id),
            Err(error) => check.warnings.push(format!(
                "the offsets of group {} cannot be read: {error}",
                group.id
            )),
        }
    }
}
