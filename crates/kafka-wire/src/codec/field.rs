//! [`Codec`], and its implementations for the types that fields can have.

use std::convert::identity;

use bytes::Bytes;
use uuid::Uuid;

use super::{DecodeError, Reader, Records, Writer};
use crate::ErrorCode;

/// A message, or the value of one of its fields.
pub trait Codec: Sized {
    /// Appends the value in the format of the message's `version`.
    fn encode(&self, writer: &mut Writer, version: i16);

    /// Reads a value in the format of the message's `version`.
    ///
    /// # Errors
    /// Fails if the input is malformed or exceeds the reader's bounds.
    fn decode(reader: &mut Reader, version: i16) -> Result<Self, DecodeError>;
}

/// A struct that `messages!` declares.
pub(crate) trait Struct: Codec {
    /// Returns the field `throttle_time_ms`, if the struct has it.
    fn throttle_time_mut(&mut self) -> Option<&mut i32> {
        None
    }

    /// Returns the field `throttle_time_ms`, or 0 if the struct lacks it.
    fn throttle_time(&self) -> i32 {
        0
    }
}

/// Implements [`Codec`] for a fixed-width type, through the primitive that represents it.
macro_rules! fixed_width {
    ($($type:ty: $primitive:ident, $to_wire:expr, $from_wire:expr;)*) => {$(
        impl Codec for $type {
            #[inline]
            fn encode(&self, writer: &mut Writer, _version: i16) {
                writer.$primitive($to_wire(*self));
            }

            #[inline]
            fn decode(reader: &mut Reader, _version: i16) -> Result<Self, DecodeError> {
                Ok($from_wire(reader.$primitive()?))
            }
        }
    )*};
}

fixed_width! {
    bool: bool, identity, identity;
    i8: i8, identity, identity;
    i16: i16, identity, identity;
    i32: i32, identity, identity;
    i64: i64, identity, identity;
    Uuid: uuid, identity, identity;
    u16: i16, u16::cast_signed, i16::cast_unsigned;
    f64: i64, float_to_bits, float_from_bits;
}

const fn float_to_bits(value: f64) -> i64 {
    value.to_bits().cast_signed()
}

const fn float_from_bits(bits: i64) -> f64 {
    f64::from_bits(bits.cast_unsigned())
}

impl Codec for ErrorCode {
    #[inline]
    fn encode(&self, writer: &mut Writer, _version: i16) {
        writer.error_code(*self);
    }

    #[inline]
    fn decode(reader: &mut Reader, _version: i16) -> Result<Self, DecodeError> {
        Ok(Self(reader.i16()?))
    }
}

impl Codec for String {
    fn encode(&self, writer: &mut Writer, _version: i16) {
        writer.string(self);
    }

    fn decode(reader: &mut Reader, _version: i16) -> Result<Self, DecodeError> {
        reader.string()
    }
}

impl Codec for Option<String> {
    fn encode(&self, writer: &mut Writer, _version: i16) {
        writer.nullable_string(self.as_deref());
    }

    fn decode(reader: &mut Reader, _version: i16) -> Result<Self, DecodeError> {
        reader.nullable_string()
    }
}

impl Codec for Bytes {
    fn encode(&self, writer: &mut Writer, _version: i16) {
        writer.buffers(std::iter::once(self));
    }

    fn decode(reader: &mut Reader, _version: i16) -> Result<Self, DecodeError> {
        reader.nullable_bytes()?.ok_or(DecodeError::UnexpectedNull)
    }
}

impl Codec for Option<Bytes> {
    fn encode(&self, writer: &mut Writer, version: i16) {
        match self {
            Some(bytes) => bytes.encode(writer, version),
            None => writer.write_length32(None),
        }
    }

    fn decode(reader: &mut Reader, _version: i16) -> Result<Self, DecodeError> {
        reader.nullable_bytes()
    }
}

impl Codec for Records {
    fn encode(&self, writer: &mut Writer, _version: i16) {
        writer.records(self);
    }

    fn decode(reader: &mut Reader, _version: i16) -> Result<Self, DecodeError> {
        Ok(reader.nullable_bytes()?.unwrap_or_default().into())
    }
}

impl<T: Codec> Codec for Vec<T> {
    fn encode(&self, writer: &mut Writer, version: i16) {
        writer.write_length32(Some(self.len()));
        for element in self {
            element.encode(writer, version);
        }
    }

    fn decode(reader: &mut Reader, version: i16) -> Result<Self, DecodeError> {
        reader.array(|reader| T::decode(reader, version))
    }
}

impl<T: Codec> Codec for Option<Vec<T>> {
    fn encode(&self, writer: &mut Writer, version: i16) {
        match self {
            Some(elements) => elements.encode(writer, version),
            None => writer.write_length32(None),
        }
    }

    fn decode(reader: &mut Reader, version: i16) -> Result<Self, DecodeError> {
        reader.nullable_array(|reader| T::decode(reader, version))
    }
}

/// A nullable struct starts with a byte that is negative for null (KIP-893).
impl<T: Struct> Codec for Option<T> {
    fn encode(&self, writer: &mut Writer, version: i16) {
        writer.i8(if self.is_some() { 1 } else { -1 });
        if let Some(value) = self {
            value.encode(writer, version);
        }
    }

    fn decode(reader: &mut Reader, version: i16) -> Result<Self, DecodeError> {
        let is_present = reader.i8()? >= 0;
        is_present.then(|| T::decode(reader, version)).transpose()
    }
}

/// Writes an empty value in place of a field's `None`, in a version that does not allow null.
pub(crate) fn encode_empty<T: Codec + Default>(
    _field: &Option<T>,
    writer: &mut Writer,
    version: i16,
) {
    T::default().encode(writer, version);
}
