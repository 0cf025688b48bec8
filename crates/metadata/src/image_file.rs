//! [`ImageFile`]: the format of the file in which each broker stores its metadata image.
//!
//! The file contains eight magic bytes (name and version), a four-byte CRC-32C of the remainder,
//! the cluster id as text, and the snapshot. This layout must not change.

use trimaran_types::ClusterId;

use crate::image::MetadataImage;
use crate::snapshot::{Snapshot, SnapshotError};

const MAGIC: &[u8; 8] = b"TRIMIMG1";
const CHECKSUM_END: usize = MAGIC.len() + 4;
const CLUSTER_ID_BYTES: usize = 22;

/// An image file whose checksum has been verified. The snapshot in it has not been decoded yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ImageFile<'a> {
    /// The cluster that the image belongs to.
    pub cluster_id: ClusterId,
    snapshot: &'a [u8],
}

impl<'a> ImageFile<'a> {
    /// Encodes `image` as the contents of an image file.
    pub fn encode(cluster_id: ClusterId, image: &MetadataImage) -> Result<Vec<u8>, SnapshotError> {
        let snapshot = Snapshot::from_image(image).encode()?;
        let mut bytes = Vec::with_capacity(CHECKSUM_END + CLUSTER_ID_BYTES + snapshot.len());
        bytes.extend_from_slice(MAGIC);
        bytes.extend_from_slice(&[0; 4]);
        bytes.extend_from_slice(cluster_id.to_string().as_bytes());
        bytes.extend_from_slice(&snapshot);
        let checksum = crc32c::crc32c(&bytes[CHECKSUM_END..]);
        bytes[MAGIC.len()..CHECKSUM_END].copy_from_slice(&checksum.to_be_bytes());
        Ok(bytes)
    }

    /// Returns whether `bytes` start with the magic bytes of an image file.
    pub fn has_magic(bytes: &[u8]) -> bool {
        bytes.starts_with(MAGIC)
    }

    /// Verifies the header and the checksum, without decoding the snapshot.
    ///
    /// # Errors
    /// Returns a description of the problem if the file is truncated, corrupt or of another type.
    pub fn open(bytes: &'a [u8]) -> Result<Self, &'static str> {
        if bytes.len() < CHECKSUM_END + CLUSTER_ID_BYTES {
            return Err("it is cut short");
        }
        if !Self::has_magic(bytes) {
            return Err("it is not a metadata image, or has a newer format version");
        }
        let (header, checksummed) = bytes.split_at(CHECKSUM_END);
        if header[MAGIC.len()..] != crc32c::crc32c(checksummed).to_be_bytes() {
            return Err("its checksum does not match");
        }
        let (cluster_id_text, snapshot) = checksummed.split_at(CLUSTER_ID_BYTES);
        let cluster_id = std::str::from_utf8(cluster_id_text)
            .ok()
            .and_then(|cluster_id_text| cluster_id_text.parse().ok())
            .ok_or("its cluster id is invalid")?;
        Ok(Self {
            cluster_id,
            snapshot,
        })
    }

    /// Decodes the snapshot and builds the image.
    ///
    /// # Errors
    /// Fails if the snapshot is invalid or contains records that this release does not support.
    pub fn image(&self) -> Result<MetadataImage, SnapshotError> {
        Snapshot::decode(self.snapshot)?.image()
    }
}
