//! The broker's session with the controllers: registration, heartbeats, and a long-lived connection
//! that reveals a crash.
//!
//! The controllers decide whether the broker is fenced. This module reports the broker's state to
//! them and publishes their decisions to the rest of the broker. A broker that loses its
//! registration registers again under a new epoch, without a restart.
//!
//! The session runs on its own thread, so that slow disk I/O cannot delay it.

mod connection;
mod controller_clock;
mod heartbeats;
mod registration;
mod state;

pub use heartbeats::{Session, SessionConfig, SessionStart};
pub use registration::{BrokerIdentity, register};
pub use state::{SessionError, SessionIntent, SessionState};
pub use trimaran_data_plane::lease::LeaderLease;
pub use trimaran_data_plane::replicas::DamageReport;

#[cfg(test)]
mod session_test;
