//! Members of classic groups, in every version of every key, by `kafka-protocol`.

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
use trimaran_data_plane::partition::PartitionError;
use trimaran_types::KafkaError;

use crate::http::test_client::TestBroker;
use crate::kafka::apis::APIS;
use crate::kafka::kafka_test::{Client, versions};
use crate::routing::fake::partition;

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

/// Asks again until it is so, for ten seconds at the most.
async fn until(mut is_so: impl AsyncFnMut() -> bool) {
    let asking = async {
        while !is_so().await {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    let told = tokio::time::timeout(Duration::from_secs(10), asking).await;
    told.expect("it is not so after ten seconds");
}

/// A member of a group, in a generation.
struct Member {
    group: String,
    id: StrBytes,
    generation: i32,
}

impl Member {
    fn of(group: &str, joined: &JoinGroupResponse) -> Self {
        assert_eq!(joined.error_code, 0);
        Self {
            group: group.to_owned(),
            id: joined.member_id.clone(),
            generation: joined.generation_id,
        }
    }

    /// Joins; from version 4 on with the id that it is given first.
    async fn joined(client: &mut Client, version: i16, name: &str) -> Self {
        let mut told = client.ask(version, &join(name, &text(""))).await;
        if version >= 4 {
            assert_eq!(told.error_code, KafkaError::MemberIdRequired.code());
            told = client.ask(version, &join(name, &told.member_id)).await;
        }
        Self::of(name, &told)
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

/// The offset of partition 0 and its note, and that there is none of partition 1.
async fn committed(client: &mut Client, version: i16, name: &str) -> (i64, String) {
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
    let told = client.ask(version, &request).await;
    let found: Vec<(i64, String, i16)> = if version >= 8 {
        assert_eq!(told.groups[0].error_code, 0);
        let found = told.groups[0].topics[0].partitions.iter();
        let found = found.map(|it| (it.committed_offset, &it.metadata, it.error_code));
        found
            .map(|(offset, note, error)| (offset, note.as_deref().unwrap().to_owned(), error))
            .collect()
    } else {
        assert_eq!(told.error_code, 0);
        let found = told.topics[0].partitions.iter();
        let found = found.map(|it| (it.committed_offset, &it.metadata, it.error_code));
        found
            .map(|(offset, note, error)| (offset, note.as_deref().unwrap().to_owned(), error))
            .collect()
    };
    assert_eq!(found[1], (-1, String::new(), 0));
    assert_eq!(found[0].2, 0);
    (found[0].0, found[0].1.clone())
}

#[tokio::test]
async fn a_static_leader_that_is_back_hears_what_its_version_has_words_for() {
    let mut client = Client::of(TestBroker::coordinating()).await;
    for (version, leads) in [(8, false), (9, true)] {
        let name = format!("of version {version}");
        let request = join(&name, &text("")).with_group_instance_id(Some(text("one")));
        let first = client.ask(version, &request).await;
        let member = Member::of(&name, &first);
        let synced = client.ask(5, &member.sync(&[(&member.id, b"all")])).await;
        assert_eq!(synced.error_code, 0);
        let again = client.ask(version, &request).await;
        assert_eq!(again.generation_id, first.generation_id);
        assert_eq!(again.leader == again.member_id, leads);
        assert_eq!(
            (again.skip_assignment, again.members.len()),
            (leads, usize::from(leads))
        );
    }
}

#[tokio::test]
async fn a_member_lives_and_goes_in_every_version() {
    let mut client = Client::of(TestBroker::coordinating()).await;
    for version in versions::<JoinGroupRequest>() {
        let name = format!("of version {version}");
        let member = Member::joined(&mut client, version, &name).await;
        let at_most = |newest: i16| version.min(newest);
        let sync = member.sync(&[(&member.id, b"all")]);
        let synced = client.ask(at_most(5), &sync).await;
        assert_eq!((synced.error_code, &*synced.assignment), (0, &b"all"[..]));
        let heard = client.ask(at_most(4), &member.heartbeat()).await;
        assert_eq!(heard.error_code, 0);

        let commit = member.commit(0, 7);
        let told = client.ask(version.max(2), &commit).await;
        assert_eq!(told.topics[0].partitions[0].error_code, 0);
        let found = committed(&mut client, version.max(1), &name).await;
        assert_eq!(found, (7, "note".to_owned()));

        let leave = LeaveGroupRequest::default().with_group_id(group(&name));
        let leave = if version >= 3 {
            let leaver = MemberIdentity::default().with_member_id(member.id.clone());
            leave.with_members(vec![leaver])
        } else {
            leave.with_member_id(member.id.clone())
        };
        let left = client.ask(at_most(5), &leave).await;
        assert_eq!(left.error_code, 0);
        assert!(left.members.iter().all(|it| it.error_code == 0));
        let heard = client.ask(at_most(4), &member.heartbeat()).await;
        assert_eq!(heard.error_code, KafkaError::UnknownMemberId.code());
    }
}

#[tokio::test]
async fn two_members_share_and_what_comes_from_before_is_refused() {
    let mut client = Client::of(TestBroker::coordinating()).await;
    let mut other = client.another().await;
    let first = Member::joined(&mut client, 9, "g").await;
    let synced = client.ask(5, &first.sync(&[(&first.id, b"all")])).await;
    assert_eq!(synced.error_code, 0);

    let joining = tokio::spawn(async move {
        let member = Member::joined(&mut other, 9, "g").await;
        (other, member)
    });
    let rebalancing = KafkaError::RebalanceInProgress.code();
    until(async || client.ask(4, &first.heartbeat()).await.error_code == rebalancing).await;
    // How far it came it may still tell, and then it joins again.
    let told = client.ask(9, &first.commit(0, 5)).await;
    assert_eq!(told.topics[0].partitions[0].error_code, 0);
    let again = client.ask(9, &join("g", &first.id)).await;
    let (mut other, second) = joining.await.unwrap();
    let leader = Member::of("g", &again);
    assert_eq!((again.members.len(), &again.leader), (2, &leader.id));
    assert_eq!(leader.generation, second.generation);

    let share = leader.sync(&[(&leader.id, b"one"), (&second.id, b"two")]);
    let (mine, others) = (
        client.ask(5, &share).await,
        other.ask(5, &second.sync(&[])).await,
    );
    assert_eq!(
        (&*mine.assignment, &*others.assignment),
        (&b"one"[..], &b"two"[..])
    );

    let illegal = KafkaError::IllegalGeneration.code();
    assert_eq!(client.ask(4, &first.heartbeat()).await.error_code, illegal);
    let told = client.ask(9, &first.commit(0, 3)).await;
    assert_eq!(told.topics[0].partitions[0].error_code, illegal);
    let stranger = Member {
        group: "g".to_owned(),
        id: text("stranger"),
        generation: leader.generation,
    };
    let unknown = KafkaError::UnknownMemberId.code();
    assert_eq!(
        client.ask(4, &stranger.heartbeat()).await.error_code,
        unknown
    );
    assert_eq!(client.ask(5, &stranger.sync(&[])).await.error_code, unknown);
    let told = client.ask(9, &join("g", &stranger.id)).await;
    assert_eq!(told.error_code, unknown);
    assert_eq!(committed(&mut client, 9, "g").await.0, 5);
}

async fn described(client: &mut Client, version: i16, name: &str) -> DescribedGroup {
    let request = DescribeGroupsRequest::default().with_groups(vec![group(name)]);
    let told = client.ask(version, &request).await;
    assert_eq!(told.groups[0].error_code, 0);
    told.groups[0].clone()
}

#[tokio::test]
async fn who_is_silent_for_too_long_is_out() {
    let mut client = Client::of(TestBroker::coordinating()).await;
    let brief = join("g", &text("")).with_session_timeout_ms(50);
    let member = Member::of("g", &client.ask(3, &brief).await);
    let synced = client.ask(3, &member.sync(&[(&member.id, b"all")])).await;
    assert_eq!(synced.error_code, 0);
    until(async || described(&mut client, 5, "g").await.members.is_empty()).await;
    let heard = client.ask(4, &member.heartbeat()).await;
    assert_eq!(heard.error_code, KafkaError::UnknownMemberId.code());
    let told = client
        .ask(9, &join("g", &text("")).with_session_timeout_ms(1))
        .await;
    assert_eq!(told.error_code, KafkaError::InvalidSessionTimeout.code());
}

#[tokio::test]
async fn a_coordinator_is_found() {
    let mut client = Client::of(TestBroker::coordinating()).await;
    for version in versions::<FindCoordinatorRequest>() {
        let ask = |kind, key: &str| {
            let request = FindCoordinatorRequest::default().with_key_type(kind);
            if version >= 4 {
                request.with_coordinator_keys(vec![text(key)])
            } else {
                request.with_key(text(key))
            }
        };
        let mut found = async |kind, key: &str| {
            let mut told = client.ask(version, &ask(kind, key)).await;
            told.coordinators.pop().unwrap_or_else(|| {
                Coordinator::default()
                    .with_node_id(told.node_id)
                    .with_port(told.port)
                    .with_error_code(told.error_code)
            })
        };
        let place = found(0, "g").await;
        assert_eq!(
            (place.node_id, place.port, place.error_code),
            (BrokerId(1), 201, 0)
        );
        assert_eq!(found(0, "").await.error_code, 0);
        if version >= 1 {
            let place = found(1, "tx").await;
            assert_eq!((place.node_id, place.error_code), (BrokerId(1), 0));
            let invalid = KafkaError::InvalidRequest.code();
            assert_eq!(found(1, "").await.error_code, 0);
            assert_eq!(found(2, "share").await.error_code, invalid);
        }
    }
}

#[tokio::test]
async fn operators_see_groups_and_clear_them_away() {
    let mut client = Client::of(TestBroker::coordinating()).await;
    let member = Member::joined(&mut client, 9, "g").await;
    client.ask(5, &member.sync(&[(&member.id, b"all")])).await;
    client.ask(9, &member.commit(0, 7)).await;
    for version in versions::<DescribeGroupsRequest>() {
        let told = described(&mut client, version, "g").await;
        assert_eq!(
            (&*told.group_state, &*told.protocol_data),
            ("Stable", "range")
        );
        let one = &told.members[0];
        assert_eq!(
            (&*one.client_id, &*one.client_host),
            ("a test", "/127.0.0.1")
        );
        assert_eq!(&*one.member_assignment, b"all");
        assert!(!one.member_metadata.is_empty());
        let none = described(&mut client, version, "nobody").await;
        assert_eq!(&*none.group_state, "Dead");
    }
    for version in versions::<ListGroupsRequest>() {
        let told = client.ask(version, &ListGroupsRequest::default()).await;
        assert_eq!((told.error_code, told.groups.len()), (0, 1));
        if version >= 4 {
            let empty = ListGroupsRequest::default().with_states_filter(vec![text("Empty")]);
            assert!(client.ask(version, &empty).await.groups.is_empty());
        }
    }
    let partitions =
        [0, 9].map(|it| OffsetDeleteRequestPartition::default().with_partition_index(it));
    let topics = OffsetDeleteRequestTopic::default()
        .with_name(topic())
        .with_partitions(partitions.to_vec());
    let delete = OffsetDeleteRequest::default()
        .with_group_id(group("g"))
        .with_topics(vec![topics]);
    let told = client.ask(0, &delete).await;
    let reads = KafkaError::GroupSubscribedToTopic.code();
    assert_eq!(
        (told.error_code, told.topics[0].partitions[0].error_code),
        (0, reads)
    );

    let delete = DeleteGroupsRequest::default().with_groups_names(vec![group("g"), group("no")]);
    let code = KafkaError::code;
    let told = client.ask(2, &delete).await;
    let errors: Vec<i16> = told.results.iter().map(|it| it.error_code).collect();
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
    client.ask(5, &leave).await;
    for version in versions::<DeleteGroupsRequest>() {
        let told = client.ask(version, &delete).await;
        let expected = if version == 0 {
            0
        } else {
            code(KafkaError::GroupIdNotFound)
        };
        assert_eq!(told.results[0].error_code, expected);
    }
}

#[tokio::test]
async fn a_length_that_lies_ends_the_connection_and_nothing_else() {
    let first = Client::of(TestBroker::coordinating()).await;
    for api in APIS {
        let mut client = first.another().await;
        let version = *api.versions.end();
        // A head, and then nothing but the largest lengths.
        let mut request = [api.key.to_be_bytes(), version.to_be_bytes()].concat();
        request.extend(b"\0\0\0\x01\xff\xff");
        request.extend(api.is_flexible(version).then_some(0));
        request.extend([0x7f; 400]);
        let length = u32::try_from(request.len()).unwrap();
        client.stream.write_u32(length).await.unwrap();
        client.stream.write_all(&request).await.unwrap();
        let end = client.stream.read(&mut [0]).await;
        assert_eq!(end.unwrap(), 0, "key {}", api.key);
    }
    let mut client = first;
    assert!(Member::joined(&mut client, 9, "g").await.generation > 0);
}

#[tokio::test]
async fn nobody_is_told_what_was_not_committed() {
    let mut client = Client::of(TestBroker::coordinating()).await;
    let mut other = client.another().await;
    let member = Member::joined(&mut client, 3, "g").await;
    let synced = client.ask(3, &member.sync(&[(&member.id, b"all")])).await;
    assert_eq!(synced.error_code, 0);
    let joining = tokio::spawn(async move { other.ask(3, &join("g", &text(""))).await.error_code });
    let rebalancing = KafkaError::RebalanceInProgress.code();
    until(async || client.ask(4, &member.heartbeat()).await.error_code == rebalancing).await;

    for number in 0..3 {
        let refusal = PartitionError::NoSpace {
            partition: "groups".into(),
        };
        let partition = partition(2, number);
        client.broker.partitions.refuse(partition, refusal);
    }
    let elsewhere = KafkaError::NotCoordinator.code();
    let told = client.ask(9, &member.commit(0, 7)).await;
    assert_eq!(told.topics[0].partitions[0].error_code, elsewhere);
    assert_eq!(joining.await.unwrap(), elsewhere);
    assert_eq!(committed(&mut client, 9, "g").await.0, -1);
    // The generation that the log knows goes on.
    let heard = client.ask(4, &member.heartbeat()).await;
    assert_eq!(heard.error_code, 0);
}
