//! [`Writer`]: encodes the fields of a response in order.

use bytes::{BufMut as _, Bytes, BytesMut};
use trimaran_data_plane::byte_budget::ByteShare;
use uuid::Uuid;

use super::Response;

/// Buffers of at least this size are sent by reference instead of being copied.
const SHARED_BYTES_MIN: usize = 4 * 1024;

/// Encodes the fields of a message in order.
#[derive(Debug)]
pub(crate) struct Writer {
    /// The completed buffers that precede `current`.
    completed: Vec<Bytes>,
    current: BytesMut,
    is_flexible: bool,
    /// The response's share of the memory budget for responses.
    share: Option<ByteShare>,
}

impl Writer {
    /// Starts a response and writes its header, which has tagged fields if `has_tags` is set.
    pub(crate) fn response(correlation_id: i32, has_tags: bool, is_flexible: bool) -> Self {
        let mut writer = Self {
            completed: Vec::new(),
            current: BytesMut::with_capacity(256),
            is_flexible: has_tags,
            share: None,
        };
        // Placeholder for the total length, which `finish` fills in.
        writer.i32(0);
        writer.i32(correlation_id);
        writer.tags();
        writer.is_flexible = is_flexible;
        writer
    }

    /// Creates a non-flexible writer without a header, for data that is embedded in a response.
    pub(crate) fn plain() -> Self {
        Self {
            completed: Vec::new(),
            current: BytesMut::new(),
            is_flexible: false,
            share: None,
        }
    }

    /// Creates a flexible writer without a header, for data that is embedded in a response.
    pub(crate) fn plain_flexible() -> Self {
        Self {
            is_flexible: true,
            ..Self::plain()
        }
    }

    /// Returns the bytes written since [`Self::plain`]. Must not be used after writing a buffer
    /// large enough to be shared.
    pub(crate) fn into_bytes(self) -> Bytes {
        self.current.freeze()
    }

    /// Completes the response for sending.
    pub(crate) fn finish(mut self) -> Response {
        self.completed.push(self.current.freeze());
        Response::new(self.completed, self.share)
    }

    /// Holds a share of the memory budget until the response has been sent.
    pub(crate) fn hold_share(&mut self, share: ByteShare) {
        self.share = Some(share);
    }

    pub(crate) fn bool(&mut self, value: bool) {
        self.current.put_u8(value.into());
    }

    pub(crate) fn i8(&mut self, value: i8) {
        self.current.put_i8(value);
    }

    pub(crate) fn i16(&mut self, value: i16) {
        self.current.put_i16(value);
    }

    pub(crate) fn i32(&mut self, value: i32) {
        self.current.put_i32(value);
    }

    pub(crate) fn i64(&mut self, value: i64) {
        self.current.put_i64(value);
    }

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

    fn write_length32(&mut self, length: Option<usize>) {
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

    pub(crate) fn string(&mut self, text: &str) {
        self.nullable_string(Some(text));
    }

    /// Writes a byte array. Large buffers are shared instead of copied.
    pub(crate) fn bytes(&mut self, bytes: Bytes) {
        self.concatenated_bytes(&[bytes]);
    }

    /// Writes several buffers as one byte array. Large buffers are shared instead of copied.
    pub(crate) fn concatenated_bytes(&mut self, concatenated_bytes: &[Bytes]) {
        self.write_length32(Some(concatenated_bytes.iter().map(Bytes::len).sum()));
        for buffer in concatenated_bytes {
            if buffer.len() < SHARED_BYTES_MIN {
                self.current.put_slice(buffer);
            } else {
                let before = self.current.split();
                self.completed.extend([before.freeze(), buffer.clone()]);
            }
        }
    }

    /// Writes an array, encoding each element with `element`.
    pub(crate) fn array<T>(
        &mut self,
        elements: impl IntoIterator<Item = T, IntoIter: ExactSizeIterator>,
        mut element: impl FnMut(&mut Self, T),
    ) {
        let elements = elements.into_iter();
        self.write_length32(Some(elements.len()));
        for item in elements {
            element(self, item);
        }
    }

    /// Writes an array of structs, encoding each with `element` and ending it with empty tagged
    /// fields.
    pub(crate) fn structs<T>(
        &mut self,
        elements: impl IntoIterator<Item = T, IntoIter: ExactSizeIterator>,
        mut element: impl FnMut(&mut Self, T),
    ) {
        self.array(elements, |reply, item| {
            element(reply, item);
            reply.tags();
        });
    }

    /// Writes a null array.
    pub(crate) fn null_array(&mut self) {
        self.write_length32(None);
    }

    /// Writes the tagged fields that end a structure in flexible versions. A field's index is its tag, and empty
    /// fields are omitted.
    pub(crate) fn tagged(&mut self, fields: &[Bytes]) {
        if !self.is_flexible {
            return;
        }
        let present = fields.iter().enumerate().filter(|(_, it)| !it.is_empty());
        self.varint(present.clone().count());
        for (tag, field) in present {
            self.varint(tag);
            self.varint(field.len());
            self.current.put_slice(field);
        }
    }

    /// Ends a struct with no tagged fields. Does nothing in non-flexible versions. A tagged field
    /// with its default value must be omitted, because librdkafka before 2.2 misparses the rest of
    /// the response.
    pub(crate) fn tags(&mut self) {
        if self.is_flexible {
            self.current.put_u8(0);
        }
    }
}
