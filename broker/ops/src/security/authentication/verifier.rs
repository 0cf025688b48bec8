//! [`Verifier`]: runs the expensive check of a password, a token or a ticket off the serving threads, with
//! bounded concurrency, and caches its successes.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use ring::hmac;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};
use trimaran_api::limits::Limit;
use trimaran_security::Secret;

use super::{Login, LoginError};

/// The most checks that run at once. A machine gets one for every four cores, and at least one.
const RUNNING_MAX: usize = 4;
/// The most checks that run or wait. With one thread, that many wrong passwords take about 5 s.
const ADMITTED_MAX: usize = 1_024;
/// The capacity of each of the cache's two generations.
const GENERATION_ENTRIES_MAX: usize = 8_192;

/// A keyed hash of a credential. Without the process's random key, it does not help to guess one.
pub(super) type CacheKey = [u8; 32];

/// A queue of checks, and a cache of the logins that they have produced.
pub(super) struct Verifier {
    hash_key: hmac::Key,
    admitted: Semaphore,
    running: Arc<Semaphore>,
    cache: Arc<Mutex<LoginCache>>,
}

impl Verifier {
    pub(super) fn new() -> Self {
        let cores = trimaran_runtime::parallelism();
        Self::with_limits((cores / 4).clamp(1, RUNNING_MAX), ADMITTED_MAX)
    }

    fn with_limits(running_max: usize, admitted_max: usize) -> Self {
        Self {
            hash_key: hmac::Key::new(hmac::HMAC_SHA256, &rand::random::<[u8; 32]>()),
            admitted: Semaphore::new(admitted_max),
            running: Arc::new(Semaphore::new(running_max)),
            cache: Arc::default(),
        }
    }

    pub(super) fn cache_key(&self, user: &str, secret: &Secret) -> CacheKey {
        let mut hash = hmac::Context::with_key(&self.hash_key);
        hash.update(&user.len().to_be_bytes());
        hash.update(user.as_bytes());
        hash.update(secret.expose().as_bytes());
        let tag = hash.sign();
        tag.as_ref().try_into().expect("SHA-256 yields 32 bytes")
    }

    /// Returns the cached login if `is_current` accepts it, and otherwise the result of `check`.
    ///
    /// # Errors
    /// Returns the error of `check`, or [`LoginError::Overloaded`] if the queue is full.
    pub(super) async fn verify(
        &self,
        key: CacheKey,
        is_current: impl Fn(&Login) -> bool,
        check: impl FnOnce() -> Result<Login, LoginError> + Send + 'static,
    ) -> Result<Arc<Login>, LoginError> {
        let cached = || {
            let login = self.cache.lock().get(&key);
            login.filter(|login| is_current(login))
        };
        if let Some(login) = cached() {
            return Ok(login);
        }
        let (_admitted, running) = self.acquire_permits().await?;
        // Many connections of one client often arrive together, and the first has filled the cache.
        if let Some(login) = cached() {
            return Ok(login);
        }
        let cache = Arc::clone(&self.cache);
        let check_and_cache = move || {
            let login = Arc::new(check()?);
            cache.lock().insert(key, Arc::clone(&login));
            Ok(login)
        };
        run_blocking(running, check_and_cache).await
    }

    /// Returns the result of a check that must not be cached.
    ///
    /// # Errors
    /// Fails as [`Self::verify`] does.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        check: impl FnOnce() -> Result<T, LoginError> + Send + 'static,
    ) -> Result<T, LoginError> {
        let (_admitted, running) = self.acquire_permits().await?;
        run_blocking(running, check).await
    }

    /// Joins the queue, and waits until a check may run.
    async fn acquire_permits(
        &self,
    ) -> Result<(SemaphorePermit<'_>, OwnedSemaphorePermit), LoginError> {
        let admitted = self.admitted.try_acquire().map_err(|_| {
            Limit::PendingLogins.report(format_args!(
                "{ADMITTED_MAX} logins of a listener wait to be verified"
            ));
            LoginError::Overloaded
        })?;
        let running = Arc::clone(&self.running).acquire_owned().await;
        Ok((admitted, running.map_err(|_| LoginError::Overloaded)?))
    }
}

async fn run_blocking<T: Send + 'static>(
    running: OwnedSemaphorePermit,
    check: impl FnOnce() -> Result<T, LoginError> + Send + 'static,
) -> Result<T, LoginError> {
    let checking = trimaran_runtime::spawn_blocking(move || {
        // The thread holds the permit, because it continues if the client disconnects.
        let _running = running;
        check()
    });
    checking.await.unwrap_or(Err(LoginError::Overloaded))
}

impl fmt::Debug for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Verifier").finish_non_exhaustive()
    }
}

/// A cache of two generations. When the recent one is full, it replaces the older one, so that
/// entries that are in use survive.
#[derive(Default)]
struct LoginCache {
    recent: HashMap<CacheKey, Arc<Login>>,
    older: HashMap<CacheKey, Arc<Login>>,
}

impl LoginCache {
    fn get(&mut self, key: &CacheKey) -> Option<Arc<Login>> {
        if let Some(login) = self.older.remove(key) {
            self.insert(*key, login);
        }
        self.recent.get(key).cloned()
    }

    fn insert(&mut self, key: CacheKey, login: Arc<Login>) {
        if self.recent.len() >= GENERATION_ENTRIES_MAX {
            self.older = std::mem::take(&mut self.recent);
        }
        self.older.remove(&key);
        self.recent.insert(key, login);
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt as _;
    use trimaran_security::Principal;

    use super::*;

    fn login(name: &str) -> Login {
        Login::with_certificate(Principal::user(name))
    }

    #[tokio::test]
    async fn only_current_successes_are_served_from_the_cache() {
        let verifier = Verifier::new();
        let key = verifier.cache_key("ab", &Secret::new("c"));
        assert_ne!(key, verifier.cache_key("a", &Secret::new("bc")));
        let failed = verifier.verify(key, |_| true, || Err(LoginError::KeysUnavailable));
        assert_eq!(failed.await.unwrap_err(), LoginError::KeysUnavailable);
        for (is_current, checked, expected) in
            [(true, "a", "a"), (true, "b", "a"), (false, "c", "c")]
        {
            let verified = verifier.verify(key, |_| is_current, move || Ok(login(checked)));
            assert_eq!(verified.await.unwrap().principal.name(), expected);
        }
    }

    #[tokio::test]
    async fn full_queue_rejects_checks_but_serves_cached_logins() {
        let verifier = Verifier::with_limits(1, 2);
        let verify = |key, name| verifier.verify([key; 32], |_| true, move || Ok(login(name)));
        verify(0, "cached").await.unwrap();
        let (release, released) = std::sync::mpsc::channel();
        let mut running = pin!(verifier.verify(
            [1; 32],
            |_| true,
            move || {
                released.recv().unwrap();
                Ok(login("first"))
            }
        ));
        let mut waiting = pin!(verify(1, "second"));
        assert!(running.as_mut().now_or_never().is_none());
        assert!(waiting.as_mut().now_or_never().is_none());
        assert_eq!(
            verify(2, "third").await.unwrap_err(),
            LoginError::Overloaded
        );
        assert_eq!(verify(0, "other").await.unwrap().principal.name(), "cached");
        release.send(()).unwrap();
        running.await.unwrap();
        assert_eq!(waiting.await.unwrap().principal.name(), "first");
    }

    #[test]
    fn cache_is_bounded_and_keeps_the_entries_in_use() {
        let (mut cache, login) = (LoginCache::default(), Arc::new(login("a")));
        let key = |number: usize| std::array::from_fn(|index| number.to_le_bytes()[index % 4]);
        for number in 0..3 * GENERATION_ENTRIES_MAX {
            cache.insert(key(number), Arc::clone(&login));
            assert!(cache.get(&key(0)).is_some());
        }
        assert!(cache.get(&key(1)).is_none());
        assert!(cache.recent.len() + cache.older.len() <= 2 * GENERATION_ENTRIES_MAX);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 8)]
    async fn concurrent_checks_return_their_own_logins() {
        let verifier = Arc::new(Verifier::with_limits(4, 8));
        let mut tasks = tokio::task::JoinSet::new();
        for task in 0..8 {
            let verifier = Arc::clone(&verifier);
            tasks.spawn(async move {
                for round in 0..200 {
                    let user: u8 = (task + round) % 32;
                    let check = move || Ok(login(&user.to_string()));
                    let verified = verifier.verify([user; 32], |_| round % 4 > 0, check).await;
                    assert_eq!(verified.unwrap().principal.name(), user.to_string());
                }
            });
        }
        let finished = tokio::time::timeout(std::time::Duration::from_secs(120), tasks.join_all());
        finished.await.expect("a task was never woken");
        assert_eq!(verifier.admitted.available_permits(), 8);
    }
}
