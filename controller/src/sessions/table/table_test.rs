//! Tests session expiry, probing and heartbeat reports in the session table.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_api::controller::RegisterBrokerRequest;
use trimaran_metadata::record::RegisterBroker;
use trimaran_metadata::{FenceReason, MetadataImage, MetadataVersion};
use trimaran_types::heartbeat::StragglingLeaders;
use trimaran_types::limits::WRITTEN_REPORTED_MAX;
use trimaran_types::{
    BrokerEpoch, BrokerId, DirectoryId, IncarnationId, MetadataOffset, MonotonicTime,
    PartitionIndex, TopicId, TopicIdPartition,
};
use uuid::Uuid;

use super::{LastContact, MetadataProgress, PROBLEM_BYTES_MAX, Sessions};

const TIMEOUT_MS: u64 = 1_000;

fn image(brokers: &[(u32, bool)]) -> MetadataImage {
    let records: Vec<_> = brokers
        .iter()
        .map(|(id, fenced)| {
            RegisterBroker {
                broker_id: BrokerId(*id),
                incarnation_id: IncarnationId::from_uuid(Uuid::from_u128(u128::from(*id))),
                broker_epoch: BrokerEpoch(u64::from(*id)),
                client_address: "h:1".to_owned(),
                inter_node_address: "h:2".to_owned(),
                kafka_address: None,
                listeners: Vec::new(),
                rack: None,
                directories: vec![DirectoryId::from_uuid(Uuid::from_u128(u128::from(
                    1_000 + *id,
                )))],
                fenced: *fenced,
                in_controlled_shutdown: false,
                reason: FenceReason::Registered,
                origin: None,
            }
            .into()
        })
        .collect();
    MetadataImage::default().replay_pending(&records).unwrap()
}

fn at(ms: u64) -> MonotonicTime {
    MonotonicTime(ms)
}

#[test]
fn new_term_renews_all_sessions() {
    let image = image(&[(1, false), (2, false)]);
    let mut sessions = Sessions::new(TIMEOUT_MS);
    sessions.begin_term(5, &image, at(10_000));
    assert_eq!(sessions.oldest_expired(&image, at(10_999)), None);
    sessions.record_heartbeat(BrokerId(2), MetadataOffset(7), at(10_500));
    // The same term again changes nothing.
    sessions.begin_term(5, &image, at(10_900));
    assert_eq!(
        sessions.oldest_expired(&image, at(11_000)),
        Some((BrokerId(1), BrokerEpoch(1)))
    );
    sessions.begin_term(6, &image, at(11_000));
    assert_eq!(sessions.oldest_expired(&image, at(11_999)), None);
    let fresh = Some(LastContact::default());
    assert_eq!(sessions.last_contact(BrokerId(2), at(11_000)), fresh);
}

#[test]
fn oldest_expired_returns_unfenced_broker_with_oldest_contact() {
    let image = image(&[(1, true), (2, false), (3, false)]);
    let mut sessions = Sessions::new(TIMEOUT_MS);
    sessions.begin_term(1, &image, at(0));
    sessions.record_heartbeat(BrokerId(3), MetadataOffset(1), at(100));
    assert_eq!(
        sessions.oldest_expired(&image, at(5_000)),
        Some((BrokerId(2), BrokerEpoch(2)))
    );
    assert!(sessions.expired(at(999)).is_empty());
    assert_eq!(
        sessions.expired(at(1_000)),
        BTreeSet::from([1, 2].map(BrokerId))
    );
    // A late heartbeat still renews the session.
    sessions.record_heartbeat(BrokerId(2), MetadataOffset(1), at(5_000));
    assert_eq!(
        sessions.oldest_expired(&image, at(5_000)),
        Some((BrokerId(3), BrokerEpoch(3)))
    );
    sessions.renew_all(at(5_000));
    assert_eq!(sessions.oldest_expired(&image, at(5_999)), None);
    assert!(sessions.is_valid(BrokerId(3), at(5_999)));
    assert!(!sessions.is_valid(BrokerId(3), at(6_000)));
    assert!(
        !sessions.is_valid(BrokerId(9), at(0)),
        "an unknown broker has no session"
    );
}

#[test]
fn lowest_metadata_end_counts_only_active_brokers() {
    let image = image(&[(1, true), (2, false), (3, false)]);
    let mut sessions = Sessions::new(TIMEOUT_MS);
    sessions.begin_term(1, &image, at(0));
    assert_eq!(
        sessions.lowest_active_metadata_end(&image),
        Some(MetadataOffset(0))
    );
    sessions.record_heartbeat(BrokerId(1), MetadataOffset(1), at(0));
    sessions.record_heartbeat(BrokerId(2), MetadataOffset(9), at(0));
    sessions.record_heartbeat(BrokerId(3), MetadataOffset(8), at(0));
    assert_eq!(
        sessions.lowest_active_metadata_end(&image),
        Some(MetadataOffset(8))
    );
    sessions.record_registration(BrokerId(3), at(0));
    assert_eq!(
        sessions.lowest_active_metadata_end(&image),
        Some(MetadataOffset(0))
    );
    assert_eq!(
        sessions.lowest_active_metadata_end(&MetadataImage::default()),
        None
    );
}

#[test]
fn lost_connection_releases_the_id_until_the_next_heartbeat() {
    let image = image(&[(1, false)]);
    let mut sessions = Sessions::new(TIMEOUT_MS);
    sessions.record_lost_connection(BrokerId(1));
    sessions.begin_term(1, &image, at(0));
    assert!(sessions.blocks_registration(BrokerId(1), at(0)));
    sessions.record_lost_connection(BrokerId(1));
    assert!(
        !sessions.blocks_registration(BrokerId(1), at(1))
            && sessions.has_lost_connection(BrokerId(1))
    );
    // The session stays valid, because only the connection may have failed.
    assert!(sessions.is_valid(BrokerId(1), at(1)));
    sessions.renew_all(at(2));
    assert!(!sessions.blocks_registration(BrokerId(1), at(2)));
    sessions.record_heartbeat(BrokerId(1), MetadataOffset(1), at(3));
    assert!(
        sessions.blocks_registration(BrokerId(1), at(3))
            && !sessions.has_lost_connection(BrokerId(1))
    );
    sessions.record_lost_connection(BrokerId(1));
    sessions.record_registration(BrokerId(1), at(4));
    assert!(sessions.blocks_registration(BrokerId(1), at(4)));
    assert!(!sessions.blocks_registration(BrokerId(1), at(4 + TIMEOUT_MS)));
}

#[test]
fn elections_are_due_once_per_term_and_on_request() {
    let image = image(&[(1, false)]);
    let mut sessions = Sessions::new(TIMEOUT_MS);
    assert!(!sessions.take_requested_elections());
    sessions.begin_term(1, &image, at(0));
    assert!(sessions.take_requested_elections());
    assert!(!sessions.take_requested_elections());
    sessions.begin_term(1, &image, at(1));
    assert!(!sessions.take_requested_elections());
    sessions.request_elections();
    assert!(sessions.take_requested_elections());
    sessions.begin_term(2, &image, at(2));
    assert!(sessions.take_requested_elections());
}

#[test]
fn full_replicas_reset_on_report_registration_or_new_term() {
    let image = image(&[(1, false), (2, false)]);
    let mut sessions = Sessions::new(TIMEOUT_MS);
    sessions.begin_term(5, &image, at(0));
    let partition = TopicIdPartition {
        topic_id: TopicId::from_uuid(Uuid::from_u128(7)),
        partition: PartitionIndex(0),
    };
    let empty = sessions.full_replicas();
    sessions.record_full_replicas(BrokerId(1), &[partition]);
    let with_full_replica = sessions.full_replicas();
    assert_ne!(with_full_replica, empty);
    sessions.begin_term(5, &image, at(1));
    sessions.record_heartbeat(BrokerId(1), MetadataOffset(1), at(1));
    assert_eq!(sessions.full_replicas(), with_full_replica, "the same term");
    sessions.record_full_replicas(BrokerId(1), &[]);
    assert_eq!(sessions.full_replicas(), empty);
    for reset_case in [0, 1] {
        sessions.record_full_replicas(BrokerId(1), &[partition]);
        if reset_case == 0 {
            sessions.record_registration(BrokerId(1), at(2));
        } else {
            sessions.begin_term(6, &image, at(2));
        }
        assert_eq!(sessions.full_replicas(), empty);
    }
}

#[test]
fn written_partitions_follow_last_heartbeat_and_are_bounded() {
    let image = image(&[(1, false), (2, false)]);
    let mut sessions = Sessions::new(TIMEOUT_MS);
    sessions.begin_term(5, &image, at(0));
    let topic_id = TopicId::from_uuid(Uuid::from_u128(7));
    let mut report = |numbers: std::ops::Range<u32>| {
        sessions.record_heartbeat(BrokerId(1), MetadataOffset(1), at(1));
        let partitions = numbers.map(PartitionIndex).collect();
        sessions.record_written_partitions(BrokerId(1), &BTreeMap::from([(topic_id, partitions)]));
        let written = sessions.written_partitions();
        written.iter().map(|id| id.partition.0).collect::<Vec<_>>()
    };
    assert_eq!(report(3..5), [3, 4]);
    assert_eq!(report(0..5_000).len(), WRITTEN_REPORTED_MAX);
    assert_eq!(report(0..0), [0; 0]);
}

#[test]
fn broker_without_heartbeat_holds_its_id_briefly() {
    let image = image(&[(1, false), (2, false)]);
    let mut sessions = Sessions::new(9_000);
    sessions.begin_term(1, &image, at(0));
    sessions.record_heartbeat(BrokerId(2), MetadataOffset(1), at(0));
    for (broker, ms, is_held) in [(1, 1_499, true), (1, 1_500, false), (2, 8_999, true)] {
        assert_eq!(
            sessions.blocks_registration(BrokerId(broker), at(ms)),
            is_held,
            "{ms}"
        );
    }
    assert!(
        sessions.is_valid(BrokerId(1), at(8_999)),
        "it is not fenced"
    );
}

#[test]
fn restart_in_place_needs_the_same_directories_and_address_and_no_heartbeat() {
    let image = image(&[(1, false)]);
    let directory = |number| DirectoryId::from_uuid(Uuid::from_u128(number));
    let request = |broker, address: &str, directories| RegisterBrokerRequest {
        cluster_id: None,
        broker_id: BrokerId(broker),
        incarnation_id: IncarnationId::from_uuid(Uuid::from_u128(99)),
        client_address: "h:1".to_owned(),
        inter_node_address: address.to_owned(),
        kafka_address: None,
        listeners: Vec::new(),
        rack: None,
        directories,
        previous_broker_epoch: None,
        metadata_version_max: MetadataVersion::LATEST,
    };
    let mut sessions = Sessions::new(9_000);
    sessions.begin_term(1, &image, at(0));
    let restarted = request(1, "h:2", vec![directory(1_001)]);
    assert!(sessions.is_restart_in_place(&restarted, &image));
    for other in [
        request(1, "h:2", vec![directory(1_002)]),
        request(1, "other:2", vec![directory(1_001)]),
        request(2, "h:2", vec![directory(1_001)]),
    ] {
        assert!(!sessions.is_restart_in_place(&other, &image), "{other:?}");
    }
    sessions.record_heartbeat(BrokerId(1), MetadataOffset(1), at(1));
    assert!(!sessions.is_restart_in_place(&restarted, &image));
}

#[test]
fn silent_disconnected_broker_is_probed_periodically() {
    let image = image(&[(1, false), (2, false), (3, true), (4, false)]);
    let mut sessions = Sessions::new(9_000);
    sessions.begin_term(1, &image, at(0));
    let connected = |broker, _| broker == BrokerId(2);
    assert_eq!(sessions.brokers_to_probe(&image, at(499), connected), []);
    sessions.record_heartbeat(BrokerId(4), MetadataOffset(1), at(400));
    let first = [(BrokerId(1), BrokerEpoch(1))];
    assert_eq!(sessions.brokers_to_probe(&image, at(500), connected), first);
    assert_eq!(sessions.brokers_to_probe(&image, at(899), connected), []);
    let fourth = [(BrokerId(4), BrokerEpoch(4))];
    assert_eq!(
        sessions.brokers_to_probe(&image, at(900), connected),
        fourth
    );
    assert_eq!(
        sessions.brokers_to_probe(&image, at(1_000), connected),
        first
    );
}

#[test]
fn lag_is_the_age_of_the_oldest_known_missing_record() {
    let mut progress = MetadataProgress::default();
    let mut lag_after = |reached, log_end, now| {
        let (reached, log_end) = (MetadataOffset(reached), MetadataOffset(log_end));
        progress.update(reached, log_end, None, MonotonicTime(now));
        progress.lag_ms(MonotonicTime(now))
    };
    assert_eq!(lag_after(7, 7, 0), None);
    assert_eq!(lag_after(7, 9, 100), Some(0));
    assert_eq!(
        lag_after(8, 20, 400),
        Some(300),
        "record 8 is still missing"
    );
    assert_eq!(
        lag_after(9, 30, 500),
        Some(0),
        "the lag resets when the broker makes progress in a growing log"
    );
    assert_eq!(lag_after(30, 30, 600), None);
}

#[test]
fn problem_is_truncated_and_cleared_by_the_next_heartbeat() {
    let mut progress = MetadataProgress::default();
    let (end, now) = (MetadataOffset(1), MonotonicTime(0));
    progress.update(end, end, Some(&"ö".repeat(PROBLEM_BYTES_MAX)), now);
    assert_eq!(progress.problem().map(str::len), Some(PROBLEM_BYTES_MAX));
    progress.update(end, end, None, now);
    assert_eq!(progress.problem(), None);
}

#[test]
fn broker_is_silent_only_after_its_lease_and_a_repeated_report_in_the_same_term() {
    let image = image(&[(1, false), (2, false)]);
    let (leader, witness) = (BrokerId(1), BrokerId(2));
    for (heartbeat_interval_ms, reports, term, is_silent) in [
        (250, [1_250, 1_750], 1, true),
        (250, [1_250, 1_500], 1, false),
        (250, [5_000, 5_001], 1, false),
        (2_000, [1_250, 3_000], 1, false),
        (250, [1_250, 1_750], 2, false),
    ] {
        let mut sessions = Sessions::new(9_000);
        sessions.begin_term(1, &image, MonotonicTime(0));
        let silent = vec![(leader, image.brokers.get(leader).unwrap().broker_epoch)];
        let report = StragglingLeaders {
            slow: Vec::new(),
            silent,
            heartbeat_interval_ms,
        };
        for now in reports.map(MonotonicTime) {
            sessions.record_heartbeat(witness, MetadataOffset::ZERO, now);
            sessions.record_stragglers(witness, &report, now);
        }
        let silent = sessions.silent_brokers(Some(term), &image, MonotonicTime(reports[1]));
        assert_eq!(silent.contains_key(&leader), is_silent, "{reports:?}");
    }
}

#[test]
fn disk_verdict_of_a_new_term_is_incomplete_at_first() {
    let mut sessions = Sessions::new(9_000);
    sessions.begin_term(1, &image(&[(1, false)]), MonotonicTime(60_000));
    assert!(sessions.disk_verdict(MonotonicTime(61_000)).is_incomplete);
    assert!(!sessions.disk_verdict(MonotonicTime(69_000)).is_incomplete);
}
