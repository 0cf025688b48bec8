//! The SASL mechanism GSSAPI (RFC 4752), with MIT's Kerberos library.
//!
//! The library is loaded at the first call, so a program that uses no Kerberos runs without it. Calls
//! read files, and those of a [`SaslClient`] wait for the KDC, so they belong on a blocking thread.
//!
//! - `sasl` has both sides of the exchange.
//! - `gss` wraps the library's handles, and `library` declares its functions. Only these two modules
//!   contain unsafe code.

mod error;
mod gss;
mod library;
mod sasl;

pub use error::{ErrorKind, KerberosError};
pub use library::{check_library, use_config_file};
pub use sasl::{Client, Keytab, SaslClient, SaslServer, ServerStep};
