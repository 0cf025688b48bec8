//! [`CodecWork`]: runs compression, decompression and large JSON conversions on blocking threads.
//!
//! One batch or body can take tens of milliseconds, in which a runtime thread could serve thousands
//! of requests. Concurrency is limited, which also bounds the memory for decompressed records.

use std::sync::Arc;

use tokio::sync::Semaphore;
use trimaran_types::limits::BATCH_BYTES_MAX;

use crate::blocking::{self, BlockingTaskError};

/// Inputs up to this size are processed inline, because that is cheaper than switching threads.
const INLINE_BYTES_MAX: usize = 4 * 1024;
/// The number of JSON bytes that cost as much CPU time as one byte of compression.
const JSON_BYTES_PER_CODEC_BYTE: usize = 16;
/// The same for the body of a produce request, so that one of 256 KiB is parsed inline.
const BODY_BYTES_PER_CODEC_BYTE: usize = 64;
/// The maximum number of concurrent jobs per CPU core.
const RUNNING_PER_CORE_MAX: usize = 2;

/// The memory of a job on the largest batch: its records, and their form in JSON or another codec.
const JOB_BYTES_MAX: u64 = 3 * BATCH_BYTES_MAX as u64;

/// Limits concurrent codec jobs. Clones are cheap and share the limit.
#[derive(Debug, Clone)]
pub struct CodecWork {
    permits: Arc<Semaphore>,
}

impl Default for CodecWork {
    fn default() -> Self {
        Self::within(u64::MAX)
    }
}

impl CodecWork {
    /// Allows as many jobs as the processors can run and `memory_bytes` can hold, and at least one. The
    /// size of a batch after decompression is unknown in advance, so each job counts as the largest.
    pub fn within(memory_bytes: u64) -> Self {
        let by_memory = usize::try_from(memory_bytes / JOB_BYTES_MAX).unwrap_or(usize::MAX);
        let jobs = by_memory.clamp(1, trimaran_runtime::parallelism() * RUNNING_PER_CORE_MAX);
        Self {
            permits: Arc::new(Semaphore::new(jobs)),
        }
    }

    /// Converts a JSON size to the equivalent cost in codec bytes.
    pub const fn json_effort(bytes: usize) -> usize {
        bytes / JSON_BYTES_PER_CODEC_BYTE
    }

    /// Converts the size of a produce request's body to the equivalent cost in codec bytes.
    pub const fn body_effort(bytes: usize) -> usize {
        bytes / BODY_BYTES_PER_CODEC_BYTE
    }

    /// Runs `work` on about `bytes` of input: inline if it is small, otherwise on a blocking thread
    /// once a permit is free.
    ///
    /// # Errors
    /// Fails if the runtime is shutting down or `work` panics.
    pub async fn run<T: Send + 'static>(
        &self,
        bytes: usize,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, BlockingTaskError> {
        if bytes <= INLINE_BYTES_MAX {
            return Ok(work());
        }
        let permit = Arc::clone(&self.permits).acquire_owned().await;
        blocking::run_with_permit(permit.map_err(blocking::task_error)?, work).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::poll;

    #[tokio::test]
    async fn small_work_runs_inline_and_large_work_is_offloaded() {
        let codecs = CodecWork::default();
        let caller_thread = std::thread::current().id();
        let thread_for = |bytes| codecs.run(bytes, || std::thread::current().id());
        assert_eq!(thread_for(INLINE_BYTES_MAX).await, Ok(caller_thread));
        assert_ne!(thread_for(INLINE_BYTES_MAX + 1).await, Ok(caller_thread));
    }

    #[tokio::test]
    async fn concurrency_limit_holds_when_callers_are_cancelled() {
        let codecs = CodecWork {
            permits: Arc::new(Semaphore::new(1)),
        };
        let panicked = codecs.run(1 << 20, || panic!("on purpose")).await;
        assert!(panicked.is_err());
        let (release, released) = std::sync::mpsc::channel::<()>();
        let mut first = Box::pin(codecs.run(1 << 20, move || released.recv().unwrap()));
        assert!(poll!(&mut first).is_pending());
        drop(first);
        let mut second = Box::pin(codecs.run(1 << 20, || 2));
        assert!(poll!(&mut second).is_pending());
        assert_eq!(codecs.permits.available_permits(), 0);
        release.send(()).unwrap();
        assert_eq!(second.await, Ok(2));
    }
}
