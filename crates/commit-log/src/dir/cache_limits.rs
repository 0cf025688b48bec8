//! Limits the records and the open files that the logs of a directory cache.

use std::sync::Arc;

use super::LogDir;
use super::read_buffers::ReadBuffers;
use super::tail_budget::TailBudget;
use crate::segment::open_files::OpenFiles;

impl LogDir {
    /// Limits the tail caches to `tails_bytes`, the idle read buffers to an eighth of that, and the open
    /// files of inactive segments to `files`. Must be called before any log is opened.
    pub fn limit_caches(&mut self, tails_bytes: usize, files: usize) {
        self.context.files = Arc::new(OpenFiles::new(files));
        self.context.tails = Arc::new(TailBudget::new(tails_bytes));
        self.context.buffers = Arc::new(ReadBuffers::new(tails_bytes / 8));
    }
}
