//! [`DecodedText`] transcodes the input to UTF-8. It returns data as it arrives and never blocks to
//! fill a buffer.

use std::io::{self, BufRead, ErrorKind, Read};

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};

use super::BadLine;

/// Maximum number of bytes per read from the input.
const READ_BYTES: usize = 64 * 1024;

/// Size of the output buffer. No supported encoding expands a byte to more than three.
const TEXT_BYTES: usize = 3 * READ_BYTES + 16;

/// A reader that yields UTF-8. A byte-order mark selects the encoding and is stripped.
pub(super) struct DecodedText<R> {
    input: R,
    decoder: Decoder,
    has_explicit_encoding: bool,
    raw: Buffer,
    text: Buffer,
    is_started: bool,
    at_eof: bool,
    error: Option<DecodeError>,
}

/// A buffer whose unread bytes are `start..end`.
struct Buffer {
    bytes: Vec<u8>,
    start: usize,
    end: usize,
}

/// Why the input cannot be decoded as text. It is wrapped in an I/O error.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("not text")]
enum DecodeError {
    Byte {
        encoding: &'static str,
        byte: u8,
    },
    UnsupportedFormat {
        what: &'static str,
        fix: &'static str,
    },
}

impl Buffer {
    fn new(bytes: usize) -> Self {
        Self {
            bytes: vec![0; bytes],
            start: 0,
            end: 0,
        }
    }

    fn filled(&self) -> &[u8] {
        self.bytes.get(self.start..self.end).unwrap_or_default()
    }
}

impl<R: Read> DecodedText<R> {
    /// Decodes `input` as `encoding`, which defaults to UTF-8.
    pub(super) fn new(input: R, encoding: Option<&'static Encoding>) -> Self {
        Self {
            input,
            decoder: encoding.unwrap_or(UTF_8).new_decoder(),
            has_explicit_encoding: encoding.is_some(),
            raw: Buffer::new(READ_BYTES),
            text: Buffer::new(TEXT_BYTES),
            is_started: false,
            at_eof: false,
            error: None,
        }
    }

    fn read_more(&mut self) -> io::Result<()> {
        let read = loop {
            match self.input.read(&mut self.raw.bytes) {
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                read => break read?,
            }
        };
        (self.raw.start, self.raw.end) = (0, read);
        self.at_eof = read == 0;
        if !self.is_started {
            self.is_started = true;
            self.error = detect_unsupported_format(self.raw.filled(), self.has_explicit_encoding);
        }
        Ok(())
    }

    fn decode(&mut self) {
        let raw = self.raw.bytes.get(self.raw.start..self.raw.end);
        let raw = raw.unwrap_or_default();
        let (result, read, written) =
            self.decoder
                .decode_to_utf8_without_replacement(raw, &mut self.text.bytes, self.at_eof);
        if let DecoderResult::Malformed(malformed_len, consumed_after) = result {
            let malformed_index =
                read.saturating_sub(usize::from(malformed_len) + usize::from(consumed_after));
            self.error = Some(DecodeError::Byte {
                encoding: self.decoder.encoding().name(),
                byte: raw.get(malformed_index).copied().unwrap_or_default(),
            });
        }
        self.raw.start += read;
        (self.text.start, self.text.end) = (0, written);
    }
}

impl<R: Read> BufRead for DecodedText<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.text.filled().is_empty() {
            if let Some(cause) = self.error {
                return Err(io::Error::new(ErrorKind::InvalidData, cause));
            }
            if self.at_eof {
                break;
            }
            if self.raw.filled().is_empty() {
                self.read_more()?;
            }
            if self.error.is_none() {
                self.decode();
            }
        }
        Ok(self.text.filled())
    }

    fn consume(&mut self, bytes: usize) {
        self.text.start = (self.text.start + bytes).min(self.text.end);
    }
}

impl<R: Read> Read for DecodedText<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.fill_buf()?.read(buffer)?;
        self.consume(read);
        Ok(read)
    }
}

/// Detects compressed files, archives and unsupported encodings from the first bytes.
fn detect_unsupported_format(prefix: &[u8], has_explicit_encoding: bool) -> Option<DecodeError> {
    let (what, fix) = match prefix {
        [0x1f, 0x8b, ..] => (
            "compressed (gzip)",
            "gunzip -c FILE | trimaran produce TOPIC",
        ),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => {
            ("compressed (zstd)", "zstdcat FILE | trimaran produce TOPIC")
        }
        [b'P', b'K', 3, 4, ..] => (
            "a zip archive or a workbook",
            "unpack it; save a workbook's sheet as CSV",
        ),
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => ("UTF-32", "save it as UTF-8"),
        _ if has_explicit_encoding => return None,
        [1..=255, 0, 1..=255, 0, ..] => ("UTF-16 without a byte-order mark", "--encoding utf-16le"),
        [0, 1..=255, 0, 1..=255, ..] => ("UTF-16 without a byte-order mark", "--encoding utf-16be"),
        _ => return None,
    };
    Some(DecodeError::UnsupportedFormat { what, fix })
}

/// Converts a read error on `line` to a `BadLine`.
pub(super) fn unreadable(line: u64, error: &io::Error) -> BadLine {
    let cause = error
        .get_ref()
        .and_then(|cause| cause.downcast_ref::<DecodeError>());
    match cause {
        Some(DecodeError::Byte { encoding, byte }) => BadLine::NotText {
            line,
            encoding,
            byte: *byte,
        },
        Some(DecodeError::UnsupportedFormat { what, fix }) => BadLine::BinaryFormat { what, fix },
        None => BadLine::Unreadable {
            line,
            cause: error.to_string(),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use encoding_rs::{UTF_16LE, WINDOWS_1252};

    /// A reader that returns one byte at a time, like a slow pipe.
    struct OneByteReader<'a>(&'a [u8]);

    impl Read for OneByteReader<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            let length = self.0.len().min(1).min(buffer.len());
            self.0.read(&mut buffer[..length])
        }
    }

    fn decoded(bytes: &[u8], encoding: Option<&'static Encoding>) -> Result<String, BadLine> {
        let read = |input: &mut dyn Read| {
            let mut text = String::new();
            DecodedText::new(input, encoding)
                .read_to_string(&mut text)
                .map_err(|error| unreadable(1, &error))?;
            Ok(text)
        };
        let result = read(&mut &*bytes);
        if result.is_ok() {
            assert_eq!(read(&mut OneByteReader(bytes)), result);
        }
        result
    }

    fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(unit).collect()
    }

    #[test]
    fn byte_order_mark_selects_encoding_and_is_stripped() {
        let text = "Müller € 👨\r\n";
        assert_eq!(decoded(text.as_bytes(), None).unwrap(), text);
        let marked = format!("\u{feff}{text}");
        assert_eq!(decoded(marked.as_bytes(), None).unwrap(), text);
        assert_eq!(
            decoded(marked.as_bytes(), Some(WINDOWS_1252)).unwrap(),
            text
        );
        assert_eq!(
            decoded(&utf16(&marked, u16::to_le_bytes), None).unwrap(),
            text
        );
        assert_eq!(
            decoded(&utf16(&marked, u16::to_be_bytes), None).unwrap(),
            text
        );
        let plain = utf16(text, u16::to_le_bytes);
        assert_eq!(decoded(&plain, Some(UTF_16LE)).unwrap(), text);
        assert_eq!(
            decoded(b"M\xfcller \x80", Some(WINDOWS_1252)).unwrap(),
            "Müller €"
        );
        assert_eq!(decoded(b"", None).unwrap(), "");
    }

    #[test]
    fn undecodable_input_reports_cause_and_fix() {
        assert_eq!(
            decoded(b"M\xfcller", None),
            Err(BadLine::NotText {
                line: 1,
                encoding: "UTF-8",
                byte: 0xfc
            })
        );
        for (bytes, fix) in [
            (&b"{\0\"\0"[..], "--encoding utf-16le"),
            (b"\0{\0\"", "--encoding utf-16be"),
            (b"\x1f\x8b\x08\x00", "gunzip"),
            (b"PK\x03\x04", "CSV"),
            (b"\xff\xfe\0\0{\0\0\0", "UTF-8"),
        ] {
            let error = decoded(bytes, None).unwrap_err();
            assert!(error.fix().contains(fix), "{error}");
        }
    }

    #[test]
    fn decodes_text_larger_than_the_buffer() {
        let text = "Größe €\n".repeat(50_000);
        assert_eq!(
            decoded(&utf16(&format!("\u{feff}{text}"), u16::to_le_bytes), None).unwrap(),
            text
        );
    }
}
