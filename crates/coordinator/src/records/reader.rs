//! [`Reader`]: decodes what [`super::writer::Writer`] encodes, and rejects malformed input.

use trimaran_types::TopicId;
use uuid::Uuid;

/// The reason why a key or value cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum DecodeError {
    #[error("unexpected end of data")]
    TooShort,
    #[error("invalid length {0}")]
    Length(i64),
    #[error("a string is not valid UTF-8")]
    InvalidUtf8,
    #[error("version {0} of the value is unknown")]
    Version(i16),
    #[error("invalid value in field '{0}'")]
    Field(&'static str),
}

type DecodeResult<T> = Result<T, DecodeError>;

/// Reads fields from the front of a buffer.
#[derive(Debug, Clone, Copy)]
pub(super) struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    pub(super) const fn new(bytes: &'a [u8]) -> Self {
        Self(bytes)
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn take(&mut self, length: usize) -> DecodeResult<&'a [u8]> {
        let (taken, rest) = self
            .0
            .split_at_checked(length)
            .ok_or(DecodeError::TooShort)?;
        self.0 = rest;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self) -> DecodeResult<[u8; N]> {
        let (taken, rest) = self.0.split_first_chunk().ok_or(DecodeError::TooShort)?;
        self.0 = rest;
        Ok(*taken)
    }

    pub(super) fn i8(&mut self) -> DecodeResult<i8> {
        self.array().map(i8::from_be_bytes)
    }

    pub(super) fn i16(&mut self) -> DecodeResult<i16> {
        self.array().map(i16::from_be_bytes)
    }

    pub(super) fn i32(&mut self) -> DecodeResult<i32> {
        self.array().map(i32::from_be_bytes)
    }

    pub(super) fn i64(&mut self) -> DecodeResult<i64> {
        self.array().map(i64::from_be_bytes)
    }

    /// Reads a topic id. The nil UUID decodes as `None`.
    pub(super) fn topic_id(&mut self) -> DecodeResult<Option<TopicId>> {
        let id = Uuid::from_bytes(self.array()?);
        Ok((!id.is_nil()).then(|| TopicId::from_uuid(id)))
    }

    pub(super) fn varint(&mut self) -> DecodeResult<u32> {
        let mut value = 0_u32;
        for shift in [0, 7, 14, 21, 28] {
            let [byte] = self.array()?;
            value |= u32::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(value);
            }
        }
        Err(DecodeError::Length(i64::from(value)))
    }

    fn text(&mut self, length: usize) -> DecodeResult<&'a str> {
        std::str::from_utf8(self.take(length)?).map_err(|_| DecodeError::InvalidUtf8)
    }

    pub(super) fn string(&mut self) -> DecodeResult<&'a str> {
        self.nullable_string()?.ok_or(DecodeError::Length(-1))
    }

    pub(super) fn nullable_string(&mut self) -> DecodeResult<Option<&'a str>> {
        let length = self.i16()?;
        if length == -1 {
            return Ok(None);
        }
        let length = usize::try_from(length).map_err(|_| DecodeError::Length(length.into()))?;
        self.text(length).map(Some)
    }

    pub(super) fn bytes(&mut self) -> DecodeResult<&'a [u8]> {
        let length = self.array_length()?;
        self.take(length)
    }

    pub(super) fn nullable_bytes(&mut self) -> DecodeResult<Option<&'a [u8]>> {
        match self.i32()? {
            -1 => Ok(None),
            length => {
                let length =
                    usize::try_from(length).map_err(|_| DecodeError::Length(length.into()))?;
                self.take(length).map(Some)
            }
        }
    }

    pub(super) fn array_length(&mut self) -> DecodeResult<usize> {
        let length = self.i32()?;
        usize::try_from(length).map_err(|_| DecodeError::Length(length.into()))
    }

    pub(super) fn compact_nullable_length(&mut self) -> DecodeResult<Option<usize>> {
        let length = self.varint()?.checked_sub(1);
        Ok(length.and_then(|length| usize::try_from(length).ok()))
    }

    pub(super) fn compact_length(&mut self) -> DecodeResult<usize> {
        self.compact_nullable_length()?
            .ok_or(DecodeError::Length(-1))
    }

    pub(super) fn compact_string(&mut self) -> DecodeResult<&'a str> {
        let length = self.compact_length()?;
        self.text(length)
    }

    pub(super) fn compact_nullable_string(&mut self) -> DecodeResult<Option<&'a str>> {
        match self.compact_nullable_length()? {
            Some(length) => self.text(length).map(Some),
            None => Ok(None),
        }
    }

    pub(super) fn compact_bytes(&mut self) -> DecodeResult<&'a [u8]> {
        let length = self.compact_length()?;
        self.take(length)
    }

    /// Reads the tagged fields at the end of a structure and passes each to `read`, which may
    /// ignore it.
    pub(super) fn tagged_fields(
        &mut self,
        mut read: impl FnMut(u32, Reader<'a>) -> DecodeResult<()>,
    ) -> DecodeResult<()> {
        for _ in 0..self.varint()? {
            let tag = self.varint()?;
            let length = self.varint()?;
            let length = usize::try_from(length).map_err(|_| DecodeError::Length(length.into()))?;
            read(tag, Reader(self.take(length)?))?;
        }
        Ok(())
    }
}
