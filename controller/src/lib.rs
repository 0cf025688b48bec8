//! The controller: validates metadata changes, replicates them with Raft and publishes them to the
//! brokers.
//!
//! Each folder is a layer, and imports only the layers listed below it:
//!
//! | Layer | Job |
//! |---|---|
//! | `server` | Starts and stops the controller, and connects the layers. |
//! | `recovery` | Restores a quorum that has lost its majority, on a stopped controller. |
//! | `kafka` | Serves Kafka's tools, by translating their requests into those of `http`. |
//! | `http` | Authorises and decodes requests, forwards them to the active controller and handles them. |
//! | `sessions` | Tracks which brokers are alive, and fences the others. |
//! | `proposer` | Runs decisions one at a time on the pending image, and batches their records. |
//! | `raft` | Replicates the log, applies it, and publishes the image and the feed. |
//! | `bootstrap` | Owns the identity of the metadata directory, and forms a new quorum. |
//! | `decide` | Turns an image and a request into records, without I/O. |
//! | `config` | Holds the static settings. |
//!
//! A change enters through `http`, which passes a function from `decide` to the `proposer`. The
//! records that it returns are committed and applied by `raft`, whose feed the brokers poll.
//!
//! Start reading at [`Controller`].

mod bootstrap;
mod config;
mod decide;
mod http;
mod kafka;
mod proposer;
mod raft;
mod recovery;
mod server;
mod sessions;

pub use bootstrap::{DirectoryError, Storage};
pub use config::{
    CONTROLLER_SUBDIRECTORY, ControllerConfig, DynamicQuorum, InvalidVoterAddress, SecurityConfig,
    VoterAddress,
};
pub use recovery::{RecoverArguments, RecoveryError, recover, recover_embedded};
pub use server::{
    Controller, EXIT_NEEDS_OPERATOR, Environment, Fatal, ReadinessProbe, ServeError, StartError,
    check_certificates, check_directory, run, serve_embedded,
};
pub use trimaran_raft_store::MemoryDisk;
