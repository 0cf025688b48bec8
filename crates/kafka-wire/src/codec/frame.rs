//! [`Frame`]: an encoded message as a sequence of buffers, which shares large record buffers
//! instead of copying them.

use std::collections::VecDeque;
use std::io::IoSlice;

use bytes::{Buf, Bytes};

/// A complete request or response, including its length prefix.
#[derive(Debug)]
pub struct Frame {
    buffers: VecDeque<Bytes>,
    remaining_bytes: usize,
}

impl Frame {
    /// Builds a frame from `buffers`, the first of which must start with a four-byte placeholder
    /// for the length.
    pub(super) fn new(mut buffers: Vec<Bytes>) -> Self {
        let remaining_bytes: usize = buffers.iter().map(Bytes::len).sum();
        let length = u32::try_from(remaining_bytes.saturating_sub(4)).unwrap_or(u32::MAX);
        let mut framed = VecDeque::with_capacity(buffers.len() + 1);
        framed.push_back(Bytes::copy_from_slice(&length.to_be_bytes()));
        if let Some(first) = buffers.first_mut() {
            first.advance(4.min(first.len()));
        }
        framed.extend(buffers);
        Self {
            buffers: framed,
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
