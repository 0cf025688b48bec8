//! Tests the classic group protocol in every version of each API, using the `kafka-protocol` crate
//! as the client.

use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::describe_groups_response::DescribedGroup;
use kafka_protocol::messages::find_coordinator_response::Coordinator;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_delete_request::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{
    BrokerId, DeleteGroupsRequest, DescribeGroupsRequest, FindCoordinatorRequest, GroupId,
    HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, ListGroupsRequest,
    OffsetCommitRequest, OffsetDeleteRequest, OffsetFetchRequest, SyncGroupRequest, TopicName,
};
use kafka_protocol::protocol::StrBytes;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use trimaran_test_broker::TestBroker;
use trimaran_types::KafkaError;

use crate::apis::APIS;
use crate::test_client::{Client, versions};

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

fn group(name: &str) -> GroupId {
    text(name).into()
}

fn topic() -> TopicName {
    text("t").into()
}

fn join(name: &str, member: &StrBytes) -> JoinGroupRequest {
    let protocol = JoinGroupRequestProtocol::default()
        .with_name(text("range"))
        .with_metadata(Bytes::from_static(b"\0\0\0\0\0\x01\0\x01t\xff\xff\xff\xff"));
    JoinGroupRequest::default()
        .with_group_id(group(name))
        .with_session_timeout_ms(30_000)
        .with_rebalance_timeout_ms(30_000)
        .with_member_id(member.clone())
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![protocol])
}

/// Polls `condition` until it holds, for at most ten seconds.
async fn wait_until(mut condition: impl AsyncFnMut() -> bool) {
    let polling = async {
        while !condition().await {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    let result = tokio::time::timeout(Duration::from_secs(10), polling).await;
    result.expect("the condition did not hold within ten seconds");
}

/// A group member and its generation.
struct Member {
    group: String,
    id: StrBytes,
    generation: i32,
}

impl Member {
    fn from_response(group: &str, joined: &JoinGroupResponse) -> Self {
        assert_eq!(joined.error_code, 0);
        Self {
            group: group.to_owned(),
            id: joined.member_id.clone(),
            generation: joined.generation_id,
        }
    }

    /// Joins the group. From version 4, the first attempt only obtains a member id.
    async fn join_group(client: &mut Client, version: i16, name: &str) -> Self {
        let mut response = client.call(version, &join(name, &text(""))).await;
        if version >= 4 {
            assert_eq!(response.error_code, KafkaError::MemberIdRequired.code());
            response = client.call(version, &join(name, &response.member_id)).await;
        }
        Self::from_response(name, &response)
    }

    fn sync(&self, assignments: &[(&StrBytes, &'static [u8])]) -> SyncGroupRequest {
        let assignments = assignments.iter().map(|(member, assignment)| {
            SyncGroupRequestAssignment::default()
                .with_member_id((*member).clone())
                .with_assignment(Bytes::from_static(assignment))
        });
        SyncGroupRequest::default()
            .with_group_id(group(&self.group))
            .with_generation_id(self.generation)
            .with_member_id(self.id.clone())
            .with_protocol_type(Some(text("consumer")))
            .with_protocol_name(Some(text("range")))
            .with_assignments(assignments.collect())
    }

    fn heartbeat(&self) -> HeartbeatRequest {
        HeartbeatRequest::default()
            .with_group_id(group(&self.group))
            .with_generation_id(self.generation)
            .with_member_id(self.id.clone())
    }

    fn commit(&self, partition: i32, offset: i64) -> OffsetCommitRequest {
        let partition = OffsetCommitRequestPartition::default()
            .with_partition_index(partition)
            .with_committed_offset(offset)
            .with_committed_metadata(Some(text("note")));
        let topic = OffsetCommitRequestTopic::default()
            .with_name(topic())
            .with_partitions(vec![partition]);
        OffsetCommitRequest::default()
            .with_group_id(group(&self.group))
            .with_generation_id_or_member_epoch(self.generation)
            .with_member_id(self.id.clone())
            .with_topics(vec![topic])
    }
}

/// Returns the committed offset and metadata of partition 0, and asserts that partition 1 has none.
async fn fetch_committed(client: &mut Client, version: i16, name: &str) -> (i64, String) {
    let numbers = vec![0, 1];
    let request = if version >= 8 {
        let topic = OffsetFetchRequestTopics::default()
            .with_name(topic())
            .with_partition_indexes(numbers);
        let group = OffsetFetchRequestGroup::default()
            .with_group_id(group(name))
            .with_topics(Some(vec![topic]));
        OffsetFetchRequest::default().with_groups(vec![group])
    } else {
        let topic = OffsetFetchRequestTopic::default()
            .with_name(topic())
            .with_partition_indexes(numbers);
        OffsetFetchRequest::default()
            .with_group_id(group(name))
            .with_topics(Some(vec![topic]))
    };
    let response = client.call(version, &request).await;
    let offsets: Vec<(i64, String, i16)> = if version >= 8 {
        assert_eq!(response.groups[0].error_code, 0);
        let offsets = response.groups[0].topics[0].partitions.iter();
        let offsets = offsets.map(|it| (it.committed_offset, &it.metadata, it.error_code));
        offsets
            .map(|(offset, commit_metadata, error)| {
                (
                    offset,
                    commit_metadata.as_deref().unwrap().to_owned(),
                    error,
                )
            })
            .collect()
    } else {
        assert_eq!(response.error_code, 0);
        let offsets = response.topics[0].partitions.iter();
        let offsets = offsets.map(|it| (it.committed_offset, &it.metadata, it.error_code));
        offsets
            .map(|(offset, commit_metadata, error)| {
                (
                    offset,
                    commit_metadata.as_deref().unwrap().to_owned(),
                    error,
                )
            })
            .collect()
    };
    assert_eq!(offsets[1], (-1, String::new(), 0));
    assert_eq!(offsets[0].2, 0);
    (offsets[0].0, offsets[0].1.clone())
}

#[tokio::test]
async fn rejoining_static_leader_skips_assignment_from_version_9() {
    let mut client = Client::with_broker(TestBroker::coordinating().await).await;
    for (version, leads) in [(8, false), (9, true)] {
        let name = format!("of version {version}");
        let request = join(&name, &text("")).with_group_instance_id(Some(text("one")));
        let first = client.call(version, &request).await;
        let member = Member::from_response(&name, &first);
        let synced = client.call(5, &member.sync(&[(&member.id, b"all")])).await;
        assert_eq!(synced.error_code, 0);
        let again = client.call(version, &request).await;
        assert_eq!(again.generation_id, first.generation_id);
        assert_eq!(again.leader == again.member_id, leads);
        assert_eq!(
            (again.skip_assignment, again.members.len()),
            (leads, usize::from(leads))
        );
    }
}

#[tokio::test]
async fn member_joins_commits_and_leaves_in_every_version() {
    let mut client = Client::with_broker(TestBroker::coordinating().await).await;
    for version in versions::<JoinGroupRequest>() {
        let name = format!("of version {version}");
        let member = Member::join_group(&mut client, version, &name).await;
        let at_most = |newest: i16| version.min(newest);
        let sync = member.sync(&[(&member.id, b"all")]);
        let synced = client.call(at_most(5), &sync).await;
        assert_eq!((synced.error_code, &*synced.assignment), (0, &b"all"[..]));
        let heartbeat_response = client.call(at_most(4), &member.heartbeat()).await;
        assert_eq!(heartbeat_response.error_code, 0);

        let commit = member.commit(0, 7);
        let response = client.call(version.max(2), &commit).await;
        assert_eq!(response.topics[0].partitions[0].error_code, 0);
        let offsets = fetch_committed(&mut client, version.max(1), &name).await;
        assert_eq!(offsets, (7, "note".to_owned()));

        let leave = LeaveGroupRequest::default().with_group_id(group(&name));
        let leave = if version >= 3 {
            let leaver = MemberIdentity::default().with_member_id(member.id.clone());
            leave.with_members(vec![leaver])
        } else {
            leave.with_member_id(member.id.clone())
        };
        let left = client.call(at_most(5), &leave).await;
        assert_eq!(left.error_code, 0);
        assert!(left.members.iter().all(|it| it.error_code == 0));
        let heartbeat_response = client.call(at_most(4), &member.heartbeat()).await;
        assert_eq!(
            heartbeat_response.error_code,
            KafkaError::UnknownMemberId.code()
        );
    }
}

#[tokio::test]
async fn second_member_triggers_rebalance_and_old_generation_is_rejected() {
    let mut client = Client::with_broker(TestBroker::coordinating().await).await;
    let mut other = client.connect_again().await;
    let first = Member::join_group(&mut client, 9, "g").await;
    let synced = client.call(5, &first.sync(&[(&first.id, b"all")])).await;
    assert_eq!(synced.error_code, 0);

    let joining = tokio::spawn(async move {
        let member = Member::join_group(&mut other, 9, "g").await;
        (other, member)
    });
    let rebalancing = KafkaError::RebalanceInProgress.code();
    wait_until(async || client.call(4, &first.heartbeat()).await.error_code == rebalancing).await;
    // The member may still commit its offsets before it rejoins.
    let response = client.call(9, &first.commit(0, 5)).await;
    assert_eq!(response.topics[0].partitions[0].error_code, 0);
    let again = client.call(9, &join("g", &first.id)).await;
    let (mut other, second) = joining.await.unwrap();
    let leader = Member::from_response("g", &again);
    assert_eq!((again.members.len(), &again.leader), (2, &leader.id));
    assert_eq!(leader.generation, second.generation);

    let assignments = leader.sync(&[(&leader.id, b"one"), (&second.id, b"two")]);
    let (mine, others) = (
        client.call(5, &assignments).await,
        other.call(5, &second.sync(&[])).await,
    );
    assert_eq!(
        (&*mine.assignment, &*others.assignment),
        (&b"one"[..], &b"two"[..])
    );

    let illegal = KafkaError::IllegalGeneration.code();
    assert_eq!(client.call(4, &first.heartbeat()).await.error_code, illegal);
    let response = client.call(9, &first.commit(0, 3)).await;
    assert_eq!(response.topics[0].partitions[0].error_code, illegal);
    let stranger = Member {
        group: "g".to_owned(),
        id: text("stranger"),
        generation: leader.generation,
    };
    let unknown = KafkaError::UnknownMemberId.code();
    assert_eq!(
        client.call(4, &stranger.heartbeat()).await.error_code,
        unknown
    );
    assert_eq!(
        client.call(5, &stranger.sync(&[])).await.error_code,
        unknown
    );
    let response = client.call(9, &join("g", &stranger.id)).await;
    assert_eq!(response.error_code, unknown);
    assert_eq!(fetch_committed(&mut client, 9, "g").await.0, 5);
}

async fn describe_group(client: &mut Client, version: i16, name: &str) -> DescribedGroup {
    let request = DescribeGroupsRequest::default().with_groups(vec![group(name)]);
    let response = client.call(version, &request).await;
    assert_eq!(response.groups[0].error_code, 0);
    response.groups[0].clone()
}

#[tokio::test]
async fn member_is_removed_after_session_timeout() {
    let mut client = Client::with_broker(TestBroker::coordinating().await).await;
    let brief = join("g", &text("")).with_session_timeout_ms(2_000);
    let member = Member::from_response("g", &client.call(3, &brief).await);
    let synced = client.call(3, &member.sync(&[(&member.id, b"all")])).await;
    assert_eq!(synced.error_code, 0);
    wait_until(async || describe_group(&mut client, 5, "g").await.members.is_empty()).await;
    let heartbeat_response = client.call(4, &member.heartbeat()).await;
    assert_eq!(
        heartbeat_response.error_code,
        KafkaError::UnknownMemberId.code()
    );
    let response = client
        .call(9, &join("g", &text("")).with_session_timeout_ms(1))
        .await;
    assert_eq!(
        response.error_code,
        KafkaError::InvalidSessionTimeout.code()
    );
}

#[tokio::test]
async fn find_coordinator_resolves_groups_and_transactional_ids() {
    let mut client = Client::with_broker(TestBroker::coordinating().await).await;
    for version in versions::<FindCoordinatorRequest>() {
        let build_request = |kind, key: &str| {
            let request = FindCoordinatorRequest::default().with_key_type(kind);
            if version >= 4 {
                request.with_coordinator_keys(vec![text(key)])
            } else {
                request.with_key(text(key))
            }
        };
        let mut lookup = async |kind, key: &str| {
            let mut response = client.call(version, &build_request(kind, key)).await;
            response.coordinators.pop().unwrap_or_else(|| {
                Coordinator::default()
                    .with_node_id(response.node_id)
                    .with_port(response.port)
                    .with_error_code(response.error_code)
            })
        };
        let coordinator = lookup(0, "g").await;
        assert_eq!(
            (
                coordinator.node_id,
                coordinator.port,
                coordinator.error_code
            ),
            (BrokerId(1), 201, 0)
        );
        assert_eq!(lookup(0, "").await.error_code, 0);
        if version >= 1 {
            let coordinator = lookup(1, "tx").await;
            assert_eq!(
                (coordinator.node_id, coordinator.error_code),
                (BrokerId(1), 0)
            );
            let invalid = KafkaError::InvalidRequest.code();
            assert_eq!(lookup(1, "").await.error_code, 0);
            assert_eq!(lookup(2, "share").await.error_code, invalid);
        }
    }
}

#[tokio::test]
async fn groups_can_be_described_and_listed() {
    let mut client = Client::with_broker(TestBroker::coordinating().await).await;
    let member = Member::join_group(&mut client, 9, "g").await;
    client.call(5, &member.sync(&[(&member.id, b"all")])).await;
    client.call(9, &member.commit(0, 7)).await;
    for version in versions::<DescribeGroupsRequest>() {
        let response = describe_group(&mut client, version, "g").await;
        assert_eq!(
            (&*response.group_state, &*response.protocol_data),
            ("Stable", "range")
        );
        let first_member = &response.members[0];
        assert_eq!(
            (&*first_member.client_id, &*first_member.client_host),
            ("a test", "/127.0.0.1")
        );
        assert_eq!(&*first_member.member_assignment, b"all");
        assert!(!first_member.member_metadata.is_empty());
        if version < 6 {
            let missing = describe_group(&mut client, version, "nobody").await;
            assert_eq!(&*missing.group_state, "Dead");
        }
    }
    for version in versions::<ListGroupsRequest>() {
        let response = client.call(version, &ListGroupsRequest::default()).await;
        assert_eq!((response.error_code, response.groups.len()), (0, 1));
        if version >= 4 {
            let empty = ListGroupsRequest::default().with_states_filter(vec![text("Empty")]);
            assert!(client.call(version, &empty).await.groups.is_empty());
        }
    }
}

#[tokio::test]
async fn group_and_its_offsets_cannot_be_deleted_until_its_members_leave() {
    let mut client = Client::with_broker(TestBroker::coordinating().await).await;
    let member = Member::join_group(&mut client, 9, "g").await;
    client.call(5, &member.sync(&[(&member.id, b"all")])).await;
    client.call(9, &member.commit(0, 7)).await;
    let partitions =
        [0, 9].map(|it| OffsetDeleteRequestPartition::default().with_partition_index(it));
    let topics = OffsetDeleteRequestTopic::default()
        .with_name(topic())
        .with_partitions(partitions.to_vec());
    let delete = OffsetDeleteRequest::default()
        .with_group_id(group("g"))
        .with_topics(vec![topics]);
    let response = client.call(0, &delete).await;
    let subscribed = KafkaError::GroupSubscribedToTopic.code();
    assert_eq!(
        (
            response.error_code,
            response.topics[0].partitions[0].error_code
        ),
        (0, subscribed)
    );

    let delete = DeleteGroupsRequest::default().with_groups_names(vec![group("g"), group("no")]);
    let code = KafkaError::code;
    let response = client.call(2, &delete).await;
    let errors: Vec<i16> = response.results.iter().map(|it| it.error_code).collect();
    assert_eq!(
        errors,
        [
            code(KafkaError::NonEmptyGroup),
            code(KafkaError::GroupIdNotFound)
        ]
    );
    let leaver = MemberIdentity::default().with_member_id(member.id.clone());
    let leave = LeaveGroupRequest::default()
        .with_group_id(group("g"))
        .with_members(vec![leaver]);
    client.call(5, &leave).await;
    for version in versions::<DeleteGroupsRequest>() {
        let response = client.call(version, &delete).await;
        let expected = if version == 0 {
            0
        } else {
            code(KafkaError::GroupIdNotFound)
        };
        assert_eq!(response.results[0].error_code, expected);
    }
}

#[tokio::test]
async fn invalid_length_closes_only_its_connection() {
    let first = Client::with_broker(TestBroker::coordinating().await).await;
    for api in APIS.iter() {
        let mut client = first.connect_again().await;
        let version = *api.versions.end();
        // A valid header, followed by bytes that decode as huge lengths.
        let mut request = [api.key.code().to_be_bytes(), version.to_be_bytes()].concat();
        request.extend(b"\0\0\0\x01\xff\xff");
        request.extend(api.key.is_flexible(version).then_some(0));
        request.extend([0x7f; 400]);
        let length = u32::try_from(request.len()).unwrap();
        client.stream.write_u32(length).await.unwrap();
        client.stream.write_all(&request).await.unwrap();
        let end = client.stream.read(&mut [0]).await;
        assert_eq!(end.unwrap(), 0, "key {}", api.key);
    }
    let mut client = first;
    assert!(Member::join_group(&mut client, 9, "g").await.generation > 0);
}

#[tokio::test]
async fn failed_log_append_exposes_no_uncommitted_state() {
    let mut client = Client::with_broker(TestBroker::coordinating().await).await;
    let mut other = client.connect_again().await;
    let member = Member::join_group(&mut client, 3, "g").await;
    let synced = client.call(3, &member.sync(&[(&member.id, b"all")])).await;
    assert_eq!(synced.error_code, 0);
    let joining =
        tokio::spawn(async move { other.call(3, &join("g", &text(""))).await.error_code });
    let rebalancing = KafkaError::RebalanceInProgress.code();
    wait_until(async || client.call(4, &member.heartbeat()).await.error_code == rebalancing).await;

    client
        .broker
        .partitions
        .fail_next_disk_call(rustix::io::Errno::NOSPC);
    let not_coordinator = KafkaError::NotCoordinator.code();
    let response = client.call(9, &member.commit(0, 7)).await;
    assert_eq!(response.topics[0].partitions[0].error_code, not_coordinator);
    assert_eq!(joining.await.unwrap(), not_coordinator);
    assert_eq!(fetch_committed(&mut client, 9, "g").await.0, -1);
    // The group continues with the last generation stored in the log.
    let heartbeat_response = client.call(4, &member.heartbeat()).await;
    assert_eq!(heartbeat_response.error_code, 0);
}
