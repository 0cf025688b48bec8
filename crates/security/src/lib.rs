//! The rules of security: who a caller is, what the caller may do, and how much.
//!
//! The crate is pure: callers pass in the time and any randomness.
//!
//! - [`Principal`] identifies a caller, and [`users`] holds the credentials of those with a password.
//! - [`sasl`], [`scram`] and [`jwt`] verify what a client sends to log in, and [`PrincipalMapping`] names
//!   the owner of a certificate. [`kerberos`] names the owner of a ticket.
//! - [`scram_login`] is the client's side of SCRAM, and [`NodeTrust`] says which users are nodes.
//! - [`acl`] decides what a principal may do, with Kafka's semantics.
//! - [`tokens`] holds the scoped tokens, with which a principal delegates a part of that.
//! - [`delegation`] holds Kafka's delegation tokens, which are temporary SCRAM credentials.
//! - [`quota`] finds the limits of a client, and measures its rates against them.
//! - [`LiteralJson`] deserialises untrusted JSON of any shape.

pub mod acl;
pub mod delegation;
pub mod jwt;
mod jwt_keys;
pub mod kerberos;
mod literal_json;
mod node_trust;
mod principal;
mod principal_mapping;
mod protocol;
pub mod quota;
pub mod sasl;
pub mod scram;
pub mod scram_login;
mod secret;
pub mod tokens;
pub mod users;

pub use literal_json::LiteralJson;
pub use node_trust::{NodeLogin, NodeTrust};
pub use principal::{InvalidPrincipal, Principal};
pub use principal_mapping::{MappingError, PrincipalMapping};
pub use protocol::SecurityProtocol;
pub use secret::{Secret, secrets_equal};

#[cfg(test)]
mod jwt_test;
#[cfg(test)]
mod scram_test;
