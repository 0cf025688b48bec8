//! [`Writer`]: encodes the fields of a message in order.

use bytes::{BufMut as _, Bytes, BytesMut};
use uuid::Uuid;

use super::frame::Gap;
use super::{Codec, Frame, Records};
use crate::ErrorCode;

/// Buffers of at least this size are sent by reference instead of being copied.
const SHARED_BYTES_MIN: usize = 4 * 1024;
/// The initial capacity of a frame, which holds most responses without records.
const FRAME_BYTES_INITIAL: usize = 256;

/// Encodes the fields of a message in order.
#[derive(Debug)]
pub struct Writer {
    /// The first completed buffer. It stays mutable, because a frame's length is known only at the end.
    first: Option<BytesMut>,
    /// The other completed buffers that precede `current`.
    completed: Vec<Bytes>,
    current: BytesMut,
    gaps: Vec<Gap>,
    is_flexible: bool,
    errors: Vec<ErrorCode>,
}

impl Writer {
    /// Creates a writer without a length prefix, for data that is embedded in a message.
    pub(crate) fn new(is_flexible: bool) -> Self {
        Self {
            first: None,
            completed: Vec::new(),
            current: BytesMut::new(),
            gaps: Vec::new(),
            errors: Vec::new(),
            is_flexible,
        }
    }

    /// Starts a frame, in the non-flexible encoding.
    pub(crate) fn framed() -> Self {
        let mut writer = Self::new(false);
        writer.current.reserve(FRAME_BYTES_INITIAL);
        // Placeholder for the total length, which `finish` fills in.
        writer.i32(0);
        writer
    }

    /// Writes an error code, and notes it for [`Frame::errors`].
    pub(crate) fn error_code(&mut self, code: ErrorCode) {
        if code != ErrorCode::NONE && !self.errors.contains(&code) {
            self.errors.push(code);
        }
        self.i16(code.0);
    }

    /// Switches the encoding, for writing the body after the header.
    pub(crate) const fn set_flexible(&mut self, is_flexible: bool) {
        self.is_flexible = is_flexible;
    }

    /// Returns the bytes of embedded data as one buffer.
    pub(crate) fn into_bytes(self) -> Bytes {
        let (mut bytes, rest) = self.into_buffers();
        for buffer in &rest {
            bytes.put_slice(buffer);
        }
        bytes.freeze()
    }

    /// Completes a frame for sending.
    pub(crate) fn finish(mut self) -> Frame {
        let gaps = std::mem::take(&mut self.gaps);
        let errors = std::mem::take(&mut self.errors);
        let (first, rest) = self.into_buffers();
        Frame::new(first, rest, gaps, errors)
    }

    /// Returns the first buffer, and those that follow it.
    fn into_buffers(mut self) -> (BytesMut, Vec<Bytes>) {
        let Some(first) = self.first else {
            return (self.current, self.completed);
        };
        self.completed.push(self.current.freeze());
        (first, self.completed)
    }

    /// Writes a boolean.
    #[inline]
    pub(crate) fn bool(&mut self, value: bool) {
        self.current.put_u8(value.into());
    }

    /// Writes an 8-bit integer.
    #[inline]
    pub(crate) fn i8(&mut self, value: i8) {
        self.current.put_i8(value);
    }

    /// Writes a 16-bit integer.
    #[inline]
    pub(crate) fn i16(&mut self, value: i16) {
        self.current.put_i16(value);
    }

    /// Writes a 32-bit integer.
    #[inline]
    pub(crate) fn i32(&mut self, value: i32) {
        self.current.put_i32(value);
    }

    /// Writes a 64-bit integer.
    #[inline]
    pub(crate) fn i64(&mut self, value: i64) {
        self.current.put_i64(value);
    }

    /// Writes a UUID.
    #[inline]
    pub(crate) fn uuid(&mut self, value: Uuid) {
        self.current.put_u128(value.as_u128());
    }

    fn varint(&mut self, mut value: usize) {
        while value >= 0x80 {
            // The mask keeps seven bits, so the cast is lossless.
            self.current.put_u8((value & 0x7f) as u8 | 0x80);
            value >>= 7;
        }
        self.current.put_u8(value as u8);
    }

    pub(super) fn write_length32(&mut self, length: Option<usize>) {
        if self.is_flexible {
            self.varint(length.map_or(0, |length| length + 1));
        } else {
            // Responses are far smaller than `i32::MAX` bytes.
            let length = length.map(|length| i32::try_from(length).unwrap_or(i32::MAX));
            self.i32(length.unwrap_or(-1));
        }
    }

    /// Writes a nullable string.
    pub(crate) fn nullable_string(&mut self, text: Option<&str>) {
        let text = text.map(|text| {
            // Only error messages can be long enough to be truncated; names are validated on input.
            let end = text.floor_char_boundary(text.len().min(i16::MAX as usize));
            &text[..end]
        });
        if self.is_flexible {
            self.varint(text.map_or(0, |text| text.len() + 1));
        } else {
            let length = text.map(|text| i16::try_from(text.len()).unwrap_or(i16::MAX));
            self.i16(length.unwrap_or(-1));
        }
        self.current.put_slice(text.unwrap_or_default().as_bytes());
    }

    /// Writes a string.
    pub(crate) fn string(&mut self, text: &str) {
        self.nullable_string(Some(text));
    }

    /// Writes several buffers as one byte array. Large buffers are shared instead of copied.
    pub(crate) fn buffers<'a>(&mut self, buffers: impl Iterator<Item = &'a Bytes> + Clone) {
        self.write_length32(Some(buffers.clone().map(Bytes::len).sum()));
        self.put_buffers(buffers);
    }

    /// Writes record batches as one byte array, and leaves a gap for the external ones.
    pub(super) fn records(&mut self, records: &Records) {
        self.write_length32(Some(records.len()));
        self.put_buffers(records.buffers());
        if records.external_bytes() > 0 {
            let first = self.first.as_ref().map_or(0, BytesMut::len);
            let completed: usize = self.completed.iter().map(Bytes::len).sum();
            self.gaps.push(Gap {
                position: first + completed + self.current.len(),
                bytes: records.external_bytes(),
            });
        }
    }

    fn put_buffers<'a>(&mut self, buffers: impl Iterator<Item = &'a Bytes>) {
        for buffer in buffers {
            if buffer.len() < SHARED_BYTES_MIN {
                self.current.put_slice(buffer);
            } else {
                let before = self.current.split();
                match self.first {
                    None => self.first = Some(before),
                    Some(_) => self.completed.push(before.freeze()),
                }
                self.completed.push(buffer.clone());
            }
        }
    }

    /// Writes the number of tagged fields that end a struct. Does nothing in non-flexible versions.
    #[inline]
    pub(crate) fn tag_count(&mut self, count: usize) {
        if self.is_flexible {
            self.varint(count);
        }
    }

    /// Writes one tagged field.
    pub(crate) fn encode_tagged(&mut self, tag: usize, value: &impl Codec, version: i16) {
        let mut field = Self::new(true);
        value.encode(&mut field, version);
        self.tagged_bytes(tag, &field.into_bytes());
    }

    pub(super) fn tagged_bytes(&mut self, tag: usize, value: &[u8]) {
        if self.is_flexible {
            self.varint(tag);
            self.varint(value.len());
            self.current.put_slice(value);
        }
    }
}
