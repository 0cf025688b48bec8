//! [`StoreClient`]: the [`Store`] for S3, Google Cloud Storage, Azure and directories, on `object_store`.

use std::collections::BTreeSet;
use std::error::Error as _;
use std::fmt;
use std::fs::DirBuilder;
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path as FilePath, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use object_store::aws::AmazonS3Builder;
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::local::LocalFileSystem;
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{
    BackoffConfig, Error, ObjectStore, ObjectStoreExt as _, PutMode, PutPayload, RetryConfig,
    UpdateVersion,
};
use url::Url;

use super::address::Provider;
use super::{
    Condition, Store, StoreError, StoreFuture, StoreUrl, Version, folder_names, leftovers,
};

/// Callers retry too, and report what fails. So the library gives up early.
const RETRIES: RetryConfig = RetryConfig {
    backoff: BackoffConfig {
        init_backoff: Duration::from_millis(100),
        max_backoff: Duration::from_secs(2),
        base: 2.0,
    },
    max_retries: 4,
    retry_timeout: Duration::from_secs(10),
};

/// The time limit of one request, in which a segment must be uploaded. The option `timeout` overrides it.
const REQUEST_TIMEOUT: &str = "120s";

/// The most characters of a store's error that are kept.
const CAUSE_CHARACTERS_MAX: usize = 600;

/// A client for the prefix that a [`StoreUrl`] names.
#[derive(Clone)]
pub struct StoreClient {
    objects: Arc<dyn ObjectStore>,
    /// The client for unconditional writes to S3, which omits the content's SHA-256 digest. That digest
    /// would take half of a broker's CPU time, on the thread that serves producers.
    unsigned_objects: Option<Arc<dyn ObjectStore>>,
    /// The file whose lock serialises conditional writes to a directory, which has none of its own.
    lock_file: Option<PathBuf>,
    keeps_versions: Arc<AtomicBool>,
}

/// Omits the library's client, which holds credentials.
impl fmt::Debug for StoreClient {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("StoreClient")
    }
}

/// Applies the environment, the defaults and the URL's options to one of the library's builders.
macro_rules! build {
    ($builder:expr, $url:expr) => {{
        let mut builder = $builder.with_url(&$url.location).with_retry(RETRIES);
        for (name, value) in options($url) {
            builder = builder.with_config(name.parse()?, value);
        }
        Box::new(builder.build()?)
    }};
}

fn options(url: &StoreUrl) -> impl Iterator<Item = (&str, &str)> {
    let given = url.options.iter();
    let given = given.map(|(name, value)| (name.as_str(), value.as_str()));
    // An endpoint with this scheme is an explicit choice of plain HTTP.
    let is_plain = given.clone().any(|(_, value)| value.starts_with("http://"));
    [("timeout", REQUEST_TIMEOUT)]
        .into_iter()
        .chain(is_plain.then_some(("allow_http", "true")))
        .chain(given)
}

impl StoreClient {
    /// Creates a client without contacting the store. Credentials come from the provider's usual
    /// environment variables, or else from the identity of the pod or the machine.
    ///
    /// # Errors
    /// Fails if an option has an invalid value, or the directory cannot be created.
    pub fn open(url: &StoreUrl) -> Result<Self, String> {
        match &url.provider {
            Provider::Directory(path) => Self::in_directory(path),
            _ => Self::in_cloud(url).map_err(|error| describe(&error)),
        }
    }

    /// Creates a store that keeps its objects in memory.
    pub fn in_memory() -> Self {
        Self {
            objects: Arc::new(InMemory::new()),
            unsigned_objects: None,
            lock_file: None,
            keeps_versions: Arc::default(),
        }
    }

    fn in_directory(path: &FilePath) -> Result<Self, String> {
        // A backup has the users' credentials, which every other file keeps from the machine's other users.
        let created = DirBuilder::new().recursive(true).mode(0o700).create(path);
        created.map_err(|error| error.to_string())?;
        let files = LocalFileSystem::new_with_prefix(path).map_err(|error| describe(&error))?;
        Ok(Self {
            objects: Arc::new(files.with_fsync(true).with_automatic_cleanup(true)),
            unsigned_objects: None,
            lock_file: Some(path.join(".lock")),
            keeps_versions: Arc::default(),
        })
    }

    #[expect(
        deprecated,
        reason = "ring lacks post-quantum key exchange, but builds much faster than the alternative"
    )]
    fn in_cloud(url: &StoreUrl) -> Result<Self, Error> {
        // reqwest is built without a cryptography provider. This fails only if the process has one.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let path = Url::parse(&url.location).map(|url| url.path().to_owned());
        let prefix = Path::from_url_path(path.unwrap_or_default())?;
        let prefixed = |objects: Box<dyn ObjectStore>| -> Arc<dyn ObjectStore> {
            Arc::new(PrefixStore::new(objects, prefix.clone()))
        };
        let mut unsigned_objects = None;
        let objects = match url.provider {
            Provider::Google => prefixed(build!(GoogleCloudStorageBuilder::from_env(), url)),
            Provider::Azure => prefixed(build!(MicrosoftAzureBuilder::from_env(), url)),
            _ => {
                let unsigned = AmazonS3Builder::from_env().with_unsigned_payload(true);
                unsigned_objects = Some(prefixed(build!(unsigned, url)));
                prefixed(build!(AmazonS3Builder::from_env(), url))
            }
        };
        Ok(Self {
            objects,
            unsigned_objects,
            lock_file: None,
            keeps_versions: Arc::default(),
        })
    }

    /// In a directory, creates the top folder of `key`. It is closed to the machine's other users, even if the
    /// operator's directory is not. The write that follows reports any failure.
    async fn create_top_folder(&self, key: &str) {
        if let Some(lock_file) = &self.lock_file
            && let Some((name, _)) = key.split_once('/')
        {
            let folder = lock_file.with_file_name(name);
            let create = move || DirBuilder::new().mode(0o770).create(folder);
            drop(tokio::task::spawn_blocking(create).await);
        }
    }

    /// Compares and replaces a file under the directory's lock.
    async fn put_locked(
        self,
        lock_file: PathBuf,
        (key, payload): (String, PutPayload),
        condition: Condition,
    ) -> Result<Version, StoreError> {
        let lock = tokio::task::spawn_blocking(move || {
            let file = File::create(lock_file)?;
            file.lock().map(|()| file)
        });
        let _lock = lock.await.map_err(unavailable)?.map_err(unavailable)?;
        let current = match self.get(&key).await {
            Ok((_, version)) => Condition::Matches(version),
            Err(StoreError::NotFound) => Condition::Absent,
            Err(error) => return Err(error),
        };
        if current != condition {
            return Err(StoreError::Conflict);
        }
        let version = version_of_content(&Bytes::from(payload.clone()));
        self.create_top_folder(&key).await;
        self.objects.put(&Path::from(key), payload).await?;
        Ok(version)
    }
}

/// A file's time and inode can repeat, so its version is its content's digest.
fn version_of_content(content: &[u8]) -> Version {
    let digest = ring::digest::digest(&ring::digest::SHA256, content);
    Version {
        tag: Some(format!("{digest:?}")),
        generation: None,
    }
}

impl Store for StoreClient {
    fn open_other(&self, url: &StoreUrl) -> Result<Arc<dyn Store>, String> {
        match &url.provider {
            Provider::Directory(path) if !path.is_dir() => {
                Err("there is no such directory".to_owned())
            }
            _ => Ok(Arc::new(Self::open(url)?)),
        }
    }

    fn put<'a>(
        &'a self,
        key: &'a str,
        parts: Vec<Bytes>,
        condition: Condition,
    ) -> StoreFuture<'a, Version> {
        let payload = PutPayload::from_iter(parts);
        let mode = match (condition, &self.lock_file) {
            (Condition::Always, _) => PutMode::Overwrite,
            (condition, Some(lock_file)) => {
                let object = (key.to_owned(), payload);
                let put = self
                    .clone()
                    .put_locked(lock_file.clone(), object, condition);
                // In a task of its own, the write keeps the lock even if the caller stops waiting.
                return async { tokio::spawn(put).await.map_err(unavailable)? }.boxed();
            }
            (Condition::Absent, None) => PutMode::Create,
            (Condition::Matches(version), None) => PutMode::Update(UpdateVersion {
                e_tag: version.tag,
                version: version.generation,
            }),
        };
        let objects = match (&mode, &self.unsigned_objects) {
            (PutMode::Overwrite, Some(unsigned)) => unsigned,
            _ => &self.objects,
        };
        Box::pin(async move {
            self.create_top_folder(key).await;
            let path = Path::from(key);
            match objects.put_opts(&path, payload, mode.into()).await {
                Ok(written) => {
                    if written.version.as_ref().is_some_and(|it| it != "null") {
                        self.keeps_versions.store(true, Ordering::Relaxed);
                    }
                    Ok(Version {
                        tag: written.e_tag,
                        generation: written.version,
                    })
                }
                // The bucket is missing, which only the store's own words explain.
                Err(error @ Error::NotFound { .. }) => {
                    Err(StoreError::Unavailable(describe(&error)))
                }
                Err(error) => Err(error.into()),
            }
        })
    }

    fn get<'a>(&'a self, key: &'a str) -> StoreFuture<'a, (Bytes, Version)> {
        Box::pin(async move {
            let response = self.objects.get(&Path::from(key)).await?;
            let version = Version {
                tag: response.meta.e_tag.clone(),
                generation: response.meta.version.clone(),
            };
            let content = response.bytes().await?;
            let version = match self.lock_file {
                Some(_) => version_of_content(&content),
                None => version,
            };
            Ok((content, version))
        })
    }

    fn get_range<'a>(&'a self, key: &'a str, range: Range<u64>) -> StoreFuture<'a, Bytes> {
        Box::pin(async move {
            let path = Path::from(key);
            match self.objects.get_range(&path, range.clone()).await {
                // A range beyond the end of a truncated object fails like an outage.
                Err(error @ Error::Generic { .. }) => match self.objects.head(&path).await {
                    Ok(object) if object.size <= range.start => Ok(Bytes::new()),
                    _ => Err(error.into()),
                },
                result => Ok(result?),
            }
        })
    }

    fn list<'a>(&'a self, folder: &'a str) -> StoreFuture<'a, Vec<String>> {
        let objects = self.objects.list(Some(&Path::from(folder)));
        let keys = objects.map_ok(|object| object.location.to_string());
        Box::pin(async move { Ok(keys.try_collect().await?) })
    }

    fn folders<'a>(&'a self, folder: &'a str) -> StoreFuture<'a, BTreeSet<String>> {
        Box::pin(async move {
            let path = Path::from(folder);
            let listing = self.objects.list_with_delimiter(Some(&path)).await?;
            // A store that ignores the delimiter lists the objects instead.
            let objects = listing.objects.iter().map(|it| it.location.to_string());
            let prefixes = listing.common_prefixes.iter().map(|it| format!("{it}/"));
            let keys: Vec<String> = objects.chain(prefixes).collect();
            Ok(folder_names(folder, &keys))
        })
    }

    fn delete_leftovers<'a>(&'a self, folder: &'a str) -> StoreFuture<'a, ()> {
        let Some(lock_file) = &self.lock_file else {
            return Box::pin(async { Ok(()) });
        };
        let root = lock_file.with_file_name(folder);
        Box::pin(async move {
            let deleted = tokio::task::spawn_blocking(move || leftovers::delete(&root)).await;
            deleted.map_err(unavailable)?.map_err(unavailable)
        })
    }

    fn keeps_versions(&self) -> bool {
        self.keeps_versions.load(Ordering::Relaxed)
    }

    fn delete(&self, keys: Vec<String>) -> StoreFuture<'_, ()> {
        let paths = stream::iter(keys).map(|key| Ok(Path::from(key)));
        let mut results = self.objects.delete_stream(paths.boxed());
        Box::pin(async move {
            while let Some(result) = results.next().await {
                match result {
                    Ok(_) | Err(Error::NotFound { .. }) => {}
                    // S3 reports the denial of one key inside a successful response.
                    Err(error) if error.to_string().contains("AccessDenied") => {
                        return Err(StoreError::Denied(describe(&error)));
                    }
                    Err(error) => return Err(error.into()),
                }
            }
            Ok(())
        })
    }
}

impl From<Error> for StoreError {
    fn from(error: Error) -> Self {
        match error {
            Error::NotFound { .. } => Self::NotFound,
            Error::AlreadyExists { .. } | Error::Precondition { .. } => Self::Conflict,
            Error::PermissionDenied { .. } | Error::Unauthenticated { .. } => {
                Self::Denied(describe(&error))
            }
            _ => Self::Unavailable(describe(&error)),
        }
    }
}

fn unavailable(cause: impl fmt::Display) -> StoreError {
    StoreError::Unavailable(cause.to_string())
}

/// Returns the error on one line. Of an XML response it keeps the code and the message, because the rest may
/// quote the request's signature and session token.
fn describe(error: &Error) -> String {
    let mut text = error.to_string();
    if let Some((before, body)) = text.split_once('<') {
        let content = |tag| Some(body.split_once(tag)?.1.split_once('<')?.0);
        let parts: Vec<&str> = ["Code>", "Message>"]
            .into_iter()
            .filter_map(content)
            .collect();
        text = format!("{before}{}", parts.join(": "));
    } else if let Some(root) = std::iter::successors(error.source(), |&it| it.source()).last()
        && !text.contains(&root.to_string())
    {
        text = format!("{text}: {root}");
    }
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let mut cause: String = line.chars().take(CAUSE_CHARACTERS_MAX).collect();
    if line.contains("Content-MD5") {
        cause += " (for a bucket with Object Lock, add checksum_algorithm=sha256 to remote.log.storage.url)";
    }
    cause
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_has_the_message_of_the_store_but_not_the_quoted_request() {
        let response = "400: <Error><Code>InvalidRequest</Code><Message>Content-MD5 is required</Message>\
                        <CanonicalRequest>secret</CanonicalRequest></Error>";
        let text = describe(&Error::Generic {
            store: "S3",
            source: response.into(),
        });
        assert!(
            text.contains("InvalidRequest: Content-MD5 is required"),
            "{text}"
        );
        assert!(
            text.contains("checksum_algorithm=sha256") && !text.contains("secret"),
            "{text}"
        );
    }
}
