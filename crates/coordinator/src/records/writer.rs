//! [`Writer`]: Kafka's binary encoding, both non-flexible and flexible.

use trimaran_types::TopicId;
use uuid::Uuid;

/// Maximum length of a non-compact string, in bytes.
const STRING_BYTES_MAX: usize = 32_767;

/// Appends fields to a buffer.
#[derive(Debug, Default)]
pub(super) struct Writer(Vec<u8>);

impl Writer {
    /// Creates a writer whose buffer starts with `version`.
    pub(super) fn version(version: i16) -> Self {
        let mut writer = Self::default();
        writer.i16(version);
        writer
    }

    pub(super) fn finish(self) -> Vec<u8> {
        self.0
    }

    pub(super) fn i8(&mut self, value: i8) {
        self.0.extend(value.to_be_bytes());
    }

    pub(super) fn i16(&mut self, value: i16) {
        self.0.extend(value.to_be_bytes());
    }

    pub(super) fn i32(&mut self, value: i32) {
        self.0.extend(value.to_be_bytes());
    }

    pub(super) fn i64(&mut self, value: i64) {
        self.0.extend(value.to_be_bytes());
    }

    /// Writes `value` as an i32, saturating at `i32::MAX`.
    pub(super) fn u32(&mut self, value: u32) {
        self.i32(i32::try_from(value).unwrap_or(i32::MAX));
    }

    pub(super) fn topic_id(&mut self, id: Option<TopicId>) {
        let id = id.map_or(Uuid::nil(), TopicId::as_uuid);
        self.0.extend(id.as_bytes());
    }

    /// Writes an unsigned varint: seven bits per byte, least significant first.
    pub(super) fn varint(&mut self, mut value: u32) {
        while value >= 0x80 {
            self.0
                .push(u8::try_from(value & 0x7f).unwrap_or_default() | 0x80);
            value >>= 7;
        }
        self.0.push(u8::try_from(value).unwrap_or_default());
    }

    /// Writes a string with an i16 length prefix. Ids and topic names always fit. Longer offset
    /// metadata and client ids are truncated.
    pub(super) fn string(&mut self, text: &str) {
        let text = &text[..text.floor_char_boundary(STRING_BYTES_MAX)];
        self.i16(i16::try_from(text.len()).unwrap_or(i16::MAX));
        self.0.extend(text.as_bytes());
    }

    pub(super) fn nullable_string(&mut self, text: Option<&str>) {
        match text {
            Some(text) => self.string(text),
            None => self.i16(-1),
        }
    }

    pub(super) fn bytes(&mut self, bytes: &[u8]) {
        self.array_length(bytes.len());
        self.0.extend(bytes);
    }

    pub(super) fn array_length(&mut self, length: usize) {
        self.i32(i32::try_from(length).expect("lengths in a record are below 2^31"));
    }

    /// Writes a compact length, which is the length plus one because 0 means null.
    pub(super) fn compact_length(&mut self, length: usize) {
        let length = u32::try_from(length).expect("lengths in a record are below 2^31");
        self.varint(length + 1);
    }

    pub(super) fn compact_string(&mut self, text: &str) {
        self.compact_length(text.len());
        self.0.extend(text.as_bytes());
    }

    pub(super) fn compact_bytes(&mut self, bytes: &[u8]) {
        self.compact_length(bytes.len());
        self.0.extend(bytes);
    }

    pub(super) fn compact_nullable_string(&mut self, text: Option<&str>) {
        match text {
            Some(text) => self.compact_string(text),
            None => self.varint(0),
        }
    }

    /// Writes tagged fields, which must be sorted by tag. Readers skip unknown tags.
    pub(super) fn tagged_fields(&mut self, fields: &[(u32, Vec<u8>)]) {
        self.varint(u32::try_from(fields.len()).expect("a record has a few tagged fields"));
        for (tag, bytes) in fields {
            self.varint(*tag);
            self.varint(u32::try_from(bytes.len()).expect("a tagged field is short"));
            self.0.extend(bytes);
        }
    }
}
