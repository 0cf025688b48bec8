//! The framing of the fetch streams between brokers: a big-endian `u32` length, followed by that
//! many bytes.

use bytes::{Buf as _, Bytes, BytesMut};

/// The size of the length prefix.
pub const LENGTH_BYTES: usize = 4;

/// The read buffer grows in steps of this size as data arrives, because the length prefix is
/// untrusted.
pub const STEP_BYTES: usize = 1024 * 1024;

/// A frame that exceeds the size limit. The stream must be closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a message of {bytes} bytes exceeds the limit of {bytes_max}")]
pub struct FrameTooLong {
    /// The frame's length.
    pub bytes: usize,
    /// The limit.
    pub bytes_max: usize,
}

/// Removes the first frame from `input` and strips its length prefix. If the frame is incomplete,
/// reserves space for its next part and returns `None`.
///
/// # Errors
/// Fails if the frame has more than `bytes_max` bytes.
pub fn split_frame(input: &mut BytesMut, bytes_max: usize) -> Result<Option<Bytes>, FrameTooLong> {
    let Some(length) = input.first_chunk::<LENGTH_BYTES>() else {
        return Ok(None);
    };
    let bytes = usize::try_from(u32::from_be_bytes(*length)).unwrap_or(usize::MAX);
    if bytes > bytes_max {
        return Err(FrameTooLong { bytes, bytes_max });
    }
    let received = input.len() - LENGTH_BYTES;
    if received < bytes {
        input.reserve((bytes - received).min(STEP_BYTES));
        return Ok(None);
    }
    input.advance(LENGTH_BYTES);
    Ok(Some(input.split_to(bytes).freeze()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn incomplete_frame_stays_in_the_buffer_and_reserves_at_most_one_step() {
        let mut input = BytesMut::from(&b"\0\0\0\x02ab\x7f\0\0\0c"[..]);
        let first = split_frame(&mut input, usize::MAX);
        assert_eq!(first, Ok(Some(Bytes::from_static(b"ab"))));
        assert_eq!(split_frame(&mut input, usize::MAX), Ok(None));
        assert_eq!(&input[..], b"\x7f\0\0\0c");
        assert!((STEP_BYTES..2 * STEP_BYTES).contains(&input.capacity()));
    }
}
