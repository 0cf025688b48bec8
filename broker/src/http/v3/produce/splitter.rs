//! [`Splitter`]: JSON objects out of a stream of bytes, wherever the pieces break.
//!
//! Only finds where an object ends; what is in it is for the parser to judge. Each byte is looked at
//! once, however small the pieces are.

use bytes::{Bytes, BytesMut};

const RETAINED_BYTES_MAX: usize = 1024 * 1024;

/// Cuts a stream into objects.
#[derive(Debug)]
pub(super) struct Splitter {
    /// The longest text of one object.
    object_bytes_max: usize,
    buffer: BytesMut,
    /// Bytes of the current object that were looked at.
    scanned: usize,
    depth: usize,
    in_string: bool,
    escaped: bool,
}

/// A stream that cannot be cut any further.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum SplitError {
    /// Something else than an object.
    #[error("expected a record, a JSON object, and got the byte {byte:#04x}")]
    NoObject {
        /// The byte.
        byte: u8,
    },
    /// An object that is longer than any record.
    #[error(
        "a record's text is longer than {bytes_max} bytes, a limit that follows the topic's max.message.bytes"
    )]
    TooLong {
        /// The limit.
        bytes_max: usize,
    },
    /// The stream ended inside an object.
    #[error("the stream is not valid JSON: it ends inside a record")]
    Truncated,
}

impl Splitter {
    pub(super) fn new(object_bytes_max: usize) -> Self {
        Self {
            object_bytes_max,
            buffer: BytesMut::new(),
            scanned: 0,
            depth: 0,
            in_string: false,
            escaped: false,
        }
    }

    /// Takes the next piece of the stream.
    pub(super) fn push(&mut self, piece: &[u8]) {
        self.buffer.extend_from_slice(piece);
    }

    /// Bytes that wait.
    pub(super) fn buffered_bytes(&self) -> usize {
        self.buffer.len()
    }

    /// The next whole object; `None` until more has come.
    pub(super) fn next(&mut self) -> Result<Option<Bytes>, SplitError> {
        if self.scanned == 0 && !self.skip_to_object()? {
            return Ok(None);
        }
        let rest = self.buffer.get(self.scanned..).unwrap_or_default();
        let mut end = None;
        for (place, byte) in rest.iter().enumerate() {
            if self.in_string {
                match byte {
                    _ if self.escaped => self.escaped = false,
                    b'\\' => self.escaped = true,
                    b'"' => self.in_string = false,
                    _ => {}
                }
                continue;
            }
            match byte {
                b'"' => self.in_string = true,
                b'{' | b'[' => self.depth += 1,
                b'}' | b']' => {
                    self.depth = self.depth.saturating_sub(1);
                    if self.depth == 0 {
                        end = Some(self.scanned + place + 1);
                        break;
                    }
                }
                _ => {}
            }
        }
        let scanned = end.unwrap_or(self.buffer.len());
        let bytes_max = self.object_bytes_max;
        if scanned > bytes_max {
            return Err(SplitError::TooLong { bytes_max });
        }
        match end {
            Some(end) => {
                self.scanned = 0;
                let object = self.buffer.split_to(end).freeze();
                // The rest of the stream must not keep the memory of a large record allocated.
                if object.len() > self.buffer.len().max(RETAINED_BYTES_MAX) {
                    self.buffer = BytesMut::from(&self.buffer[..]);
                }
                Ok(Some(object))
            }
            None => {
                self.scanned = scanned;
                Ok(None)
            }
        }
    }

    /// The stream has ended: nothing but white space may be left.
    pub(super) fn finish(&mut self) -> Result<(), SplitError> {
        if self.scanned == 0 && !self.skip_to_object()? {
            return Ok(());
        }
        Err(SplitError::Truncated)
    }

    /// Drops white space; whether an object begins after it.
    fn skip_to_object(&mut self) -> Result<bool, SplitError> {
        let blank = |byte: &u8| !matches!(byte, b' ' | b'\t' | b'\r' | b'\n');
        let begin = self.buffer.iter().position(blank);
        let skipped = begin.unwrap_or(self.buffer.len());
        let _ = self.buffer.split_to(skipped);
        match self.buffer.first() {
            None => Ok(false),
            Some(b'{') => Ok(true),
            Some(byte) => Err(SplitError::NoObject { byte: *byte }),
        }
    }
}
