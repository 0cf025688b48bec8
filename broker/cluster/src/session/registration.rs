//! Broker registration, retried until the controllers accept it (KIP-631).

use std::time::Duration;

use tokio::time::Instant;
use trimaran_api::controller::{RegisterBrokerRequest, RegisterBrokerResponse};
use trimaran_api::rpc::{CallError, Request};
use trimaran_api::{ErrorBody, headers, paths};
use trimaran_metadata::{BrokerRegistration, ListenerEndpoint, MetadataVersion};
use trimaran_types::{BrokerEpoch, BrokerId, ClusterId, DirectoryId, IncarnationId, KafkaError};

use super::SessionError;
use crate::ControllerClient;

/// The identity of this broker process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerIdentity {
    /// `node.id`.
    pub broker_id: BrokerId,
    /// Generated at process start.
    pub incarnation_id: IncarnationId,
    /// The advertised client address, as `host:port`.
    pub client_address: String,
    /// The advertised inter-node address, as `host:port`.
    pub inter_node_address: String,
    /// The advertised Kafka protocol address, as `host:port`.
    pub kafka_address: String,
    /// The named client listeners, with their advertised addresses.
    pub listeners: Vec<ListenerEndpoint>,
    /// The broker's rack.
    pub rack: Option<String>,
    /// The log directories that are online.
    pub directories: Vec<DirectoryId>,
    /// The broker epoch of the previous process, if it shut down cleanly.
    pub previous_broker_epoch: Option<BrokerEpoch>,
}

impl BrokerIdentity {
    /// Builds the registration request.
    pub fn request(&self, cluster_id: Option<ClusterId>) -> RegisterBrokerRequest {
        RegisterBrokerRequest {
            cluster_id,
            broker_id: self.broker_id,
            incarnation_id: self.incarnation_id,
            client_address: self.client_address.clone(),
            inter_node_address: self.inter_node_address.clone(),
            kafka_address: Some(self.kafka_address.clone()),
            listeners: self.listeners.clone(),
            rack: self.rack.clone(),
            directories: self.directories.clone(),
            previous_broker_epoch: self.previous_broker_epoch,
            metadata_version_max: MetadataVersion::LATEST,
        }
    }

    /// Returns whether `registration` has all addresses of this broker that `level` can store.
    pub(super) fn is_fully_registered(
        &self,
        registration: &BrokerRegistration,
        level: MetadataVersion,
    ) -> bool {
        let has_kafka_address = registration.kafka_address.as_ref() == Some(&self.kafka_address);
        (level < MetadataVersion::V2 || has_kafka_address)
            && (level < MetadataVersion::V4 || registration.listeners == self.listeners)
    }
}

const BACKOFF_MIN: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_millis(250);
/// Timeout of one attempt. The controller responds once the registration is committed.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// Registers the broker, and retries indefinitely while the controllers are unreachable.
///
/// `cluster_id` is the cluster of the log directory, or `None` if the directory is empty. A
/// previous process that is still registered may block the registration for up to `timeout`.
///
/// # Errors
/// Fails if the controllers permanently reject the broker.
pub async fn register(
    controllers: &ControllerClient,
    identity: &BrokerIdentity,
    cluster_id: Option<ClusterId>,
    timeout: Duration,
) -> Result<RegisterBrokerResponse, SessionError> {
    let request = identity.request(cluster_id);
    let started = Instant::now();
    let mut attempt = RetryState::default();
    loop {
        match register_once(controllers, &request, CALL_TIMEOUT).await {
            Ok(response) => return check_cluster_id(response, cluster_id),
            Err(error) => {
                check_retriable(&error, started.elapsed(), timeout)?;
                attempt.log_failure(&error);
                tokio::time::sleep(attempt.backoff()).await;
            }
        }
    }
}

/// Sends one registration request.
pub(super) async fn register_once(
    controllers: &ControllerClient,
    request: &RegisterBrokerRequest,
    timeout: Duration,
) -> Result<RegisterBrokerResponse, CallError> {
    let mut call = Request::post(paths::BROKERS).json(request).timeout(timeout);
    if let Some(id) = request.cluster_id {
        call = call.header(headers::CLUSTER_ID, id.to_string());
    }
    controllers.call(call).await
}

fn check_cluster_id(
    response: RegisterBrokerResponse,
    ours: Option<ClusterId>,
) -> Result<RegisterBrokerResponse, SessionError> {
    match ours {
        Some(ours) if ours != response.cluster_id => Err(SessionError::ClusterIdMismatch {
            ours,
            theirs: response.cluster_id,
        }),
        _ => Ok(response),
    }
}

/// Returns `Ok` if the registration should be retried after `error`.
fn check_retriable(
    error: &CallError,
    waited: Duration,
    timeout: Duration,
) -> Result<(), SessionError> {
    let CallError::Refused(rejection) = error else {
        return Ok(());
    };
    let ErrorBody {
        message,
        kafka_error,
        ..
    } = &*rejection.body;
    let message = message.clone();
    match kafka_error {
        Some(KafkaError::DuplicateResource) => Err(SessionError::Copy { message }),
        Some(KafkaError::DuplicateBrokerRegistration) if waited >= timeout => {
            Err(SessionError::DuplicateRegistration { waited, message })
        }
        Some(
            KafkaError::InconsistentClusterId
            | KafkaError::InvalidRegistration
            | KafkaError::InvalidRequest
            | KafkaError::ClusterAuthorizationFailed,
        ) => Err(SessionError::Rejected { message }),
        _ => Ok(()),
    }
}

/// The retry state: the number of attempts and the last logged cause.
#[derive(Debug, Default)]
struct RetryState {
    count: u32,
    last_logged_cause: String,
}

impl RetryState {
    /// Logs the failure, unless its cause is the same as the last one.
    fn log_failure(&mut self, error: &CallError) {
        let cause = error.to_string();
        if self.last_logged_cause != cause {
            tracing::warn!(%cause, "cannot register with the controllers yet; trying again");
            self.last_logged_cause = cause;
        }
    }

    /// Returns 50 ms, doubled with each attempt up to 250 ms. The low cap lets the broker register
    /// soon after the previous session expires.
    fn backoff(&mut self) -> Duration {
        let pause = BACKOFF_MIN.saturating_mul(1 << self.count.min(5));
        self.count = self.count.saturating_add(1);
        pause.min(BACKOFF_MAX)
    }
}

#[cfg(test)]
mod tests {
    use trimaran_api::ApiError;
    use trimaran_metadata::record::RegisterBroker;
    use trimaran_metadata::{FenceReason, MetadataImage};
    use trimaran_security::SecurityProtocol;

    use super::*;

    fn rejection_with(error: KafkaError) -> CallError {
        CallError::Refused(ApiError::kafka(error, "no"))
    }

    #[test]
    fn only_permanent_rejections_stop_the_retries() {
        let second = Duration::from_secs(1);
        let minute = Duration::from_secs(60);
        let duplicate = rejection_with(KafkaError::DuplicateBrokerRegistration);
        assert!(check_retriable(&duplicate, second, minute).is_ok());
        assert!(matches!(
            check_retriable(&duplicate, minute, minute),
            Err(SessionError::DuplicateRegistration { .. })
        ));
        assert!(
            check_retriable(&rejection_with(KafkaError::NotController), minute, second).is_ok()
        );
        for error in [
            KafkaError::InconsistentClusterId,
            KafkaError::InvalidRegistration,
        ] {
            assert!(matches!(
                check_retriable(&rejection_with(error), Duration::ZERO, minute),
                Err(SessionError::Rejected { .. })
            ));
        }
    }

    #[test]
    fn cluster_id_must_match_unless_the_directory_is_empty() {
        let id = |number| ClusterId::from_uuid(uuid::Uuid::from_u128(number));
        let response = RegisterBrokerResponse {
            cluster_id: id(1),
            broker_epoch: trimaran_types::BrokerEpoch(5),
        };
        assert!(check_cluster_id(response.clone(), None).is_ok());
        assert!(check_cluster_id(response.clone(), Some(id(1))).is_ok());
        assert!(check_cluster_id(response, Some(id(2))).is_err());
    }

    #[test]
    fn registration_is_incomplete_only_if_the_level_can_store_the_missing_address() {
        let identity = BrokerIdentity {
            broker_id: BrokerId(1),
            incarnation_id: IncarnationId::from_uuid(uuid::Uuid::from_u128(2)),
            client_address: "host:8082".to_owned(),
            inter_node_address: "host:8083".to_owned(),
            kafka_address: "host:9092".to_owned(),
            listeners: vec![ListenerEndpoint {
                name: "SSL".to_owned(),
                address: "host:9092".to_owned(),
                protocol: SecurityProtocol::Ssl,
            }],
            rack: None,
            directories: Vec::new(),
            previous_broker_epoch: None,
        };
        let mut record = RegisterBroker {
            broker_id: identity.broker_id,
            incarnation_id: identity.incarnation_id,
            broker_epoch: BrokerEpoch(1),
            client_address: identity.client_address.clone(),
            inter_node_address: identity.inter_node_address.clone(),
            kafka_address: None,
            listeners: Vec::new(),
            rack: None,
            directories: Vec::new(),
            fenced: false,
            in_controlled_shutdown: false,
            reason: FenceReason::Registered,
            origin: None,
        };
        let complete_at_levels = |record: &RegisterBroker| {
            let image = MetadataImage::default().replay_pending(&[record.clone().into()]);
            let image = image.unwrap();
            let registration = image.brokers.get(identity.broker_id).unwrap();
            [1, 2, 3, 4]
                .map(|level| identity.is_fully_registered(registration, MetadataVersion(level)))
        };
        assert_eq!(complete_at_levels(&record), [true, false, false, false]);
        record.kafka_address = Some(identity.kafka_address.clone());
        assert_eq!(complete_at_levels(&record), [true, true, true, false]);
        record.listeners.clone_from(&identity.listeners);
        assert_eq!(complete_at_levels(&record), [true; 4]);
    }

    #[test]
    fn backoff_doubles_up_to_the_maximum() {
        let mut attempts = RetryState::default();
        let pauses: Vec<u128> = (0..7).map(|_| attempts.backoff().as_millis()).collect();
        assert_eq!(pauses, [50, 100, 200, 250, 250, 250, 250]);
    }
}
