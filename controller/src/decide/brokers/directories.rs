//! Records what a heartbeat reports about log directories: their paths and space levels, and the
//! replicas that move between them.

use trimaran_api::controller::REPLICAS_REPORTED_MAX;
use trimaran_metadata::record::{Annotation, LogDirectories, PartitionChange};
use trimaran_metadata::{
    BrokerRegistration, ChangeReason, MetadataImage, MetadataRecord, MetadataVersion, PartitionRef,
};
use trimaran_types::DirectoryId;
use trimaran_types::heartbeat::{DirectoryAssignment, DirectoryReport, LogDirectory, SpaceLevel};

const PATH_BYTES_MAX: usize = 4_096;

/// Returns the records for the parts of the report that the image does not show yet.
pub(super) fn directory_records(
    view: &MetadataImage,
    broker: &BrokerRegistration,
    report: &DirectoryReport,
) -> Vec<MetadataRecord> {
    let (mut records, broker_id) = (Vec::new(), broker.broker_id);
    if view.metadata_version() < MetadataVersion::V8 {
        return records;
    }
    let described = |id: &DirectoryId| {
        report
            .directories
            .iter()
            .find(|it| it.id == *id && it.path.len() <= PATH_BYTES_MAX)
            .cloned()
    };
    let directories: Vec<LogDirectory> = broker.directories.iter().filter_map(described).collect();
    if !directories.is_empty() && view.log_directories.get(&broker_id) != Some(&directories) {
        records.push(
            LogDirectories {
                broker_id,
                log_dirs: directories,
            }
            .into(),
        );
    }
    let assignments = report.assignments.iter().take(REPLICAS_REPORTED_MAX);
    records.extend(
        assignments
            .filter_map(|it| assign(view, broker, it))
            .flatten(),
    );
    records
}

/// Records a replica's directory and starts a leader epoch. A replica that counts as lost keeps
/// that mark, unless it can be copied from a leader and the partition does not rely on it.
fn assign(
    view: &MetadataImage,
    broker: &BrokerRegistration,
    request: &DirectoryAssignment,
) -> Option<[MetadataRecord; 2]> {
    let (id, broker_id) = (request.partition, broker.broker_id);
    let PartitionRef { topic, state, .. } = view
        .partition_ref(id)
        .filter(|it| it.state.partition_epoch == request.partition_epoch)?;
    let mut directories = state.directories.clone();
    let index = state.replicas.iter().position(|it| *it == broker_id)?;
    let previous = std::mem::replace(&mut directories[index], request.directory);
    let is_spare = state.leader.is_some()
        && !state.isr.contains(&broker_id)
        && !state.eligible_leader_replicas.contains(&broker_id);
    let is_online = |directory| broker.directories.contains(&directory);
    if !is_online(request.directory) || !(is_online(previous) || is_spare) {
        return None;
    }
    let [from, to] = [previous, request.directory].map(|id| {
        view.log_directory(broker_id, id)
            .map_or_else(|| id.to_string(), |it| it.path.clone())
    });
    let cause = match view.space_level(broker_id, previous) {
        SpaceLevel::Sufficient => "",
        _ => ", which is short of space,",
    };
    let text = format!(
        "broker {broker_id} moves {}-{} from {from}{cause} to {to}",
        topic.name, id.partition
    );
    let change = PartitionChange {
        directories: Some(directories),
        leader: Some(state.leader),
        reason_broker: Some(broker_id),
        ..PartitionChange::new(id.topic_id, id.partition, ChangeReason::Reassigned)
    };
    Some([Annotation { text }.into(), change.into()])
}
