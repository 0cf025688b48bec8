//! Limits the memory in which the logs of a directory cache records.

use std::sync::Arc;

use super::LogDir;
use super::read_buffers::ReadBuffers;
use super::tail_budget::TailBudget;

impl LogDir {
    /// Limits the tail caches to `tails_bytes`, and the idle read buffers to an eighth of that. Must be
    /// called before any log is opened.
    pub fn limit_caches(&mut self, tails_bytes: usize) {
        self.context.tails = Arc::new(TailBudget::new(tails_bytes));
        self.context.buffers = Arc::new(ReadBuffers::new(tails_bytes / 8));
    }
}
