//! [`Content`]: the bytes of a file, in which zeros take no memory.

use std::collections::BTreeMap;
use std::ops::Range;

pub(super) const PAGE_BYTES: usize = 4096;

static ZERO_PAGE: [u8; PAGE_BYTES] = [0; PAGE_BYTES];

#[derive(Debug, Clone, Default)]
pub(super) struct Content {
    len: usize,
    /// A prefix of each page. All other bytes are zero.
    pages: BTreeMap<usize, Vec<u8>>,
}

impl Content {
    pub(super) fn from_bytes(bytes: &[u8]) -> Self {
        let mut content = Self::default();
        content.write(0, bytes);
        content
    }

    pub(super) const fn len(&self) -> usize {
        self.len
    }

    pub(super) fn to_vec(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.read(0..self.len, &mut bytes);
        bytes
    }

    /// Appends the bytes in `range`, which must lie within the file, to `into`.
    pub(super) fn read(&self, range: Range<usize>, into: &mut Vec<u8>) {
        let base = into.len();
        into.resize(base + range.len(), 0);
        let numbers = range.start / PAGE_BYTES..range.end.div_ceil(PAGE_BYTES);
        for (number, page) in self.pages.range(numbers) {
            let page_start = number * PAGE_BYTES;
            let from = range.start.max(page_start);
            let end = range.end.min(page_start + page.len());
            if from < end {
                into[base + from - range.start..base + end - range.start]
                    .copy_from_slice(&page[from - page_start..end - page_start]);
            }
        }
    }

    pub(super) fn write(&mut self, mut at: usize, mut bytes: &[u8]) {
        self.len = self.len.max(at + bytes.len());
        while !bytes.is_empty() {
            let (number, from) = (at / PAGE_BYTES, at % PAGE_BYTES);
            let (piece, rest) = bytes.split_at(bytes.len().min(PAGE_BYTES - from));
            if piece != &ZERO_PAGE[..piece.len()] || self.pages.contains_key(&number) {
                let page = self.pages.entry(number).or_default();
                let end = from + piece.len();
                page.resize(page.len().max(end), 0);
                page[from..end].copy_from_slice(piece);
            }
            at += piece.len();
            bytes = rest;
        }
    }

    pub(super) fn set_len(&mut self, len: usize) {
        drop(self.pages.split_off(&len.div_ceil(PAGE_BYTES)));
        if let Some(last) = self.pages.get_mut(&(len / PAGE_BYTES)) {
            last.truncate(len % PAGE_BYTES);
        }
        self.len = len;
    }

    /// Inverts the bits of `mask` in the byte at `at`, and returns whether the file has that byte.
    pub(super) fn invert(&mut self, at: usize, mask: u8) -> bool {
        if at >= self.len {
            return false;
        }
        let mut byte = Vec::new();
        self.read(at..at + 1, &mut byte);
        self.write(at, &[byte[0] ^ mask]);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Seeded;

    #[test]
    fn content_behaves_like_a_vector() {
        let mut random = Seeded(1);
        let (mut content, mut model) = (Content::default(), Vec::new());
        for _ in 0..2_000 {
            let at = random.below(10) * PAGE_BYTES / 2 + random.below(3);
            if random.one_in(4) {
                content.set_len(at);
                model.resize(at, 0);
            } else {
                let bytes = vec![[0, 1, 2][random.below(3)]; 1 + random.below(2 * PAGE_BYTES)];
                content.write(at, &bytes);
                model.resize(model.len().max(at + bytes.len()), 0);
                model[at..at + bytes.len()].copy_from_slice(&bytes);
            }
            assert_eq!(content.to_vec(), model);
            let from = random.below(model.len() + 1);
            let end = from + random.below(model.len() - from + 1);
            let mut read = vec![9];
            content.read(from..end, &mut read);
            assert_eq!(read[1..], model[from..end]);
        }
    }

    #[test]
    fn zeros_take_no_pages() {
        let content = Content::from_bytes(&vec![0; 10 * PAGE_BYTES]);
        assert_eq!((content.len(), content.pages.len()), (10 * PAGE_BYTES, 0));
    }
}
