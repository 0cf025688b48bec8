//! [`image_at`]: rebuilds the metadata image at an earlier index from this controller's snapshot and log.

use std::io;

use openraft::EntryPayload;
use trimaran_api::ApiError;
use trimaran_metadata::MetadataImage;
use trimaran_raft_store::{LogReader, StoredEntry};
use trimaran_types::KafkaError;

use crate::node::Node;
use crate::state_machine::read_image;
use crate::stored_codec::StoredCodec;
use crate::type_config::TypeConfig;

/// The maximum number of bytes read from the store at a time during replay.
const REPLAY_BATCH_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Returns the image after the entry at `index`.
///
/// # Errors
/// Returns 404 if `index` is no longer retained or not yet applied, and a storage error if the
/// store cannot be read.
pub(crate) async fn image_at(node: &Node, index: u64) -> Result<MetadataImage, ApiError> {
    let current_image = node.published().image();
    if index > current_image.position.index {
        let message = format!(
            "the metadata log ends at index {}; index {index} does not exist yet",
            current_image.position.index
        );
        return Err(ApiError::new(404, message));
    }
    if index == current_image.position.index {
        return Ok(current_image.as_ref().clone());
    }
    let stored = node.snapshots().current();
    let earliest_index = stored
        .as_ref()
        .map_or(0, |stored| stored.meta.last_log_id.map_or(0, |id| id.index));
    let image = match stored {
        Some(stored) if earliest_index <= index => {
            read_image(&stored.body).await.map_err(storage_error)?
        }
        // Nothing has been purged yet, so replay from the first entry.
        _ if node.log_start() == 0 && node.published().readable_log_start() == 0 => {
            MetadataImage::default()
        }
        _ => {
            let message = format!(
                "the metadata at index {index} is not kept any more; the earliest is \
                 {earliest_index}"
            );
            return Err(ApiError::new(404, message));
        }
    };
    replay_to(node.log_reader(), image, index, |_| {})
        .await
        .map_err(storage_error)
}

/// Replays the stored entries up to `index` onto `image`, calling `visit` for each entry.
///
/// # Errors
/// Fails if the store cannot be read or an entry is missing.
pub(crate) async fn replay_to(
    reader: &LogReader<TypeConfig, StoredCodec>,
    mut image: MetadataImage,
    index: u64,
    mut visit: impl FnMut(&StoredEntry<TypeConfig>),
) -> Result<MetadataImage, io::Error> {
    let mut next_index = match image.position.index {
        0 => 0,
        last_applied => last_applied.saturating_add(1),
    };
    while next_index <= index {
        let end = index.saturating_add(1);
        let entries = reader.read(next_index, end, REPLAY_BATCH_BYTES_MAX).await?;
        if entries
            .first()
            .is_none_or(|first| first.log_id.index != next_index)
        {
            let message = format!("index {next_index} is not kept any more");
            return Err(io::Error::new(io::ErrorKind::NotFound, message));
        }
        for entry in entries {
            visit(&entry);
            let (entry_index, term) = (entry.log_id.index, entry.log_id.leader_id.term);
            image = match &entry.payload {
                EntryPayload::Normal(data) => image.apply(entry_index, term, data.entry()).0,
                EntryPayload::Blank | EntryPayload::Membership(_) => {
                    image.advance(entry_index, term)
                }
            };
            next_index = entry_index.saturating_add(1);
        }
    }
    Ok(image)
}

fn storage_error(error: io::Error) -> ApiError {
    let message = format!("cannot read the metadata log: {error}");
    ApiError::kafka(KafkaError::KafkaStorageError, message)
}
