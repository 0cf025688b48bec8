//! Applies metadata entries to an image. No other code changes an image.
//!
//! The **guard**: a controller makes decisions on an image that includes uncommitted records. If it
//! loses leadership and other records are committed first, those decisions are stale. Each entry
//! therefore carries the term and offset it was based on, and replay rejects the whole entry if
//! either differs from the entry's actual position in the log. The check depends only on the entry
//! and the image, so every node gets the same result. A rejected entry advances only the index and
//! term. It consumes no offsets, so entries that were based on it are rejected too.
//!
//! Replay also rejects the whole entry if any of its records is invalid for the image.

mod brokers;
mod cluster;
mod invalid_record;
mod partitions;
mod replica_history;
mod security;
mod topics;

use trimaran_types::{MetadataOffset, Timestamp};

pub use invalid_record::InvalidRecord;

use crate::MetadataVersion;
use crate::entry::MetadataEntry;
use crate::image::{ImagePosition, MetadataImage};
use crate::record::{ChangeOrigin, MetadataRecord};

/// The result of applying an entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ApplyOutcome {
    /// All records of the entry were applied.
    Applied {
        /// The offset of its first record.
        base_offset: MetadataOffset,
        /// The offset after its last record.
        end_offset: MetadataOffset,
    },
    /// The entry was rejected, and none of its records were applied.
    Rejected(EntryRejection),
}

/// The reason why an entry was rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EntryRejection {
    /// The image has already replayed this index, and is unchanged.
    #[error("entry {index} was already replayed; the image is at index {at_index}")]
    Replayed {
        /// The entry's index.
        index: u64,
        /// The image's index.
        at_index: u64,
    },
    /// The entry was proposed in one term but committed in another.
    #[error("entry was proposed in term {decided} but committed in term {written}")]
    Term {
        /// The term in the entry.
        decided: u64,
        /// The term of the log entry that carries it.
        written: u64,
    },
    /// The entry's base offset differs from the image's next offset.
    #[error("entry was based on offset {decided}, but the image is at offset {expected}")]
    Offset {
        /// The offset in the entry.
        decided: MetadataOffset,
        /// The image's next offset.
        expected: MetadataOffset,
    },
    /// A record is invalid for the image.
    #[error("record {record} of the entry is invalid")]
    Invalid {
        /// The record's zero-based position in the entry.
        record: usize,
        /// The validation error.
        #[source]
        cause: InvalidRecord,
    },
}

impl EntryRejection {
    /// Returns whether the rejection shows that this image has diverged from the leader's.
    ///
    /// Only one leader proposes entries in a term. It has applied all entries of earlier terms and
    /// counts the records it has proposed since. Its base offset can therefore be too high, if an
    /// earlier proposal was lost, but never too low.
    pub fn indicates_divergence(&self) -> bool {
        matches!(self, Self::Offset { decided, expected } if decided < expected)
    }
}

impl MetadataImage {
    /// Applies the log entry at `index` and `term`, and returns the new image and the outcome.
    ///
    /// Entries must be applied once each, in log order. An entry at or before the image's position
    /// is rejected and does not change the position.
    pub fn apply(&self, index: u64, term: u64, entry: &MetadataEntry) -> (Self, ApplyOutcome) {
        let at_index = self.position.index;
        if index <= at_index {
            let rejection = EntryRejection::Replayed { index, at_index };
            return (self.clone(), ApplyOutcome::Rejected(rejection));
        }
        match self.try_apply(index, term, entry) {
            Ok(image) => {
                debug_assert_eq!(image.validate(), Ok(()), "replay keeps the invariants");
                let end_offset = image.position.next_offset;
                (
                    image,
                    ApplyOutcome::Applied {
                        base_offset: entry.base_offset,
                        end_offset,
                    },
                )
            }
            Err(rejection) => {
                let mut image = self.clone();
                image.move_to(index, term, entry.timestamp);
                (image, ApplyOutcome::Rejected(rejection))
            }
        }
    }

    /// Returns the image after an entry without records (a blank or membership entry) at `index`.
    pub fn advance(&self, index: u64, term: u64) -> Self {
        let mut image = self.clone();
        if index > image.position.index {
            image.move_to(index, term, Timestamp(0));
        }
        image
    }

    fn move_to(&mut self, index: u64, term: u64, time: Timestamp) {
        self.position = ImagePosition {
            index,
            term,
            entry_time: (self.metadata_version() >= MetadataVersion::V12).then_some(time),
            ..self.position
        };
    }

    /// Returns the image that would result from committing `records` next, as a basis for further
    /// decisions.
    ///
    /// The index and term are unchanged and the change timestamps are placeholders, so the result
    /// must never be published.
    ///
    /// # Errors
    /// Fails if a record is invalid. Its entry would be rejected, so the caller must not propose
    /// it.
    pub fn replay_pending(&self, records: &[MetadataRecord]) -> Result<Self, InvalidRecord> {
        let (at, index) = (Timestamp(0), self.position.index);
        let mut image = self.clone();
        for record in records {
            let offset = image.position.next_offset;
            image.replay(record, ChangeOrigin { at, index, offset })?;
            image.position.next_offset = offset.plus(1);
        }
        Ok(image)
    }

    fn try_apply(
        &self,
        index: u64,
        term: u64,
        entry: &MetadataEntry,
    ) -> Result<Self, EntryRejection> {
        if entry.term != term {
            return Err(EntryRejection::Term {
                decided: entry.term,
                written: term,
            });
        }
        let expected = self.position.next_offset;
        if entry.base_offset != expected {
            return Err(EntryRejection::Offset {
                decided: entry.base_offset,
                expected,
            });
        }
        let mut image = self.clone();
        let mut next_offset = expected;
        for (record_index, record) in entry.records.iter().enumerate() {
            let origin = ChangeOrigin {
                at: entry.timestamp,
                index,
                offset: next_offset,
            };
            image
                .replay(record, origin)
                .map_err(|cause| EntryRejection::Invalid {
                    record: record_index,
                    cause,
                })?;
            next_offset = next_offset.plus(1);
        }

        image.position.next_offset = next_offset;
        image.move_to(index, term, entry.timestamp);
        Ok(image)
    }

    /// Replays one record. After an error the image may be partially updated, so the caller must
    /// discard it.
    pub(crate) fn replay(
        &mut self,
        record: &MetadataRecord,
        origin: ChangeOrigin,
    ) -> Result<(), InvalidRecord> {
        match record {
            MetadataRecord::RegisterBroker(record) => brokers::register(self, record, origin)?,
            MetadataRecord::UnregisterBroker(record) => brokers::unregister(self, record)?,
            MetadataRecord::BrokerRegistrationChange(record) => {
                brokers::change(self, record, origin)?;
            }
            MetadataRecord::Topic(record) => topics::create(self, record)?,
            MetadataRecord::RemoveTopic(record) => topics::remove(self, record)?,
            MetadataRecord::Partition(record) => partitions::create(self, record, origin)?,
            MetadataRecord::PartitionChange(record) => partitions::change(self, record, origin)?,
            MetadataRecord::Config(record) => cluster::configure(self, record)?,
            MetadataRecord::FileDefaults(record) => self.configs.set_file_defaults(record),
            MetadataRecord::ProducerIds(record) => cluster::allocate_producer_ids(self, record)?,
            MetadataRecord::FeatureLevel(record) => {
                cluster::set_feature_level(self, record, origin);
            }
            MetadataRecord::NoOp(_) | MetadataRecord::Annotation(_) => {}
            MetadataRecord::SoftDeleteTopic(record) => topics::soft_delete(self, record)?,
            MetadataRecord::RestoreTopic(record) => topics::restore(self, record)?,
            MetadataRecord::DeferredMarker(record) => topics::defer_marker(self, record)?,
            MetadataRecord::LogDirectories(record) => brokers::describe_directories(self, record)?,
            MetadataRecord::AccessControlEntry(record) => security::create_acl(self, record)?,
            MetadataRecord::RemoveAccessControlEntry(record) => security::remove_acl(self, record)?,
            MetadataRecord::UserScramCredential(record) => security::set_credential(self, record),
            MetadataRecord::RemoveUserScramCredential(record) => {
                security::remove_credential(self, record)?;
            }
            MetadataRecord::ScopedToken(record) => security::set_scoped_token(self, record)?,
            MetadataRecord::DelegationToken(record) => {
                security::set_delegation_token(self, record)?;
            }
            MetadataRecord::ClientQuota(record) => {
                self.quotas.set(&record.entity, record.kind, record.value);
            }
            MetadataRecord::Schema(record) => self.schemas.add_schema(record)?,
            MetadataRecord::SubjectVersion(record) => self.schemas.add_version(record)?,
            MetadataRecord::DeleteSubjectVersions(record) => {
                self.schemas.delete_versions(record)?;
            }
            MetadataRecord::RetiredSchemaId(record) => self.schemas.add_retired_id(record)?,
            MetadataRecord::SchemaCompatibility(record) => self.schemas.set_level(record),
            MetadataRecord::SchemaOptions(record) => self.schemas.set_options(record),
            MetadataRecord::ReservedSchemaIds(record) => self.schemas.reserve_ids(record),
            MetadataRecord::TopicClosure(record) => {
                topics::live_or_deleted(self, record.topic_id)?.is_closed = record.is_closed;
            }
            MetadataRecord::TopicOrigin(record) => {
                topics::live_or_deleted(self, record.topic_id)?.origin =
                    Some(record.clone().into());
            }
            MetadataRecord::PurgeBackup(record) => topics::purge_backup(self, record.topic_id),
            MetadataRecord::RemotePartition(record) => topics::set_remote_state(self, record)?,
            MetadataRecord::Mirror(record) => self.mirrors.set_mirror(record)?,
            MetadataRecord::RemoveMirror(record) => self.mirrors.remove_mirror(record)?,
            MetadataRecord::MirrorTopic(record) => self.mirrors.set_topic(record)?,
            MetadataRecord::MirrorPartition(record) => self.mirrors.set_partition(record)?,
            MetadataRecord::MirrorAcl(record) => self.mirrors.set_acl(record)?,
            MetadataRecord::FailoverPoint(record) => self.mirrors.set_point(record)?,
            MetadataRecord::SchemaMode(record) => self.schemas.set_mode(record),
        }
        Ok(())
    }
}

#[cfg(test)]
mod replay_test;
