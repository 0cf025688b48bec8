//! [`Fields`]: decodes the flexible encoding of Kafka's messages (KIP-482).

use uuid::Uuid;

/// Reads fields from the front of a buffer. Each method returns `None` if the input is malformed.
#[derive(Debug)]
pub(super) struct Fields<'a>(pub(super) &'a [u8]);

impl<'a> Fields<'a> {
    pub(super) fn fixed<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.0.split_off(..N)?.try_into().ok()
    }

    pub(super) fn i8(&mut self) -> Option<i8> {
        self.fixed().map(i8::from_be_bytes)
    }

    pub(super) fn i32(&mut self) -> Option<i32> {
        self.fixed().map(i32::from_be_bytes)
    }

    pub(super) fn uuid(&mut self) -> Option<Uuid> {
        self.fixed().map(Uuid::from_bytes)
    }

    pub(super) fn varint(&mut self) -> Option<usize> {
        let mut value = 0;
        for shift in [0, 7, 14, 21, 28] {
            let [byte] = self.fixed()?;
            value |= usize::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(value);
            }
        }
        None
    }

    pub(super) fn bytes(&mut self) -> Option<Vec<u8>> {
        let length = self.varint()?.checked_sub(1)?;
        self.0.split_off(..length).map(<[u8]>::to_vec)
    }

    pub(super) fn string(&mut self) -> Option<String> {
        String::from_utf8(self.bytes()?).ok()
    }

    /// Reads a string or an array that may be null.
    pub(super) fn nullable<T>(
        &mut self,
        read: impl FnOnce(&mut Self) -> Option<T>,
    ) -> Option<Option<T>> {
        match self.0.first()? {
            0 => self.fixed::<1>().map(|_| None),
            _ => read(self).map(Some),
        }
    }

    pub(super) fn array<T>(&mut self, read: impl Fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        let length = self.varint()?.checked_sub(1)?;
        (0..length).map(|_| read(self)).collect()
    }

    /// Reads the tagged fields that end a structure.
    pub(super) fn tagged(&mut self) -> Option<Vec<(usize, Self)>> {
        let count = self.varint()?;
        let mut field = || {
            let (tag, length) = (self.varint()?, self.varint()?);
            Some((tag, Fields(self.0.split_off(..length)?)))
        };
        (0..count).map(|_| field()).collect()
    }
}
