//! REMOVED

pub(in crate::rest) use super::partitions::{
    broker_replicas as list_for_broker, replica, replicas,
};
