//! [`Records`]: the record batches of one partition in a message.

use bytes::Bytes;

/// Encoded record batches, held in any number of shared buffers and sent as one byte array.
///
/// A null on the wire is decoded as no records, and null is never sent. Two values are equal if
/// their bytes are, however these are divided into buffers.
#[derive(Clone, Default)]
pub struct Records {
    /// Kept apart from `rest`, so that a single buffer needs no allocation.
    first: Bytes,
    rest: Vec<Bytes>,
    /// The size of the batches that follow the buffers, and that the sender supplies itself.
    external_bytes: usize,
}

impl Records {
    /// Returns a placeholder for `bytes` of batches, which becomes a gap in the encoded
    /// [`Frame`](super::Frame).
    pub fn external(bytes: usize) -> Self {
        Self {
            external_bytes: bytes,
            ..Self::default()
        }
    }

    pub(super) const fn external_bytes(&self) -> usize {
        self.external_bytes
    }

    /// Returns the size in bytes.
    pub fn len(&self) -> usize {
        self.buffers().map(Bytes::len).sum::<usize>() + self.external_bytes
    }

    /// Returns whether there are no bytes.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the batches as one buffer. Decoded records are a single buffer, so they are not
    /// copied.
    pub fn into_bytes(self) -> Bytes {
        if self.rest.is_empty() {
            self.first
        } else {
            self.concatenated()
        }
    }

    pub(super) fn buffers(&self) -> impl Iterator<Item = &Bytes> + Clone {
        std::iter::once(&self.first).chain(&self.rest)
    }

    fn concatenated(&self) -> Bytes {
        let mut bytes = Vec::with_capacity(self.len());
        for buffer in self.buffers() {
            bytes.extend_from_slice(buffer);
        }
        bytes.into()
    }
}

impl From<Bytes> for Records {
    fn from(first: Bytes) -> Self {
        Self {
            first,
            ..Self::default()
        }
    }
}

impl From<Vec<Bytes>> for Records {
    fn from(rest: Vec<Bytes>) -> Self {
        Self {
            rest,
            ..Self::default()
        }
    }
}

impl FromIterator<Bytes> for Records {
    fn from_iter<I: IntoIterator<Item = Bytes>>(buffers: I) -> Self {
        let mut buffers = buffers.into_iter();
        Self {
            first: buffers.next().unwrap_or_default(),
            rest: buffers.collect(),
            external_bytes: 0,
        }
    }
}

impl PartialEq for Records {
    fn eq(&self, other: &Self) -> bool {
        self.external_bytes == other.external_bytes
            && self.buffers().flatten().eq(other.buffers().flatten())
    }
}

impl std::fmt::Debug for Records {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        std::fmt::Debug::fmt(&self.concatenated(), f)
    }
}
