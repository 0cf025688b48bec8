//! [`recover_embedded`]: the recovery of a controller whose disk is in memory, for the simulator.

use std::path::Path;

use futures_util::future::LocalBoxFuture;
use trimaran_raft_store::MemoryDisk;
use trimaran_types::ControllerId;

use super::offline::{Recovery, RecoveryError};
use super::restore::MetadataCopy;
use crate::bootstrap::MetadataDirectory;

/// Makes the stopped controller `id` the only voter, as `trimaran quorum recover` does. `images` are the contents
/// of brokers' image files.
///
/// # Errors
/// Fails if the disk has no log of a voter, or if an image is unusable.
#[inline(never)]
pub fn recover_embedded(
    disk: MemoryDisk,
    id: ControllerId,
    images: Vec<Vec<u8>>,
) -> LocalBoxFuture<'static, Result<(), RecoveryError>> {
    Box::pin(async move {
        let open = move || MetadataDirectory::open_in_memory(disk, Path::new("memory"), id, None);
        let copies = images.iter();
        let copies = copies.map(|bytes| MetadataCopy::parse("image".into(), bytes));
        let (recovery, _) = Recovery::open_directory(open, copies).await?;
        recovery.execute().await.map(drop)
    })
}
