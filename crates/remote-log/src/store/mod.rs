//! [`Store`]: the operations that tiered storage needs from an object store. The simulator replaces it.

mod address;
mod client;
mod leftovers;

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;

pub use address::StoreUrl;
pub use client::StoreClient;

/// Identifies one content of an object, for a conditional write. Only the store interprets it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Version {
    /// The entity tag.
    pub tag: Option<String>,
    /// The generation, in stores that compare that instead.
    pub generation: Option<String>,
}

/// When a write may take effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Condition {
    /// Whether or not the object exists.
    Always,
    /// Only if the object does not exist.
    Absent,
    /// Only if the object has this version.
    Matches(Version),
}

/// Why a request to the store failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StoreError {
    /// The object does not exist.
    NotFound,
    /// The condition of a write does not hold.
    Conflict,
    /// The store rejected the credentials.
    Denied(String),
    /// Any other failure. A write may have taken effect, or may still do so.
    Unavailable(String),
}

/// The future result of a request to the store.
pub type StoreFuture<'a, T> = BoxFuture<'a, Result<T, StoreError>>;

/// An object store. Keys are relative to the cluster's prefix, and `/` separates their parts.
pub trait Store: Debug + Send + Sync + 'static {
    /// Writes the concatenated `parts` as one object, atomically and durably. The version is
    /// meaningful only after a conditional write. The store need not check the content of an
    /// unconditional write, so the caller must read that back.
    fn put<'a>(
        &'a self,
        key: &'a str,
        parts: Vec<Bytes>,
        condition: Condition,
    ) -> StoreFuture<'a, Version>;

    /// Reads a whole object.
    fn get<'a>(&'a self, key: &'a str) -> StoreFuture<'a, (Bytes, Version)>;

    /// Reads a part of an object. The result is shorter if the object ends within the range.
    fn get_range<'a>(&'a self, key: &'a str, range: Range<u64>) -> StoreFuture<'a, Bytes>;

    /// Returns the keys of all objects below `folder`.
    fn list<'a>(&'a self, folder: &'a str) -> StoreFuture<'a, Vec<String>>;

    /// Returns the names of the folders directly below `folder`.
    fn folders<'a>(&'a self, folder: &'a str) -> StoreFuture<'a, BTreeSet<String>> {
        Box::pin(async move { Ok(folder_names(folder, &self.list(folder).await?)) })
    }

    /// Deletes objects. Those that do not exist are ignored.
    fn delete(&self, keys: Vec<String>) -> StoreFuture<'_, ()>;

    /// Deletes what interrupted writes have left below `folder`, which no listing shows.
    fn delete_leftovers<'a>(&'a self, _folder: &'a str) -> StoreFuture<'a, ()> {
        Box::pin(async { Ok(()) })
    }

    /// Returns whether a write has shown that the store keeps earlier versions of its objects.
    fn keeps_versions(&self) -> bool {
        false
    }

    /// Returns a client for another prefix, with the same credentials.
    ///
    /// # Errors
    /// Fails if an option is invalid, or the URL names a directory that does not exist.
    fn open_other(&self, url: &StoreUrl) -> Result<Arc<dyn Store>, String>;
}

/// Returns the first part after `folder` of each key that has a further one.
fn folder_names(folder: &str, keys: &[String]) -> BTreeSet<String> {
    let names = keys.iter().filter_map(|key| {
        let rest = key.strip_prefix(folder)?.strip_prefix('/')?;
        Some(rest.split_once('/')?.0.to_owned())
    });
    names.collect()
}
