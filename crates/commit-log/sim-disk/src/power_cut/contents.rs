//! [`Content`]: enumerates the possible contents of one file after a power cut.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use super::{Change, FileState, PAGE_BYTES};
use crate::fingerprint::fingerprint;

/// One possible content of a file, and the changes that produced it.
pub(super) struct Content {
    /// The number of changes that the file length reflects. `pages` holds, for each page, the number of
    /// changes that the page reflects.
    pub(super) length: usize,
    pub(super) pages: Vec<(usize, usize)>,
    pub(super) bytes: Arc<Vec<u8>>,
    pub(super) fingerprint: u64,
}

/// Increments a mixed-radix counter whose first digit is the least significant. Returns `false` on
/// overflow.
pub(super) fn next_combination(digits: &mut [usize], ends: &[usize]) -> bool {
    for (digit, end) in digits.iter_mut().zip(ends) {
        *digit += 1;
        if *digit < *end {
            return true;
        }
        *digit = 0;
    }
    false
}

pub(super) fn product(factors: impl IntoIterator<Item = usize>) -> usize {
    factors.into_iter().fold(1, usize::saturating_mul)
}

impl FileState {
    /// Returns every possible content without torn pages, or `None` if there are more than `max`
    /// combinations.
    pub(super) fn contents(&self, max: usize) -> Option<Vec<Content>> {
        let mut lengths = vec![0];
        let mut pages: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
        let mut length = self.synced.len();
        for (number, change) in self.unsynced.iter().enumerate() {
            let next = match change {
                Change::Write(at, bytes) => {
                    for page in at / PAGE_BYTES..=(at + bytes.len() - 1) / PAGE_BYTES {
                        let counts = pages.entry(page).or_insert_with(|| vec![0]);
                        counts.push(number + 1);
                    }
                    length.max(at + bytes.len())
                }
                Change::SetLen(bytes) => *bytes,
            };
            if next != length {
                lengths.push(number + 1);
            }
            length = next;
        }
        if product(pages.values().map(Vec::len)).saturating_mul(lengths.len()) > max {
            return None;
        }
        let mut contents: Vec<Content> = Vec::new();
        let mut seen = HashSet::new();
        let ends: Vec<usize> = pages.values().map(Vec::len).collect();
        for length in lengths {
            let mut digits = vec![0; ends.len()];
            loop {
                let counts: BTreeMap<usize, usize> = pages
                    .iter()
                    .zip(&digits)
                    .map(|((page, counts), digit)| (*page, counts[*digit]))
                    .collect();
                let bytes = self.content(&|page, _| counts[&page], length);
                let fingerprint = fingerprint(&bytes);
                if seen.insert(fingerprint) {
                    contents.push(Content {
                        length,
                        pages: counts.into_iter().collect(),
                        bytes: Arc::new(bytes),
                        fingerprint,
                    });
                }
                if !next_combination(&mut digits, &ends) {
                    break;
                }
            }
        }
        Some(contents)
    }
}
