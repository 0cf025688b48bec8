//! X.509 certificates: reading them from PEM text, describing them, and issuing them.
//!
//! - [`read_certificates`] and [`read_private_key`] parse PEM, and [`Keystore`] and
//!   [`read_truststore`] also Java's formats.
//! - [`ClientVerifier`] accepts the client certificates that Kafka accepts.
//! - [`CertificateInfo`] describes a certificate, including the [`NodeName`]s that it proves.
//! - [`Authority`] is the certificate authority behind `trimaran certs`.
//!
//! This crate reads no files and opens no connections.

mod authority;
mod client_verifier;
mod error;
mod foreign_issuer;
mod info;
mod jks;
mod node_name;
mod pem;
mod provider;
mod signing_key;
mod store;
mod subject;
mod validity;

pub use authority::{Authority, Issued};
pub use client_verifier::ClientVerifier;
pub use error::{CertificateError, KEYSTORE_CONVERSION, TRUSTSTORE_CONVERSION};
pub use info::{CertificateInfo, check_end_entity, check_validity};
pub use node_name::{InvalidNodeName, NodeName, NodeRole};
pub use pem::{read_certificates, read_private_key};
pub use provider::crypto_provider;
pub use store::{Keystore, read_truststore};
pub use validity::{format_utc, valid_for_days};
