//! The rules of security: who a caller is, what the caller may do, and how much.
//!
//! The crate is pure: callers pass in the time and any randomness.
//!
//! - [`Principal`] identifies a caller, and [`users`] holds the credentials of those with a password.
//! - [`acl`] decides what a principal may do, with Kafka's semantics.
//! - [`quota`] finds the limits of a client, and measures its rates against them.

pub mod acl;
mod principal;
mod protocol;
pub mod quota;
mod secret;
pub mod users;

pub use principal::{InvalidPrincipal, Principal};
pub use protocol::SecurityProtocol;
pub use secret::Secret;
