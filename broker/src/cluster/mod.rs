//! The broker's membership of the cluster: its session with the controllers, its copy of the
//! metadata, and the client through which it calls the controllers.

mod controller_client;
pub(crate) mod metadata_follower;
pub(crate) mod producer_ids;
pub(crate) mod session;

pub(crate) use controller_client::ControllerClient;
