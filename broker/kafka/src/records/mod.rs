//! Handlers that write, read, lease and delete the records of partitions.

mod delete_records;
mod fetch;
mod fields;
mod offsets;
mod produce;
mod share_acknowledgements;
mod share_fetch;

#[cfg(test)]
mod access_test;
#[cfg(test)]
mod fetch_session_test;
#[cfg(test)]
mod fetch_test;
#[cfg(test)]
mod records_test;

use trimaran_kafka_wire::records::delete_records::DeleteRecordsRequest;
use trimaran_kafka_wire::records::fetch::FetchRequest;
use trimaran_kafka_wire::records::list_offsets::ListOffsetsRequest;
use trimaran_kafka_wire::records::offset_for_leader_epoch::OffsetForLeaderEpochRequest;
use trimaran_kafka_wire::records::produce::ProduceRequest;
use trimaran_kafka_wire::share::share_acknowledge::ShareAcknowledgeRequest;
use trimaran_kafka_wire::share::share_fetch::ShareFetchRequest;

use crate::apis::{Api, api};
pub(super) use trimaran_broker_ops::records::fetch::FetchSession;

/// The APIs that this module serves.
pub(super) static APIS: &[Api] = &[
    api!(ProduceRequest, produce::handle),
    api!(FetchRequest, fetch::handle),
    api!(ListOffsetsRequest, offsets::list_offsets),
    api!(DeleteRecordsRequest, delete_records::handle),
    api!(
        OffsetForLeaderEpochRequest,
        offsets::offset_for_leader_epoch
    ),
    api!(ShareFetchRequest, share_fetch::fetch),
    api!(ShareAcknowledgeRequest, share_fetch::acknowledge),
];
