//! Tests streams groups through the coordinator, with simulated members.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use trimaran_types::KafkaError;

use super::layout_test::{internal, topology};
use super::{
    StatusCode, StreamsHeartbeat, StreamsHeartbeatReply, StreamsLeave, Subtopology, TaskRole, Tasks,
};
use crate::test_world::{World, context, group, join_heartbeat, member, partition, topic};
use crate::{
    ClassicLeave, Client, Committer, GroupError, GroupKind, GroupState, Leave, MemberEpoch,
};

const TASKS: u32 = 4;

/// The group "g" with one standby replica. A member's process is the first letter of its id.
struct Application {
    world: World,
    /// The epoch and the tasks that each member knows.
    members: BTreeMap<&'static str, (i32, Tasks)>,
}

fn joining(id: &str) -> StreamsHeartbeat {
    let part = Subtopology {
        source_topics: vec![topic("words")],
        changelog_topics: vec![internal("store", 0)],
        ..Subtopology::default()
    };
    StreamsHeartbeat {
        group: group("g"),
        member: member(id),
        epoch: MemberEpoch::JOIN,
        instance: None,
        rack: None,
        client: Client::default(),
        rebalance_timeout_ms: Some(30_000),
        topology: Some(topology([part])),
        owned: Some(Vec::new()),
        process: Some(id[..1].to_owned()),
        endpoint: None,
        tags: None,
        task_offsets: None,
        task_end_offsets: None,
        endpoints_epoch: 0,
        requests_shutdown: false,
    }
}

impl Application {
    fn on(topics: &[(&str, u32)]) -> Self {
        let mut world = World::new(topics);
        let defaults = &mut world.settings.streams_defaults;
        defaults.standby_replicas = 1;
        defaults.initial_rebalance_delay_ms = 0;
        defaults.assignment_interval_ms = 0;
        world.fail_over();
        let members = BTreeMap::new();
        Self { world, members }
    }

    fn with_members(ids: &[&'static str]) -> Self {
        let mut application = Self::on(&[("words", TASKS), ("store", TASKS)]);
        for id in ids {
            application.heartbeat(id);
        }
        application.settle();
        application
    }

    fn send(&mut self, request: &StreamsHeartbeat) -> Result<StreamsHeartbeatReply, GroupError> {
        let context = context(&self.world.image, self.world.now);
        let decision = self.world.coordinator.streams_heartbeat(context, request)?;
        Ok(self.world.append(decision))
    }

    fn next_heartbeat(&self, id: &str) -> StreamsHeartbeat {
        let Some((epoch, tasks)) = self.members.get(id) else {
            return joining(id);
        };
        StreamsHeartbeat {
            epoch: MemberEpoch(*epoch),
            topology: None,
            owned: Some(tasks.iter().cloned().collect()),
            ..joining(id)
        }
    }

    /// Joins or sends the next heartbeat. A fenced member drops its tasks and joins again.
    fn heartbeat(&mut self, id: &'static str) -> StreamsHeartbeatReply {
        let reply = self.send(&self.next_heartbeat(id)).unwrap_or_else(|error| {
            assert_eq!(error.kafka_error(), KafkaError::FencedMemberEpoch);
            self.send(&joining(id)).unwrap()
        });
        let (epoch, tasks) = self.members.entry(id).or_default();
        *epoch = reply.epoch;
        if let Some(assigned) = &reply.tasks {
            tasks.clone_from(assigned);
        }
        self.assert_exclusive();
        reply
    }

    fn leave(&mut self, id: &str, requests_shutdown: bool) {
        let leave = Leave {
            group: group("g"),
            member: member(id),
            instance: None,
            temporary: false,
        };
        let request = StreamsLeave {
            leave,
            requests_shutdown,
        };
        let context = context(&self.world.image, self.world.now);
        let decision = self.world.coordinator.streams_leave(context, &request);
        self.world.append(decision.unwrap());
        self.members.remove(id);
    }

    fn settle(&mut self) {
        let ids: Vec<&'static str> = self.members.keys().copied().collect();
        for id in ids.repeat(8) {
            self.heartbeat(id);
        }
        assert_eq!(self.state(), GroupState::Stable);
    }

    fn state(&self) -> GroupState {
        self.world.coordinator.describe(&group("g")).unwrap().state
    }

    fn count(&self, role: TaskRole) -> usize {
        let tasks = self.members.values().flat_map(|(_, tasks)| tasks);
        tasks.filter(|task| task.role == role).count()
    }

    fn assert_exclusive(&self) {
        let (mut running, mut open) = (BTreeSet::new(), BTreeSet::new());
        for (id, (_, tasks)) in &self.members {
            for task in tasks {
                let is_new = task.role == TaskRole::Standby || running.insert(&task.id);
                assert!(
                    is_new && open.insert((&id[..1], &task.id)),
                    "{:?}",
                    self.members
                );
            }
        }
    }

    fn commit(&mut self, id: &str, epoch: i32, number: u32) -> Result<(), KafkaError> {
        let committer = Committer::Member {
            member: member(id),
            instance: None,
            epoch: MemberEpoch(epoch),
        };
        let result = self.world.commit(committer, partition("words", number), 7);
        result.map(drop).map_err(|error| error.kafka_error())
    }
}

fn codes(reply: &StreamsHeartbeatReply) -> Vec<StatusCode> {
    reply.statuses.iter().map(|status| status.code).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn tasks_stay_exclusive_through_lost_replies_and_failovers(
        steps in prop::collection::vec((0..10_u8, prop::sample::select(vec!["a1", "a2", "b1", "b2", "c1"])), 0..60),
    ) {
        let mut application = Application::with_members(&["a1"]);
        for (step, id) in steps {
            let is_member = application.members.contains_key(id);
            match step {
                0 => application.world.fail_over(),
                1 if is_member => application.leave(id, false),
                2 if is_member => drop(application.send(&application.next_heartbeat(id))),
                _ => drop(application.heartbeat(id)),
            }
        }
        application.heartbeat("a1");
        application.settle();
        let has_other_process = application.members.keys().any(|id| !id.starts_with('a'));
        prop_assert_eq!(application.count(TaskRole::Active), TASKS as usize);
        prop_assert_eq!(application.count(TaskRole::Standby), if has_other_process { TASKS as usize } else { 0 });
        let World { coordinator, image, .. } = &application.world;
        let replayed = application.world.replayed().describe_streams_group(image, &group("g"));
        prop_assert_eq!(replayed, coordinator.describe_streams_group(image, &group("g")));
    }
}

#[test]
fn members_get_tasks_once_all_topics_exist() {
    let mut application = Application::on(&[]);
    assert_eq!(
        codes(&application.heartbeat("a")),
        [StatusCode::MissingSourceTopics]
    );
    assert_eq!(application.state(), GroupState::NotReady);
    let stalled = [(group("g"), "Source topics words are missing.".to_owned())];
    assert_eq!(
        application.world.coordinator.stalled_streams_groups(),
        stalled
    );

    application.world.add_partitions("words", 3);
    assert_eq!(
        application.heartbeat("a").missing_topics,
        [internal("store", 3)]
    );
    assert_eq!(application.count(TaskRole::Active), 0);

    application.world.add_partitions("store", 3);
    application.settle();
    assert_eq!(application.count(TaskRole::Active), 3);
    assert_eq!(application.world.coordinator.stalled_streams_groups(), []);

    application.world.remove_topic("words");
    application.heartbeat("a");
    assert_eq!(application.count(TaskRole::Active), 0);
}

#[test]
fn first_assignment_waits_for_further_members() {
    let mut application = Application::on(&[("words", TASKS), ("store", TASKS)]);
    application
        .world
        .settings
        .streams_defaults
        .initial_rebalance_delay_ms = 3_000;
    application.world.fail_over();
    assert_eq!(
        codes(&application.heartbeat("a")),
        [StatusCode::AssignmentDelayed]
    );
    application.heartbeat("b");
    application.world.advance_time(3_000);
    application.heartbeat("a");
    assert_eq!(application.count(TaskRole::Active), 2);
}

#[test]
fn silent_member_loses_its_tasks_after_a_failover() {
    let mut application = Application::with_members(&["a", "b"]);
    application.world.fail_over();
    let (epoch, _) = application.members.remove("b").unwrap();
    application.world.advance_time(44_000);
    application.heartbeat("a");
    assert_eq!(application.count(TaskRole::Active), 2);
    application.world.advance_time(1_000);
    application.settle();
    assert_eq!(application.count(TaskRole::Active), 4);
    assert_eq!(
        application.commit("b", epoch, 0),
        Err(KafkaError::UnknownMemberId)
    );
}

#[test]
fn earlier_epoch_may_commit_only_the_tasks_that_the_member_has_kept() {
    let mut application = Application::with_members(&["a"]);
    let earlier = application.members["a"].0;
    application.heartbeat("b");
    application.settle();
    for task in application.members["a"].1.clone() {
        let expected = match task.role {
            TaskRole::Active => Ok(()),
            TaskRole::Standby => Err(KafkaError::StaleMemberEpoch),
        };
        assert_eq!(
            application.commit("a", earlier, task.id.partition),
            expected
        );
    }
}

#[test]
fn member_that_misses_the_promotion_of_its_standbys_is_not_fenced() {
    let mut application = Application::with_members(&["a", "b"]);
    application.leave("b", false);
    let request = application.next_heartbeat("a");
    let lost = application.send(&request).unwrap();
    assert_eq!(application.send(&request).unwrap().tasks, lost.tasks);
}

#[test]
fn operator_can_remove_a_member() {
    let mut application = Application::with_members(&["a", "b"]);
    let removal = ClassicLeave {
        member: member("b"),
        instance: None,
    };
    let context = context(&application.world.image, application.world.now);
    let decision = application
        .world
        .coordinator
        .classic_leave(context, &group("g"), &[removal]);
    assert_eq!(application.world.append(decision), [Ok(())]);
    application.members.remove("b");
    application.settle();
    assert_eq!(application.count(TaskRole::Active), 4);
}

#[test]
fn topology_can_change_only_while_the_group_is_empty() {
    let mut application = Application::with_members(&["a"]);
    let stateless = Subtopology {
        source_topics: vec![topic("store")],
        ..Subtopology::default()
    };
    let changed = StreamsHeartbeat {
        topology: Some(topology([stateless])),
        ..joining("b")
    };
    assert_eq!(
        application.send(&changed).unwrap_err().kafka_error(),
        KafkaError::InvalidRequest
    );
    application.leave("a", false);
    assert_eq!(application.send(&changed).unwrap().tasks.unwrap().len(), 4);
    let stored = application
        .world
        .replayed()
        .describe_streams_group(&application.world.image, &group("g"));
    assert_eq!(Some(stored.unwrap().topology), changed.topology);
}

#[test]
fn shutdown_request_reaches_the_others_and_ends_with_the_last_member() {
    let mut application = Application::with_members(&["a", "b"]);
    application.leave("a", true);
    assert_eq!(
        codes(&application.heartbeat("b")),
        [StatusCode::ShutdownApplication]
    );
    application.leave("b", false);
    assert_eq!(codes(&application.heartbeat("a")), []);
}

#[test]
fn group_keeps_its_type_and_offsets_until_it_is_deleted() {
    let mut application = Application::with_members(&["a"]);
    application
        .commit("a", application.members["a"].0, 0)
        .unwrap();
    let error = application
        .world
        .send(&join_heartbeat("c", &["words"]))
        .unwrap_err();
    assert_eq!(error.kafka_error(), KafkaError::GroupIdNotFound);
    assert!(
        application
            .world
            .coordinator
            .delete_group(&group("g"))
            .is_err()
    );

    application.leave("a", false);
    application.world.fail_over();
    let description = application.world.coordinator.describe(&group("g")).unwrap();
    assert_eq!(
        (description.kind, description.state),
        (GroupKind::Streams, GroupState::Empty)
    );
    assert_eq!(application.world.committed(&partition("words", 0)), Some(7));

    let deletion = application
        .world
        .coordinator
        .delete_group(&group("g"))
        .unwrap();
    application.world.append(deletion);
    assert_eq!(application.world.replayed().describe(&group("g")), None);
}
