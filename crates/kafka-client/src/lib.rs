//! A client of the Kafka protocol, for Trimaran and for Apache Kafka 2.8 or later.
//!
//! - [`ClientConfig`] reads the [`Properties`] of a Java client, including its stores and its login.
//! - [`Connection`] talks to one broker. It negotiates versions, logs in, renews the login, and pauses
//!   when the broker throttles it.
//! - [`Client`] finds the broker for a [`Target`], and retries.
//! - [`SourceRegistry`] reads a schema registry. [`RegistryClient`] sends its requests with the settings
//!   of Confluent's client.
//!
//! Requests and responses are the messages of `trimaran_kafka_wire`.

mod client;
mod config;
mod connection;
mod error;
mod login;
mod registry;
mod source_registry;
mod tls;
mod token;

pub use client::{Client, Target};
pub use config::{ClientConfig, Endpoint, Properties};
pub use connection::Connection;
pub use error::{ClientError, ConfigError, check};
pub use registry::{RegistryClient, RegistryError, RegistryTransport};
pub use source_registry::{ReadMode, SourceRegistry, version_range};
