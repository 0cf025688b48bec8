//! [`Content`]: a file on an [`OverlayDisk`](super::OverlayDisk). It consists of the written pages, layered over the base file.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use crate::disk::DiskFile;

const PAGE_BYTES: usize = 4096;
const PAGE: u64 = PAGE_BYTES as u64;

/// The number of pages that the overlay may still allocate.
#[derive(Debug)]
pub(super) struct PageBudget(AtomicU64);

impl PageBudget {
    pub(super) const fn new(bytes_max: u64) -> Self {
        Self(AtomicU64::new(bytes_max / PAGE))
    }

    fn acquire(&self) -> io::Result<()> {
        let ordering = Ordering::Relaxed;
        let taken = self
            .0
            .try_update(ordering, ordering, |left| left.checked_sub(1));
        taken
            .map(drop)
            .map_err(|_| io::ErrorKind::StorageFull.into())
    }

    fn release(&self, pages: usize) {
        let pages = u64::try_from(pages).unwrap_or(u64::MAX);
        self.0.fetch_add(pages, Ordering::Relaxed);
    }
}

#[derive(Debug, Default)]
struct State {
    bytes: u64,
    /// The length of the base file's prefix that is still visible. Beyond it, bytes without a page
    /// read as zeros.
    base_visible_bytes: u64,
    pages: BTreeMap<u64, Box<[u8; PAGE_BYTES]>>,
    written_bytes: u64,
    was_truncated: bool,
}

#[derive(Debug)]
pub(super) struct Content {
    /// The path on the base disk. The file may since have been renamed in the overlay.
    base: Option<PathBuf>,
    state: Mutex<State>,
    pages: Arc<PageBudget>,
}

/// Converts an in-memory distance to a slice index.
fn to_index(distance: u64) -> usize {
    usize::try_from(distance).unwrap_or(usize::MAX)
}

impl Content {
    pub(super) fn empty(pages: Arc<PageBudget>) -> Self {
        Self {
            base: None,
            state: Mutex::default(),
            pages,
        }
    }

    pub(super) fn from_base(base: &Path, bytes: u64, pages: Arc<PageBudget>) -> Self {
        Self {
            base: Some(base.to_owned()),
            state: Mutex::new(State {
                bytes,
                base_visible_bytes: bytes,
                ..State::default()
            }),
            pages,
        }
    }

    pub(super) fn base(&self) -> Option<&Path> {
        self.base.as_deref()
    }

    pub(super) fn bytes(&self) -> u64 {
        self.state.lock().bytes
    }

    /// Returns the total bytes written, counting overwrites.
    pub(super) fn written_bytes(&self) -> u64 {
        self.state.lock().written_bytes
    }

    /// Returns whether the content may differ from the base file.
    pub(super) fn is_changed(&self) -> bool {
        let state = self.state.lock();
        state.was_truncated || state.written_bytes > 0
    }

    pub(super) fn truncate(&self, bytes: u64) {
        let mut state = self.state.lock();
        state.bytes = bytes;
        state.was_truncated = true;
        state.base_visible_bytes = state.base_visible_bytes.min(bytes);
        let removed = state.pages.split_off(&bytes.div_ceil(PAGE));
        self.pages.release(removed.len());
        if let Some(last) = state.pages.get_mut(&(bytes / PAGE)) {
            last[to_index(bytes % PAGE)..].fill(0);
        }
    }

    pub(super) fn read_at(
        &self,
        base: Option<&dyn DiskFile>,
        position: u64,
        bytes_max: usize,
        into: &mut Vec<u8>,
    ) -> io::Result<usize> {
        let state = self.state.lock();
        let bytes_max = u64::try_from(bytes_max).unwrap_or(u64::MAX);
        let end = state.bytes.min(position.saturating_add(bytes_max));
        let Some(read_bytes) = end.checked_sub(position).map(to_index) else {
            return Ok(0);
        };
        let from = into.len();
        let visible_bytes = state.base_visible_bytes.min(end).saturating_sub(position);
        if let Some(file) = base.filter(|_| visible_bytes > 0) {
            file.read_at(position, to_index(visible_bytes), into)?;
        }
        into.resize(from + read_bytes, 0);
        for (number, page) in state.pages.range(position / PAGE..end.div_ceil(PAGE)) {
            let at = number * PAGE;
            let (low, high) = (position.max(at), end.min(at + PAGE));
            if low < high {
                let target = from + to_index(low - position)..from + to_index(high - position);
                into[target].copy_from_slice(&page[to_index(low - at)..to_index(high - at)]);
            }
        }
        Ok(read_bytes)
    }

    pub(super) fn write_all_at(
        &self,
        base: Option<&dyn DiskFile>,
        position: u64,
        bytes: &[u8],
    ) -> io::Result<()> {
        if bytes.is_empty() {
            return Ok(());
        }
        let count = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
        let end = position.checked_add(count);
        let end = end.ok_or(io::ErrorKind::FileTooLarge)?;
        let mut state = self.state.lock();
        for number in position / PAGE..end.div_ceil(PAGE) {
            let at = number * PAGE;
            if !state.pages.contains_key(&number) {
                self.pages.acquire()?;
                let page = read_base_page(base, at, state.base_visible_bytes)?;
                state.pages.insert(number, page);
            }
            let (low, high) = (position.max(at), end.min(at + PAGE));
            if let Some(page) = state.pages.get_mut(&number) {
                page[to_index(low - at)..to_index(high - at)]
                    .copy_from_slice(&bytes[to_index(low - position)..to_index(high - position)]);
            }
        }
        state.bytes = state.bytes.max(end);
        state.written_bytes = state.written_bytes.saturating_add(count);
        Ok(())
    }
}

/// Reads the initial content of a page from the base file.
fn read_base_page(
    base: Option<&dyn DiskFile>,
    at: u64,
    base_visible_bytes: u64,
) -> io::Result<Box<[u8; PAGE_BYTES]>> {
    let mut page = Box::new([0; PAGE_BYTES]);
    let visible_bytes = to_index(base_visible_bytes.saturating_sub(at).min(PAGE));
    if let Some(file) = base.filter(|_| visible_bytes > 0) {
        let mut bytes = Vec::new();
        file.read_at(at, visible_bytes, &mut bytes)?;
        page[..bytes.len()].copy_from_slice(&bytes);
    }
    Ok(page)
}
