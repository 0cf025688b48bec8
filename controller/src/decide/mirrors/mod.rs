//! [`change_mirror`]: creates, changes and deletes mirrors. `topics` moves their topics through
//! their phases, `reports` records what the leaders have done, `standby` has the changes of a standby,
//! and `side_topics` keep diverged records and second copies.

mod origins;
mod reports;
mod side_topics;
mod standby;
mod topics;

#[cfg(test)]
mod mirrors_test;

use std::collections::BTreeSet;

use trimaran_api::controller::{MirrorChange, MirrorChangeRequest};
use trimaran_api::limits::Limit;
use trimaran_metadata::record::{
    AccessControlEntry, Mirror, MirrorAcl, MirrorPhase, RemoveAccessControlEntry, RemoveMirror,
};
use trimaran_metadata::{MetadataImage, MetadataRecord, MetadataVersion};
use trimaran_security::acl::Acl;
use trimaran_types::{KafkaError, Timestamp, TopicId};

pub(super) use self::reports::reopen_holes;
pub(super) use self::side_topics::check_no_second_copies;
use super::budget::RecordBudget;
use super::features::require_level;
use super::{Decision, DecisionError, view_with};

/// The most mirrors of a cluster. Each has connections from every broker.
const MIRRORS_MAX: usize = 100;
/// The most ACLs that one change creates or deletes. The next change continues.
const ACL_CHANGES_MAX: usize = 2_000;

/// What a decision needs from the clock, the random source and the configuration.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MirrorInputs {
    /// The id of a new topic.
    pub topic_id: TopicId,
    /// Determines the placement of new partitions.
    pub seed: u64,
    pub now: Timestamp,
    pub default_replication_factor: Option<i64>,
}

type Records = Result<Vec<MetadataRecord>, DecisionError>;

/// Decides on a change of a mirror.
///
/// # Errors
/// Fails below `metadata.version` 10, if the mirror does not exist or its state does not allow the
/// change, or if the records do not fit into one entry.
pub(crate) fn change_mirror(
    view: &MetadataImage,
    request: &MirrorChangeRequest,
    inputs: MirrorInputs,
) -> Result<Decision<()>, DecisionError> {
    require_level(view, MetadataVersion::V10, "mirrors")?;
    let mut records = match (view.mirrors.get(&request.mirror), &request.change) {
        (Some(mirror), change) => change_existing(view, mirror, change, inputs)?,
        (None, MirrorChange::Create(mirror)) => create(view, mirror)?,
        (None, _) => {
            return Err(conflict(format!(
                "mirror '{}' does not exist",
                request.mirror
            )));
        }
    };
    if let Some(level) = records.iter().map(MetadataRecord::metadata_version).max() {
        require_level(view, level, "standbys")?;
    }
    let after = view_with(view, &records)?;
    records.extend(origins::changed_origins(&after, &records, &request.change));
    records.extend(side_topics::end_unused(view, &after));
    let mut budget = RecordBudget::full_entry();
    if !records.iter().all(|record| budget.try_reserve(record)) {
        let message = "the change does not fit into one metadata log entry; select fewer topics";
        return Err(DecisionError::over_limit(Limit::MetadataChange, message));
    }
    standby::check(&after)?;
    Ok(Decision {
        records,
        response: (),
    })
}

fn change_existing(
    view: &MetadataImage,
    mirror: &Mirror,
    change: &MirrorChange,
    inputs: MirrorInputs,
) -> Records {
    match change {
        MirrorChange::Create(_) => Err(conflict(format!("mirror '{}' exists", mirror.name))),
        MirrorChange::Update {
            source,
            credentials,
            scope,
        } => Ok(edit(mirror, |it| {
            (it.source, it.scope) = (source.clone(), scope.clone());
            it.credentials = Some(credentials.clone());
        })),
        MirrorChange::Pause => Ok(edit(mirror, |it| it.is_paused = true)),
        MirrorChange::Resume {
            topics,
            accept_loss,
        } => {
            let mut records = edit(mirror, |it| it.is_paused = false);
            records.extend(topics::resume(view, mirror, topics, *accept_loss));
            Ok(records)
        }
        MirrorChange::Remove => remove(view, mirror),
        MirrorChange::AddTopic {
            topic,
            source_topic_id,
            trimmed_partitions,
        } => topics::add(
            view,
            mirror,
            topic,
            (*source_topic_id, trimmed_partitions.clone()),
            inputs,
        ),
        MirrorChange::AddSideTopic(id, purpose, topic) => {
            side_topics::add(view, mirror, (*id, *purpose), topic, inputs)
        }
        MirrorChange::AddPartitions(id, count) => topics::grow(view, *id, *count, inputs.seed),
        MirrorChange::FollowAcls(acls) => Ok(follow_acls(view, mirror, acls)),
        MirrorChange::AdoptAcls(acls) => Ok(adopt_acls(view, mirror, acls)),
        MirrorChange::FollowCatalog(records) => standby::follow_catalog(view, mirror, records),
        MirrorChange::SetSkippedTopics(names) => Ok(edit(mirror, |mirror| {
            mirror.skipped_topics.clone_from(names)
        })),
        MirrorChange::SetSourceHistory(history) => Ok(standby::set_history(mirror, *history)),
        MirrorChange::SetFences(fences) => Ok(topics::set_fences(view, fences)),
        MirrorChange::SetFailoverPoints(points) => standby::set_points(view, mirror, points),
        MirrorChange::Reverse {
            topic_id,
            source_topic_id,
            ends,
            needs_new_copy,
            saved_tails,
            source_epochs,
            ..
        } => {
            let ids = (*topic_id, *source_topic_id);
            topics::reverse(
                view,
                mirror,
                ids,
                (ends, saved_tails),
                (*needs_new_copy, source_epochs.is_none()),
                inputs.now,
            )
        }
        MirrorChange::End {
            topics,
            phase,
            is_final,
        } => topics::end(view, mirror, topics, *phase, *is_final),
        MirrorChange::Rewind { topics, is_final } => {
            standby::rewind(view, mirror, topics, *is_final, inputs.now)
        }
        MirrorChange::GroupsRewound(topics) => standby::finish_rewind(view, mirror, topics),
        MirrorChange::Report(reports) => reports::record_reports(view, reports),
    }
}

/// Returns whether the cluster can store version 1 of the mirrors' records.
fn has_version_1(view: &MetadataImage) -> bool {
    view.metadata_version() >= MetadataVersion::V11
}

/// Returns whether the cluster can store version 2 of the mirrors' records.
fn has_version_2(view: &MetadataImage) -> bool {
    view.metadata_version() >= MetadataVersion::V12
}

/// Returns what prevents a downgrade below `metadata.version` 11.
pub(super) fn check_downgrade(view: &MetadataImage) -> Result<(), String> {
    for mirror in view.mirrors.iter() {
        let name = &mirror.name;
        if mirror.scope.standby {
            return Err(format!(
                "mirror '{name}' is a standby, which needs metadata.version 11; delete it, or run `trimaran mirror update {name} --standby=false`"
            ));
        }
        if view
            .mirrored_topics(name)
            .any(|(topic, _)| topic.link.phase == MirrorPhase::Reversing)
        {
            return Err(format!(
                "mirror '{name}' is being reversed; wait until that has ended"
            ));
        }
    }
    Ok(())
}

fn create(view: &MetadataImage, mirror: &Mirror) -> Records {
    if view.mirrors.iter().count() >= MIRRORS_MAX {
        return Err(
            conflict(format!("a cluster can have {MIRRORS_MAX} mirrors at most"))
                .with_limit(Limit::Mirrors),
        );
    }
    let mut mirror = mirror.clone();
    mirror.credentials.get_or_insert_default();
    Ok(vec![mirror.into()])
}

/// Returns the record for a change of `mirror`, unless nothing changes.
fn edit(mirror: &Mirror, change: impl FnOnce(&mut Mirror)) -> Vec<MetadataRecord> {
    let mut changed = mirror.clone();
    change(&mut changed);
    Vec::from_iter((changed != *mirror).then(|| changed.into()))
}

/// A topic must not become writable with the source's open transactions and producer ids.
fn remove(view: &MetadataImage, mirror: &Mirror) -> Records {
    let name = mirror.name.clone();
    let read_only = |id| view.mirrors.read_only_phase(id).is_some();
    if let Some((_, topic)) = view
        .mirrored_topics(&name)
        .find(|(_, it)| read_only(it.topic_id))
    {
        return Err(conflict(format!(
            "mirror '{name}' still has read-only topics, such as '{}'; promote them, fail over, or \
             pause the mirror and delete them",
            topic.name
        )));
    }
    Ok(vec![RemoveMirror { name }.into()])
}

fn adopt_acls(view: &MetadataImage, mirror: &Mirror, acls: &[Acl]) -> Vec<MetadataRecord> {
    let existing = acls.iter().filter(|acl| view.acls.contains(acl));
    existing
        .map(|acl| {
            MirrorAcl {
                mirror: mirror.name.clone(),
                acl: acl.clone(),
                is_followed: true,
            }
            .into()
        })
        .collect()
}

/// Creates the source's ACLs, and deletes the copies of those that it no longer has. An ACL that
/// existed here before is never deleted.
fn follow_acls(view: &MetadataImage, mirror: &Mirror, source: &[Acl]) -> Vec<MetadataRecord> {
    let source: BTreeSet<&Acl> = source.iter().filter(|it| it.validate().is_ok()).collect();
    let follow = |acl: &Acl, is_followed| {
        MetadataRecord::from(MirrorAcl {
            mirror: mirror.name.clone(),
            acl: acl.clone(),
            is_followed,
        })
    };
    let mut records = Vec::new();
    let copied = view.mirrors.acls_of(&mirror.name);
    for acl in copied
        .filter(|it| !source.contains(it))
        .take(ACL_CHANGES_MAX)
    {
        records.push(follow(acl, false));
        if view.acls.contains(acl) {
            records.push(RemoveAccessControlEntry { acl: acl.clone() }.into());
        }
    }
    // Denials come first, so that a partial copy never allows more than the source does.
    let mut missing: Vec<&Acl> = source
        .into_iter()
        .filter(|it| !view.acls.contains(it))
        .collect();
    missing.sort_by_key(|it| it.permission != trimaran_security::acl::Permission::Deny);
    for acl in missing.into_iter().take(ACL_CHANGES_MAX) {
        records.extend([
            AccessControlEntry { acl: acl.clone() }.into(),
            follow(acl, true),
        ]);
    }
    records
}

fn conflict(message: String) -> DecisionError {
    DecisionError::new(KafkaError::InvalidRequest, message)
}
