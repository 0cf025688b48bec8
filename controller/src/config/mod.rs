//! The controller's static settings, which every other layer may read.

mod controller;
mod node_names;
mod security;
mod voter_address;

pub use controller::{CONTROLLER_SUBDIRECTORY, ControllerConfig, DynamicQuorum};
pub(crate) use node_names::{broker_name, controller_name, pinning_headers};
pub use security::SecurityConfig;
pub use voter_address::{InvalidVoterAddress, VoterAddress};
