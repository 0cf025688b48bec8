//! Encodes and decodes the body of a snapshot request: a length-prefixed header followed by the
//! snapshot bytes.
//!
//! ```text
//! header length u32, big-endian | header, MessagePack | bytes
//! ```

use bytes::{Bytes, BytesMut};
use futures_util::{Stream, StreamExt as _};
use trimaran_api::body::{BodyError, from_msgpack, to_msgpack};
use trimaran_raft_store::{SnapshotBody, SnapshotReadError, SnapshotStore};

use super::messages::SnapshotHeader;
use super::store::StoredCodec;
use super::types::TypeConfig;

/// The size limit of a header, which holds a vote, two log ids and a membership.
const HEADER_BYTES_MAX: usize = 1024 * 1024;

/// The largest accepted snapshot, 4 GiB. The image of a larger one would not fit in memory.
const SNAPSHOT_BYTES_MAX: u64 = 4 * 1024 * 1024 * 1024;

/// The reason why a snapshot transfer failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TransferError {
    #[error(transparent)]
    Header(#[from] BodyError),
    #[error("invalid snapshot header length {0}")]
    HeaderLength(usize),
    #[error("the snapshot has {0} bytes, the limit is {SNAPSHOT_BYTES_MAX}")]
    TooLarge(u64),
    #[error("the transfer was interrupted: {0}")]
    Interrupted(String),
    #[error(
        "received {length} bytes with checksum {checksum:08x}, which does not match the snapshot \
         header"
    )]
    Mismatch { length: u64, checksum: u32 },
    #[error(transparent)]
    Store(#[from] trimaran_raft_store::WriteError),
}

/// Returns a stream of the framed header followed by the snapshot chunks, which are read on demand.
pub(crate) fn encode_snapshot(
    header: &SnapshotHeader,
    body: SnapshotBody,
) -> Result<impl Stream<Item = Result<Bytes, SnapshotReadError>> + Send + use<>, TransferError> {
    let header = to_msgpack(header)?;
    let length =
        u32::try_from(header.len()).map_err(|_| TransferError::HeaderLength(header.len()))?;
    let mut framed = length.to_be_bytes().to_vec();
    framed.extend_from_slice(&header);
    let first = futures_util::stream::iter([Ok(Bytes::from(framed))]);
    let chunks = futures_util::stream::iter(0..body.chunks()).then(move |number| {
        let body = body.clone();
        async move { body.chunk(number).await.map(Bytes::from) }
    });
    Ok(first.chain(chunks))
}

/// Stages an incoming snapshot without replacing the current one, and verifies its length and
/// checksum against the header.
pub(crate) async fn receive_snapshot<S, E>(
    mut body: S,
    snapshots: &SnapshotStore<TypeConfig, StoredCodec>,
) -> Result<(SnapshotHeader, SnapshotBody), TransferError>
where
    S: Stream<Item = Result<Bytes, E>> + Unpin,
    E: std::fmt::Display,
{
    let mut buffer = BytesMut::new();
    let header: SnapshotHeader = {
        fill_buffer(&mut body, &mut buffer, 4).await?;
        let prefix: [u8; 4] = buffer.split_to(4)[..].try_into().unwrap_or_default();
        let length = usize::try_from(u32::from_be_bytes(prefix)).unwrap_or(usize::MAX);
        if length > HEADER_BYTES_MAX {
            return Err(TransferError::HeaderLength(length));
        }
        fill_buffer(&mut body, &mut buffer, length).await?;
        from_msgpack(&buffer.split_to(length))?
    };
    if header.length > SNAPSHOT_BYTES_MAX {
        return Err(TransferError::TooLarge(header.length));
    }
    let mut writer = snapshots.writer();
    writer.write(&buffer).await?;
    while let Some(chunk) = next_chunk(&mut body).await? {
        if writer.length() > header.length {
            break;
        }
        writer.write(&chunk).await?;
    }
    let staged = writer.finish().await?;
    let (length, checksum) = (staged.length(), staged.checksum());
    if length != header.length || checksum != header.checksum {
        return Err(TransferError::Mismatch { length, checksum });
    }
    Ok((header, staged))
}

async fn fill_buffer<S, E>(
    body: &mut S,
    buffer: &mut BytesMut,
    required: usize,
) -> Result<(), TransferError>
where
    S: Stream<Item = Result<Bytes, E>> + Unpin,
    E: std::fmt::Display,
{
    while buffer.len() < required {
        let Some(chunk) = next_chunk(body).await? else {
            return Err(TransferError::Interrupted(
                "the body ends within the header".to_owned(),
            ));
        };
        buffer.extend_from_slice(&chunk);
    }
    Ok(())
}

async fn next_chunk<S, E>(body: &mut S) -> Result<Option<Bytes>, TransferError>
where
    S: Stream<Item = Result<Bytes, E>> + Unpin,
    E: std::fmt::Display,
{
    match body.next().await {
        Some(Ok(chunk)) => Ok(Some(chunk)),
        Some(Err(error)) => Err(TransferError::Interrupted(error.to_string())),
        None => Ok(None),
    }
}
