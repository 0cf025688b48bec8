//! Operations on the settings of topics, brokers, groups and the cluster: describe and change.

mod alter;
mod declared_topics;
mod describe;
mod values;

use std::collections::BTreeMap;
use std::sync::Arc;

use trimaran_broker_cluster::peer::PeerClient;
use trimaran_metadata::MetadataImage;
use trimaran_metadata::settings::validate_group_id;
use trimaran_security::acl::Resource;
use trimaran_telemetry::settings::validate_name;
use trimaran_types::{BrokerId, KafkaError, TopicName};

use crate::controllers::Controllers;
use crate::metadata::BrokerMetadata;
use crate::security::Authorizer;
use crate::topics::TopicOps;
use crate::{OpError, OpResult, Reason};

pub use alter::{SettingEdit, SettingOperation};
pub use describe::InheritedFrom;
pub use values::UNLIMITED;
pub(crate) use values::describe_broker;

/// The operations on dynamic settings.
#[derive(Debug, Clone)]
pub struct SettingsOps {
    pub(crate) metadata: Arc<BrokerMetadata>,
    pub(crate) controllers: Arc<Controllers>,
    pub(crate) authorizer: Arc<Authorizer>,
    pub(crate) topics: Arc<TopicOps>,
    pub(crate) peers: PeerClient,
    pub(crate) file_settings: Arc<BTreeMap<String, String>>,
    pub(crate) default_settings: Arc<BTreeMap<String, String>>,
}

/// A resource that has dynamic settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SettingsResource {
    Topic(TopicName),
    Broker(BrokerId),
    /// The defaults of all brokers.
    Cluster,
    /// A group, which need not exist. The operations validate its id.
    Group(String),
    /// A client metrics subscription, which need not exist. The operations validate its name.
    ClientMetrics(String),
}

impl SettingsResource {
    /// Returns the resource whose ACLs protect these settings.
    fn protected_by(&self) -> Resource<'_> {
        match self {
            Self::Topic(name) => Resource::topic(name.as_str()),
            Self::Broker(_) | Self::Cluster | Self::ClientMetrics(_) => Resource::CLUSTER,
            Self::Group(id) => Resource::group(id),
        }
    }

    /// Returns the names and values of the settings that are set on the resource itself.
    fn overrides<'a>(&self, image: &'a MetadataImage) -> BTreeMap<&'a str, &'a str> {
        match self {
            Self::Topic(name) => image.configs.topic(name).collect(),
            Self::Broker(id) => image.configs.broker(*id).collect(),
            Self::Cluster => image.configs.cluster().collect(),
            Self::Group(id) => image.configs.group(id).collect(),
            Self::ClientMetrics(name) => image.configs.subscription(name).collect(),
        }
    }
}

fn check_group_id(group: &str) -> OpResult<()> {
    validate_group_id(group).map_err(|message| OpError::new(KafkaError::InvalidRequest, message))
}

fn check_subscription_name(name: &str) -> OpResult<()> {
    validate_name(name).map_err(|error| OpError::new(error.code, error.message))
}

fn unknown_broker(broker: BrokerId) -> OpError {
    let message = format!("broker '{broker}' does not exist");
    OpError::new(KafkaError::InvalidRequest, message).with_reason(Reason::NotFound)
}
