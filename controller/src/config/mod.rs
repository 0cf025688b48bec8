//! The controller's static settings, which every other layer may read.

mod controller;
mod voter_address;

pub use controller::ControllerConfig;
pub use voter_address::{InvalidVoterAddress, VoterAddress};
