//! Tests when the router abandons a call and when it retries.

use trimaran_api::rpc::Connector;
use trimaran_api::{ApiError, with_outcome};
use trimaran_data_plane::partition::PartitionError;
use trimaran_metadata::{MetadataRecord, Snapshot};
use trimaran_records::{BatchBuilder, TimestampType};
use trimaran_replication::leader::Outcome;
use trimaran_test_replicas::{TestReplicas, image, image_with, partition, uuid};
use trimaran_types::Timestamp;

use super::*;

/// Returns `image` with every leader epoch bumped.
fn with_bumped_epoch(image: &MetadataImage) -> MetadataImage {
    let mut snapshot = Snapshot::from_image(image);
    for record in &mut snapshot.records {
        if let MetadataRecord::Partition(partition) = record {
            partition.leader_epoch = partition.leader_epoch.next();
        }
    }
    snapshot.image().unwrap()
}

/// Returns `image` with a new epoch for every broker.
fn with_restarted_brokers(image: &MetadataImage) -> MetadataImage {
    let mut snapshot = Snapshot::from_image(image);
    for record in &mut snapshot.records {
        if let MetadataRecord::RegisterBroker(broker) = record {
            broker.broker_epoch = BrokerEpoch(1);
        }
    }
    snapshot.image().unwrap()
}

/// Returns whether the router still waits for a slow leader after the metadata changes to
/// `changed`.
async fn keeps_waiting_after_change(policy: AbandonPolicy, changed: MetadataImage) -> bool {
    let (sender, images) = watch::channel(Arc::new(image("t", &[Some(2)])));
    let cluster_id = trimaran_types::ClusterId::from_uuid(uuid(1));
    let peers = PeerClient::new(Connector::new(Duration::from_secs(10)), cluster_id);
    let local = TestReplicas::new().await.replicas();
    let router = PartitionRouter::new(BrokerId(1), images, local, peers);
    let callee = Callee {
        broker_id: BrokerId(2),
        broker_epoch: Some(BrokerEpoch(0)),
        address: address(),
        partition: partition(1, 0),
    };
    let response = async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        sender.send_replace(Arc::new(changed));
        tokio::time::sleep(Duration::from_secs(60)).await;
        Ok::<(), CallError>(())
    };
    router
        .unless_replaced(&callee, policy, response)
        .await
        .is_ok()
}

#[tokio::test(start_paused = true)]
async fn append_is_abandoned_only_when_another_process_leads() {
    let led_by = |leader| image("t", &[leader]);
    let bumped_epoch = with_bumped_epoch(&led_by(Some(2)));
    for (changed, append_waits, read_waits) in [
        (bumped_epoch, true, true),
        (with_restarted_brokers(&led_by(Some(2))), false, false),
        (led_by(None), true, false),
        (led_by(Some(3)), false, false),
        (MetadataImage::default(), false, false),
    ] {
        let text = format!("{:?}", changed.partition(partition(1, 0)));
        let waits = keeps_waiting_after_change(AbandonPolicy::OnNewLeader, changed.clone()).await;
        assert_eq!(waits, append_waits, "append, {text}");
        let waits = keeps_waiting_after_change(AbandonPolicy::OnLeadershipLoss, changed).await;
        assert_eq!(waits, read_waits, "read, {text}");
    }
}

fn address() -> String {
    "127.0.0.1:1".to_owned()
}

#[test]
fn append_is_retried_only_if_it_was_never_sent() {
    let cause = || "x".to_owned();
    let may_retry = |error| failed_append(error).may_retry;
    assert!(may_retry(CallError::Unreachable {
        address: address(),
        cause: cause()
    }));
    for error in [
        CallError::TimedOut { address: address() },
        CallError::Broken {
            address: address(),
            cause: cause(),
        },
        CallError::Unreadable {
            address: address(),
            cause: cause(),
        },
    ] {
        let failure = failed_append(error);
        assert!(!failure.may_retry);
        assert_eq!(failure.error.outcome(), WriteOutcome::Unknown);
    }
}

/// Returns the same error as it would come from a remote leader and from the local one.
fn remote_and_local_errors(error: KafkaError, outcome: Outcome) -> [RoutingError; 2] {
    let write_outcome = match outcome {
        Outcome::NothingWritten => WriteOutcome::NothingWritten,
        Outcome::Unknown => WriteOutcome::Unknown,
    };
    let remote_error = with_outcome(ApiError::kafka(error, "x"), write_outcome);
    let local_error = PartitionError::Rejected {
        partition: Arc::from("t-0"),
        error,
        outcome,
    };
    [CallError::Refused(remote_error).into(), local_error.into()]
}

#[test]
fn not_leader_error_is_retried_only_if_nothing_was_written() {
    let may_retry = |error, outcome| {
        remote_and_local_errors(error, outcome).map(|error| failed_append(error).may_retry)
    };
    let deposed = KafkaError::NotLeaderOrFollower;
    assert_eq!(may_retry(deposed, Outcome::NothingWritten), [true; 2]);
    assert_eq!(may_retry(deposed, Outcome::Unknown), [false; 2]);
    let too_few = KafkaError::NotEnoughReplicas;
    assert_eq!(may_retry(too_few, Outcome::NothingWritten), [false; 2]);
    let without_outcome = ApiError::kafka(deposed, "the write outcome is missing");
    assert!(!failed_append(CallError::Refused(without_outcome)).may_retry);
}

#[test]
fn full_disk_is_not_retried() {
    let full = ApiError::new(507, "the disk is full").retriable();
    let remote_error = CallError::Refused(with_outcome(full, WriteOutcome::NothingWritten));
    let partition = Arc::from("t-0");
    for full in [
        RoutingError::Remote(remote_error),
        PartitionError::NoSpace { partition }.into(),
    ] {
        assert_eq!(full.kafka_error(), KafkaError::KafkaStorageError);
        assert!(!failed_append(full).may_retry);
    }
}

#[test]
fn reads_are_retried_after_timeouts_and_leadership_errors() {
    assert!(failed_idempotent_request(CallError::TimedOut { address: address() }).may_retry);
    let may_retry = |error| {
        remote_and_local_errors(error, Outcome::NothingWritten)
            .map(|error| failed_idempotent_request(error).may_retry)
    };
    assert_eq!(may_retry(KafkaError::NotLeaderOrFollower), [true; 2]);
    assert_eq!(may_retry(KafkaError::OffsetOutOfRange), [false; 2]);
}

#[tokio::test]
async fn append_waits_for_a_leader_that_has_yet_to_apply_a_raised_size_limit() {
    let limited_to = |bytes| image_with("t", &[Some(1)], &[("max.message.bytes", bytes)]);
    let local = TestReplicas::new().await;
    local.host(&limited_to("100")).await;
    let (sender, images) = watch::channel(Arc::new(limited_to("100")));
    let cluster_id = trimaran_types::ClusterId::from_uuid(uuid(1));
    let peers = PeerClient::new(Connector::new(Duration::from_secs(10)), cluster_id);
    let router = PartitionRouter::new(BrokerId(1), images, local.replicas(), peers);
    let append = || {
        let mut builder = BatchBuilder::new(TimestampType::CreateTime);
        builder
            .push(Timestamp(1), None, Some(&[0; 200]), &[])
            .unwrap();
        let deadline = Instant::now() + Duration::from_secs(600);
        router.append(
            partition(1, 0),
            vec![builder.build().unwrap()],
            RequiredAcks::All,
            deadline,
        )
    };
    assert_eq!(
        append().await.unwrap_err().kafka_error(),
        KafkaError::MessageTooLarge
    );
    sender.send_replace(Arc::new(limited_to("1000")));
    // The leader gets the append before the new limit.
    let raise = local.reassign(partition(1, 0), |assignment| {
        Arc::make_mut(&mut assignment.settings).log.batch_bytes_max = 1_000;
    });
    let (appended, ()) = tokio::join!(biased; append(), raise);
    assert_eq!(appended.unwrap().base_offset, Some(Offset::ZERO));
}
