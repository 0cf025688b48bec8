//! Determines whether a mirror can fail over now, and what that would lose.

use trimaran_api::rest::mirrors::{
    FailoverReadiness, FailoverVerdict, MirrorState, MirrorStatus, MirroredPartitionStatus,
};
use trimaran_metadata::record::Mirror;
use trimaran_types::Timestamp;

use super::status::{StatusFacts, largest};

/// The age up to which a copy counts as current.
const CURRENT_MS: u64 = 60_000;
/// The age beyond which a standby's last complete cut is reported.
pub(super) const CUT_OVERDUE_MS: u64 = 300_000;

/// Lists what a mirror's options leave out.
pub(super) fn omissions(facts: &StatusFacts, mirror: &Mirror) -> Vec<String> {
    let scope = &mirror.scope;
    let lacks_schemas = !scope.standby && scope.schema_registry.is_none();
    let items = [
        (
            lacks_schemas,
            "schemas, so records that have a schema id cannot be decoded here; pass --schema-registry, or --standby for a Trimaran source",
        ),
        (
            lacks_schemas && facts.image.schemas.schema_count() > 0,
            "schema ids: this cluster has schemas of its own, and decodes a copied record wrongly if the source gave its id to another schema",
        ),
        (!scope.standby && !scope.copy_acls, "ACLs; pass --acls"),
        (
            !scope.standby && !scope.copy_quotas,
            "quotas; pass --quotas",
        ),
        (
            !scope.standby,
            "users, ACLs on subjects, deletions of quotas and groups, group settings, and the progress of queues after their start offsets",
        ),
        (
            (scope.standby || scope.copy_acls)
                && !facts.enforces_acls
                && !facts.image.acls.is_empty(),
            "the enforcement of ACLs, because authorizer.mode is not 'enforce' here",
        ),
        (
            true,
            "broker settings, the topics' settings for replicas and storage, and the deletion of topics",
        ),
    ];
    items
        .into_iter()
        .filter(|(applies, _)| *applies)
        .map(|(_, item)| item.to_owned())
        .collect()
}

/// Assesses the read-only partitions that `is_known` selects. The causes name no topic, because the caller may not see all.
pub(super) fn assess(
    status: &MirrorStatus,
    is_known: impl Fn(&MirroredPartitionStatus) -> bool,
    consistent_at: Option<Timestamp>,
    now: Timestamp,
) -> FailoverReadiness {
    let partitions: Vec<_> = status
        .topics
        .iter()
        .flat_map(|topic| &topic.partitions)
        .filter(|partition| !partition.state.is_writable() && is_known(partition))
        .collect();
    let all = status.topics.iter().flat_map(|topic| &topic.partitions);
    let unfollowed = all
        .filter(|partition| partition.state.is_writable() && partition.lag_records > Some(0))
        .count();
    let (verdict, causes) = judge(status, &partitions, unfollowed);
    let missing = partitions.iter().map(|partition| {
        Some(
            partition
                .source_end?
                .distance_from(partition.mirrored_end?)
                .unsigned_abs(),
        )
    });
    // Otherwise the source's ends are outdated, or a cut has left topics out.
    let is_whole = status.skipped_topics.is_empty()
        && unfollowed == 0
        && partitions.iter().all(|partition| {
            !matches!(partition.state, MirrorState::Stopped | MirrorState::Paused)
        });
    let lag_ms = largest(partitions.iter().map(|partition| partition.lag_ms));
    FailoverReadiness {
        verdict,
        causes,
        missing_records: missing
            .sum::<Option<u64>>()
            .filter(|_| is_whole && partitions.iter().all(|it| !it.is_copied_again)),
        complete_until: lag_ms
            .map(|lag| Timestamp(now.0.saturating_sub_unsigned(lag)))
            .max(consistent_at.filter(|_| is_whole)),
        consistent_at,
    }
}

fn judge(
    status: &MirrorStatus,
    partitions: &[&MirroredPartitionStatus],
    unfollowed: usize,
) -> (FailoverVerdict, Vec<String>) {
    let count = |is_affected: fn(&MirroredPartitionStatus) -> bool| {
        partitions
            .iter()
            .filter(|partition| is_affected(partition))
            .count()
    };
    let obstacles = [
        (
            count(|partition| partition.state == MirrorState::Reversing),
            "partitions that are still being reversed",
        ),
        (
            count(|partition| partition.mirrored_end.is_none()),
            "partitions without a working leader in this cluster",
        ),
    ];
    let losses = [
        (
            count(|partition| partition.state == MirrorState::Stopped),
            "stopped partitions",
        ),
        (
            count(|partition| partition.state == MirrorState::Paused),
            "paused partitions",
        ),
        (
            count(|partition| partition.is_copied_again),
            "partitions that are being copied again",
        ),
        (
            count(|partition| partition.lag_ms.is_none_or(|lag| lag > CURRENT_MS)),
            "partitions that may be more than a minute behind",
        ),
        (
            unfollowed,
            "partitions that are writable here, and lack newer records of the source",
        ),
        (
            status.skipped_topics.len(),
            "selected topics that are not copied",
        ),
        (
            status.errors.len(),
            "errors in copying topics, settings, offsets, schemas or access rules",
        ),
        (
            status.conflicts.len(),
            "group offsets that differ from the source's",
        ),
    ];
    let causes: Vec<String> = obstacles
        .iter()
        .chain(&losses)
        .filter(|(count, _)| *count > 0)
        .map(|(count, cause)| format!("{cause}: {count}"))
        .collect();
    let verdict = match obstacles.iter().any(|(count, _)| *count > 0) {
        true => FailoverVerdict::Blocked,
        false if causes.is_empty() => FailoverVerdict::Ready,
        false => FailoverVerdict::Lossy,
    };
    (verdict, causes)
}

/// Adds what only the mirror's syncing broker knows.
pub(super) fn assess_sync(
    readiness: &mut FailoverReadiness,
    status: &MirrorStatus,
    lacks_positions: bool,
    now: Timestamp,
) {
    let is_older = |time: Option<Timestamp>, limit_ms| {
        time.is_none_or(|time| now.0.abs_diff(time.0) > limit_ms)
    };
    if is_older(status.synced_at, CURRENT_MS) {
        readiness.causes.push(
            "new topics, settings and group offsets may be more than a minute behind".to_owned(),
        );
    }
    if lacks_positions {
        readiness
            .causes
            .push("some group offsets have not been copied yet".to_owned());
    }
    if status.options.standby
        && !status.topics.is_empty()
        && is_older(readiness.consistent_at, CUT_OVERDUE_MS)
    {
        readiness
            .causes
            .push("no cut of the last five minutes is complete for all topics".to_owned());
    }
    if readiness.verdict == FailoverVerdict::Ready && !readiness.causes.is_empty() {
        readiness.verdict = FailoverVerdict::Lossy;
    }
}
