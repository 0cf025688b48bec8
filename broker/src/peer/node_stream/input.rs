//! Manages the read buffer of a stream.

use bytes::BytesMut;

/// The minimum spare capacity for a read. With less, a read is unlikely to get all the available
/// data.
const SPACE_BYTES_MIN: usize = 8 * 1024;

/// Reserves `bytes` more capacity, but only when little is left. Frames that were split off still
/// reference the old allocation, so reserving before every read would allocate every time.
pub(crate) fn reserve_input(input: &mut BytesMut, bytes: usize) {
    if input.capacity() - input.len() < SPACE_BYTES_MIN.min(bytes) {
        input.reserve(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buffer_is_reallocated_only_when_nearly_full() {
        let mut input = BytesMut::new();
        reserve_input(&mut input, 64 * 1024);
        assert!(input.capacity() >= 64 * 1024);
        let start = input.as_ptr();
        let mut frames = Vec::new();
        for _ in 0..50 {
            input.extend_from_slice(&[1; 1_000]);
            frames.push(input.split());
            reserve_input(&mut input, 64 * 1024);
        }
        assert_eq!(
            input.as_ptr(),
            start.wrapping_add(50_000),
            "the buffer was not reallocated"
        );
        input.extend_from_slice(&[1; 10_000]);
        frames.push(input.split());
        reserve_input(&mut input, 64 * 1024);
        assert!(input.capacity() >= 64 * 1024);
    }
}
