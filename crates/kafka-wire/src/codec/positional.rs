//! The methods with which handlers read and write fields by position.

// TRANSITION: remove this file when no handler reads or writes fields by position.

use bytes::Bytes;

use super::{DecodeError, Reader, Writer};

impl Reader {
    /// Reads a nullable array of structs, each of which ends with tagged fields.
    pub fn nullable_structs<T>(
        &mut self,
        mut element: impl FnMut(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<Option<Vec<T>>, DecodeError> {
        self.nullable_array(|body| {
            let value = element(body)?;
            body.tags()?;
            Ok(value)
        })
    }

    /// Reads an array of structs, each of which ends with tagged fields.
    pub fn structs<T>(
        &mut self,
        element: impl FnMut(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<Vec<T>, DecodeError> {
        self.nullable_structs(element)?
            .ok_or(DecodeError::UnexpectedNull)
    }

    /// Consumes the tagged fields that end a structure, and returns a reader for the field `tag` if it is present.
    pub fn tagged_field(&mut self, tag: u32) -> Result<Option<Self>, DecodeError> {
        let mut selected = None;
        for _ in 0..self.tag_count()? {
            let (field_tag, field) = self.next_tagged()?;
            if field_tag == tag {
                selected = Some(Self::new(field, true));
            }
        }
        Ok(selected)
    }
}

impl Writer {
    /// Creates a non-flexible writer without a header, for data that is embedded in a response.
    pub fn plain() -> Self {
        Self::new(false)
    }

    /// Creates a flexible writer without a header, for data that is embedded in a response.
    pub fn plain_flexible() -> Self {
        Self::new(true)
    }

    /// Writes a byte array. Large buffers are shared instead of copied.
    pub fn bytes(&mut self, bytes: Bytes) {
        self.concatenated_bytes(&[bytes]);
    }

    /// Writes several buffers as one byte array. Large buffers are shared instead of copied.
    pub fn concatenated_bytes(&mut self, buffers: &[Bytes]) {
        self.buffers(buffers.iter());
    }

    /// Writes an array, encoding each element with `element`.
    pub fn array<T>(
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
    pub fn structs<T>(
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
    pub fn null_array(&mut self) {
        self.write_length32(None);
    }

    /// Writes the tagged fields that end a structure in flexible versions. A field's index is its tag, and empty
    /// fields are omitted.
    pub fn tagged(&mut self, fields: &[Bytes]) {
        let present = fields.iter().enumerate().filter(|(_, it)| !it.is_empty());
        self.tag_count(present.clone().count());
        for (tag, field) in present {
            self.tagged_bytes(tag, field);
        }
    }

    /// Ends a struct with no tagged fields. Does nothing in non-flexible versions.
    pub fn tags(&mut self) {
        self.tag_count(0);
    }
}
