//! The type config, codec and helpers shared by the store tests.

use std::path::{Path, PathBuf};

use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::type_config::TypeConfigExt;
use openraft::vote::leader_id_std::{CommittedLeaderId, LeaderId};
use openraft::{Entry, EntryPayload, LogId};
use trimaran_raft_store::{
    AppCodec, CodecError, LogStore, RaftStore, StoreOptions, StoredEntry, StoredLogId,
};

openraft::declare_raft_types!(pub(crate) TypeConfig: LeaderId = LeaderId<u64, u64>);

pub(crate) type C = TypeConfig;
pub(crate) type Store = RaftStore<C, Text>;
pub(crate) type Log = LogStore<C, Text>;

/// A codec that stores strings as UTF-8.
#[derive(Clone)]
pub(crate) struct Text;

impl AppCodec<TypeConfig> for Text {
    fn encode_data(data: &String, out: &mut Vec<u8>) -> Result<(), CodecError> {
        out.extend_from_slice(data.as_bytes());
        Ok(())
    }

    fn decode_data(bytes: &[u8]) -> Result<String, CodecError> {
        String::from_utf8(bytes.to_vec()).map_err(|error| CodecError::new("data", error))
    }

    fn encode_node(node: &openraft::impls::BasicNode, out: &mut Vec<u8>) -> Result<(), CodecError> {
        out.extend_from_slice(node.addr.as_bytes());
        Ok(())
    }

    fn decode_node(bytes: &[u8]) -> Result<openraft::impls::BasicNode, CodecError> {
        Self::decode_data(bytes).map(openraft::impls::BasicNode::new)
    }
}

/// A temporary directory that holds a store and its synced-end file.
pub(crate) struct Directory {
    temp_dir: tempfile::TempDir,
    path: PathBuf,
}

impl Directory {
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn synced_end_path(&self) -> PathBuf {
        self.temp_dir.path().join("raft.synced-end")
    }
}

/// Creates the directory under the build's target directory, to avoid an in-memory file system.
pub(crate) fn directory() -> Directory {
    let temp_dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let path = temp_dir.path().join("raft");
    Directory { temp_dir, path }
}

pub(crate) fn open(path: &Path) -> Store {
    Store::open(path, StoreOptions::default()).unwrap()
}

pub(crate) fn log_id(term: u64, index: u64) -> StoredLogId {
    LogId {
        leader_id: CommittedLeaderId::new(term),
        index,
    }
}

pub(crate) fn entry(term: u64, index: u64) -> StoredEntry<C> {
    let payload = EntryPayload::Normal(format!("{term}/{index}"));
    Entry {
        log_id: log_id(term, index),
        payload,
    }
}

/// Appends without waiting for the disk.
pub(crate) async fn submit(
    log: &mut Log,
    entries: Vec<StoredEntry<C>>,
) -> impl Future<Output = Result<(), std::io::Error>> + use<> {
    let (sender, receiver) = C::oneshot();
    log.append(entries, IOFlushed::signal(sender))
        .await
        .unwrap();
    async move { receiver.await.expect("every append completes") }
}

pub(crate) async fn append(log: &mut Log, entries: Vec<StoredEntry<C>>) {
    submit(log, entries).await.await.unwrap();
}
