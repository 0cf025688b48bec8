//! [`Writer`]: the fields of an answer, one after the other.

use bytes::{BufMut as _, Bytes, BytesMut};
use trimaran_data_plane::byte_budget::ByteShare;
use uuid::Uuid;

use super::Response;

/// Bytes from which on records are sent from where they lie, and not copied.
const SHARED_BYTES_MIN: usize = 4 * 1024;

/// Writes the fields of a message in their order.
#[derive(Debug)]
pub(crate) struct Writer {
    /// What is behind us, in pieces.
    done: Vec<Bytes>,
    open: BytesMut,
    is_flexible: bool,
    /// The answer's share of the memory for answers.
    share: Option<ByteShare>,
}

impl Writer {
    /// An answer whose header has tagged fields, or none.
    pub(crate) fn response(correlation_id: i32, has_tags: bool, is_flexible: bool) -> Self {
        let mut writer = Self {
            done: Vec::new(),
            open: BytesMut::with_capacity(256),
            is_flexible: has_tags,
            share: None,
        };
        // The length of all, which is known at the end.
        writer.i32(0);
        writer.i32(correlation_id);
        writer.tags();
        writer.is_flexible = is_flexible;
        writer
    }

    /// Bytes that an answer carries, in the form of the first versions.
    pub(crate) fn plain() -> Self {
        Self {
            done: Vec::new(),
            open: BytesMut::new(),
            is_flexible: false,
            share: None,
        }
    }

    /// The same in the form of flexible versions.
    pub(crate) fn plain_flexible() -> Self {
        Self {
            is_flexible: true,
            ..Self::plain()
        }
    }

    /// What was written since [`Self::plain`]; for fields that are copied.
    pub(crate) fn into_bytes(self) -> Bytes {
        self.open.freeze()
    }

    /// The whole answer, as it is sent.
    pub(crate) fn finish(mut self) -> Response {
        self.done.push(self.open.freeze());
        Response::new(self.done, self.share)
    }

    /// Keeps a share of memory until the answer is sent.
    pub(crate) fn keep(&mut self, share: ByteShare) {
        self.share = Some(share);
    }

    pub(crate) fn bool(&mut self, value: bool) {
        self.open.put_u8(value.into());
    }

    pub(crate) fn i8(&mut self, value: i8) {
        self.open.put_i8(value);
    }

    pub(crate) fn i16(&mut self, value: i16) {
        self.open.put_i16(value);
    }

    pub(crate) fn i32(&mut self, value: i32) {
        self.open.put_i32(value);
    }

    pub(crate) fn i64(&mut self, value: i64) {
        self.open.put_i64(value);
    }

    pub(crate) fn uuid(&mut self, value: Uuid) {
        self.open.put_u128(value.as_u128());
    }

    fn varint(&mut self, mut value: usize) {
        while value >= 0x80 {
            // The lowest seven bits fit.
            self.open.put_u8((value & 0x7f) as u8 | 0x80);
            value >>= 7;
        }
        self.open.put_u8(value as u8);
    }

    fn long_length(&mut self, length: Option<usize>) {
        if self.is_flexible {
            self.varint(length.map_or(0, |length| length + 1));
        } else {
            // An answer is far smaller than an i32 counts.
            let length = length.map(|length| i32::try_from(length).unwrap_or(i32::MAX));
            self.i32(length.unwrap_or(-1));
        }
    }

    /// A text, or none.
    pub(crate) fn nullable_string(&mut self, text: Option<&str>) {
        let text = text.map(|text| {
            // Longer ones are messages for people; names are checked when they come in.
            let end = text.floor_char_boundary(text.len().min(i16::MAX as usize));
            &text[..end]
        });
        if self.is_flexible {
            self.varint(text.map_or(0, |text| text.len() + 1));
        } else {
            let length = text.map(|text| i16::try_from(text.len()).unwrap_or(i16::MAX));
            self.i16(length.unwrap_or(-1));
        }
        self.open.put_slice(text.unwrap_or_default().as_bytes());
    }

    pub(crate) fn string(&mut self, text: &str) {
        self.nullable_string(Some(text));
    }

    /// Bytes; many are shared, not copied.
    pub(crate) fn bytes(&mut self, bytes: Bytes) {
        self.pieces(&[bytes]);
    }

    /// The same of bytes that lie in several places.
    pub(crate) fn pieces(&mut self, pieces: &[Bytes]) {
        self.long_length(Some(pieces.iter().map(Bytes::len).sum()));
        for piece in pieces {
            if piece.len() < SHARED_BYTES_MIN {
                self.open.put_slice(piece);
            } else {
                let before = self.open.split();
                self.done.extend([before.freeze(), piece.clone()]);
            }
        }
    }

    /// An array, each element written by `element`.
    pub(crate) fn array<T>(
        &mut self,
        elements: impl IntoIterator<Item = T, IntoIter: ExactSizeIterator>,
        mut element: impl FnMut(&mut Self, T),
    ) {
        let elements = elements.into_iter();
        self.long_length(Some(elements.len()));
        for each in elements {
            element(self, each);
        }
    }

    /// An array of structures, each written by `element` up to its tagged fields, of which it has none.
    pub(crate) fn structs<T>(
        &mut self,
        elements: impl IntoIterator<Item = T, IntoIter: ExactSizeIterator>,
        mut element: impl FnMut(&mut Self, T),
    ) {
        self.array(elements, |reply, each| {
            element(reply, each);
            reply.tags();
        });
    }

    /// An array that is absent.
    pub(crate) fn no_array(&mut self) {
        self.long_length(None);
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
            self.open.put_slice(field);
        }
    }

    /// No tagged fields, at the end of a structure; nothing where there can be none. One that has its
    /// default must not be sent: librdkafka before 2.2 loses its place behind it.
    pub(crate) fn tags(&mut self) {
        if self.is_flexible {
            self.open.put_u8(0);
        }
    }
}
