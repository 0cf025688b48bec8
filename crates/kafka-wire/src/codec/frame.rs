//! [`Frame`]: an encoded message as a sequence of buffers, which shares large record buffers
//! instead of copying them.

use std::collections::VecDeque;
use std::io::IoSlice;

use bytes::{Buf, Bytes, BytesMut};

/// A complete request or response, including its length prefix.
#[derive(Debug)]
pub struct Frame {
    buffers: VecDeque<Bytes>,
    remaining_bytes: usize,
}

impl Frame {
    /// Builds a frame from its buffers. `first` must start with a four-byte placeholder for the
    /// length.
    pub(super) fn new(mut first: BytesMut, rest: Vec<Bytes>) -> Self {
        let remaining_bytes = first.len() + rest.iter().map(Bytes::len).sum::<usize>();
        let length = u32::try_from(remaining_bytes - 4).unwrap_or(u32::MAX);
        first[..4].copy_from_slice(&length.to_be_bytes());
        let mut buffers = VecDeque::from(rest);
        buffers.push_front(first.freeze());
        Self {
            buffers,
            remaining_bytes,
        }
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
