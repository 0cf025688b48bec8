//! The table of supported APIs. Each API has a handler in its own file and one entry in `APIS`.

use std::ops::RangeInclusive;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;

use super::admin::{
    acls, alter_configs, alter_reassignments, create_partitions, delete_records,
    describe_client_quotas, describe_cluster, describe_configs, describe_log_dirs, describe_quorum,
    describe_topic_partitions, elect_leaders, incremental_alter_configs, list_config_resources,
    list_reassignments, unregister_broker, update_features,
};
use super::groups::{
    consumer_describe, consumer_heartbeat, delete, describe, find_coordinator, heartbeat, join,
    leave, list, offset_commit, offset_delete, offset_fetch, sync,
};
use super::transactions::{
    add_offsets, add_partitions, commit_offsets, describe as describe_transactions,
    describe_producers, end, list as list_transactions, write_markers,
};
use super::{
    Context, HandlerResult, Request, Writer, api_versions, create_topics, delete_topics, fetch,
    init_producer_id, list_offsets, metadata, offset_for_leader_epoch, produce, sasl_handshake,
};

/// A request handler, which reads the request body and writes the response body.
pub(super) type Handler =
    for<'a> fn(&'a Context, Request, &'a mut Writer) -> BoxFuture<'a, HandlerResult>;

/// A supported Kafka API.
#[derive(Debug)]
pub(super) struct Api {
    /// The API key.
    pub(super) key: i16,
    /// The supported versions.
    pub(super) versions: RangeInclusive<i16>,
    /// The first version with compact lengths and tagged fields.
    pub(super) flexible_from: i16,
    /// The function that handles its requests.
    pub(super) handler: Handler,
}

/// The API key of Produce, the only API whose requests are pipelined.
pub(super) const PRODUCE: i16 = 0;
/// The API key of `ApiVersions`, whose response header never has tagged fields.
pub(super) const API_VERSIONS: i16 = 18;
/// The value of `flexible_from` for an API without flexible versions.
const NEVER_FLEXIBLE: i16 = i16::MAX;

/// Builds an `Api` from its key, supported versions, first flexible version and handler.
macro_rules! api {
    ($key:expr, $versions:expr, $flexible_from:expr, $handler:path) => {
        Api {
            key: $key,
            versions: $versions,
            flexible_from: $flexible_from,
            handler: |context, request, reply| $handler(context, request, reply).boxed(),
        }
    };
}

/// The supported APIs, sorted by key.
pub(super) static APIS: &[Api] = &[
    api!(PRODUCE, 3..=13, 9, produce::handle),
    api!(1, 4..=18, 12, fetch::handle),
    api!(2, 1..=10, 6, list_offsets::handle),
    api!(3, 0..=13, 9, metadata::handle),
    api!(8, 2..=9, 8, offset_commit::handle),
    api!(9, 1..=9, 6, offset_fetch::handle),
    api!(10, 0..=6, 3, find_coordinator::handle),
    api!(11, 0..=9, 6, join::handle),
    api!(12, 0..=4, 4, heartbeat::handle),
    api!(13, 0..=5, 4, leave::handle),
    api!(14, 0..=5, 4, sync::handle),
    api!(15, 0..=5, 5, describe::handle),
    api!(16, 0..=5, 3, list::handle),
    api!(17, 0..=1, NEVER_FLEXIBLE, sasl_handshake::handle),
    api!(API_VERSIONS, 0..=4, 3, api_versions::handle),
    api!(19, 2..=7, 5, create_topics::handle),
    api!(20, 1..=6, 4, delete_topics::handle),
    api!(21, 0..=2, 2, delete_records::handle),
    api!(22, 0..=5, 2, init_producer_id::handle),
    api!(23, 2..=4, 4, offset_for_leader_epoch::handle),
    // Later versions are used only between Kafka brokers. Trimaran brokers have their own protocol
    // for that.
    api!(24, 0..=3, 3, add_partitions::handle),
    api!(25, 0..=4, 3, add_offsets::handle),
    api!(26, 0..=5, 3, end::handle),
    api!(27, 1..=1, 1, write_markers::handle),
    api!(28, 0..=5, 3, commit_offsets::handle),
    api!(29, 1..=3, 2, acls::describe),
    api!(30, 1..=3, 2, acls::create),
    api!(31, 1..=3, 2, acls::delete),
    api!(32, 1..=4, 4, describe_configs::handle),
    api!(33, 0..=2, 2, alter_configs::handle),
    api!(35, 1..=4, 2, describe_log_dirs::handle),
    api!(37, 0..=3, 2, create_partitions::handle),
    api!(42, 0..=2, 2, delete::handle),
    api!(43, 0..=2, 2, elect_leaders::handle),
    api!(44, 0..=1, 1, incremental_alter_configs::handle),
    api!(45, 0..=1, 0, alter_reassignments::handle),
    api!(46, 0..=0, 0, list_reassignments::handle),
    api!(47, 0..=0, NEVER_FLEXIBLE, offset_delete::handle),
    api!(48, 0..=1, 1, describe_client_quotas::handle),
    api!(55, 0..=2, 0, describe_quorum::handle),
    api!(57, 0..=2, 0, update_features::handle),
    api!(60, 0..=2, 0, describe_cluster::handle),
    api!(61, 0..=0, 0, describe_producers::handle),
    api!(64, 0..=0, 0, unregister_broker::handle),
    api!(65, 0..=0, 0, describe_transactions::handle),
    api!(66, 0..=2, 0, list_transactions::handle),
    api!(68, 0..=1, 0, consumer_heartbeat::handle),
    api!(69, 0..=1, 0, consumer_describe::handle),
    api!(74, 0..=1, 0, list_config_resources::handle),
    api!(75, 0..=0, 0, describe_topic_partitions::handle),
];

/// Returns the API with this key, if the broker supports it.
pub(super) fn find_api(key: i16) -> Option<&'static Api> {
    APIS.iter().find(|api| api.key == key)
}

impl Api {
    pub(super) fn supports(&self, version: i16) -> bool {
        self.versions.contains(&version)
    }

    pub(super) const fn is_flexible(&self, version: i16) -> bool {
        version >= self.flexible_from
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn api_keys_are_unique_and_sorted() {
        assert!(APIS.is_sorted_by(|previous, next| previous.key < next.key));
        assert!(APIS.iter().all(|api| !api.versions.is_empty()));
    }
}
