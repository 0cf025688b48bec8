//! [`Binding`]: the cluster to which a profile or a development cluster's directory belongs.
//!
//! An address can lead to another cluster than it once did, so each server is checked before its first request.

use trimaran_api::client::CallError;
use trimaran_types::ClusterId;

use super::{RequestError, ServerAddress};
use crate::output::notice;
use crate::profile::ProfileFile;

/// The cluster that a target's servers must belong to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Binding {
    /// The cluster of this profile, or if it has none yet, the first that responds.
    Profile {
        name: String,
        cluster_id: Option<ClusterId>,
    },
    /// The development cluster of the current directory.
    Dev(ClusterId),
}

impl Binding {
    /// Checks the id that `server` has reported, and binds a new profile to it.
    pub(super) fn check(
        &mut self,
        server: &ServerAddress,
        actual: ClusterId,
    ) -> Result<(), RequestError> {
        let (expected, owner, remedy) = match self {
            Self::Profile { name, cluster_id } => {
                if cluster_id.is_none()
                    && let Err(failure) = ProfileFile::bind(name, actual)
                {
                    notice(&format!(
                        "warning: profile '{name}' is not bound to its cluster: {}",
                        failure.message()
                    ));
                }
                (
                    *cluster_id.get_or_insert(actual),
                    format!("profile '{name}'"),
                    format!(
                        "check the address; if the cluster was replaced on purpose: trimaran profile bind {name}"
                    ),
                )
            }
            Self::Dev(cluster_id) => (
                *cluster_id,
                "this directory".to_owned(),
                "trimaran dev status".to_owned(),
            ),
        };
        if actual == expected {
            return Ok(());
        }
        let cause = format!(
            "it belongs to the cluster {actual}, but {owner} is bound to the cluster {expected}"
        );
        Err(RequestError {
            cause: CallError::Unreachable {
                address: server.url(),
                cause,
            },
            retry_after: None,
            remedy: Some(remedy),
        })
    }
}
