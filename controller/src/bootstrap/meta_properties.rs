//! [`MetaProperties`]: the contents of `meta.properties`, in Kafka's format with KIP-853 directory ids.

use std::fmt;

use trimaran_api::controller::BootstrapVoter;
use trimaran_metadata::MetadataVersion;
use trimaran_types::{ClusterId, ControllerId, DirectoryId};
use uuid::Uuid;

/// The only format version so far. It is stored on disk and must not change.
const VERSION: &str = "1";

/// The identity of a metadata directory: its controller and its cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct MetaProperties {
    /// The controller.
    pub node_id: ControllerId,
    /// The directory id, generated at first use.
    pub directory_id: DirectoryId,
    /// The cluster id; `None` until bootstrap completes.
    pub cluster_id: Option<ClusterId>,
    /// The initial voters; empty until bootstrap completes.
    pub voters: Vec<BootstrapVoter>,
    /// The cluster's initial `metadata.version`.
    pub metadata_version: MetadataVersion,
    /// Whether the Raft log was initialised in this directory. If so, a missing log is an error.
    pub is_raft_initialized: bool,
}

/// An error from parsing `meta.properties`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidMetaProperties {
    /// A required key is missing.
    #[error("'{0}' is missing")]
    Missing(&'static str),
    /// A value is invalid.
    #[error("invalid value '{value}' for '{key}'")]
    Value {
        /// The key.
        key: &'static str,
        /// Its value.
        value: String,
    },
}

impl MetaProperties {
    /// Generates the identity of an empty directory.
    pub(crate) fn generated(node_id: ControllerId) -> Self {
        Self {
            node_id,
            directory_id: DirectoryId::from_uuid(Uuid::new_v4()),
            cluster_id: None,
            voters: Vec::new(),
            metadata_version: MetadataVersion::default(),
            is_raft_initialized: false,
        }
    }

    /// Parses the file. Ignores unknown keys, as Kafka does.
    ///
    /// # Errors
    /// Fails if a key is missing, a value is invalid, or the format version is newer.
    pub(crate) fn parse(text: &str) -> Result<Self, InvalidMetaProperties> {
        let value_of = |key: &'static str| {
            text.lines()
                .filter(|line| !line.starts_with('#'))
                .filter_map(|line| line.split_once('='))
                .find(|(name, _)| name.trim() == key)
                .map(|(_, value)| value.trim())
        };
        let required = |key: &'static str| value_of(key).ok_or(InvalidMetaProperties::Missing(key));
        let version = required("version")?;
        if version != VERSION {
            return Err(invalid("version", version));
        }
        let node = required("node.id")?;
        let directory = required("directory.id")?;
        let cluster = value_of("cluster.id");
        let voters = value_of("controller.voters").unwrap_or("");
        let level = value_of(MetadataVersion::FEATURE).unwrap_or("1");
        Ok(Self {
            node_id: ControllerId(node.parse().map_err(|_| invalid("node.id", node))?),
            directory_id: directory
                .parse()
                .map_err(|_| invalid("directory.id", directory))?,
            cluster_id: cluster
                .map(|text| text.parse().map_err(|_| invalid("cluster.id", text)))
                .transpose()?,
            voters: voters
                .split(',')
                .filter(|voter| !voter.is_empty())
                .map(|voter| parse_voter(voter).ok_or_else(|| invalid("controller.voters", voter)))
                .collect::<Result<_, _>>()?,
            metadata_version: level
                .parse()
                .map(MetadataVersion)
                .map_err(|_| invalid(MetadataVersion::FEATURE, level))?,
            is_raft_initialized: value_of("raft.initialized") == Some("true"),
        })
    }
}

fn invalid(key: &'static str, value: &str) -> InvalidMetaProperties {
    InvalidMetaProperties::Value {
        key,
        value: value.chars().take(100).collect(),
    }
}

/// Parses `id@host:port@directory`.
fn parse_voter(text: &str) -> Option<BootstrapVoter> {
    let (id, rest) = text.split_once('@')?;
    let (address, directory) = rest.rsplit_once('@')?;
    Some(BootstrapVoter {
        controller_id: ControllerId(id.parse().ok()?),
        address: address.to_owned(),
        directory_id: directory.parse().ok()?,
    })
}

impl fmt::Display for MetaProperties {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "version={VERSION}")?;
        writeln!(f, "node.id={}", self.node_id)?;
        writeln!(f, "directory.id={}", self.directory_id)?;
        if let Some(cluster_id) = self.cluster_id {
            writeln!(f, "cluster.id={cluster_id}")?;
        }
        if !self.voters.is_empty() {
            let voters = self.voters.iter().map(|voter| {
                format!(
                    "{}@{}@{}",
                    voter.controller_id, voter.address, voter.directory_id
                )
            });
            writeln!(
                f,
                "controller.voters={}",
                voters.collect::<Vec<_>>().join(",")
            )?;
        }
        if self.metadata_version > MetadataVersion::V1 {
            let (name, level) = (MetadataVersion::FEATURE, self.metadata_version);
            writeln!(f, "{name}={level}")?;
        }
        writeln!(f, "raft.initialized={}", self.is_raft_initialized)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn format_is_stable_and_round_trips() {
        let directory_id = DirectoryId::from_uuid(Uuid::from_u128(1));
        let properties = MetaProperties {
            node_id: ControllerId(3),
            directory_id,
            cluster_id: Some(ClusterId::from_uuid(Uuid::from_u128(2))),
            voters: vec![BootstrapVoter {
                controller_id: ControllerId(3),
                address: "[::1]:9093".to_owned(),
                directory_id,
            }],
            metadata_version: MetadataVersion::V2,
            is_raft_initialized: true,
        };
        let text = properties.to_string();
        assert_eq!(
            text,
            "version=1\nnode.id=3\ndirectory.id=AAAAAAAAAAAAAAAAAAAAAQ\n\
             cluster.id=AAAAAAAAAAAAAAAAAAAAAg\n\
             controller.voters=3@[::1]:9093@AAAAAAAAAAAAAAAAAAAAAQ\nmetadata.version=2\n\
             raft.initialized=true\n"
        );
        assert_eq!(MetaProperties::parse(&text), Ok(properties));
        let generated = MetaProperties::generated(ControllerId(1));
        assert_eq!(MetaProperties::parse(&generated.to_string()), Ok(generated));
    }

    #[test]
    fn parse_errors_name_the_key() {
        assert_eq!(
            MetaProperties::parse(""),
            Err(InvalidMetaProperties::Missing("version"))
        );
        let newer = MetaProperties::parse("version=2\n").unwrap_err();
        assert_eq!(newer.to_string(), "invalid value '2' for 'version'");
    }
}
