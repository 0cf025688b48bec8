//! The broker's membership of the cluster: its session with the controllers, its copy of the
//! metadata, and the client through which it calls the controllers. [`peer`] holds the traffic
//! between brokers.

#![expect(
    missing_docs,
    reason = "only the other crates of the broker use this one"
)]

mod controller_client;
mod known_controllers;
pub mod metadata_follower;
pub mod peer;
pub mod producer_ids;
pub mod response_body;
pub mod session;
pub mod wall_clock;

pub use controller_client::ControllerClient;
pub use known_controllers::KnownControllers;
