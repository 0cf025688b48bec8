//! Streams groups (KIP-1071), in which the coordinator assigns the tasks of a Kafka Streams application.
//!
//! The first member sends the application's `topology`. Its `layout` follows from the partition counts
//! of the topics: how many tasks there are, and which internal topics must be created. The `assignor`
//! gives each task one active replica and optional standby replicas. Members converge on that target
//! through their heartbeats, by the rules that consumer groups use too (`crate::reconcile`).

mod assignor;
mod description;
mod group;
mod heartbeat;
mod layout;
mod messages;
mod task;
mod topology;

#[cfg(test)]
mod assignor_test;
#[cfg(test)]
mod layout_test;
#[cfg(test)]
mod streams_test;

pub use description::{StreamsGroupDescription, StreamsMemberDescription};
pub(crate) use description::{describe, describe_as_group};
pub(crate) use group::{ActiveGroup, StreamsEpoch, StreamsGroup};
pub use group::{StreamsMember, TaskPositions};
pub(crate) use heartbeat::{HeartbeatOperation, admit, remove_members};
pub(crate) use layout::Layout;
pub use messages::{
    Endpoint, EndpointPartitions, StatusCode, StreamsHeartbeat, StreamsHeartbeatReply,
    StreamsLeave, StreamsStatus,
};
pub use task::{SubtopologyId, Task, TaskId, TaskOffsets, TaskRole, Tasks};
pub use topology::{CopartitionGroup, InternalTopic, Subtopology, Topology};
