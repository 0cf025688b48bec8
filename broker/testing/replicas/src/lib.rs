//! Metadata images and real replicas for the unit tests of the broker's crates.

#![expect(missing_docs, clippy::unwrap_used, reason = "this is test code")]

mod images;
mod network;
mod replicas;

pub use images::{image, image_with, partition, uuid, with_address, with_fenced, with_topic};
pub use replicas::TestReplicas;
