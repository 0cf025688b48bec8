//! X.509 certificates: reading them from PEM text, describing them, and issuing them.
//!
//! - [`read_certificates`] and [`read_private_key`] parse keystores and truststores.
//! - [`CertificateInfo`] describes a certificate, including the [`NodeName`]s that it proves.
//! - [`Authority`] is the certificate authority behind `trimaran certs`.
//!
//! This crate reads no files and opens no connections.

mod authority;
mod error;
mod info;
mod node_name;
mod pem;
mod provider;
mod signing_key;
mod subject;
mod validity;

pub use authority::{Authority, Issued};
pub use error::{CertificateError, KEYSTORE_CONVERSION, TRUSTSTORE_CONVERSION};
pub use info::{CertificateInfo, check_end_entity};
pub use node_name::{InvalidNodeName, NodeName, NodeRole};
pub use pem::{read_certificates, read_private_key};
pub use provider::crypto_provider;
pub use validity::{format_utc, valid_for_days};
