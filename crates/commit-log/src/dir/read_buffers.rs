//! [`ReadBuffers`]: a pool of reusable buffers for file reads.
//!
//! The kernel zeroes fresh memory page by page on first use, which costs more than copying file
//! data into it. Allocators return large blocks to the kernel immediately, so without a pool every
//! read would pay that cost. A buffer keeps its old contents, so that it need not be zeroed again either.

use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;

/// Smaller buffers are not pooled, because the allocator already reuses them.
const BYTES_MIN: usize = 64 * 1024;

/// The default limit on the total capacity of idle buffers.
const IDLE_BYTES_MAX: usize = 32 * 1024 * 1024;

/// A pool of reusable read buffers.
#[derive(Debug)]
pub struct ReadBuffers {
    idle: Mutex<IdleBuffers>,
    idle_bytes_max: usize,
}

impl Default for ReadBuffers {
    fn default() -> Self {
        Self::new(IDLE_BYTES_MAX)
    }
}

#[derive(Debug, Default)]
struct IdleBuffers {
    /// In order of release, so the last buffer is the most likely to be in the CPU cache.
    buffers: Vec<Vec<u8>>,
    bytes: usize,
    /// The number of leading buffers that were not used since the last [`ReadBuffers::free_idle`].
    untouched: usize,
    evictions: u64,
}

impl ReadBuffers {
    /// Creates a pool that keeps idle buffers with a total capacity of at most `idle_bytes_max`.
    pub(crate) fn new(idle_bytes_max: usize) -> Self {
        Self {
            idle: Mutex::default(),
            idle_bytes_max,
        }
    }

    /// Returns a buffer with capacity for `bytes_max`. The caller must replace its contents.
    pub(crate) fn take(self: &Arc<Self>, bytes_max: usize) -> ReadBuffer {
        let pooled = match bytes_max {
            ..BYTES_MIN => None,
            _ => self.idle.lock().take(bytes_max),
        };
        ReadBuffer {
            bytes: pooled.unwrap_or_else(|| Vec::with_capacity(bytes_max)),
            pool: Arc::clone(self),
        }
    }

    /// Returns how often the limit has caused an eviction.
    pub fn evictions(&self) -> u64 {
        self.idle.lock().evictions
    }

    /// Frees the buffers that were not used since the last call.
    pub fn free_idle(&self) {
        let mut idle = self.idle.lock();
        let untouched = idle.untouched;
        let freed: Vec<_> = idle.buffers.drain(..untouched).collect();
        idle.bytes -= freed.iter().map(Vec::capacity).sum::<usize>();
        idle.untouched = idle.buffers.len();
        drop(idle);
    }
}

impl IdleBuffers {
    /// Takes the most recent buffer that is large enough but not much larger, because a read fills
    /// the whole capacity.
    fn take(&mut self, bytes_max: usize) -> Option<Vec<u8>> {
        let fits = |it: &Vec<u8>| (bytes_max..=bytes_max + bytes_max / 8).contains(&it.capacity());
        let at = self.buffers.iter().rposition(fits)?;
        let buffer = self.buffers.remove(at);
        self.bytes -= buffer.capacity();
        self.untouched = self.untouched.min(at);
        Some(buffer)
    }

    fn release(&mut self, buffer: Vec<u8>, bytes_max: usize) {
        self.bytes += buffer.capacity();
        self.buffers.push(buffer);
        while self.bytes > bytes_max {
            self.evictions += 1;
            self.bytes -= self.buffers.remove(0).capacity();
            self.untouched = self.untouched.saturating_sub(1);
        }
    }
}

/// A buffer that returns to its pool when dropped.
#[derive(Debug)]
pub(crate) struct ReadBuffer {
    bytes: Vec<u8>,
    pool: Arc<ReadBuffers>,
}

impl ReadBuffer {
    /// Returns the first `length` bytes to read into. They may be those of an earlier read.
    pub(crate) fn initialised(&mut self, length: usize) -> &mut [u8] {
        if self.bytes.len() < length {
            self.bytes.resize(length, 0);
        }
        &mut self.bytes[..length]
    }

    /// Returns the first `length` bytes. A short prefix is copied, so that it does not pin the
    /// whole buffer.
    pub(crate) fn into_prefix(mut self, length: usize) -> Bytes {
        let bytes_max = self.bytes.capacity();
        if length < bytes_max / 2 {
            return Bytes::copy_from_slice(&self.bytes[..length]);
        }
        let mut bytes = match bytes_max {
            ..BYTES_MIN => Bytes::from(std::mem::take(&mut self.bytes)),
            _ => Bytes::from_owner(self),
        };
        bytes.truncate(length);
        bytes
    }
}

impl AsRef<[u8]> for ReadBuffer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for ReadBuffer {
    fn drop(&mut self) {
        if self.bytes.capacity() >= BYTES_MIN {
            self.pool
                .idle
                .lock()
                .release(std::mem::take(&mut self.bytes), self.pool.idle_bytes_max);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1024 * 1024;

    fn read(buffers: &Arc<ReadBuffers>, bytes: usize) -> Bytes {
        let mut buffer = buffers.take(bytes);
        buffer.initialised(bytes).fill(7);
        buffer.into_prefix(bytes)
    }

    #[test]
    fn buffer_is_reused_after_its_last_reference_is_dropped() {
        let buffers = Arc::new(ReadBuffers::default());
        let first = read(&buffers, MIB);
        let part = first.slice(5..9);
        let address = first.as_ptr();
        drop(first);
        assert_ne!(
            read(&buffers, MIB).as_ptr(),
            address,
            "a part is still held"
        );
        drop(part);
        assert_eq!(read(&buffers, MIB).as_ptr(), address);
        assert_ne!(
            read(&buffers, MIB / 2).as_ptr(),
            address,
            "a much larger buffer is not reused"
        );
    }

    #[test]
    fn short_prefix_does_not_pin_the_buffer() {
        let buffers = Arc::new(ReadBuffers::default());
        let mut buffer = buffers.take(MIB);
        buffer.initialised(MIB).fill(7);
        let part = buffer.into_prefix(1000);
        assert_eq!(part, vec![7; 1000]);
        assert_eq!(buffers.idle.lock().bytes, MIB);
    }

    #[test]
    fn short_prefix_does_not_pin_an_unpooled_buffer() {
        let mut buffer = Arc::new(ReadBuffers::default()).take(BYTES_MIN - 1);
        buffer.initialised(BYTES_MIN - 1).fill(7);
        let part = buffer.into_prefix(100).try_into_mut().unwrap();
        assert_eq!(part.capacity(), 100);
    }

    #[test]
    fn idle_buffers_are_bounded_and_freed_when_unused() {
        let buffers = Arc::new(ReadBuffers::default());
        let in_use: Vec<_> = (0..40).map(|_| read(&buffers, MIB)).collect();
        drop(in_use);
        assert_eq!(buffers.idle.lock().bytes, IDLE_BYTES_MAX);
        buffers.free_idle();
        assert_eq!(
            buffers.idle.lock().bytes,
            IDLE_BYTES_MAX,
            "the buffers were just released"
        );
        drop((read(&buffers, MIB), read(&buffers, MIB)));
        buffers.free_idle();
        assert_eq!(buffers.idle.lock().bytes, 2 * MIB);
        buffers.free_idle();
        assert_eq!(buffers.idle.lock().bytes, 0);
    }

    #[test]
    fn concurrent_readers_get_large_enough_buffers_within_the_limit() {
        let buffers = &Arc::new(ReadBuffers::new(4 * BYTES_MIN));
        std::thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(move || {
                    for round in 0..2_000 {
                        let bytes = BYTES_MIN * (1 + round % 3);
                        assert!(buffers.take(bytes).bytes.capacity() >= bytes);
                        if round % 16 == 0 {
                            buffers.free_idle();
                        }
                    }
                });
            }
        });
        let idle = buffers.idle.lock();
        assert_eq!(
            idle.bytes,
            idle.buffers.iter().map(Vec::capacity).sum::<usize>()
        );
        assert!(idle.bytes <= 4 * BYTES_MIN);
    }
}
