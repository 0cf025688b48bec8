//! The cluster metadata: its records, the image that they produce, and the settings that can be
//! changed at run time.
//!
//! The controllers replicate [`MetadataEntry`]s. Every controller and broker replays them into a
//! [`MetadataImage`] with this crate, so all nodes that have replayed up to the same index hold the
//! same image (promise P-METADATA). The crate is pure: it uses no clock, disk, socket or
//! randomness.
//!
//! Start with `record` (the record types) and `entry` (an atomic batch of records), then read
//! `image` (the resulting state) and `replay` (how records change an image, and when an entry is
//! rejected). `delta` compares two images, `snapshot` converts an image back to records, `settings`
//! lists the settings, and `metadata_version` limits the log to what older nodes can read.
//!
//! Replay makes no policy decisions. The active controller decides on a change before it writes the
//! record. `placement` has the rules for new replicas, which controllers and brokers share.

mod delta;
mod directory_choice;
mod entry;
mod history;
mod image;
mod image_file;
mod metadata_version;
pub mod placement;
pub mod record;
mod replay;
pub mod settings;
mod snapshot;
mod snapshot_parts;
mod snapshot_replay;

pub use delta::{BrokerDelta, ImageDelta, PartitionDelta};
pub use directory_choice::directory_for;
pub use entry::{EntryError, MetadataEntry};
pub use history::{History, RECOVERY_GAP, is_recovered_term};
pub use image::{
    BrokerRegistration, BrokersImage, ConfigsImage, DeletedTopic, DeletedTopicsImage,
    FeaturesImage, ImagePosition, InvalidImage, InvalidPartition, MIN_INSYNC_REPLICAS_DEFAULT,
    MetadataImage, MirroredTopic, MirrorsImage, NO_FINGERPRINT, PartitionLastChange, PartitionRef,
    PartitionState, ProducerIdBlockOwner, ProducerIdsImage, RegistrationBasis,
    RegistrationLastChange, ReplicaCounts, SchemasImage, StoredSchema, SubjectImage, TopicImage,
    TopicsImage, VersionEntry, origins_for_copy, origins_of, schema_fingerprint,
};
pub use image_file::ImageFile;
pub use metadata_version::MetadataVersion;
pub use record::{
    ChangeOrigin, ChangeReason, FenceReason, LeaderRecovery, ListenerEndpoint, MetadataRecord,
};
pub use replay::{ApplyOutcome, EntryRejection, InvalidRecord};
pub use settings::{ShareGroupSettings, ShareOffsetReset};
pub use snapshot::{
    RecordClass, Snapshot, SnapshotError, catalog_records, has_same_catalog, image_to_records,
    is_portable, portable_records, record_class,
};
pub use snapshot_replay::SnapshotReplay;

#[cfg(test)]
mod properties_test;
