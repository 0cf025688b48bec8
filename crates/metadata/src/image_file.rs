//! [`ImageFile`]: the format of the file in which each broker stores its metadata image.
//!
//! The file contains eight magic bytes (name and version), a four-byte CRC-32C of the remainder,
//! the cluster id as text, and the snapshot. This layout must not change.
//!
//! An incremental file has other magic bytes, and then sections. Each is an eight-byte length and a file
//! of the first kind, whose snapshot omits the schemas of the earlier sections. The last intact section
//! is the image, so an interrupted append leaves the previous one.

use std::collections::BTreeMap;

use trimaran_types::ClusterId;

use crate::image::{MetadataImage, SchemasImage};
use crate::record::MetadataRecord;
use crate::snapshot::{Snapshot, SnapshotError};

const MAGIC: &[u8; 8] = b"TRIMIMG1";
const INCREMENTAL_MAGIC: &[u8; 8] = b"TRIMIMG2";
const CHECKSUM_END: usize = MAGIC.len() + 4;
const CLUSTER_ID_BYTES: usize = 22;

/// An image file whose checksum has been verified. The snapshot in it has not been decoded yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImageFile<'a> {
    /// The cluster that the image belongs to.
    pub cluster_id: ClusterId,
    snapshot: &'a [u8],
    earlier_snapshots: Vec<&'a [u8]>,
    /// Whether the file is incremental and ends with an intact section.
    pub is_appendable: bool,
}

impl<'a> ImageFile<'a> {
    /// Encodes `image` as the contents of an image file.
    pub fn encode(cluster_id: ClusterId, image: &MetadataImage) -> Result<Vec<u8>, SnapshotError> {
        Self::encode_snapshot(cluster_id, &Snapshot::from_image(image))
    }

    /// Encodes `image` as the section to append to an incremental file whose last image has the schemas
    /// `written`. Without them, it encodes a new incremental file.
    pub fn encode_section(
        cluster_id: ClusterId,
        image: &MetadataImage,
        written: Option<&SchemasImage>,
    ) -> Result<Vec<u8>, SnapshotError> {
        let mut snapshot = Snapshot::from_image(image);
        snapshot.records.retain(|record| match (record, written) {
            (MetadataRecord::Schema(it), Some(written)) => {
                written.schema(&it.context, it.id) != image.schemas.schema(&it.context, it.id)
            }
            _ => true,
        });
        let section = Self::encode_snapshot(cluster_id, &snapshot)?;
        let magic: &[u8] = if written.is_none() {
            INCREMENTAL_MAGIC
        } else {
            &[]
        };
        Ok([magic, &(section.len() as u64).to_be_bytes(), &section].concat())
    }

    fn encode_snapshot(
        cluster_id: ClusterId,
        snapshot: &Snapshot,
    ) -> Result<Vec<u8>, SnapshotError> {
        let snapshot = snapshot.encode()?;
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
        bytes.starts_with(MAGIC) || bytes.starts_with(INCREMENTAL_MAGIC)
    }

    /// Verifies the header and the checksum, without decoding the snapshot.
    ///
    /// # Errors
    /// Returns a description of the problem if the file is truncated, corrupt or of another type.
    pub fn open(bytes: &'a [u8]) -> Result<Self, &'static str> {
        let Some(mut rest) = bytes.strip_prefix(INCREMENTAL_MAGIC) else {
            return Self::open_single(bytes);
        };
        let mut file = Self::open_section(&mut rest)?;
        while !rest.is_empty() {
            let Ok(next) = Self::open_section(&mut rest) else {
                return Ok(file);
            };
            file.earlier_snapshots
                .push(std::mem::replace(&mut file.snapshot, next.snapshot));
        }
        Ok(Self {
            is_appendable: true,
            ..file
        })
    }

    fn open_section(input: &mut &'a [u8]) -> Result<Self, &'static str> {
        let mut section = || {
            let length = u64::from_be_bytes(input.split_off(..8)?.try_into().ok()?);
            input.split_off(..usize::try_from(length).ok()?)
        };
        Self::open_single(section().ok_or("it is cut short")?)
    }

    fn open_single(bytes: &'a [u8]) -> Result<Self, &'static str> {
        if bytes.len() < CHECKSUM_END + CLUSTER_ID_BYTES {
            return Err("it is cut short");
        }
        if !bytes.starts_with(MAGIC) {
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
            earlier_snapshots: Vec::new(),
            is_appendable: false,
        })
    }

    /// Decodes the snapshot and builds the image.
    ///
    /// # Errors
    /// Fails if the snapshot is invalid or contains records that this release does not support.
    pub fn image(&self) -> Result<MetadataImage, SnapshotError> {
        if self.earlier_snapshots.is_empty() {
            return Snapshot::decode(self.snapshot)?.image();
        }
        let mut schemas = BTreeMap::new();
        let mut without_schemas = |bytes| {
            let mut snapshot = Snapshot::decode(bytes)?;
            snapshot.records.retain(|record| {
                let MetadataRecord::Schema(it) = record else {
                    return true;
                };
                schemas.insert((it.context.clone(), it.id), record.clone());
                false
            });
            Ok::<_, SnapshotError>(snapshot)
        };

        for earlier in &self.earlier_snapshots {
            without_schemas(earlier)?;
        }
        let mut snapshot = without_schemas(self.snapshot)?;
        // A schema exists for as long as a version uses it.
        for record in std::mem::take(&mut snapshot.records) {
            if let MetadataRecord::SubjectVersion(it) = &record {
                snapshot
                    .records
                    .extend(schemas.remove(&(it.subject.context(), it.id)));
            }
            snapshot.records.push(record);
        }
        snapshot.image()
    }
}
