//! Restores random checkpoints into new clusters with other defaults, and compares them with the history (P-TIER).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::json;
use tokio::sync::oneshot;
use trimaran_api::paths;
use trimaran_api::rest::backup::{BackupCheckpoint, BackupTopic, CheckpointList, Restoration};
use trimaran_tests::history::{FinalRead, History, Recorder};
use trimaran_types::{Offset, Timestamp};

use super::{check_in_sync, wait_for};
use crate::cluster::{Cluster, Settings};
use crate::runtime::{Violation, random};
use crate::scenario::{self, START_LIMIT};
use crate::seed::Results;
use crate::store;
use crate::workloads::{
    COMPACTED_TOPIC, EXPIRING_TOPIC, GroupOffsets, INPUT_TOPIC, Plan, Workload, Workloads,
};

const RESTORABLE: &str = "P-TIER restorable";
const LIMIT: Duration = Duration::from_secs(180);
/// The host prefix of each restored cluster.
const PREFIXES: [&str; 3] = ["r1-", "r2-", "r3-"];

/// Includes the topics that are neither tiered nor compacted in the backup.
pub(crate) async fn back_up_all_topics(cluster: &Cluster) -> Result<(), Violation> {
    let body = json!({ "configs": [{ "name": "remote.log.backup.all.topics", "value": "true" }] });
    let change = async || cluster.change(paths::BROKER_CONFIGS, &body).await.map(drop);
    wait_for("cluster-starts", START_LIMIT, change).await
}

const fn is_consistent(checkpoint: &BackupCheckpoint) -> bool {
    checkpoint.inconsistency.is_none() && checkpoint.caveat.is_none()
}

/// Destroys the cluster, and checks some of its consistent checkpoints. `plan` is that of its clients.
pub(crate) async fn check(
    cluster: &Cluster,
    plan: &Plan,
    results: &Results,
) -> Result<(), Violation> {
    wait_for(RESTORABLE, LIMIT, async || {
        match list(cluster).await?.checkpoints.last() {
            Some(newest) if is_consistent(newest) => Ok(()),
            newest => Err(format!("the newest checkpoint is {newest:?}")),
        }
    })
    .await?;
    cluster.nodes().for_each(|node| node.kill());
    let history = results.recorder.history();
    let mut used = Vec::new();
    for prefix in PREFIXES {
        let restored = Cluster::start(cluster.settings.for_restore(prefix));
        wait_for("cluster-starts", START_LIMIT, async || {
            check_in_sync(&restored)
        })
        .await?;
        let mut candidates = wait_for(RESTORABLE, LIMIT, async || list(&restored).await)
            .await?
            .checkpoints;
        candidates.retain(|checkpoint| is_consistent(checkpoint) && !used.contains(&checkpoint.at));
        // The first restore gets the newest checkpoint, which is sure to have the workloads' topics.
        let newest = candidates.last().filter(|_| used.is_empty()).cloned();
        let at = newest.unwrap_or_else(|| random::pick(&candidates)).at;
        used.push(at);
        check_checkpoint(&restored, at, plan, &history).await?;
        restored.nodes().for_each(|node| node.kill());
        if candidates.len() == 1 {
            break;
        }
    }
    Ok(())
}

async fn list(cluster: &Cluster) -> Result<CheckpointList, String> {
    let path = format!(
        "{}?from={}",
        paths::BACKUP_CHECKPOINTS,
        Settings::BUCKET_URL
    );
    cluster.admin.get(&cluster.brokers[0], &path).await
}

async fn check_checkpoint(
    cluster: &Cluster,
    at: Timestamp,
    original: &Plan,
    history: &History,
) -> Result<(), Violation> {
    let plan = Plan {
        is_mirrored: original.is_mirrored,
        ..scenario::plan(0, cluster, original.enabled.iter().copied().collect())
    };
    let has_copier = plan.enabled.contains(&Workload::Transactions);
    let recorder = Recorder::default();
    let workloads = Workloads::new(plan, recorder.clone());
    let names = workloads.topics();
    let (restored, has_restored) = oneshot::channel();
    let (sender, offsets) = oneshot::channel();
    cluster.clients.start(async move {
        let read = async {
            let first_positions = match has_copier {
                true => Box::pin(workloads.await_positions()).await,
                false => GroupOffsets::new(),
            };
            has_restored.await?;
            workloads.read_topics().await?;
            anyhow::Ok((first_positions, workloads.fetch_offsets().await?))
        };
        let _ = sender.send(read.await.map_err(|error| format!("{error:#}")));
    });
    let topics = restore(cluster, at).await?;
    let is_restored = |name: &&str| topics.iter().any(|topic| topic.name.as_str() == *name);
    if !names.iter().all(is_restored) {
        // The checkpoint precedes the workloads.
        cluster.clients.kill();
        return Ok(());
    }
    let _ = restored.send(());
    let failure = |check, detail: String| {
        Violation::new(check, format!("in the checkpoint of {at}, {detail}"))
    };
    let (first_positions, offsets) = offsets
        .await
        .unwrap_or_else(|error| Err(error.to_string()))
        .map_err(|detail| failure(RESTORABLE, detail))?;
    cluster.clients.kill();
    for (key, first) in first_positions {
        if offsets[&key] != first {
            let detail = format!(
                "a running consumer {key:?} began at {first} instead of {}",
                offsets[&key]
            );
            return Err(failure("P-TIER closed-topics", detail));
        }
    }
    let reads = recorder.history().final_reads;
    for read in reads.iter().filter(|read| read.topic != EXPIRING_TOPIC) {
        let checked = check_records(read, &topics, history);
        checked.map_err(|cause| {
            failure(
                "P-TIER restored-records",
                format!("{}-{} {cause}", read.topic, read.partition),
            )
        })?;
    }
    check_pipelines(&reads, &offsets, history)
        .map_err(|detail| failure("P-TIER consistent-cut", detail))?;
    store::with(|store| store.objects.count("restored checkpoints", 1));
    Ok(())
}

/// Restores the checkpoint, and returns its topics.
async fn restore(cluster: &Cluster, at: Timestamp) -> Result<Vec<BackupTopic>, Violation> {
    let step = async |dry_run: bool| {
        let request = json!({ "from": Settings::BUCKET_URL, "at": at, "dry_run": dry_run });
        let response = cluster
            .admin
            .post(&cluster.brokers[0], paths::RESTORE, &request)
            .await?;
        serde_json::from_value::<Restoration>(response).map_err(|error| error.to_string())
    };
    let preview = wait_for(RESTORABLE, LIMIT, async || {
        step(true)
            .await?
            .preview
            .ok_or_else(|| "no preview".to_owned())
    })
    .await?;
    wait_for(RESTORABLE, 4 * LIMIT, async || {
        match step(false).await?.is_complete {
            true => Ok(()),
            false => Err("the restore is unfinished".to_owned()),
        }
    })
    .await?;
    Ok(preview.backup.topics)
}

/// Succeeds if a restored partition has the checkpoint's offsets, and every acknowledged record between them.
fn check_records(
    read: &FinalRead,
    topics: &[BackupTopic],
    history: &History,
) -> Result<(), String> {
    let topic = topics
        .iter()
        .find(|topic| topic.name.as_str() == read.topic)
        .ok_or("is not in the backup")?;
    let saved = &topic.partitions[read.partition.0 as usize];
    let markers = saved.open_transactions.len() as i64;
    if read.start > saved.start_offset
        || read.end.0 != saved.end_offset.0 + markers
        || read.stable_end != Some(read.end)
    {
        return Err(format!(
            "has the offsets {} to {}, stable to {:?}, instead of {saved:?}",
            read.start, read.end, read.stable_end
        ));
    }
    let attempts = history
        .attempts
        .iter()
        .filter(|attempt| attempt.topic == read.topic && attempt.partition == read.partition);
    let values: BTreeMap<_, _> = read
        .records
        .iter()
        .map(|record| (record.offset, record.value))
        .collect();
    for attempt in attempts
        .clone()
        .filter(|attempt| attempt.transaction.is_none() && !attempt.tombstone)
    {
        let Some(offset) = attempt
            .acked_offset()
            .filter(|offset| (read.start..saved.end_offset).contains(offset))
        else {
            continue;
        };
        let is_superseded = || {
            let mut tombstones = attempts
                .clone()
                .filter(|other| other.tombstone && other.key == attempt.key);
            read.records
                .iter()
                .any(|record| record.key == attempt.key && record.offset > offset)
                || tombstones.any(|tombstone| {
                    tombstone
                        .acked_offset()
                        .is_none_or(|later| (offset..saved.end_offset).contains(&later))
                })
        };
        if values.get(&offset) != Some(&Some(attempt.value))
            && !(read.topic == COMPACTED_TOPIC && is_superseded())
        {
            return Err(format!("lacks the record at offset {offset}"));
        }
    }
    // The offsets after the checkpoint's end have the restore's abort markers.
    check_deleted_keys(read, saved.end_offset, history)
}

/// Succeeds if no key of a restored partition has a value that an acknowledged tombstone before its end has deleted.
fn check_deleted_keys(read: &FinalRead, end: Offset, history: &History) -> Result<(), String> {
    let latest: BTreeMap<_, _> = read.records.iter().map(|it| (it.key, it)).collect();
    let tombstones = history.attempts.iter().filter(|attempt| {
        let is_here = attempt.topic == read.topic && attempt.partition == read.partition;
        is_here && attempt.tombstone && attempt.transaction.is_none()
    });
    for tombstone in tombstones {
        if let Some(offset) = tombstone.acked_offset().filter(|offset| *offset < end)
            && let Some(record) = latest.get(&tombstone.key)
            && !record.tombstone
            && record.offset < offset
        {
            return Err(format!(
                "has {record:?}, which was deleted at offset {offset}"
            ));
        }
    }
    Ok(())
}

/// Succeeds if each copier's output has exactly the input records before its offsets, once each.
fn check_pipelines(
    reads: &[FinalRead],
    offsets: &GroupOffsets,
    history: &History,
) -> Result<(), String> {
    let sources: BTreeMap<_, _> = history
        .attempts
        .iter()
        .filter_map(|attempt| Some((attempt.value, attempt.source.as_ref()?)))
        .collect();
    let copiers: BTreeSet<&str> = sources
        .values()
        .map(|source| source.group.as_str())
        .collect();
    for (&(group, partition), &committed) in offsets
        .iter()
        .filter(|((group, _), _)| copiers.contains(group))
    {
        let outputs = reads
            .iter()
            .filter(|read| read.topic == group)
            .flat_map(|read| &read.records);
        let copied = outputs
            .filter_map(|record| sources.get(&record.value?))
            .filter(|source| source.partition == partition);
        let mut copied: Vec<_> = copied.map(|source| source.offset).collect();
        copied.sort();
        let inputs = reads
            .iter()
            .filter(|read| read.topic == INPUT_TOPIC && read.partition == partition)
            .flat_map(|read| &read.records);
        let consumed: Vec<_> = inputs
            .map(|record| record.offset)
            .filter(|offset| *offset < committed)
            .collect();
        if copied != consumed {
            return Err(format!(
                "{group} has consumed {} records of partition {partition}, but its output has {}",
                consumed.len(),
                copied.len()
            ));
        }
    }
    Ok(())
}
