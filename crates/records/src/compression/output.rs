//! [`Output`]: a size-limited buffer for decompressed bytes.
//!
//! The buffer doubles as the output grows and never exceeds the limit. During reallocation both
//! buffers exist, so peak memory is at most twice the limit and less than three times the output.

use std::io::Read;

use super::error::CodecError;

/// The initial estimate of the compression ratio, for codecs that do not declare their output size.
const GUESS_RATIO: usize = 3;
const GUESS_BYTES_MIN: usize = 256;

/// The bytes decompressed so far, and their size limit.
#[derive(Debug)]
pub(super) struct Output {
    /// The output, followed by stale bytes. Keeping those saves zeroing the space for the next block, which costs more
    /// than decoding a small one.
    buffer: Vec<u8>,
    /// The size of the output.
    filled: usize,
    bytes_max: usize,
}

impl Output {
    /// Creates an empty buffer limited to `bytes_max`.
    pub(super) const fn new(bytes_max: usize) -> Self {
        Self::reusing(Vec::new(), bytes_max)
    }

    /// An empty output that overwrites `buffer`.
    pub(super) const fn reusing(buffer: Vec<u8>, bytes_max: usize) -> Self {
        Self {
            buffer,
            filled: 0,
            bytes_max,
        }
    }

    /// Discards the bytes decompressed so far. They still count towards the limit.
    pub(super) const fn discard(&mut self) {
        self.bytes_max = self.remaining();
        self.filled = 0;
    }

    /// Lets a streaming decoder write up to `chunk_bytes`. `decode` returns the number of bytes that it wrote, or
    /// `None` at the end of its input, in which case this function returns `false`.
    ///
    /// # Errors
    /// [`CodecError::TooLarge`] if the chunk exceeds the limit, or the decoder's error.
    pub(super) fn append_chunk(
        &mut self,
        chunk_bytes: usize,
        decode: impl FnOnce(&mut [u8]) -> Result<Option<usize>, CodecError>,
    ) -> Result<bool, CodecError> {
        let written = decode(self.spare(chunk_bytes))?;
        self.filled += written.unwrap_or(0);
        if self.filled > self.bytes_max {
            return Err(CodecError::TooLarge);
        }
        Ok(written.is_some())
    }

    /// Returns how many more bytes the limit allows.
    pub(super) const fn remaining(&self) -> usize {
        self.bytes_max.saturating_sub(self.filled)
    }

    /// Calls `fill` on `additional_bytes` of space with arbitrary contents, and keeps the number of
    /// bytes that `fill` returns.
    ///
    /// # Errors
    /// Returns [`CodecError::TooLarge`] if the limit would be exceeded, or the error from `fill`.
    pub(super) fn append(
        &mut self,
        additional_bytes: usize,
        fill: impl FnOnce(&mut [u8]) -> Result<usize, CodecError>,
    ) -> Result<(), CodecError> {
        if additional_bytes > self.remaining() {
            return Err(CodecError::TooLarge);
        }
        self.filled += fill(self.spare(additional_bytes))?;
        Ok(())
    }

    /// Returns exactly `bytes` of space after the output, so that a decoder behaves the same in a new buffer and in a
    /// larger, reused one.
    fn spare(&mut self, bytes: usize) -> &mut [u8] {
        let end = self.filled + bytes;
        if end > self.buffer.len() {
            self.reserve(end, self.bytes_max);
            self.buffer.resize(end, 0);
        }
        self.buffer.get_mut(self.filled..end).unwrap_or_default()
    }

    /// Appends everything that `decoder` produces from a compressed block of `block_bytes`.
    ///
    /// # Errors
    /// Returns [`CodecError::TooLarge`] if the limit is exceeded, or [`CodecError::Malformed`] if
    /// the decoder fails.
    pub(super) fn append_all(
        &mut self,
        mut decoder: impl Read,
        block_bytes: usize,
    ) -> Result<(), CodecError> {
        // Read one byte past the limit to detect oversized output.
        let capacity_max = self.bytes_max.saturating_add(1);
        let guess = block_bytes.saturating_mul(GUESS_RATIO);
        let mut end = guess.max(GUESS_BYTES_MIN).min(capacity_max);
        self.buffer.truncate(self.filled);
        loop {
            self.reserve(end, capacity_max);
            let additional_bytes = end.saturating_sub(self.filled);
            let limit = u64::try_from(additional_bytes).unwrap_or(u64::MAX);
            let mut piece = decoder.by_ref().take(limit);
            let read_result = piece.read_to_end(&mut self.buffer);
            self.filled = self.buffer.len();
            if read_result.map_err(CodecError::malformed)? < additional_bytes {
                return Ok(());
            }
            if self.filled > self.bytes_max {
                return Err(CodecError::TooLarge);
            }
            end = end.saturating_mul(2).min(capacity_max);
        }
    }

    /// Reserves capacity for at least `end` bytes in total, doubling where possible to avoid later
    /// copies.
    fn reserve(&mut self, end: usize, capacity_max: usize) {
        if end > self.buffer.capacity() {
            let doubled = self.buffer.capacity().saturating_mul(2).min(capacity_max);
            self.buffer
                .reserve_exact(doubled.max(end).saturating_sub(self.buffer.len()));
        }
    }

    /// Returns the output so far.
    #[inline]
    pub(super) fn bytes(&self) -> &[u8] {
        self.buffer.get(..self.filled).unwrap_or_default()
    }

    pub(super) fn into_bytes(mut self) -> Vec<u8> {
        self.buffer.truncate(self.filled);
        self.buffer
    }

    /// Empties the output and returns its buffer for [`Self::reusing`].
    pub(super) fn take_buffer(&mut self) -> Vec<u8> {
        self.filled = 0;
        std::mem::take(&mut self.buffer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn capacity_stays_within_the_limit_and_twice_the_output() {
        for (bytes, bytes_max) in [(0, 0), (0, 10), (10, 10), (700, 10_000), (9_000, 10_000)] {
            let mut output = Output::new(bytes_max);
            let plain = vec![7; bytes];
            output.append_all(&plain[..], 1).unwrap();
            assert_eq!(output.bytes(), plain);
            let allocated = output.buffer.capacity();
            assert!(allocated <= bytes_max + 1, "{allocated} of {bytes_max}");
            assert!(
                allocated <= (2 * bytes).max(GUESS_BYTES_MIN),
                "{allocated} of {bytes}"
            );
            let mut output = Output::new(bytes_max);
            for piece in plain.chunks(99) {
                let copy = |buffer: &mut [u8]| {
                    buffer[..piece.len()].copy_from_slice(piece);
                    Ok(piece.len())
                };
                output.append(piece.len(), copy).unwrap();
            }
            assert!(output.buffer.capacity() <= bytes_max);
            assert_eq!(output.into_bytes(), plain);
        }
    }

    #[test]
    fn output_one_byte_over_the_limit_is_rejected() {
        let mut output = Output::new(10);
        assert_eq!(
            output.append(11, |buffer| Ok(buffer.len())),
            Err(CodecError::TooLarge)
        );
        assert_eq!(output.append(10, |_| Ok(4)), Ok(()));
        assert_eq!((output.bytes().len(), output.remaining()), (4, 6));
        let endless = std::io::repeat(1);
        assert_eq!(output.append_all(endless, 1), Err(CodecError::TooLarge));
        assert!(output.buffer.capacity() <= 11);
    }
}
