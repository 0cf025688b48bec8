//! Registers a new or restarted broker process (KIP-631), and unregisters a broker for good
//! (Kafka's UnregisterBroker).
//!
//! A new incarnation starts fenced, with a new epoch and outside every ISR. Whether it remains an
//! eligible leader depends on what it may have lost. After a clean shutdown, which it proves with
//! the epoch that it persisted then, it has lost nothing. Otherwise it may have lost unsynced
//! records. It has lost everything in a directory that it no longer has.

use std::collections::BTreeSet;

use trimaran_api::controller::{RegisterBrokerRequest, RegisterBrokerResponse};
use trimaran_metadata::record::{RegisterBroker, UnregisterBroker};
use trimaran_metadata::{
    BrokerRegistration, ChangeReason, FenceReason, MetadataImage, MetadataRecord, MetadataVersion,
};
use trimaran_types::{BrokerEpoch, BrokerId, ClusterId, DirectoryId, KafkaError};

use super::find_registration;
use super::transition::view_after;
use crate::decide::budget::RecordBudget;
use crate::decide::partitions::{RestartLoss, departure_changes};
use crate::decide::{Decision, DecisionError, FollowUp};

/// KIP-858 reserves the directory ids below this value, for example for "unassigned", "lost" and
/// "migrating".
const RESERVED_DIRECTORY_IDS: u128 = 100;
/// The maximum number of log directories per broker.
const DIRECTORIES_MAX: usize = 64;
/// The maximum length of `host:port`: a 253-character DNS name, a colon, five digits and brackets.
const ADDRESS_LENGTH_MAX: usize = 261;
/// The maximum length of a rack name.
const RACK_LENGTH_MAX: usize = 255;
/// The maximum number of client listeners per broker.
const LISTENERS_MAX: usize = 100;
/// The maximum length of a listener name, in bytes.
const LISTENER_NAME_LENGTH_MAX: usize = 128;

/// The inputs to a registration that are in neither the request nor the image.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RegisterContext {
    /// The cluster that this controller belongs to.
    pub cluster_id: ClusterId,
    /// Whether a broker with this id sent a heartbeat within the session timeout.
    pub session_is_valid: bool,
}

/// The result of a registration decision.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct RegisterOutcome {
    /// The response; `None` while `follow_up` is `DecideAgain`.
    pub response: Option<RegisterBrokerResponse>,
    /// The caller's next action: `Nothing` or `DecideAgain`.
    pub follow_up: FollowUp,
}

/// Registers the broker, or amends the registration of the same incarnation.
///
/// # Errors
/// Fails on the following, checked in Kafka's order: a different cluster id, an unsupported
/// metadata version, another live incarnation with this broker id, and invalid directories,
/// addresses, rack or listener names.
pub(crate) fn register(
    view: &MetadataImage,
    request: &RegisterBrokerRequest,
    context: RegisterContext,
) -> Result<Decision<RegisterOutcome>, DecisionError> {
    register_with_budget(view, request, context, RecordBudget::half_entry())
}

pub(super) fn register_with_budget(
    view: &MetadataImage,
    request: &RegisterBrokerRequest,
    context: RegisterContext,
    mut budget: RecordBudget,
) -> Result<Decision<RegisterOutcome>, DecisionError> {
    check_cluster(request, context.cluster_id)?;
    check_metadata_version(view, request)?;
    let existing = view.brokers.get(request.broker_id);
    check_no_live_duplicate(request, existing, context.session_is_valid)?;
    check_directories(view, request)?;
    check_addresses_and_rack(request)?;
    check_listener_names(request)?;
    let same_incarnation =
        existing.filter(|previous| previous.incarnation_id == request.incarnation_id);
    let mut record = registration_record(view, request, same_incarnation);
    if same_incarnation.is_some_and(|previous| is_unchanged(previous, &record)) {
        return Ok(registered_decision(
            Vec::new(),
            record.broker_epoch,
            context,
        ));
    }
    budget.try_reserve(&record.clone().into());
    let updated_view = view_after(view, &record.clone().into())?;
    let (loss, reason) = possible_loss(request, existing);
    let (changes, is_complete) = departure_changes(
        view,
        &updated_view,
        request.broker_id,
        loss,
        reason,
        &mut budget,
    );
    let mut records: Vec<MetadataRecord> = changes.into_iter().map(Into::into).collect();
    if !is_complete {
        let response = RegisterOutcome {
            response: None,
            follow_up: FollowUp::DecideAgain,
        };
        return Ok(Decision { records, response });
    }
    if same_incarnation.is_none() {
        record.broker_epoch = epoch_at(view, records.len());
    }
    let epoch = record.broker_epoch;
    records.push(record.into());
    Ok(registered_decision(records, epoch, context))
}

fn registered_decision(
    records: Vec<MetadataRecord>,
    broker_epoch: BrokerEpoch,
    context: RegisterContext,
) -> Decision<RegisterOutcome> {
    let response = Some(RegisterBrokerResponse {
        cluster_id: context.cluster_id,
        broker_epoch,
    });
    Decision {
        records,
        response: RegisterOutcome {
            response,
            follow_up: FollowUp::Nothing,
        },
    }
}

/// Returns the epoch of a registration record that follows `before` other records. The epoch is the
/// record's metadata offset.
const fn epoch_at(view: &MetadataImage, before: usize) -> BrokerEpoch {
    BrokerEpoch(view.position.next_offset.plus(before as u64).0)
}

/// Builds the registration record. The same incarnation retains its epoch and its fenced and
/// shutdown state.
fn registration_record(
    view: &MetadataImage,
    request: &RegisterBrokerRequest,
    same_incarnation: Option<&BrokerRegistration>,
) -> RegisterBroker {
    RegisterBroker {
        broker_id: request.broker_id,
        incarnation_id: request.incarnation_id,
        broker_epoch: same_incarnation
            .map_or_else(|| epoch_at(view, 0), |previous| previous.broker_epoch),
        client_address: request.client_address.clone(),
        inter_node_address: request.inter_node_address.clone(),
        kafka_address: if view.metadata_version() >= MetadataVersion::V2 {
            request.kafka_address.clone()
        } else {
            None
        },
        listeners: if view.metadata_version() >= MetadataVersion::V4 {
            request.listeners.clone()
        } else {
            Vec::new()
        },
        rack: request.rack.clone(),
        directories: request.directories.clone(),
        fenced: same_incarnation.is_none_or(|previous| previous.fenced),
        in_controlled_shutdown: same_incarnation
            .is_some_and(|previous| previous.in_controlled_shutdown),
        reason: match same_incarnation {
            Some(_) => FenceReason::RegistrationAmended,
            None => FenceReason::Registered,
        },
        origin: None,
    }
}

fn is_unchanged(previous: &BrokerRegistration, record: &RegisterBroker) -> bool {
    previous.client_address == record.client_address
        && previous.inter_node_address == record.inter_node_address
        && previous.kafka_address == record.kafka_address
        && previous.listeners == record.listeners
        && previous.rack == record.rack
        && previous.directories == record.directories
}

fn possible_loss(
    request: &RegisterBrokerRequest,
    existing: Option<&BrokerRegistration>,
) -> (RestartLoss, ChangeReason) {
    match existing {
        Some(previous) if previous.incarnation_id == request.incarnation_id => {
            (RestartLoss::Nothing, ChangeReason::DirectoryFailed)
        }
        Some(previous) if request.previous_broker_epoch == Some(previous.broker_epoch) => {
            (RestartLoss::Nothing, ChangeReason::BrokerFenced)
        }
        _ => (RestartLoss::Unsynced, ChangeReason::ReplicaUncleanRestart),
    }
}

fn check_cluster(
    request: &RegisterBrokerRequest,
    own_cluster: ClusterId,
) -> Result<(), DecisionError> {
    match request.cluster_id {
        Some(theirs) if theirs != own_cluster => Err(DecisionError::new(
            KafkaError::InconsistentClusterId,
            format!(
                "broker {} belongs to cluster {theirs}, but this is cluster {own_cluster}",
                request.broker_id
            ),
        )),
        _ => Ok(()),
    }
}

/// Rejects a broker that does not support the cluster's metadata version, because it cannot read
/// the log.
fn check_metadata_version(
    view: &MetadataImage,
    request: &RegisterBrokerRequest,
) -> Result<(), DecisionError> {
    let (supported_max, level) = (request.metadata_version_max, view.metadata_version());
    if supported_max >= level {
        return Ok(());
    }
    // Use an error code that the first release also treats as fatal.
    Err(DecisionError::new(
        KafkaError::InvalidRegistration,
        format!(
            "broker {} supports metadata.version {supported_max} at most, but the cluster is at \
             {level}; install the release that the other nodes run",
            request.broker_id
        ),
    ))
}

fn check_no_live_duplicate(
    request: &RegisterBrokerRequest,
    existing: Option<&BrokerRegistration>,
    session_is_valid: bool,
) -> Result<(), DecisionError> {
    let is_alive = existing.is_some_and(|previous| {
        !previous.fenced && session_is_valid && previous.incarnation_id != request.incarnation_id
    });
    if !is_alive {
        return Ok(());
    }
    let id = request.broker_id;
    Err(DecisionError::new(
        KafkaError::DuplicateBrokerRegistration,
        format!("another process is registered as broker {id} and its session has not ended"),
    ))
}

fn check_directories(
    view: &MetadataImage,
    request: &RegisterBrokerRequest,
) -> Result<(), DecisionError> {
    let directories = &request.directories;
    let invalid =
        |message: String| Err(DecisionError::new(KafkaError::InvalidRegistration, message));
    if directories.is_empty() || directories.len() > DIRECTORIES_MAX {
        let count = directories.len();
        return invalid(format!(
            "{count} log directories, expected 1 to {DIRECTORIES_MAX}"
        ));
    }
    for (index, directory) in directories.iter().enumerate() {
        if is_reserved(*directory) {
            return invalid(format!("directory id {directory} is reserved"));
        }
        if directories
            .iter()
            .take(index)
            .any(|earlier| earlier == directory)
        {
            return invalid(format!("directory id {directory} is listed twice"));
        }
        let owner = view.brokers.iter().find(|broker| {
            broker.broker_id != request.broker_id && broker.directories.contains(directory)
        });
        if let Some(owner) = owner {
            let owner = owner.broker_id;
            return invalid(format!(
                "directory id {directory} belongs to broker {owner}"
            ));
        }
    }
    Ok(())
}

const fn is_reserved(directory: DirectoryId) -> bool {
    directory.as_uuid().as_u128() < RESERVED_DIRECTORY_IDS
}

fn check_addresses_and_rack(request: &RegisterBrokerRequest) -> Result<(), DecisionError> {
    let invalid =
        |message: String| Err(DecisionError::new(KafkaError::InvalidRegistration, message));
    let addresses = [&request.client_address, &request.inter_node_address];
    let addresses = addresses.into_iter().chain(&request.kafka_address);
    for address in addresses.chain(request.listeners.iter().map(|listener| &listener.address)) {
        if !is_address(address) {
            let truncated: String = address.chars().take(64).collect();
            return invalid(format!(
                "'{truncated}' is not an address of the form host:port"
            ));
        }
    }
    match &request.rack {
        Some(rack) if rack.is_empty() || rack.len() > RACK_LENGTH_MAX => {
            let length = rack.len();
            invalid(format!(
                "rack has {length} characters, expected 1 to {RACK_LENGTH_MAX}"
            ))
        }
        _ => Ok(()),
    }
}

fn check_listener_names(request: &RegisterBrokerRequest) -> Result<(), DecisionError> {
    let invalid =
        |message: String| Err(DecisionError::new(KafkaError::InvalidRegistration, message));
    let count = request.listeners.len();
    if count > LISTENERS_MAX {
        return invalid(format!(
            "{count} client listeners, expected at most {LISTENERS_MAX}"
        ));
    }
    let mut names = BTreeSet::new();
    for listener in &request.listeners {
        let (name, length) = (&listener.name, listener.name.len());
        if !(1..=LISTENER_NAME_LENGTH_MAX).contains(&length) {
            return invalid(format!(
                "a listener name has {length} bytes, expected 1 to {LISTENER_NAME_LENGTH_MAX}"
            ));
        }
        if !names.insert(name.to_ascii_lowercase()) {
            return invalid(format!("listener {name:?} is listed twice"));
        }
    }
    Ok(())
}

fn is_address(address: &str) -> bool {
    address.len() <= ADDRESS_LENGTH_MAX
        && address.rsplit_once(':').is_some_and(|(host, port)| {
            !host.is_empty() && port.parse::<u16>().is_ok_and(|port| port > 0)
        })
}

/// Removes the registration of a stopped broker that hosts no replicas.
///
/// # Errors
/// Fails if the broker is not registered, still hosts replicas, or is unfenced (it would only
/// register again).
pub(crate) fn unregister(
    view: &MetadataImage,
    broker: BrokerId,
) -> Result<Decision<()>, DecisionError> {
    let registration = find_registration(view, broker)?;
    let hosted = view.replica_counts(broker).replicas;
    if hosted > 0 {
        let message = format!(
            "broker {broker} has replicas of {hosted} partitions; move them to other brokers \
             first: trimaran broker drain {broker}"
        );
        return Err(DecisionError::new(KafkaError::InvalidRequest, message));
    }
    check_no_last_copy(view, broker)?;
    if !registration.fenced {
        return Err(DecisionError::new(
            KafkaError::InvalidRequest,
            format!("broker {broker} is in service; stop it before unregistering it"),
        ));
    }
    let record = UnregisterBroker {
        broker_id: broker,
        broker_epoch: registration.broker_epoch,
    };
    Ok(Decision {
        records: vec![record.into()],
        response: (),
    })
}

/// Fails if a restorable topic depends on the broker, because a drain does not move the logs of deleted topics.
fn check_no_last_copy(view: &MetadataImage, broker: BrokerId) -> Result<(), DecisionError> {
    for deleted in view.deleted_topics.iter() {
        let has_last_copy = deleted.topic.partitions().any(|(_, state)| {
            let complete = state.isr.iter().chain(&state.eligible_leader_replicas);
            complete
                .filter(|replica| view.brokers.get(**replica).is_some())
                .eq([&broker])
        });
        if has_last_copy {
            let name = &deleted.topic.name;
            let message = format!(
                "broker {broker} has the last copy of records of the deleted topic '{name}'; restore it and \
                 drain the broker again, or give it up: trimaran topic delete {name} --purge --deleted"
            );
            return Err(DecisionError::new(KafkaError::InvalidRequest, message));
        }
    }
    Ok(())
}

#[cfg(test)]
mod register_test;
