//! Decisions that create, alter and delete topics, and the topic status that they return.

mod add_partitions;
mod alter_configs;
mod assignment;
mod create;
mod delete;
mod directory_load;
mod placement;
mod random;
mod status;

pub use add_partitions::add_partitions;
pub use alter_configs::alter_topic_configs;
pub use create::create_topic;
pub use delete::delete_topic;
pub(super) use directory_load::DirectoryLoad;
pub use status::{single_partition_topic_status, topic_status};
