//! [`Reader`]: decodes the fields of a message in order, within fixed bounds.

use std::borrow::Cow;

use bytes::{Buf as _, Bytes};
use uuid::Uuid;

use super::Codec;

/// The maximum total number of array elements in one request: fifty times the partition count of a
/// large cluster's busiest consumer. The limit is needed because a one-byte element can take a
/// hundred bytes in memory.
const ELEMENTS_MAX: usize = 500_000;

/// The limit of [`Reader::decoded_bytes`].
const DECODED_BYTES_MAX: usize = 160 * 1024 * 1024;
/// The estimated memory for an array element, its result and its part of the response.
const BYTES_PER_ELEMENT: usize = 256;
/// The estimated number of copies of a string, in keys, error messages and the response.
const COPIES_PER_STRING: usize = 4;
/// The longest string. Kafka applies this limit in flexible versions too.
const STRING_BYTES_MAX: usize = i16::MAX as usize;

/// An error in decoding a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The input ends in the middle of a field.
    #[error("the request is truncated inside a field")]
    Truncated,
    /// A string is longer than the protocol allows.
    #[error("the request has a string of {0} bytes, and the limit is {STRING_BYTES_MAX}")]
    StringTooLong(usize),
    /// A non-nullable field is null.
    #[error("the request has a null in a non-nullable field")]
    UnexpectedNull,
    /// The arrays have more elements than any client needs.
    #[error("the request has more than {ELEMENTS_MAX} elements")]
    TooManyElements,
    /// The elements and their names would take too much memory.
    #[error(
        "the request's elements and names need more than {DECODED_BYTES_MAX} bytes of memory; split the request"
    )]
    TooLarge,
    /// The request's API key or version is not declared.
    #[error("unsupported request: API key {key}, version {version}")]
    Unsupported {
        /// The request's API key.
        key: i16,
        /// The request's API version.
        version: i16,
        /// The id that a response must repeat.
        correlation_id: i32,
    },
    /// An embedded format starts with a negative version.
    #[error("the embedded data has the invalid version {0}")]
    NegativeVersion(i16),
}

/// Decodes the fields of a message in order.
#[derive(Debug, Clone)]
pub struct Reader {
    remaining: Bytes,
    is_flexible: bool,
    elements_left: usize,
    decoded_bytes: usize,
    /// The length of the strings that were read in the enclosing structs and in the current one.
    enclosing_text_bytes: usize,
}

impl Reader {
    /// Creates a reader of `remaining`.
    pub(crate) const fn new(remaining: Bytes, is_flexible: bool) -> Self {
        Self {
            remaining,
            is_flexible,
            elements_left: ELEMENTS_MAX,
            decoded_bytes: 0,
            enclosing_text_bytes: 0,
        }
    }

    /// Switches the encoding, for reading the body after the header.
    pub(crate) const fn set_flexible(&mut self, is_flexible: bool) {
        self.is_flexible = is_flexible;
        self.enclosing_text_bytes = 0;
    }

    /// Estimates the memory that handling the fields read so far takes, apart from byte arrays. An element
    /// counts together with the names that enclose it, as a partition does with the name of its topic.
    pub const fn decoded_bytes(&self) -> usize {
        self.decoded_bytes
    }

    #[cfg(any(test, feature = "samples"))]
    pub(super) const fn limit_usage(&self) -> [(usize, usize); 2] {
        [
            (ELEMENTS_MAX - self.elements_left, ELEMENTS_MAX),
            (self.decoded_bytes, DECODED_BYTES_MAX),
        ]
    }

    const fn count_decoded(&mut self, bytes: usize) -> Result<(), DecodeError> {
        self.decoded_bytes += bytes;
        if self.decoded_bytes > DECODED_BYTES_MAX {
            return Err(DecodeError::TooLarge);
        }
        Ok(())
    }

    fn take(&mut self, length: usize) -> Result<Bytes, DecodeError> {
        if length > self.remaining.len() {
            return Err(DecodeError::Truncated);
        }
        Ok(self.remaining.split_to(length))
    }

    /// Reads a boolean.
    #[inline]
    pub(crate) fn bool(&mut self) -> Result<bool, DecodeError> {
        Ok(self.i8()? != 0)
    }

    /// Reads an 8-bit integer.
    #[inline]
    pub(crate) fn i8(&mut self) -> Result<i8, DecodeError> {
        self.remaining
            .try_get_i8()
            .map_err(|_| DecodeError::Truncated)
    }

    /// Reads a 16-bit integer.
    #[inline]
    pub(crate) fn i16(&mut self) -> Result<i16, DecodeError> {
        self.remaining
            .try_get_i16()
            .map_err(|_| DecodeError::Truncated)
    }

    /// Reads a 32-bit integer.
    #[inline]
    pub(crate) fn i32(&mut self) -> Result<i32, DecodeError> {
        self.remaining
            .try_get_i32()
            .map_err(|_| DecodeError::Truncated)
    }

    /// Reads a 64-bit integer.
    #[inline]
    pub(crate) fn i64(&mut self) -> Result<i64, DecodeError> {
        self.remaining
            .try_get_i64()
            .map_err(|_| DecodeError::Truncated)
    }

    /// Reads a UUID.
    #[inline]
    pub(crate) fn uuid(&mut self) -> Result<Uuid, DecodeError> {
        let number = self.remaining.try_get_u128();
        number
            .map(Uuid::from_u128)
            .map_err(|_| DecodeError::Truncated)
    }

    fn varint(&mut self) -> Result<u32, DecodeError> {
        let mut value = 0_u64;
        for shift in (0..35).step_by(7) {
            let byte = self.i8()?.cast_unsigned();
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return u32::try_from(value).map_err(|_| DecodeError::Truncated);
            }
        }
        Err(DecodeError::Truncated)
    }

    /// Decodes a length or count, which flexible versions store plus one. Any negative length means null.
    fn read_length(&mut self, fixed_width: i64) -> Result<Option<usize>, DecodeError> {
        let length = if self.is_flexible {
            i64::from(self.varint()?) - 1
        } else {
            fixed_width
        };
        Ok(usize::try_from(length).ok())
    }

    fn read_length32(&mut self) -> Result<Option<usize>, DecodeError> {
        let fixed_width = if self.is_flexible { 0 } else { self.i32()? };
        self.read_length(fixed_width.into())
    }

    /// Reads a nullable string. As in Kafka, invalid UTF-8 is replaced and not rejected.
    pub(crate) fn nullable_text<T>(&mut self) -> Result<Option<T>, DecodeError>
    where
        T: for<'a> From<Cow<'a, str>>,
    {
        let fixed_width = if self.is_flexible { 0 } else { self.i16()? };
        let Some(length) = self.read_length(fixed_width.into())? else {
            return Ok(None);
        };
        if length > STRING_BYTES_MAX {
            return Err(DecodeError::StringTooLong(length));
        }
        let bytes = self.remaining.get(..length).ok_or(DecodeError::Truncated)?;
        let text = String::from_utf8_lossy(bytes);
        // Replacement characters take three bytes each, and responses and records must be able to hold the string.
        if text.len() > STRING_BYTES_MAX {
            return Err(DecodeError::StringTooLong(text.len()));
        }
        let (text_bytes, text) = (text.len(), T::from(text));
        self.count_decoded(COPIES_PER_STRING * text_bytes)?;
        self.enclosing_text_bytes += text_bytes;
        self.remaining.advance(length);
        Ok(Some(text))
    }

    /// Reads a nullable string.
    pub(crate) fn nullable_string(&mut self) -> Result<Option<String>, DecodeError> {
        self.nullable_text()
    }

    /// Reads a string.
    pub(crate) fn string(&mut self) -> Result<String, DecodeError> {
        self.nullable_string()?.ok_or(DecodeError::UnexpectedNull)
    }

    /// Reads a nullable byte array without copying it from the request buffer.
    pub(crate) fn nullable_bytes(&mut self) -> Result<Option<Bytes>, DecodeError> {
        let length = self.read_length32()?;
        length.map(|length| self.take(length)).transpose()
    }

    /// Reads a nullable array, decoding each element with `element`.
    pub(crate) fn nullable_array<T>(
        &mut self,
        mut element: impl FnMut(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<Option<Vec<T>>, DecodeError> {
        let Some(count) = self.read_length32()? else {
            return Ok(None);
        };
        self.elements_left = self
            .elements_left
            .checked_sub(count)
            .ok_or(DecodeError::TooManyElements)?;
        // The count is untrusted, so preallocate only for short arrays.
        let mut elements = Vec::with_capacity(count.min(4));
        let enclosing = self.enclosing_text_bytes;
        for _ in 0..count {
            self.count_decoded(BYTES_PER_ELEMENT + COPIES_PER_STRING * enclosing)?;
            elements.push(element(self)?);
            self.enclosing_text_bytes = enclosing;
        }
        Ok(Some(elements))
    }

    /// Reads an array, decoding each element with `element`.
    pub(crate) fn array<T>(
        &mut self,
        element: impl FnMut(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<Vec<T>, DecodeError> {
        self.nullable_array(element)?
            .ok_or(DecodeError::UnexpectedNull)
    }

    /// Reads the number of tagged fields that end a struct, which is 0 unless the version is flexible.
    #[inline]
    pub(crate) fn tag_count(&mut self) -> Result<u32, DecodeError> {
        if self.is_flexible {
            self.varint()
        } else {
            Ok(0)
        }
    }

    /// Reads the tag and the encoded value of one tagged field.
    pub(crate) fn next_tagged(&mut self) -> Result<(u32, Bytes), DecodeError> {
        let (tag, length) = (self.varint()?, self.varint()?);
        Ok((tag, self.take(length as usize)?))
    }

    /// Decodes the value of a tagged field. Its elements count towards this message's limit.
    pub(crate) fn decode_tagged<T: Codec>(
        &mut self,
        value: &Bytes,
        version: i16,
    ) -> Result<T, DecodeError> {
        let following = std::mem::replace(&mut self.remaining, value.clone());
        let decoded = T::decode(self, version);
        self.remaining = following;
        decoded
    }

    /// Skips the tagged fields that end a struct in flexible versions.
    pub(crate) fn tags(&mut self) -> Result<(), DecodeError> {
        for _ in 0..self.tag_count()? {
            self.next_tagged()?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reader(bytes: &'static [u8], is_flexible: bool) -> Reader {
        Reader::new(Bytes::from_static(bytes), is_flexible)
    }

    #[test]
    fn classic_and_flexible_encodings_decode_to_the_same_values() {
        let classic = b"\x00\x02hi\xff\xff\x00\x00\x00\x02\x07\x08\xff\xff\xff\xff";
        let flexible = b"\x03hi\x00\x03\x07\x08\x00\x01\x05\x02ab";
        for (bytes, is_flexible) in [(&classic[..], false), (&flexible[..], true)] {
            let mut reader = reader(bytes, is_flexible);
            assert_eq!(reader.string().unwrap(), "hi");
            assert_eq!(reader.nullable_string().unwrap(), None);
            assert_eq!(reader.array(Reader::i8).unwrap(), [7, 8]);
            assert_eq!(reader.nullable_bytes().unwrap(), None);
            reader.tags().unwrap();
            assert_eq!(reader.i8(), Err(DecodeError::Truncated));
        }
    }

    #[test]
    fn invalid_lengths_are_rejected_without_allocating() {
        let huge = b"\x7f\xff\xff\xff\x00";
        assert_eq!(
            reader(huge, false).array(Reader::i8),
            Err(DecodeError::TooManyElements)
        );
        assert_eq!(
            reader(huge, false).nullable_bytes(),
            Err(DecodeError::Truncated)
        );
        assert_eq!(
            reader(b"\x00\x04\x00\x00\x00", false).array(Reader::i8),
            Err(DecodeError::Truncated)
        );
        assert_eq!(
            reader(b"\xff\xff\xff\xfe", false).array(Reader::i8),
            Err(DecodeError::UnexpectedNull)
        );
        assert_eq!(
            reader(b"\xff\xff\xff\xff\xff\xff", true).string(),
            Err(DecodeError::Truncated)
        );
        assert_eq!(
            reader(b"\x00", true).string(),
            Err(DecodeError::UnexpectedNull)
        );
    }

    #[test]
    fn strings_are_decoded_leniently_and_limited_in_length() {
        let latin_1 = reader(b"\x00\x04caf\xe9", false).string();
        assert_eq!(latin_1.unwrap(), "caf\u{fffd}");
        let too_long = reader(b"\x81\x80\x02", true).string();
        assert_eq!(too_long, Err(DecodeError::StringTooLong(32_768)));
        let expanding = [&20_000_i16.to_be_bytes()[..], &[0xff; 20_000]].concat();
        let expanded = Reader::new(expanding.into(), false).string();
        assert_eq!(expanded, Err(DecodeError::StringTooLong(60_000)));
    }
}
