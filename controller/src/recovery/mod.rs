//! Offline recovery of a quorum that has permanently lost its majority, from one surviving
//! controller (`offline`) or, without one, from a copy of the metadata (`restore`).
//!
//! An operator runs it on the stopped controller's directory. Changes that only the others had are
//! lost: `Recovery` reports what remains and proceeds after confirmation.
//!
//! Lost decisions must not be confused with new ones. Epochs, offsets and ids therefore skip past
//! any that the lost log may have used. The log continues in a new term with blank entries, so
//! brokers with newer metadata detect the divergence. The controller gets a new directory id, so
//! the old voters cannot reach it if they return.

mod command;
mod embedded;
mod histories;
mod offline;
mod ownership;
mod restore;

pub use command::{RecoverArguments, recover};
pub use embedded::recover_embedded;
pub use offline::RecoveryError;
pub(crate) use restore::restore_staged;
