//! Tests of the limits on the number of HTTP consumers and on the size of their names.

use std::sync::Arc;

use trimaran_api::replica::Isolation;
use trimaran_api::rest::EmbeddedFormat;
use trimaran_coordinator::GroupId;
use trimaran_test_replicas::image;
use trimaran_types::{KafkaError, MonotonicTime, Timestamp};

use super::http_consumers::CONSUMERS_MAX;
use super::shard::Shard;
use super::{
    ClientIdentity, ConsumerName, ConsumerSettings, CoordinationError, GroupsConfig, OffsetReset,
};
use crate::runtime::CoordinatedState as _;

pub(super) fn shard() -> Shard {
    let shared = GroupsConfig::default().into();
    let mut shard = Shard::empty(&shared, Arc::new(image("t", &[Some(1)])));
    shard.set_time(MonotonicTime(1), Timestamp(1));
    shard
}

fn create(shard: &mut Shard, group: &str, instance: &str) -> Result<(), CoordinationError> {
    let settings = ConsumerSettings {
        format: EmbeddedFormat::Json,
        key_format: None,
        poll_records_max: None,
        hand_over_timeout_ms: None,
        reset: OffsetReset::Latest,
        auto_commit: true,
        fetch_min_bytes: None,
        request_timeout_ms: None,
        instance_timeout_ms: 300_000,
        isolation: Isolation::default(),
    };
    let name = ConsumerName {
        group: GroupId::new(group).unwrap(),
        instance: instance.to_owned(),
    };
    let created = shard.create_consumer(&name, settings, ClientIdentity::default());
    drop(shard.take_pending_writes());
    created
}

fn is_quota_error(created: &Result<(), CoordinationError>) -> bool {
    created
        .as_ref()
        .is_err_and(|error| error.kafka_error() == KafkaError::ThrottlingQuotaExceeded)
}

#[test]
fn consumers_over_the_limit_are_rejected_until_others_expire() {
    let mut shard = shard();
    for number in 0..CONSUMERS_MAX {
        let group = format!("g{}", number % 1_000);
        create(&mut shard, &group, &format!("i{number}")).unwrap();
    }
    let result = create(&mut shard, "g", "late");
    assert!(is_quota_error(&result), "{result:?}");
    shard.set_time(MonotonicTime(300_002), Timestamp(2));
    shard.tick();
    assert_eq!(create(&mut shard, "g", "late"), Ok(()));
}

#[test]
fn total_name_size_limits_the_number_of_consumers() {
    let mut shard = shard();
    let long = "x".repeat(16 * 1_000);
    let created = |number: &usize| create(&mut shard, "g", &format!("{long}{number}")).is_ok();
    let count = (0..CONSUMERS_MAX).take_while(created).count();
    assert!((2_000..2_200).contains(&count), "{count}");
    let result = create(&mut shard, "g", &long);
    assert!(is_quota_error(&result), "{result:?}");
}
