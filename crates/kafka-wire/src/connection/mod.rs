//! The APIs with which a client sets up a connection.

pub mod api_versions;
pub mod sasl_authenticate;
pub mod sasl_handshake;
