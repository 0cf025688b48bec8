//! [`JsonResponse`]: the status and JSON body of an HTTP response.

use anyhow::{Context as _, Result, bail};
use serde::de::DeserializeOwned;
use serde_json::Value;

/// A fully read HTTP response.
#[derive(Debug, Clone, PartialEq)]
pub struct JsonResponse {
    /// The HTTP status.
    pub status: u16,
    /// The body. An empty body is null, and a body that is not JSON is a string.
    pub body: Value,
}

impl JsonResponse {
    /// Reads a whole response.
    pub async fn read(response: reqwest::Response) -> reqwest::Result<Self> {
        let status = response.status().as_u16();
        let bytes = response.bytes().await?;
        Ok(Self {
            status,
            body: parse_body(&bytes),
        })
    }

    /// Returns whether the status is 2xx.
    pub const fn is_success(&self) -> bool {
        matches!(self.status, 200..=299)
    }

    /// Returns the body's `error_code` field.
    pub fn error_code(&self) -> Option<u64> {
        self.body.get("error_code")?.as_u64()
    }

    /// Returns the body's `message` field, or an empty string if it is missing.
    pub fn message(&self) -> &str {
        self.body
            .get("message")
            .and_then(Value::as_str)
            .unwrap_or("")
    }

    /// Returns the body's `retriable` field, or `false` if it is missing.
    pub fn is_retriable(&self) -> bool {
        self.body
            .get("retriable")
            .and_then(Value::as_bool)
            .unwrap_or(false)
    }

    /// Deserialises the body, or fails if the status is not 2xx.
    pub fn success<T: DeserializeOwned>(self) -> Result<T> {
        if !self.is_success() {
            bail!("{self}");
        }
        let description = self.to_string();
        serde_json::from_value(self.body)
            .with_context(|| format!("unexpected response {description}"))
    }
}

/// Parses a body as JSON, falling back to a string. An empty body becomes null.
pub(super) fn parse_body(bytes: &[u8]) -> Value {
    if bytes.is_empty() {
        return Value::Null;
    }
    serde_json::from_slice(bytes)
        .unwrap_or_else(|_| Value::String(String::from_utf8_lossy(bytes).into_owned()))
}

impl std::fmt::Display for JsonResponse {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let text: String = self.body.to_string().chars().take(500).collect();
        write!(f, "HTTP {} {text}", self.status)
    }
}
