//! [`PageCache`]: the most recently encoded pages of the metadata feed.
//!
//! All brokers that have caught up request the same page at the same time. Without the cache, the
//! cost of a metadata change would be its size times the number of brokers.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;
use parking_lot::Mutex;

use super::codec::Format;
use super::metadata::Credentials;

const PAGES_MAX: usize = 8;
/// The limit on all cached pages together.
const BYTES_MAX: usize = 16 * 1024 * 1024;

/// Everything that determines a page's bytes. A committed entry never changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct PageKey {
    pub(super) entries: Range<u64>,
    pub(super) applied_end: u64,
    pub(super) format: Format,
    pub(super) credentials: Credentials,
}

/// The encoded pages, newest first.
#[derive(Debug, Default)]
pub(super) struct PageCache(Mutex<VecDeque<(PageKey, Bytes)>>);

impl PageCache {
    /// Returns the cached page, or calls `encode` and caches its result. Other requests do not wait
    /// for `encode`.
    pub(super) fn get_or_encode<E>(
        &self,
        key: PageKey,
        encode: impl FnOnce() -> Result<Bytes, E>,
    ) -> Result<Bytes, E> {
        if let Some((_, page)) = self.0.lock().iter().find(|(cached, _)| *cached == key) {
            return Ok(page.clone());
        }
        // The encoder's buffer can have twice the page's size.
        let page = Bytes::from(Vec::from(encode()?).into_boxed_slice());
        let mut pages = self.0.lock();
        pages.push_front((key, page.clone()));
        pages.truncate(PAGES_MAX);
        while pages.iter().map(|(_, page)| page.len()).sum::<usize>() > BYTES_MAX {
            pages.pop_back();
        }
        Ok(page)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(from: u64, credentials: Credentials) -> PageKey {
        PageKey {
            entries: from..from + 1,
            applied_end: 100,
            format: Format::MessagePack,
            credentials,
        }
    }

    /// Requests a page of `bytes`, and returns whether it had to be encoded.
    fn encodes(cache: &PageCache, key: PageKey, bytes: usize) -> bool {
        let mut has_encoded = false;
        let page = cache.get_or_encode(key, || {
            has_encoded = true;
            Ok::<_, ()>(Bytes::from(vec![0; bytes]))
        });
        assert_eq!(page.unwrap().len(), bytes);
        has_encoded
    }

    #[test]
    fn page_is_shared_only_by_requests_with_the_same_access() {
        let cache = PageCache::default();
        assert!(encodes(&cache, key(1, Credentials::Included), 10));
        assert!(!encodes(&cache, key(1, Credentials::Included), 10));
        assert!(encodes(&cache, key(1, Credentials::Blank), 7));
    }

    #[test]
    fn oldest_pages_are_evicted_beyond_the_byte_limit() {
        let (cache, bytes) = (PageCache::default(), BYTES_MAX / 2);
        for from in 1..=3 {
            assert!(encodes(&cache, key(from, Credentials::Blank), bytes));
        }
        assert!(!encodes(&cache, key(2, Credentials::Blank), bytes));
        assert!(encodes(&cache, key(1, Credentials::Blank), bytes));
    }

    #[test]
    fn concurrent_requests_get_their_own_pages() {
        let cache = &PageCache::default();
        std::thread::scope(|scope| {
            for thread in 0..8 {
                scope.spawn(move || {
                    for round in 0..2_000 {
                        let bytes = (thread + round) % (2 * PAGES_MAX);
                        encodes(cache, key(bytes as u64, Credentials::Blank), bytes);
                    }
                });
            }
        });
        assert_eq!(cache.0.lock().len(), PAGES_MAX);
    }
}
