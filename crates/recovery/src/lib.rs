//! The decisions of backups and restores (ADR 0078). This crate performs no I/O.
//!
//! - [`hold`]: how far records may be destroyed while a cut or a restore needs them.
//! - [`upload`]: what an upload replaces.
//! - [`checkpoint`]: what a checkpoint contains.
//! - [`verdict`]: whether a backup can be restored, and how old it is.
//! - [`position`]: where a restored or mirrored group continues.
//! - [`lost_markers`]: how the transactions end whose markers were in a lost object.

pub mod checkpoint;
pub mod hold;
pub mod lost_markers;
pub mod position;
pub mod upload;
pub mod verdict;

#[cfg(test)]
fn topic(number: u128) -> trimaran_types::TopicId {
    trimaran_types::TopicId::from_uuid(uuid::Uuid::from_u128(number))
}
