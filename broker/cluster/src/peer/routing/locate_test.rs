//! Tests the retry loop, using closures as attempts.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;
use trimaran_api::rpc::{CallError, Connector};
use trimaran_test_replicas::{image, partition, with_address};
use trimaran_types::{BrokerId, KafkaError};

use super::locate::{Failure, retry_until_deadline};
use super::{Location, RoutingError};
use crate::peer::PeerClient;

const LOCAL_ID: BrokerId = BrokerId(1);

fn not_leader() -> Failure {
    Failure {
        error: trimaran_data_plane::partition::not_serving("t-0", KafkaError::NotLeaderOrFollower)
            .into(),
        may_retry: true,
    }
}

fn deadline_in_5s() -> Instant {
    Instant::now() + Duration::from_secs(5)
}

fn remote_broker(id: u32) -> Location {
    Location::Remote {
        broker_id: BrokerId(id),
        address: format!("127.0.0.1:{}", 100 + id),
    }
}

#[tokio::test(start_paused = true)]
async fn unknown_partition_fails_immediately() {
    let (_sender, images) = watch::channel(Arc::new(image("t", &[Some(1)])));
    let started = Instant::now();
    let topic_id = partition(9, 0).topic_id;
    let topic = trimaran_types::TopicName::new("t").unwrap();
    let number = trimaran_types::PartitionIndex(5);
    for (target, expected) in [
        (
            partition(1, 5),
            RoutingError::UnknownPartition {
                topic,
                partition: number,
            },
        ),
        (partition(9, 0), RoutingError::UnknownTopic(topic_id)),
    ] {
        let request =
            retry_until_deadline(&images, LOCAL_ID, target, deadline_in_5s(), |_| async {
                unreachable!("the partition has no leader") as Result<(), Failure>
            });
        assert_eq!(request.await, Err(expected));
    }
    assert_eq!(started.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn request_is_retried_on_the_new_leader() {
    let (sender, images) = watch::channel(Arc::new(image("t", &[Some(2)])));
    let locations = RefCell::new(Vec::new());
    let request = retry_until_deadline(
        &images,
        LOCAL_ID,
        partition(1, 0),
        deadline_in_5s(),
        |location| {
            locations.borrow_mut().push(location.clone());
            let sender = &sender;
            async move {
                if location == Location::Local {
                    return Ok(7);
                }
                sender.send_replace(Arc::new(image("t", &[Some(1)])));
                Err(not_leader())
            }
        },
    );
    assert_eq!(request.await.unwrap(), 7);
    assert_eq!(*locations.borrow(), [remote_broker(2), Location::Local]);
}

#[tokio::test(start_paused = true)]
async fn request_waits_for_a_leader_until_the_deadline() {
    let (sender, images) = watch::channel(Arc::new(image("t", &[None])));
    let started = Instant::now();
    let request = retry_until_deadline(
        &images,
        LOCAL_ID,
        partition(1, 0),
        deadline_in_5s(),
        |_| async { unreachable!("the partition has no leader") as Result<(), Failure> },
    );
    let error = request.await.unwrap_err();
    assert_eq!(error.kafka_error(), KafkaError::LeaderNotAvailable);
    assert_eq!(started.elapsed(), Duration::from_secs(5));

    let elect = async {
        tokio::time::sleep(Duration::from_millis(80)).await;
        sender.send_replace(Arc::new(image("t", &[Some(1)])));
    };
    let started = Instant::now();
    let request = retry_until_deadline(
        &images,
        LOCAL_ID,
        partition(1, 0),
        deadline_in_5s(),
        |_| async { Ok(()) },
    );
    let (request, ()) = tokio::join!(request, elect);
    assert!(request.is_ok());
    assert_eq!(started.elapsed(), Duration::from_millis(80));
}

#[tokio::test(start_paused = true)]
async fn request_with_unknown_outcome_is_not_retried() {
    let (_sender, images) = watch::channel(Arc::new(image("t", &[Some(2)])));
    let tries = RefCell::new(0);
    let address = "127.0.0.1:1".to_owned();
    let unknown = RoutingError::Remote(CallError::TimedOut { address });
    let request =
        retry_until_deadline(&images, LOCAL_ID, partition(1, 0), deadline_in_5s(), |_| {
            *tries.borrow_mut() += 1;
            let failure = Failure {
                error: unknown.clone(),
                may_retry: false,
            };
            async { Err::<(), _>(failure) }
        });
    assert_eq!(request.await, Err(unknown.clone()));
    assert_eq!(*tries.borrow(), 1);
}

#[tokio::test(start_paused = true)]
async fn retriable_error_is_retried_with_backoff_until_the_deadline() {
    let (_sender, images) = watch::channel(Arc::new(image("t", &[Some(2)])));
    let started = Instant::now();
    let tries = RefCell::new(0_u32);
    let request =
        retry_until_deadline(&images, LOCAL_ID, partition(1, 0), deadline_in_5s(), |_| {
            *tries.borrow_mut() += 1;
            async { Err::<(), _>(not_leader()) }
        });
    let error = request.await.unwrap_err();
    assert_eq!(error.kafka_error(), KafkaError::NotLeaderOrFollower);
    assert_eq!(started.elapsed(), Duration::from_secs(5));
    assert!(
        (20..40).contains(&*tries.borrow()),
        "{} tries",
        tries.borrow()
    );
}

#[tokio::test(start_paused = true)]
async fn backoff_resets_when_the_leader_changes() {
    let (sender, images) = watch::channel(Arc::new(image("t", &[Some(2)])));
    let (started, outage) = (Instant::now(), Duration::from_secs(1));
    let elect = async {
        tokio::time::sleep(outage).await;
        sender.send_replace(Arc::new(image("t", &[Some(3)])));
    };
    let new_leader_attempts = RefCell::new(0);
    let request = retry_until_deadline(
        &images,
        LOCAL_ID,
        partition(1, 0),
        deadline_in_5s(),
        |location| {
            *new_leader_attempts.borrow_mut() += i32::from(location == remote_broker(3));
            let is_ready = *new_leader_attempts.borrow() > 1;
            async move { is_ready.then_some(()).ok_or_else(not_leader) }
        },
    );
    let (request, ()) = tokio::join!(request, elect);
    assert!(request.is_ok());
    assert!(started.elapsed() <= outage + Duration::from_millis(5));
}

#[tokio::test]
async fn call_to_unresponsive_leader_is_abandoned_once_it_is_replaced() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    // The listener accepts connections but never responds.
    let hanging = listener.local_addr().unwrap().to_string();
    let mut led_elsewhere = image("t", &[Some(2)]);
    led_elsewhere = with_address(&led_elsewhere, BrokerId(2), &hanging);
    let (sender, images) = watch::channel(Arc::new(led_elsewhere));
    let cluster_id = trimaran_types::ClusterId::from_uuid(trimaran_test_replicas::uuid(1));
    let local = trimaran_test_replicas::TestReplicas::new().await.replicas();
    let peers = PeerClient::new(Connector::new(Duration::from_secs(10)), cluster_id);
    let router = super::PartitionRouter::new(LOCAL_ID, images, local, peers);
    let deadline = Instant::now() + Duration::from_secs(60);
    let request = router.append(
        partition(1, 0),
        Vec::new(),
        trimaran_api::replica::RequiredAcks::All,
        deadline,
    );
    let elect = async {
        let _held = listener.accept().await.unwrap();
        sender.send_replace(Arc::new(image("t", &[Some(1)])));
        std::future::pending::<()>().await;
    };
    let result = tokio::select! {
        result = request => result,
        () = elect => unreachable!("it never ends"),
    };
    let error = result.unwrap_err();
    assert_eq!(error.kafka_error(), KafkaError::RequestTimedOut);
    assert_eq!(error.outcome(), trimaran_api::rest::WriteOutcome::Unknown);
}
