//! [`Reader`]: the fields of a request, one after the other.

use bytes::{Buf as _, Bytes};
use uuid::Uuid;

/// Most elements of all arrays of one request: fifty times the partitions of a large cluster's busiest
/// consumer. An element of one byte may take a hundred in memory.
const ELEMENTS_MAX: usize = 500_000;
/// The longest string. Kafka applies this limit in flexible versions too.
const STRING_BYTES_MAX: usize = i16::MAX as usize;

/// Why bytes are not the message that they should be.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Malformed {
    /// They end within a field.
    #[error("the request ends within a field")]
    Truncated,
    /// A string is longer than the protocol allows.
    #[error("the request has a string of {0} bytes, and the limit is {STRING_BYTES_MAX}")]
    StringTooLong(usize),
    /// A field that must be there is absent.
    #[error("the request lacks a field")]
    Absent,
    /// An enumeration in an ACL or ACL filter has the value 0, which the protocol reserves for "unknown".
    #[error(
        "the request has an ACL with an unknown resource type, pattern type, operation or permission"
    )]
    UnknownAclElement,
    /// More elements than any client has to name.
    #[error("the request has more than {ELEMENTS_MAX} elements")]
    TooManyElements,
}

/// Reads the fields of a message in their order.
#[derive(Debug)]
pub(crate) struct Reader {
    rest: Bytes,
    is_flexible: bool,
    elements_left: usize,
}

impl Reader {
    pub(crate) const fn new(rest: Bytes, is_flexible: bool) -> Self {
        Self {
            rest,
            is_flexible,
            elements_left: ELEMENTS_MAX,
        }
    }

    /// Goes on in another form: that of the body, behind a header.
    pub(crate) const fn set_flexible(&mut self, is_flexible: bool) {
        self.is_flexible = is_flexible;
    }

    fn take(&mut self, length: usize) -> Result<Bytes, Malformed> {
        if length > self.rest.len() {
            return Err(Malformed::Truncated);
        }
        Ok(self.rest.split_to(length))
    }

    pub(crate) fn bool(&mut self) -> Result<bool, Malformed> {
        Ok(self.i8()? != 0)
    }

    pub(crate) fn i8(&mut self) -> Result<i8, Malformed> {
        self.rest.try_get_i8().map_err(|_| Malformed::Truncated)
    }

    pub(crate) fn i16(&mut self) -> Result<i16, Malformed> {
        self.rest.try_get_i16().map_err(|_| Malformed::Truncated)
    }

    pub(crate) fn i32(&mut self) -> Result<i32, Malformed> {
        self.rest.try_get_i32().map_err(|_| Malformed::Truncated)
    }

    pub(crate) fn i64(&mut self) -> Result<i64, Malformed> {
        self.rest.try_get_i64().map_err(|_| Malformed::Truncated)
    }

    pub(crate) fn uuid(&mut self) -> Result<Uuid, Malformed> {
        let number = self.rest.try_get_u128();
        number
            .map(Uuid::from_u128)
            .map_err(|_| Malformed::Truncated)
    }

    fn varint(&mut self) -> Result<u32, Malformed> {
        let mut value = 0_u64;
        for shift in (0..35).step_by(7) {
            let byte = self.i8()?.cast_unsigned();
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return u32::try_from(value).map_err(|_| Malformed::Truncated);
            }
        }
        Err(Malformed::Truncated)
    }

    /// Decodes a length or count, which flexible versions store plus one. Any negative length means null.
    fn length(&mut self, plain: i64) -> Result<Option<usize>, Malformed> {
        let length = if self.is_flexible {
            i64::from(self.varint()?) - 1
        } else {
            plain
        };
        Ok(usize::try_from(length).ok())
    }

    fn long_length(&mut self) -> Result<Option<usize>, Malformed> {
        let plain = if self.is_flexible { 0 } else { self.i32()? };
        self.length(plain.into())
    }

    /// Reads a nullable string. As in Kafka, invalid UTF-8 is replaced and not rejected.
    pub(crate) fn nullable_string(&mut self) -> Result<Option<String>, Malformed> {
        let plain = if self.is_flexible { 0 } else { self.i16()? };
        let Some(length) = self.length(plain.into())? else {
            return Ok(None);
        };
        if length > STRING_BYTES_MAX {
            return Err(Malformed::StringTooLong(length));
        }
        let text = String::from_utf8_lossy(&self.take(length)?).into_owned();
        // Replacement characters take three bytes each, and responses and records must be able to hold the string.
        if text.len() > STRING_BYTES_MAX {
            return Err(Malformed::StringTooLong(text.len()));
        }
        Ok(Some(text))
    }

    pub(crate) fn string(&mut self) -> Result<String, Malformed> {
        self.nullable_string()?.ok_or(Malformed::Absent)
    }

    /// Bytes, shared with the request; or none.
    pub(crate) fn nullable_bytes(&mut self) -> Result<Option<Bytes>, Malformed> {
        let length = self.long_length()?;
        length.map(|length| self.take(length)).transpose()
    }

    /// An array, each element read by `element`; or none.
    pub(crate) fn nullable_array<T>(
        &mut self,
        mut element: impl FnMut(&mut Self) -> Result<T, Malformed>,
    ) -> Result<Option<Vec<T>>, Malformed> {
        let Some(count) = self.long_length()? else {
            return Ok(None);
        };
        self.elements_left = self
            .elements_left
            .checked_sub(count)
            .ok_or(Malformed::TooManyElements)?;
        // Nothing is reserved for a count that may lie.
        let mut elements = Vec::new();
        for _ in 0..count {
            elements.push(element(self)?);
        }
        Ok(Some(elements))
    }

    pub(crate) fn array<T>(
        &mut self,
        element: impl FnMut(&mut Self) -> Result<T, Malformed>,
    ) -> Result<Vec<T>, Malformed> {
        self.nullable_array(element)?.ok_or(Malformed::Absent)
    }

    /// An array of structures, each of which ends with tagged fields; or none.
    pub(crate) fn nullable_structs<T>(
        &mut self,
        mut element: impl FnMut(&mut Self) -> Result<T, Malformed>,
    ) -> Result<Option<Vec<T>>, Malformed> {
        self.nullable_array(|body| {
            let read = element(body)?;
            body.tags()?;
            Ok(read)
        })
    }

    pub(crate) fn structs<T>(
        &mut self,
        element: impl FnMut(&mut Self) -> Result<T, Malformed>,
    ) -> Result<Vec<T>, Malformed> {
        self.nullable_structs(element)?.ok_or(Malformed::Absent)
    }

    /// Skips the tagged fields that end a structure in flexible versions.
    pub(crate) fn tags(&mut self) -> Result<(), Malformed> {
        self.tagged_field(0).map(drop)
    }

    /// Consumes the tagged fields that end a structure, and returns a reader for the field `tag` if it is present.
    pub(crate) fn tagged_field(&mut self, tag: u32) -> Result<Option<Self>, Malformed> {
        if !self.is_flexible {
            return Ok(None);
        }
        let mut selected = None;
        for _ in 0..self.varint()? {
            let (field_tag, length) = (self.varint()?, self.varint()?);
            let field = self.take(length as usize)?;
            if field_tag == tag {
                selected = Some(Self::new(field, true));
            }
        }
        Ok(selected)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reader(bytes: &'static [u8], is_flexible: bool) -> Reader {
        Reader::new(Bytes::from_static(bytes), is_flexible)
    }

    #[test]
    fn both_forms_say_the_same() {
        let classic = b"\x00\x02hi\xff\xff\x00\x00\x00\x02\x07\x08\xff\xff\xff\xff";
        let flexible = b"\x03hi\x00\x03\x07\x08\x00\x01\x05\x02ab";
        for (bytes, is_flexible) in [(&classic[..], false), (&flexible[..], true)] {
            let mut reader = reader(bytes, is_flexible);
            assert_eq!(reader.string().unwrap(), "hi");
            assert_eq!(reader.nullable_string().unwrap(), None);
            assert_eq!(reader.array(Reader::i8).unwrap(), [7, 8]);
            assert_eq!(reader.nullable_bytes().unwrap(), None);
            reader.tags().unwrap();
            assert_eq!(reader.i8(), Err(Malformed::Truncated));
        }
    }

    #[test]
    fn a_length_that_lies_costs_nothing() {
        let huge = b"\x7f\xff\xff\xff\x00";
        assert_eq!(
            reader(huge, false).array(Reader::i8),
            Err(Malformed::TooManyElements)
        );
        assert_eq!(
            reader(huge, false).nullable_bytes(),
            Err(Malformed::Truncated)
        );
        assert_eq!(
            reader(b"\x00\x04\x00\x00\x00", false).array(Reader::i8),
            Err(Malformed::Truncated)
        );
        assert_eq!(
            reader(b"\xff\xff\xff\xfe", false).array(Reader::i8),
            Err(Malformed::Absent)
        );
        assert_eq!(
            reader(b"\xff\xff\xff\xff\xff\xff", true).string(),
            Err(Malformed::Truncated)
        );
        assert_eq!(reader(b"\x00", true).string(), Err(Malformed::Absent));
    }

    #[test]
    fn strings_are_decoded_leniently_and_limited_in_length() {
        let latin_1 = reader(b"\x00\x04caf\xe9", false).string();
        assert_eq!(latin_1.unwrap(), "caf\u{fffd}");
        let too_long = reader(b"\x81\x80\x02", true).string();
        assert_eq!(too_long, Err(Malformed::StringTooLong(32_768)));
        let expanding = [&20_000_i16.to_be_bytes()[..], &[0xff; 20_000]].concat();
        let expanded = Reader::new(expanding.into(), false).string();
        assert_eq!(expanded, Err(Malformed::StringTooLong(60_000)));
    }
}
