//! The samples of the records of mirrors and standbys.

use super::*;

fn mirror_partition_state() -> MirrorPartitionState {
    let end = CopyEnd {
        offset: Offset(8),
        start: None,
        last_crc: None,
        open_transactions: vec![(ProducerId(3), Offset(6))],
    };
    MirrorPartitionState {
        stop: Some(MirrorStop {
            at: Offset(8),
            is_skippable: true,
            cause: "deleted".to_owned(),
        }),
        accepts_loss_at: Some(Offset(2)),
        end: Some(end.clone()),
        is_sealed: true,
        reversed_from: Some(end),
        cut: Some(MirrorCut {
            offset: Offset(8),
            leader_epoch: LeaderEpoch(4),
            saved_records: 5,
        }),
        ..MirrorPartitionState::default()
    }
}

pub(super) fn mirror_samples() -> Vec<(&'static str, MetadataRecord)> {
    let name = || "old".to_owned();
    let mirror = Mirror {
        name: name(),
        source: "kafka:9092".to_owned(),
        source_cluster_id: IDS[1].to_owned(),
        credentials: Some(SourceCredentials([("a".to_owned(), "b".to_owned())].into())),
        scope: MirrorScope {
            topics: vec!["f.*".to_owned()],
            throttle_bytes_per_second: Some(9),
            ..MirrorScope::default()
        },
        is_paused: false,
        adds_topics: true,
        skipped_topics: Vec::new(),
        source_history: None,
    };
    let topic = MirrorTopic {
        mirror: name(),
        topic_id: topic_id(),
        name: TopicName::new("flights").unwrap(),
        source_topic_id: IDS[2].parse().ok(),
        joined_at: Timestamp(7),
        phase: MirrorPhase::FailingOver,
        trimmed_partitions: None,
        fence: Vec::new(),
        rewind: None,
        diverged: None,
        replaces: None,
        has_rejoined: false,
    };
    let state = mirror_partition_state();
    let partition = TopicIdPartition {
        topic_id: topic_id(),
        partition: PartitionIndex(5),
    };
    let acl = Acl {
        resource_type: ResourceType::Topic,
        resource_name: "flights".to_owned(),
        pattern_type: PatternType::Literal,
        principal: "User:alice".to_owned(),
        host: "*".to_owned(),
        operation: Operation::Read,
        permission: Permission::Allow,
    };
    vec![
        ("mirror", mirror.into()),
        ("remove-mirror", RemoveMirror { name: name() }.into()),
        ("mirror-topic", topic.into()),
        (
            "mirror-partition",
            MirrorPartition { partition, state }.into(),
        ),
        (
            "mirror-acl",
            MirrorAcl {
                mirror: name(),
                acl,
                is_followed: true,
            }
            .into(),
        ),
    ]
}

pub(super) fn standby_samples() -> Vec<(&'static str, MetadataRecord)> {
    let mut samples = Vec::new();
    for (_, record) in mirror_samples() {
        match record {
            MetadataRecord::Mirror(mut mirror) => {
                mirror.scope.standby = true;
                mirror.skipped_topics = vec!["taken".to_owned()];
                samples.push(("standby", mirror.clone().into()));
                mirror.source_history = Some(SourceHistory {
                    began_at: Timestamp(3),
                    term: 4,
                    index: 5,
                    entry_time: None,
                    is_replaced: false,
                });
                samples.push(("standby-history", mirror.into()));
            }
            MetadataRecord::MirrorTopic(mut topic) => {
                topic.trimmed_partitions = Some(vec![PartitionIndex(1)]);
                topic.fence = vec![Operation::Write];
                topic.rewind = Some(TopicRewind {
                    started_at: Timestamp(8),
                    has_groups: true,
                });
                samples.push(("standby-topic", topic.clone().into()));
                topic.diverged = Some((topic_id(), TopicName::new("flights.diverged-1").unwrap()));
                topic.replaces = Some(topic_id());
                samples.push(("standby-side-topics", topic.into()));
            }
            MetadataRecord::MirrorPartition(mut partition) => {
                partition.state = MirrorPartitionState {
                    end: Some(CopyEnd {
                        offset: Offset(9),
                        open_transactions: Vec::new(),
                        start: Some(Offset(2)),
                        last_crc: None,
                    }),
                    needs_new_copy: true,
                    is_rewinding: true,
                    skips_until: Some(Offset(4)),
                    purged_records: Some(3),
                    ..partition.state
                };
                samples.push(("standby-partition", partition.clone().into()));
                let end = partition.state.end.clone();
                let mut sealed = partition.clone();
                sealed.state.end = end.clone().map(|end| CopyEnd {
                    last_crc: Some(7),
                    ..end
                });
                samples.push(("standby-end-checksum", sealed.into()));
                partition.state.saved_tail = end.map(|end| SavedTail { end, last_crc: 7 });
                samples.push(("standby-saved-tail", partition.clone().into()));
                partition.state.replacement = Some(crate::record::Replacement::Filling(Offset(9)));
                samples.push(("standby-replacement", partition.clone().into()));
                partition.state.replaced_losses = vec![Offset(2)..Offset(3), Offset(5)..Offset(7)];
                samples.push(("standby-replaced-losses", partition.into()));
            }
            _ => {}
        }
    }
    samples.extend([
        ("failover-point", failover_point()),
        ("topic-origin", topic_origin(None)),
        (
            "topic-origin-rejoins",
            topic_origin(Some((trimaran_types::LeaderEpoch(1), Offset(2)))),
        ),
    ]);
    samples
}

fn failover_point() -> MetadataRecord {
    let position = GroupPosition {
        next_offset: Offset(5),
        metadata: "m".to_owned(),
        unfinished: vec![UnfinishedRun {
            first: Offset(2),
            end: Offset(3),
            delivery_count: 1,
            due_at: Some(Timestamp(9)),
        }],
    };
    let point = FailoverPoint {
        topic_id: topic_id(),
        taken_at: Timestamp(7),
        is_complete: true,
        partitions: vec![PartitionPoint {
            start: Offset(1),
            stable_end: Offset(6),
            end: Offset(8),
        }],
        groups: vec![GroupPoint {
            id: "g".to_owned(),
            is_queue: true,
            positions: vec![(PartitionIndex(0), position)],
        }],
    };
    point.into()
}

fn topic_origin(rejoin: Option<(trimaran_types::LeaderEpoch, Offset)>) -> MetadataRecord {
    MetadataRecord::from(TopicOrigin {
        topic_id: topic_id(),
        cluster_id: IDS[1].to_owned(),
        origin_id: IDS[2].parse().unwrap(),
        is_followed: false,
        partitions: vec![Divergence {
            earlier: Some((trimaran_types::LeaderEpoch(2), Offset(3))),
            end: Some(Offset(9)),
            own_rejoin: rejoin,
            origin_rejoin: rejoin,
        }],
    })
}
