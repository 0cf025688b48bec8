//! Tests which errors count as lack of space.

use super::*;
use trimaran_types::{PartitionIndex, TopicName};

#[test]
fn resource_exhaustion_errors_are_recognised() {
    let partition = TopicPartition {
        topic: TopicName::new("t").unwrap(),
        partition: PartitionIndex(0),
    };
    // ENOSPC, EDQUOT, EMFILE, EACCES.
    for (number, expected) in [(28, true), (122, true), (24, true), (13, false)] {
        let error = CreateError::Open {
            partition: partition.clone(),
            cause: OpenError::Io {
                path: "/data/logs/t-0".into(),
                source: io::Error::from_raw_os_error(number),
            },
        };
        assert_eq!(lacks_space(&error), expected, "errno {number}");
    }
}
