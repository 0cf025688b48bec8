//! [`Frame`]: an encoded message as a sequence of buffers, which shares large record buffers
//! instead of copying them.

use std::collections::VecDeque;
use std::io::IoSlice;

use bytes::{Buf, Bytes, BytesMut};

use crate::ErrorCode;

/// A place in a frame at which the sender must insert [external](super::Records::external) batches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Gap {
    /// The number of the frame's own bytes that precede the gap.
    pub position: usize,
    /// The size of the gap, which the frame's length prefix includes.
    pub bytes: usize,
}

/// A complete request or response, including its length prefix.
#[derive(Debug)]
pub struct Frame {
    gaps: Vec<Gap>,
    buffers: VecDeque<Bytes>,
    remaining_bytes: usize,
    errors: Vec<ErrorCode>,
}

impl Frame {
    /// Builds a frame from its buffers. `first` must start with a four-byte placeholder for the
    /// length.
    pub(super) fn new(
        mut first: BytesMut,
        rest: Vec<Bytes>,
        gaps: Vec<Gap>,
        errors: Vec<ErrorCode>,
    ) -> Self {
        let remaining_bytes = first.len() + rest.iter().map(Bytes::len).sum::<usize>();
        let gap_bytes: usize = gaps.iter().map(|gap| gap.bytes).sum();
        let length = u32::try_from(remaining_bytes + gap_bytes - 4).unwrap_or(u32::MAX);
        first[..4].copy_from_slice(&length.to_be_bytes());
        let mut buffers = VecDeque::from(rest);
        buffers.push_front(first.freeze());
        Self {
            gaps,
            buffers,
            remaining_bytes,
            errors,
        }
    }

    /// Returns the distinct error codes in the message, at any depth.
    pub fn errors(&self) -> &[ErrorCode] {
        &self.errors
    }

    /// Removes and returns the gaps, in the order of the message.
    pub fn take_gaps(&mut self) -> Vec<Gap> {
        std::mem::take(&mut self.gaps)
    }
}

impl Buf for Frame {
    fn remaining(&self) -> usize {
        self.remaining_bytes
    }

    fn chunk(&self) -> &[u8] {
        self.buffers.front().map_or(&[], |buffer| buffer)
    }

    fn chunks_vectored<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        let filled = slices.iter_mut().zip(&self.buffers);
        filled
            .map(|(slice, buffer)| *slice = IoSlice::new(buffer))
            .count()
    }

    fn advance(&mut self, mut count: usize) {
        self.remaining_bytes -= count;
        while let Some(buffer) = self.buffers.front_mut() {
            if count < buffer.len() {
                buffer.advance(count);
                return;
            }
            count -= buffer.len();
            self.buffers.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::{Records, Writer};

    #[test]
    fn external_records_leave_gaps_that_count_towards_the_length() {
        let mut writer = Writer::framed();
        writer.records(&Records::external(100));
        writer.records(&Bytes::from(vec![7; 5_000]).into());
        writer.records(&Records::external(30));
        writer.i8(9);
        let mut frame = writer.finish();
        let gaps = [(8, 100), (5_016, 30)].map(|(position, bytes)| Gap { position, bytes });
        assert_eq!(frame.take_gaps(), gaps);
        assert_eq!(frame.remaining(), 5_017);
        let lengths = [frame.get_u32(), frame.get_u32(), frame.get_u32()];
        assert_eq!(lengths, [5_013 + 130, 100, 5_000]);
    }
}
