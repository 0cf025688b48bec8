//! Tests `message.timestamp.type`.

use std::sync::Arc;

use trimaran_records::{RecordBatch, TimestampType};
use trimaran_types::replica::RequiredAcks;

use super::fixture::{LOCAL, LONG, assignment, batch, fixture};
use super::*;

#[tokio::test]
async fn log_append_time_is_in_the_response_and_the_log() {
    let fixture = fixture();
    for (epoch, timestamp_type) in [
        (0, TimestampType::CreateTime),
        (1, TimestampType::LogAppendTime),
    ] {
        let mut assigned = assignment(AssignedRole::Leader, &[LOCAL], epoch, 1);
        Arc::make_mut(&mut assigned.settings).log.timestamp_type = timestamp_type;
        assert!(fixture.handle.assign(assigned).await);
        fixture
            .wait_for_status(|status| status.leader_epoch == Some(LeaderEpoch(epoch)))
            .await;
        let sent = batch(&["a", "b"]);
        let append = fixture
            .handle
            .append(vec![sent.clone()], RequiredAcks::All, LONG);
        let response = append.await.unwrap();
        let base = response.base_offset.unwrap();
        let bytes = fixture.handle.reader().read(base, base.plus(2), 1 << 20);
        let stored = RecordBatch::parse(bytes.unwrap()).unwrap();
        let header = stored.header();
        assert_eq!(header.attributes.timestamp_type(), timestamp_type);
        assert_eq!(stored.record_bytes(), sent.record_bytes());
        match timestamp_type {
            TimestampType::CreateTime => {
                assert_eq!(response.log_append_time, None);
                assert_eq!(header.max_timestamp, sent.header().max_timestamp);
            }
            TimestampType::LogAppendTime => {
                assert_eq!(response.log_append_time, Some(header.max_timestamp));
                assert_ne!(header.max_timestamp, sent.header().max_timestamp);
            }
        }
    }
}
