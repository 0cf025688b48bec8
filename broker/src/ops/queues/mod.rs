//! Operations on queues, which Kafka calls share groups.
//!
//! The group's coordinator leases offsets and applies acknowledgements. The broker that the worker
//! contacted reads the leased records from their leaders, so records never pass through the
//! coordinator. HTTP and Kafka workers differ only in how they name their leases.
//!
//! Reading order: `leases` (the calls to the coordinator), `receive`, `reading`, `receipts` and
//! `json_records` (HTTP), `share_sessions`, `share_fetch`, `share_groups` and `share_offsets` (Kafka),
//! `background`, `letters`, `dead_letters`, `redrive`, `seek`, `describe`, `problems`.

mod background;
mod dead_letters;
mod describe;
mod json_records;
mod leases;
mod letters;
mod metrics;
mod problems;
mod reading;
mod receipts;
mod receive;
mod redrive;
mod seek;
mod share_fetch;
mod share_groups;
mod share_offsets;
mod share_sessions;

use trimaran_metadata::{MetadataVersion, ShareGroupSettings};
use trimaran_types::KafkaError;
use trimaran_types::replica::Isolation;

use super::groups::GroupId;
use super::{OpError, OpResult, Ops};

pub(crate) use describe::DescribeQueue;
pub(crate) use json_records::ReceiveJson;
pub(crate) use leases::CorrectLeases;
pub(crate) use letters::UnrelatedCounts;
pub(crate) use receive::LongPollSlots;
pub(crate) use seek::SeekQueue;
pub(crate) use share_fetch::{Dispositions, ShareFetch, SharePartitionOutcome, ShareRequest};
pub(crate) use share_groups::ShareGroupHeartbeat;
pub(crate) use share_offsets::SharePosition;
pub(crate) use share_sessions::{PartitionKey, ShareConnection, ShareSessions};

// These types are part of the operations' signatures.
pub(crate) use crate::coordinators::groups::queues::{Exchange, ReleaseAll, Requeue};
pub(crate) use trimaran_coordinator::{DELAY_MS_MAX, Disposition, OffsetRange, ShareMember};

impl Ops {
    /// Fails unless every broker can store queues, and so can take over as their coordinator.
    fn require_queues(&self) -> OpResult<()> {
        let level = self.with_image(|image| image.metadata_version());
        if level >= MetadataVersion::V6 {
            return Ok(());
        }
        let message = format!(
            "queues need metadata.version 6, but the cluster is at {level}; upgrade every node, \
             then run: trimaran features upgrade"
        );
        Err(OpError::new(KafkaError::UnsupportedVersion, message))
    }

    fn share_settings(&self, group: &GroupId) -> ShareGroupSettings {
        self.with_image(|image| ShareGroupSettings::of(image, group.as_str()))
    }
}

const fn isolation(settings: &ShareGroupSettings) -> Isolation {
    match settings.is_read_committed {
        true => Isolation::ReadCommitted,
        false => Isolation::ReadUncommitted,
    }
}
