//! The [`FileDefaults`] record, which stores the topic defaults of the brokers' configuration files.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use trimaran_types::BrokerId;

/// The topic defaults and cluster settings of one broker's file, or those that apply to the cluster, were
/// replaced (ADR 0072).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FileDefaults {
    /// The broker whose file has the values. Null selects the values that apply to the whole cluster,
    /// which the controller chooses from those of the brokers.
    pub broker_id: Option<BrokerId>,
    /// All values, by the name of the cluster setting.
    pub values: BTreeMap<String, String>,
}
