//! History entries for the schema registry. A label stands for each distinct schema.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Outcome;

/// One attempt to register a schema, outside the mode `IMPORT`. The run never deletes it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SchemaRegistration {
    /// The subject.
    pub subject: String,
    /// The schema's label.
    pub schema: String,
    /// The id in the response.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<u32>,
    /// The schemas that this one must not directly follow at the subject's compatibility level.
    #[serde(default)]
    pub incompatible_with: Vec<String>,
    /// When the request was sent.
    #[serde(with = "super::micros")]
    pub invoked: Duration,
    /// When the response arrived or the request failed.
    #[serde(with = "super::micros")]
    pub completed: Duration,
    /// The outcome that the client observed.
    pub outcome: Outcome,
}

/// A query for a schema by its id that returned the schema or "not found".
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SchemaLookup {
    /// The requested id.
    pub id: u32,
    /// The schema's label, or `None` if the id was not found.
    pub schema: Option<String>,
    /// When the request was sent.
    #[serde(with = "super::micros")]
    pub invoked: Duration,
    /// When the response arrived.
    #[serde(with = "super::micros")]
    pub completed: Duration,
}

/// All versions of a subject.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SubjectVersions {
    /// The subject.
    pub subject: String,
    /// The labels of the schemas, in the order of their versions.
    pub schemas: Vec<String>,
    /// Whether all clients had stopped and the cluster had recovered.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_final: bool,
}
