//! [`unregister`]: permanently removes a broker (Kafka's UnregisterBroker).

use trimaran_metadata::MetadataImage;
use trimaran_metadata::record::UnregisterBroker;
use trimaran_types::{BrokerId, KafkaError};

use super::find_registration;
use crate::decide::{Decision, DecisionError};

/// Removes the registration of a stopped broker that hosts no replicas.
///
/// # Errors
/// Fails if the broker is not registered, still hosts replicas, or is unfenced (it would only
/// register again).
pub fn unregister(view: &MetadataImage, broker: BrokerId) -> Result<Decision<()>, DecisionError> {
    let registration = find_registration(view, broker)?;
    let hosted = view.partitions_hosted_on(broker).count();
    if hosted > 0 {
        let message = format!(
            "broker {broker} has replicas of {hosted} partitions; move them to other brokers \
             first: trimaran broker drain {broker}"
        );
        return Err(DecisionError::new(KafkaError::InvalidRequest, message));
    }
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

#[cfg(test)]
mod unregister_test;
