//! Decisions about broker registration, fencing and shutdown.
//!
//! Sessions and heartbeat times are soft state that the caller owns and passes in as arguments.

mod control_state;
mod directories;
mod heartbeat;
mod register;
mod transition;

pub(crate) use heartbeat::{HeartbeatContext, HeartbeatOutcome, heartbeat};
pub(crate) use register::{RegisterContext, register, unregister};
pub(crate) use transition::{fence, fence_urgent_partitions};

use trimaran_metadata::{BrokerRegistration, MetadataImage};
use trimaran_types::{BrokerEpoch, BrokerId, KafkaError};

use super::DecisionError;

/// Returns the registration of `broker` if its epoch is `epoch`.
pub(super) fn registration_with_epoch(
    view: &MetadataImage,
    broker: BrokerId,
    epoch: BrokerEpoch,
) -> Result<&BrokerRegistration, DecisionError> {
    let registration = find_registration(view, broker)?;
    let registered_epoch = registration.broker_epoch;
    if registered_epoch != epoch {
        return Err(DecisionError::new(
            KafkaError::StaleBrokerEpoch,
            format!("broker {broker} is registered under epoch {registered_epoch}, not {epoch}"),
        ));
    }
    Ok(registration)
}

fn find_registration(
    view: &MetadataImage,
    broker: BrokerId,
) -> Result<&BrokerRegistration, DecisionError> {
    view.brokers.get(broker).ok_or_else(|| {
        let message = format!("broker {broker} is not registered");
        DecisionError::new(KafkaError::BrokerIdNotRegistered, message)
    })
}
