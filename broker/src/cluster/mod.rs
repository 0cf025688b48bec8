//! The broker's membership of the cluster: its session with the controllers, its copy of the
//! metadata, and the client through which it calls the controllers.

mod controller_client;
pub mod metadata_follower;
pub mod producer_ids;
pub mod session;

pub use controller_client::ControllerClient;
