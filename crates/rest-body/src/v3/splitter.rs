//! [`Splitter`]: extracts JSON objects from a byte stream, regardless of where its chunks end.
//!
//! It only finds the end of each object and leaves validation to the parser. Each byte is scanned
//! once, however small the chunks are.

use bytes::{Bytes, BytesMut};

const RETAINED_BYTES_MAX: usize = 1024 * 1024;

/// Splits a byte stream into JSON objects.
#[derive(Debug)]
pub struct Splitter {
    /// Maximum size of one JSON object, in bytes.
    object_bytes_max: usize,
    buffer: BytesMut,
    /// Number of bytes of the current object that have been scanned.
    scanned: usize,
    depth: usize,
    in_string: bool,
    escaped: bool,
}

/// An error after which the stream cannot be split any further.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SplitError {
    /// The next value is not a JSON object.
    #[error("expected a JSON object for the next record, but found the byte {byte:#04x}")]
    NoObject {
        /// The unexpected byte.
        byte: u8,
    },
    /// An object is longer than any valid record.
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
    /// Creates a splitter that rejects objects of more than `object_bytes_max` bytes.
    pub fn new(object_bytes_max: usize) -> Self {
        Self {
            object_bytes_max,
            buffer: BytesMut::new(),
            scanned: 0,
            depth: 0,
            in_string: false,
            escaped: false,
        }
    }

    /// Appends the next chunk of the stream.
    pub fn push(&mut self, chunk: &[u8]) {
        self.buffer.extend_from_slice(chunk);
    }

    /// Returns the number of buffered bytes.
    pub fn buffered_bytes(&self) -> usize {
        self.buffer.len()
    }

    /// Returns the next complete object, or `None` if more input is needed.
    ///
    /// # Errors
    /// Fails if the next value is not an object, or is too long.
    pub fn next_object(&mut self) -> Result<Option<Bytes>, SplitError> {
        if self.scanned == 0 && !self.skip_to_object()? {
            return Ok(None);
        }
        let rest = self.buffer.get(self.scanned..).unwrap_or_default();
        let mut end = None;
        for (index, byte) in rest.iter().enumerate() {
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
                        end = Some(self.scanned + index + 1);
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

    /// Checks, at the end of the stream, that only white space is left.
    ///
    /// # Errors
    /// Fails if the stream ends with anything else.
    pub fn finish(&mut self) -> Result<(), SplitError> {
        if self.scanned == 0 && !self.skip_to_object()? {
            return Ok(());
        }
        Err(SplitError::Truncated)
    }

    /// Skips white space, and returns whether an object starts after it.
    fn skip_to_object(&mut self) -> Result<bool, SplitError> {
        let is_not_whitespace = |byte: &u8| !matches!(byte, b' ' | b'\t' | b'\r' | b'\n');
        let start = self.buffer.iter().position(is_not_whitespace);
        let skipped = start.unwrap_or(self.buffer.len());
        let _ = self.buffer.split_to(skipped);
        match self.buffer.first() {
            None => Ok(false),
            Some(b'{') => Ok(true),
            Some(byte) => Err(SplitError::NoObject { byte: *byte }),
        }
    }
}
