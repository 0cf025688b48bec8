//! The table of APIs: each one's key, versions, request and response.
//!
//! The versions are those that a Kafka 4.4 broker accepts. Unstable versions are left out.

use std::ops::RangeInclusive;

use crate::codec::Struct as _;
use crate::{Codec, DecodeError, Frame, Reader, RequestHeader, encode_request};

/// The request of an API.
pub trait ApiRequest: Codec {
    /// The API's key.
    const KEY: ApiKey;
    /// The declared versions.
    const VERSIONS: RangeInclusive<i16> = Self::KEY.versions();
    /// The first version with compact lengths and tagged fields, if there is one.
    const FLEXIBLE_FROM: Option<i16> = Self::KEY.flexible_from();
    /// The API's response.
    type Response: Codec;

    /// Sets how long the client must pause because it exceeded a quota. This has no effect on a
    /// response without a throttle time.
    fn set_throttle_time(response: &mut Self::Response, ms: i32);

    /// Returns how long the client must pause, or 0 for a response without a throttle time.
    fn throttle_time(response: &Self::Response) -> i32;
}

/// Derives [`ApiKey`], [`AnyRequest`], the [`ApiRequest`] implementations and one test for each API.
macro_rules! apis {
    // The reference codec has only Kafka's APIs.
    (@test $subject:ident describe_source $request:ident) => {};
    // It lacks those of streams groups, which the conformance suite encodes from Kafka's definitions.
    (@test $subject:ident streams_group_heartbeat $request:ident) => {};
    (@test $subject:ident streams_group_describe $request:ident) => {};
    (@test $subject:ident streams_group_topology_description_update $request:ident) => {};
    (@test $subject:ident $module:ident $request:ident) => {
        #[test]
        fn $module() {
            crate::reference_test::check_api::<
                crate::$subject::$module::$request,
                kafka_protocol::messages::$request,
            >();
        }
    };
    (@flexible) => { None };
    (@flexible $version:literal) => { Some($version) };
    ($(
        $name:ident = $key:literal [versions $versions:expr] $([flexible $flexible:literal..])?
        $subject:ident::$module:ident::{$request:ident, $response:ident};
    )*) => {
        /// An API of the Kafka protocol.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(i16)]
        pub enum ApiKey {
            $(
                #[doc = concat!("See [`crate::", stringify!($subject), "::", stringify!($module), "`].")]
                $name = $key,
            )*
        }

        impl ApiKey {
            /// All declared APIs, ordered by their keys.
            pub const ALL: &'static [Self] = &[$(Self::$name),*];

            /// Returns the API with this numeric key, if it is declared.
            pub const fn from_code(code: i16) -> Option<Self> {
                match code {
                    $($key => Some(Self::$name),)*
                    _ => None,
                }
            }

            /// Returns Kafka's name for the API.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$name => stringify!($name),)* }
            }

            /// Returns the declared versions.
            pub const fn versions(self) -> RangeInclusive<i16> {
                match self { $(Self::$name => $versions,)* }
            }

            /// Returns the first version with compact lengths and tagged fields, if there is one.
            pub const fn flexible_from(self) -> Option<i16> {
                match self { $(Self::$name => apis!(@flexible $($flexible)?),)* }
            }
        }

        /// The body of a request of any API.
        #[derive(Debug, Clone, PartialEq)]
        pub enum AnyRequest {
            $(
                #[doc = concat!("A `", stringify!($name), "` request.")]
                $name(crate::$subject::$module::$request),
            )*
        }

        impl AnyRequest {
            /// Generates a request with one long array, and returns it with that array's name, or
            /// `None` if the request has fewer arrays.
            #[cfg(any(test, feature = "samples"))]
            pub fn inflated(
                header: &RequestHeader,
                inflation: &crate::Inflation,
            ) -> Option<(Self, &'static str)> {
                match header.api_key {
                    $(ApiKey::$name => inflation
                        .generate(header.api_version)
                        .map(|(request, array)| (Self::$name(request), array)),)*
                }
            }

            pub(crate) fn decode(header: &RequestHeader, body: &mut Reader) -> Result<Self, DecodeError> {
                match header.api_key {
                    $(ApiKey::$name => Codec::decode(body, header.api_version).map(Self::$name),)*
                }
            }

            /// Encodes the request as [`encode_request`] does.
            pub fn encode(&self, header: &RequestHeader) -> Frame {
                match self { $(Self::$name(request) => encode_request(header, request),)* }
            }
        }

        $(
            impl ApiRequest for crate::$subject::$module::$request {
                const KEY: ApiKey = ApiKey::$name;
                type Response = crate::$subject::$module::$response;

                fn set_throttle_time(response: &mut Self::Response, ms: i32) {
                    if let Some(throttle_time_ms) = response.throttle_time_mut() {
                        *throttle_time_ms = ms;
                    }
                }

                fn throttle_time(response: &Self::Response) -> i32 {
                    response.throttle_time()
                }
            }
        )*

        #[cfg(test)]
        mod matches_the_reference_codec {
            $(apis!(@test $subject $module $request);)*
        }
    };
}

impl ApiKey {
    /// Returns the numeric key.
    pub const fn code(self) -> i16 {
        self as i16
    }

    /// Returns whether `version` has compact lengths and tagged fields (KIP-482).
    pub const fn is_flexible(self, version: i16) -> bool {
        matches!(self.flexible_from(), Some(first) if version >= first)
    }
}

impl std::fmt::Display for ApiKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

apis! {
    Produce = 0 [versions 3..=13] [flexible 9..]
        records::produce::{ProduceRequest, ProduceResponse};
    Fetch = 1 [versions 4..=18] [flexible 12..]
        records::fetch::{FetchRequest, FetchResponse};
    ListOffsets = 2 [versions 1..=11] [flexible 6..]
        records::list_offsets::{ListOffsetsRequest, ListOffsetsResponse};
    Metadata = 3 [versions 0..=13] [flexible 9..]
        topics::metadata::{MetadataRequest, MetadataResponse};
    OffsetCommit = 8 [versions 2..=10] [flexible 8..]
        groups::offset_commit::{OffsetCommitRequest, OffsetCommitResponse};
    OffsetFetch = 9 [versions 1..=10] [flexible 6..]
        groups::offset_fetch::{OffsetFetchRequest, OffsetFetchResponse};
    FindCoordinator = 10 [versions 0..=6] [flexible 3..]
        groups::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
    JoinGroup = 11 [versions 0..=9] [flexible 6..]
        groups::join_group::{JoinGroupRequest, JoinGroupResponse};
    Heartbeat = 12 [versions 0..=4] [flexible 4..]
        groups::heartbeat::{HeartbeatRequest, HeartbeatResponse};
    LeaveGroup = 13 [versions 0..=5] [flexible 4..]
        groups::leave_group::{LeaveGroupRequest, LeaveGroupResponse};
    SyncGroup = 14 [versions 0..=5] [flexible 4..]
        groups::sync_group::{SyncGroupRequest, SyncGroupResponse};
    DescribeGroups = 15 [versions 0..=6] [flexible 5..]
        groups::describe_groups::{DescribeGroupsRequest, DescribeGroupsResponse};
    ListGroups = 16 [versions 0..=5] [flexible 3..]
        groups::list_groups::{ListGroupsRequest, ListGroupsResponse};
    SaslHandshake = 17 [versions 0..=1]
        connection::sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};
    ApiVersions = 18 [versions 0..=5] [flexible 3..]
        connection::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
    CreateTopics = 19 [versions 2..=7] [flexible 5..]
        topics::create_topics::{CreateTopicsRequest, CreateTopicsResponse};
    DeleteTopics = 20 [versions 1..=6] [flexible 4..]
        topics::delete_topics::{DeleteTopicsRequest, DeleteTopicsResponse};
    DeleteRecords = 21 [versions 0..=2] [flexible 2..]
        records::delete_records::{DeleteRecordsRequest, DeleteRecordsResponse};
    InitProducerId = 22 [versions 0..=5] [flexible 2..]
        transactions::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
    OffsetForLeaderEpoch = 23 [versions 2..=4] [flexible 4..]
        records::offset_for_leader_epoch::{OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse};
    AddPartitionsToTxn = 24 [versions 0..=5] [flexible 3..]
        transactions::add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnResponse};
    AddOffsetsToTxn = 25 [versions 0..=4] [flexible 3..]
        transactions::add_offsets_to_txn::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};
    EndTxn = 26 [versions 0..=5] [flexible 3..]
        transactions::end_txn::{EndTxnRequest, EndTxnResponse};
    WriteTxnMarkers = 27 [versions 1..=2] [flexible 1..]
        transactions::write_txn_markers::{WriteTxnMarkersRequest, WriteTxnMarkersResponse};
    TxnOffsetCommit = 28 [versions 0..=6] [flexible 3..]
        transactions::txn_offset_commit::{TxnOffsetCommitRequest, TxnOffsetCommitResponse};
    DescribeAcls = 29 [versions 1..=3] [flexible 2..]
        security::describe_acls::{DescribeAclsRequest, DescribeAclsResponse};
    CreateAcls = 30 [versions 1..=3] [flexible 2..]
        security::create_acls::{CreateAclsRequest, CreateAclsResponse};
    DeleteAcls = 31 [versions 1..=3] [flexible 2..]
        security::delete_acls::{DeleteAclsRequest, DeleteAclsResponse};
    DescribeConfigs = 32 [versions 1..=4] [flexible 4..]
        settings::describe_configs::{DescribeConfigsRequest, DescribeConfigsResponse};
    AlterConfigs = 33 [versions 0..=2] [flexible 2..]
        settings::alter_configs::{AlterConfigsRequest, AlterConfigsResponse};
    AlterReplicaLogDirs = 34 [versions 1..=2] [flexible 2..]
        cluster::alter_replica_log_dirs::{AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse};
    DescribeLogDirs = 35 [versions 1..=5] [flexible 2..]
        cluster::describe_log_dirs::{DescribeLogDirsRequest, DescribeLogDirsResponse};
    SaslAuthenticate = 36 [versions 0..=2] [flexible 2..]
        connection::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};
    CreatePartitions = 37 [versions 0..=3] [flexible 2..]
        topics::create_partitions::{CreatePartitionsRequest, CreatePartitionsResponse};
    CreateDelegationToken = 38 [versions 1..=3] [flexible 2..]
        security::create_delegation_token::{CreateDelegationTokenRequest, CreateDelegationTokenResponse};
    RenewDelegationToken = 39 [versions 1..=2] [flexible 2..]
        security::renew_delegation_token::{RenewDelegationTokenRequest, RenewDelegationTokenResponse};
    ExpireDelegationToken = 40 [versions 1..=2] [flexible 2..]
        security::expire_delegation_token::{ExpireDelegationTokenRequest, ExpireDelegationTokenResponse};
    DescribeDelegationToken = 41 [versions 1..=3] [flexible 2..]
        security::describe_delegation_token::{DescribeDelegationTokenRequest, DescribeDelegationTokenResponse};
    DeleteGroups = 42 [versions 0..=3] [flexible 2..]
        groups::delete_groups::{DeleteGroupsRequest, DeleteGroupsResponse};
    ElectLeaders = 43 [versions 0..=2] [flexible 2..]
        cluster::elect_leaders::{ElectLeadersRequest, ElectLeadersResponse};
    IncrementalAlterConfigs = 44 [versions 0..=1] [flexible 1..]
        settings::incremental_alter_configs::{IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse};
    AlterPartitionReassignments = 45 [versions 0..=1] [flexible 0..]
        cluster::alter_partition_reassignments::{AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse};
    ListPartitionReassignments = 46 [versions 0..=0] [flexible 0..]
        cluster::list_partition_reassignments::{ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse};
    OffsetDelete = 47 [versions 0..=0]
        groups::offset_delete::{OffsetDeleteRequest, OffsetDeleteResponse};
    DescribeClientQuotas = 48 [versions 0..=1] [flexible 1..]
        security::describe_client_quotas::{DescribeClientQuotasRequest, DescribeClientQuotasResponse};
    AlterClientQuotas = 49 [versions 0..=1] [flexible 1..]
        security::alter_client_quotas::{AlterClientQuotasRequest, AlterClientQuotasResponse};
    DescribeUserScramCredentials = 50 [versions 0..=0] [flexible 0..]
        security::describe_user_scram_credentials::{DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse};
    AlterUserScramCredentials = 51 [versions 0..=0] [flexible 0..]
        security::alter_user_scram_credentials::{AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse};
    DescribeQuorum = 55 [versions 0..=2] [flexible 0..]
        cluster::describe_quorum::{DescribeQuorumRequest, DescribeQuorumResponse};
    UpdateFeatures = 57 [versions 0..=2] [flexible 0..]
        cluster::update_features::{UpdateFeaturesRequest, UpdateFeaturesResponse};
    DescribeCluster = 60 [versions 0..=2] [flexible 0..]
        cluster::describe_cluster::{DescribeClusterRequest, DescribeClusterResponse};
    DescribeProducers = 61 [versions 0..=0] [flexible 0..]
        transactions::describe_producers::{DescribeProducersRequest, DescribeProducersResponse};
    UnregisterBroker = 64 [versions 0..=0] [flexible 0..]
        cluster::unregister_broker::{UnregisterBrokerRequest, UnregisterBrokerResponse};
    DescribeTransactions = 65 [versions 0..=0] [flexible 0..]
        transactions::describe_transactions::{DescribeTransactionsRequest, DescribeTransactionsResponse};
    ListTransactions = 66 [versions 0..=2] [flexible 0..]
        transactions::list_transactions::{ListTransactionsRequest, ListTransactionsResponse};
    ConsumerGroupHeartbeat = 68 [versions 0..=1] [flexible 0..]
        groups::consumer_group_heartbeat::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};
    ConsumerGroupDescribe = 69 [versions 0..=1] [flexible 0..]
        groups::consumer_group_describe::{ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse};
    GetTelemetrySubscriptions = 71 [versions 0..=0] [flexible 0..]
        telemetry::get_telemetry_subscriptions::{GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse};
    PushTelemetry = 72 [versions 0..=0] [flexible 0..]
        telemetry::push_telemetry::{PushTelemetryRequest, PushTelemetryResponse};
    ListConfigResources = 74 [versions 0..=1] [flexible 0..]
        settings::list_config_resources::{ListConfigResourcesRequest, ListConfigResourcesResponse};
    DescribeTopicPartitions = 75 [versions 0..=0] [flexible 0..]
        topics::describe_topic_partitions::{DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse};
    ShareGroupHeartbeat = 76 [versions 1..=1] [flexible 0..]
        share::share_group_heartbeat::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};
    ShareGroupDescribe = 77 [versions 1..=1] [flexible 0..]
        share::share_group_describe::{ShareGroupDescribeRequest, ShareGroupDescribeResponse};
    ShareFetch = 78 [versions 1..=2] [flexible 0..]
        share::share_fetch::{ShareFetchRequest, ShareFetchResponse};
    ShareAcknowledge = 79 [versions 1..=2] [flexible 0..]
        share::share_acknowledge::{ShareAcknowledgeRequest, ShareAcknowledgeResponse};
    AddRaftVoter = 80 [versions 0..=1] [flexible 0..]
        cluster::add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse};
    RemoveRaftVoter = 81 [versions 0..=0] [flexible 0..]
        cluster::remove_raft_voter::{RemoveRaftVoterRequest, RemoveRaftVoterResponse};
    StreamsGroupHeartbeat = 88 [versions 0..=1] [flexible 0..]
        groups::streams_group_heartbeat::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};
    StreamsGroupDescribe = 89 [versions 0..=1] [flexible 0..]
        groups::streams_group_describe::{StreamsGroupDescribeRequest, StreamsGroupDescribeResponse};
    DescribeShareGroupOffsets = 90 [versions 0..=1] [flexible 0..]
        share::describe_share_group_offsets::{DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse};
    AlterShareGroupOffsets = 91 [versions 0..=0] [flexible 0..]
        share::alter_share_group_offsets::{AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse};
    DeleteShareGroupOffsets = 92 [versions 0..=0] [flexible 0..]
        share::delete_share_group_offsets::{DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse};
    StreamsGroupTopologyDescriptionUpdate = 93 [versions 0..=0] [flexible 0..]
        groups::streams_group_topology_description_update::{StreamsGroupTopologyDescriptionUpdateRequest, StreamsGroupTopologyDescriptionUpdateResponse};
    DescribeSource = 21_586 [versions 0..=0]
        cluster::describe_source::{DescribeSourceRequest, DescribeSourceResponse};
}
