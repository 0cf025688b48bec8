//! The fields in which responses report the operations that the caller may perform.

/// The value of an authorized-operations field that the client did not request.
pub(super) const NO_OPERATIONS: i32 = i32::MIN;

/// Every operation on a topic, as a bit set of Kafka's `AclOperation` codes: read, write, create, delete, alter,
/// describe, describe configs and alter configs. Without an authorizer, all of them are allowed.
pub(super) const TOPIC_OPERATIONS: i32 = 0b1101_1111_1000;

/// Every operation on the cluster: create, alter, describe, cluster action, describe configs, alter configs and
/// idempotent write.
pub(super) const CLUSTER_OPERATIONS: i32 = 0b1_1111_1010_0000;

/// Returns the value of an authorized-operations field.
pub(super) const fn operations_if(is_requested: bool, operations: i32) -> i32 {
    if is_requested {
        operations
    } else {
        NO_OPERATIONS
    }
}
