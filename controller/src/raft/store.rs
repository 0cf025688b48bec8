//! The controller's use of the Raft store: the encoding of entries and nodes, and its timing.
//!
//! An entry is stored as the encoded metadata entry. A node is a version byte followed by two
//! strings:
//!
//! ```text
//! version u8 (1, frozen) | address length u16, big-endian | address | directory id, 22 characters
//! ```

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use prometheus_client::metrics::histogram::Histogram;
use trimaran_config::Resources;
use trimaran_disk_health::DiskMonitor;
use trimaran_raft_store::{AppCodec, CodecError, RaftStore, StoreOptions};
use trimaran_types::DirectoryId;

use super::types::{ControllerNode, LogData, TypeConfig};

const NODE_VERSION: u8 = 1;
/// The size of the store's cache on the smallest machines.
const RECENT_ENTRIES_BYTES_MIN: usize = 1024 * 1024;

/// The Raft store of a controller.
pub(crate) type Store = RaftStore<TypeConfig, StoredCodec>;

/// Encodes and decodes the controller-specific types in the Raft store.
#[derive(Clone, Copy)]
pub(crate) struct StoredCodec;

impl AppCodec<TypeConfig> for StoredCodec {
    fn encode_data(data: &LogData, out: &mut Vec<u8>) -> Result<(), CodecError> {
        out.extend_from_slice(data.bytes());
        Ok(())
    }

    fn decode_data(bytes: &[u8]) -> Result<LogData, CodecError> {
        LogData::from_bytes(Bytes::copy_from_slice(bytes))
            .map_err(|error| CodecError::new("metadata entry", error))
    }

    fn memory_bytes(data: &LogData) -> Option<usize> {
        Some(data.memory_bytes())
    }

    fn encode_node(node: &ControllerNode, out: &mut Vec<u8>) -> Result<(), CodecError> {
        let length = u16::try_from(node.address.len())
            .map_err(|error| CodecError::new("controller address", error))?;
        out.push(NODE_VERSION);
        out.extend_from_slice(&length.to_be_bytes());
        out.extend_from_slice(node.address.as_bytes());
        out.extend_from_slice(node.directory_id.to_string().as_bytes());
        Ok(())
    }

    fn decode_node(bytes: &[u8]) -> Result<ControllerNode, CodecError> {
        let malformed = || CodecError::new("controller node", "malformed");
        let (version, rest) = bytes.split_first().ok_or_else(malformed)?;
        if *version != NODE_VERSION {
            return Err(CodecError::new(
                "controller node",
                format!("unknown version {version}"),
            ));
        }
        let (length, rest) = rest.split_first_chunk::<2>().ok_or_else(malformed)?;
        let length = usize::from(u16::from_be_bytes(*length));
        let (address, directory) = rest.split_at_checked(length).ok_or_else(malformed)?;
        let text = |bytes: &[u8]| {
            String::from_utf8(bytes.to_vec())
                .map_err(|error| CodecError::new("controller node", error))
        };
        let directory_id: DirectoryId = text(directory)?
            .parse()
            .map_err(|error| CodecError::new("controller directory", error))?;
        Ok(ControllerNode {
            address: text(address)?,
            directory_id,
        })
    }
}

/// The buckets range from a fast SSD to a disk that stalls for seconds.
const BUCKETS_SECONDS: [f64; 10] = [0.001, 0.003, 0.01, 0.03, 0.1, 0.3, 1.0, 3.0, 10.0, 30.0];

/// The measurements of the metadata directory. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct DiskTimes {
    /// The sync durations for `/metrics`.
    pub(crate) syncs: Histogram,
    pub(crate) monitor: Arc<DiskMonitor>,
}

impl DiskTimes {
    pub(crate) fn new(directory: &Path) -> Self {
        Self {
            syncs: Histogram::new(BUCKETS_SECONDS),
            monitor: DiskMonitor::new(directory),
        }
    }

    /// Returns store options that record the store's calls here.
    pub(crate) fn store_options(&self) -> StoreOptions {
        let histogram = self.syncs.clone();
        let defaults = StoreOptions::default();
        let full = defaults.recent_entries_bytes_max;
        let cache_bytes = Resources::detect().budget(full, RECENT_ENTRIES_BYTES_MIN);
        StoreOptions {
            recent_entries_bytes_max: cache_bytes.min(full),
            monitor: Arc::clone(&self.monitor),
            on_sync: Some(Arc::new(move |duration| {
                histogram.observe(duration.as_secs_f64())
            })),
            ..defaults
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_encoding_is_stable() {
        let directory_id = DirectoryId::from_uuid(uuid::Uuid::from_u128(1));
        let node = ControllerNode {
            address: "h:1".to_owned(),
            directory_id,
        };
        let mut bytes = Vec::new();
        StoredCodec::encode_node(&node, &mut bytes).unwrap();
        assert_eq!(bytes, b"\x01\x00\x03h:1AAAAAAAAAAAAAAAAAAAAAQ");
        assert_eq!(StoredCodec::decode_node(&bytes).unwrap(), node);
        for length in 0..bytes.len() {
            assert!(
                StoredCodec::decode_node(&bytes[..length]).is_err(),
                "cut to {length}"
            );
        }
        bytes[0] = 2;
        assert!(
            StoredCodec::decode_node(&bytes)
                .unwrap_err()
                .to_string()
                .contains("version 2")
        );
    }
}
