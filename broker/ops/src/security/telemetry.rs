//! Client telemetry (KIP-714): receives the metrics that clients push, and lists the latest ones.
//!
//! As in Kafka, a client needs no permission to push. The reports are only in this broker's memory.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::Instant;
use trimaran_api::limits::Limit;
use trimaran_api::rest::clients::ClientInstance;
use trimaran_metadata::{ConfigsImage, MetadataImage};
use trimaran_records::{Compression, DecompressError, decompress_bytes};
use trimaran_telemetry::{
    ClientIdentity, InstanceKey, InstanceLimits, Instances, Push, Rejection, Report, Subscriptions,
};
pub use trimaran_telemetry::{ClientSoftware, PushPlan};
use trimaran_types::{BrokerId, ClientInstanceId, KafkaError, MonotonicTime};
use uuid::Uuid;

use super::SecurityOps;
use super::clients::truncated_client_id;
use crate::config::TelemetryConfig;
use crate::{OpError, OpResult, RequestContext};

/// The most client instances on one broker, as in Kafka.
const INSTANCES_MAX: usize = 16_384;

/// The subscription of a client instance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TelemetrySubscription {
    pub instance_id: Uuid,
    pub plan: PushPlan,
    /// The maximum size of a push, before and after decompression.
    pub bytes_max: usize,
}

/// The metrics of a client instance, as it has sent them.
#[derive(Debug, Clone)]
pub struct TelemetryPush {
    pub instance_id: Uuid,
    pub subscription_id: i32,
    pub is_terminating: bool,
    /// The codec of `payload`, or `None` if the client named an unknown one.
    pub compression: Option<Compression>,
    pub payload: Bytes,
}

/// The client instances of this broker, and their subscriptions.
#[derive(Debug)]
pub(crate) struct ClientTelemetry {
    config: TelemetryConfig,
    started_at: Instant,
    /// The compiled subscriptions, with the settings that they were compiled from.
    subscriptions: Mutex<(ConfigsImage, Arc<Subscriptions>)>,
    instances: Mutex<Instances>,
}

impl ClientTelemetry {
    pub(crate) fn new(config: TelemetryConfig) -> Self {
        let subscriptions = Arc::new(Subscriptions::new(config.default_interval_ms));
        Self {
            config,
            started_at: Instant::now(),
            subscriptions: Mutex::new((ConfigsImage::default(), subscriptions)),
            instances: Mutex::new(Instances::new(InstanceLimits {
                instances_max: INSTANCES_MAX,
                series_bytes_max: config.series_bytes_max,
            })),
        }
    }

    fn now(&self) -> MonotonicTime {
        MonotonicTime(self.started_at.elapsed().as_millis() as u64)
    }

    fn subscriptions(&self, image: &MetadataImage) -> Arc<Subscriptions> {
        let (configs, compiled) = &mut *self.subscriptions.lock();
        if !configs.has_same_subscriptions(&image.configs) {
            let mut subscriptions = Subscriptions::new(self.config.default_interval_ms);
            for name in image.configs.subscription_names() {
                if let Err(error) = subscriptions.add(image.configs.subscription(name)) {
                    tracing::warn!(name, %error, "ignored an invalid client metrics subscription");
                }
            }
            *configs = image.configs.clone();
            *compiled = Arc::new(subscriptions);
        }
        Arc::clone(compiled)
    }

    /// Applies the rules for a request, and reports an instance that it has displaced.
    fn admit(
        &self,
        request: impl FnOnce(&mut Instances, MonotonicTime) -> Result<(), Rejection>,
    ) -> OpResult<()> {
        let instances = &mut *self.instances.lock();
        let evictions = instances.evictions();
        let result = request(instances, self.now());
        if instances.evictions() > evictions {
            Limit::ClientInstances.report(format_args!(
                "more than {INSTANCES_MAX} client instances use telemetry"
            ));
        }
        result.map_err(|rejection| OpError::new(rejection.code(), rejection.to_string()))
    }

    /// Lists the instances that have pushed metrics, or only `selected` together with its series.
    /// Also returns whether the limit has displaced others.
    pub(super) fn list(
        &self,
        broker_id: BrokerId,
        selected: Option<ClientInstanceId>,
    ) -> (Vec<ClientInstance>, bool) {
        let instances = self.instances.lock();
        let now = self.now();
        let listed = instances
            .reported(now)
            .filter(|instance| selected.is_none_or(|id| id == instance.key.id))
            .map(|instance| ClientInstance {
                instance_id: instance.key.id,
                broker_id,
                address: instance.client.address.ip().to_canonical().to_string(),
                principal: instance.key.principal.clone(),
                client_id: instance.client.client_id.clone(),
                software_name: instance.client.software.name.clone(),
                software_version: instance.client.software.version.clone(),
                reported_ms_ago: now.ms_since(instance.reported_at),
                terminated: instance.is_terminated,
                summary: instance.report.summary.clone(),
                metrics: selected.map_or_else(Vec::new, |_| instance.report.metrics.clone()),
                omitted_metrics: instance.report.omitted as u64,
            });
        (listed.collect(), instances.is_truncated(now))
    }
}

impl SecurityOps {
    /// Returns whether to advertise the telemetry APIs to a client, which needs a subscription. The built-in one
    /// does not count for a release with a defect, because even a request for an empty one can trigger the defect.
    pub fn offers_telemetry(&self, software: &ClientSoftware) -> bool {
        let image = self.metadata.image();
        let has_built_in = self.telemetry.config.default_interval_ms.is_some();
        (has_built_in && !software.has_telemetry_defect())
            || image.configs.subscription_names().next().is_some()
    }

    /// Returns the metrics that a client must push. An instance id of zero is replaced by a new one.
    ///
    /// # Errors
    /// Fails if the instance has already sent a request within its interval.
    pub fn subscribe_to_telemetry(
        &self,
        context: &RequestContext,
        software: ClientSoftware,
        mut instance_id: Uuid,
    ) -> OpResult<TelemetrySubscription> {
        if instance_id.is_nil() {
            instance_id = new_instance_id();
        }
        let (key, client, plan) = self.identify(context, software, instance_id);
        self.telemetry
            .admit(|instances, now| instances.subscribe(now, &key, client, &plan))?;
        Ok(TelemetrySubscription {
            instance_id,
            plan,
            bytes_max: self.telemetry.config.push_bytes_max,
        })
    }

    /// Replaces the report of a client instance.
    ///
    /// # Errors
    /// Fails if the push is too early, too large or malformed, or if the subscription has changed.
    pub async fn push_telemetry(
        &self,
        context: &RequestContext,
        software: ClientSoftware,
        push: TelemetryPush,
    ) -> OpResult<()> {
        // Kafka reserves the ids 0 and 1.
        if push.instance_id.as_u128() <= 1 {
            let message = "a push needs the instance id that GetTelemetrySubscriptions returned";
            return Err(OpError::new(KafkaError::InvalidRequest, message));
        }
        let (key, client, plan) = self.identify(context, software, push.instance_id);
        let header = Push {
            subscription_id: push.subscription_id,
            is_terminating: push.is_terminating,
            is_codec_supported: push.compression.is_some(),
        };
        let telemetry = &self.telemetry;
        telemetry.admit(|instances, now| instances.admit_push(now, &key, client, &plan, header))?;

        let bytes_max = telemetry.config.push_bytes_max;
        let compression = push.compression.unwrap_or(Compression::None);
        let effort = match compression {
            Compression::None => push.payload.len(),
            _ => bytes_max,
        };
        let work = move || decode(compression, &push.payload, bytes_max);
        let decoded = self.codecs.run(effort, work).await.map_err(|error| {
            let message = format!("failed to decode the metrics: {error}");
            OpError::new(KafkaError::UnknownServerError, message)
        })?;
        let id = key.id;
        let report = decoded.inspect_err(|error| {
            if error.code == KafkaError::TelemetryTooLarge {
                Limit::ClientMetrics.report(format_args!("instance {id}: {}", error.message));
            } else {
                let error = &error.message;
                tracing::warn!(instance = %id, error, "rejected the metrics of a client");
            }
        })?;
        let omitted = telemetry
            .instances
            .lock()
            .store(telemetry.now(), &key, report);
        if omitted > 0 {
            Limit::ClientMetrics.report(format_args!("instance {id}: omitted {omitted} series"));
        }
        Ok(())
    }

    fn identify(
        &self,
        context: &RequestContext,
        software: ClientSoftware,
        instance_id: Uuid,
    ) -> (InstanceKey, ClientIdentity, PushPlan) {
        let key = InstanceKey {
            id: ClientInstanceId::from_uuid(instance_id),
            principal: context.principal.to_string(),
        };
        let unspecified = SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0));
        let client = ClientIdentity {
            client_id: truncated_client_id(context.client_id.as_deref().unwrap_or_default()),
            software,
            address: context.peer_address.unwrap_or(unspecified),
        };
        let subscriptions = self.telemetry.subscriptions(&self.metadata.image());
        let plan = subscriptions.plan(key.id, &client);
        (key, client, plan)
    }
}

/// Returns a random id whose text does not start with a dash, which tools would take for an option.
fn new_instance_id() -> Uuid {
    loop {
        let id = Uuid::new_v4();
        if !ClientInstanceId::from_uuid(id).to_string().starts_with('-') {
            return id;
        }
    }
}

fn decode(compression: Compression, payload: &Bytes, bytes_max: usize) -> OpResult<Report> {
    let too_large = || {
        let message = format!("the metrics exceed telemetry.max.bytes ({bytes_max})");
        OpError::new(KafkaError::TelemetryTooLarge, message)
    };
    if payload.len() > bytes_max {
        return Err(too_large());
    }
    if payload.is_empty() {
        return Ok(Report::default());
    }
    let plain = decompress_bytes(compression, payload, bytes_max).map_err(|error| match error {
        DecompressError::TooLarge { .. } => too_large(),
        DecompressError::Malformed { codec, cause } => {
            let message = format!("the metrics are not valid {}: {cause}", codec.name());
            OpError::new(KafkaError::InvalidRecord, message)
        }
    })?;
    Report::decode(&plain)
        .map_err(|error| OpError::new(KafkaError::InvalidRecord, error.to_string()))
}
