//! Handlers that write, read and delete the records of partitions.

mod await_leader;
mod delete_records;
mod fetch;
mod leader_epoch;
mod leader_hint;
mod list_offsets;
mod offset_for_leader_epoch;
mod produce;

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

use crate::kafka::apis::Api;
use crate::kafka::positional::positional_api;
pub(super) use fetch::Session as FetchSession;

/// The APIs that this module serves.
pub(super) static APIS: &[Api] = &[
    positional_api!(ProduceRequest, produce::handle, 3..=13),
    positional_api!(FetchRequest, fetch::handle, 4..=18),
    positional_api!(ListOffsetsRequest, list_offsets::handle, 1..=10),
    positional_api!(DeleteRecordsRequest, delete_records::handle, 0..=2),
    positional_api!(
        OffsetForLeaderEpochRequest,
        offset_for_leader_epoch::handle,
        2..=4
    ),
];
