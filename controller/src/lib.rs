//! The controller: validates metadata changes, replicates them with Raft and publishes them to the
//! brokers.
//!
//! A change passes through `http` (parse, forward to the leader), `proposer` (validate against the
//! pending image, batch), `decide` (pure decision logic), Raft and the Raft store. After the
//! commit, `state_machine` replays it, `published` exposes the new image to readers, and `feed`
//! serves it to the brokers' long polls. Broker liveness is soft state in `sessions`.
//!
//! Start reading at [`Controller`] in `lifecycle`, which handles start-up and shutdown and takes a
//! `ControllerConfig`. `directory` holds the identity of the metadata directory, `bootstrap` forms
//! a new quorum, and `recovery` restores a quorum that has lost its majority.

mod bootstrap;
mod candidacy;
mod clock;
mod config;
pub mod decide;
mod directory;
mod downgrade;
mod fatal;
mod feed;
mod feed_ring;
mod handover;
mod history;
mod http;
mod leader_contact;
mod leader_watch;
mod leadership;
mod lifecycle;
mod membership;
mod meta_properties;
mod metrics;
mod node;
mod probe;
mod proposer;
mod published;
mod quorum;
mod raft_group;
mod raft_network;
mod recovery;
mod run;
mod running;
mod sessions;
mod state_machine;
mod stored_codec;
mod sync_times;
mod type_config;
mod unclean_elections;
mod voter_address;

pub use config::ControllerConfig;
pub use directory::DirectoryError;
pub use fatal::Fatal;
pub use lifecycle::{Controller, StartError};
pub use recovery::{RecoverArguments, RecoveryError, recover};
pub use run::{EXIT_NEEDS_OPERATOR, run};
pub use voter_address::{InvalidVoterAddress, VoterAddress};
