//! [`TextDecoder`]: converts request bodies from common character sets to UTF-8.
//!
//! A byte-order mark (BOM) overrides the `charset` parameter, which many clients set regardless of
//! the body. Without either, the body is UTF-8. The first character of JSON is ASCII, so UTF-16 is
//! also detected without a BOM, by the zero byte next to that character.

use bytes::{Buf as _, Bytes};
use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE};
use http::{HeaderMap, header};
use trimaran_api::ApiError;

/// Length of the longest byte-order mark.
const BOM_BYTES_MAX: usize = 3;

/// Converts the chunks of a body to UTF-8, even if a chunk ends inside a character. UTF-8 input is
/// not copied.
pub enum TextDecoder {
    /// Too few bytes have arrived to detect a BOM. Holds the encoding from `Content-Type` and the
    /// bytes so far.
    Detecting(&'static Encoding, Vec<u8>),
    /// The body is UTF-8.
    Utf8,
    /// The body has another encoding.
    Other(Decoder),
}

impl TextDecoder {
    /// Creates a decoder for a body with these headers.
    ///
    /// # Errors
    /// Returns 400 for an unsupported character set, as Confluent's REST Proxy does.
    pub fn from_headers(headers: &HeaderMap) -> Result<Self, ApiError> {
        Ok(Self::Detecting(declared_encoding(headers)?, Vec::new()))
    }

    /// Checks a body that need not be JSON, in which a zero byte does not prove UTF-16.
    ///
    /// # Errors
    /// Returns 400 if its encoding would be a guess.
    pub fn check_unambiguous(&self, body: &[u8]) -> Result<(), ApiError> {
        let Self::Detecting(declared, _) = self else {
            return Ok(());
        };
        let is_declared = [UTF_16LE, UTF_16BE].contains(declared);
        match body {
            [0, first, ..] | [first, 0, ..] if !is_declared && !b"{[\" \t\r\n".contains(first) => {
                Err(ApiError::new(
                    400,
                    "the body is binary or UTF-16; declare charset=utf-16, or send base64 with batch=records",
                ))
            }
            _ => Ok(()),
        }
    }

    /// Decodes the next chunk, buffering an incomplete trailing character.
    ///
    /// # Errors
    /// Returns 400 if the bytes are not valid in the body's encoding.
    pub fn push(&mut self, chunk: Bytes) -> Result<Bytes, ApiError> {
        self.decode(chunk, false)
    }

    /// Decodes the buffered bytes at the end of the body.
    ///
    /// # Errors
    /// Returns 400 if the body ends inside a character.
    pub fn finish(&mut self) -> Result<Bytes, ApiError> {
        self.decode(Bytes::new(), true)
    }

    /// Returns whether the decoder is certain to have no buffered bytes.
    pub fn is_drained(&self) -> bool {
        match self {
            Self::Detecting(_, buffered) => buffered.is_empty(),
            Self::Utf8 => true,
            Self::Other(_) => false,
        }
    }

    fn decode(&mut self, mut chunk: Bytes, is_last: bool) -> Result<Bytes, ApiError> {
        if let Self::Detecting(declared, buffered) = self {
            if !buffered.is_empty() {
                buffered.extend_from_slice(&chunk);
                chunk = Bytes::from(std::mem::take(buffered));
            }
            if chunk.len() < BOM_BYTES_MAX && !is_last {
                *buffered = chunk.to_vec();
                return Ok(Bytes::new());
            }
            let (encoding, bom_bytes) = detect_encoding(declared, &chunk);
            chunk.advance(bom_bytes);
            *self = if encoding == UTF_8 {
                Self::Utf8
            } else {
                Self::Other(encoding.new_decoder_without_bom_handling())
            };
        }
        let Self::Other(decoder) = self else {
            return Ok(chunk);
        };
        let bytes_max = decoder.max_utf8_buffer_length_without_replacement(chunk.len());
        let mut text = String::with_capacity(bytes_max.unwrap_or_default());
        match decoder.decode_to_string_without_replacement(&chunk, &mut text, is_last) {
            (DecoderResult::InputEmpty, _) => Ok(Bytes::from(text)),
            _ => {
                let message = format!("the body is not valid {}", decoder.encoding().name());
                Err(ApiError::new(400, message))
            }
        }
    }
}

/// Returns the encoding of a body that starts with these bytes, and the length of its BOM.
fn detect_encoding(declared: &'static Encoding, body: &[u8]) -> (&'static Encoding, usize) {
    Encoding::for_bom(body).unwrap_or(match body {
        [0, _, ..] => (UTF_16BE, 0),
        [_, 0, ..] => (UTF_16LE, 0),
        _ => (declared, 0),
    })
}

/// Returns the encoding named by the `charset` of `Content-Type`. Accepts the labels that browsers
/// accept and a few more that clients use.
fn declared_encoding(headers: &HeaderMap) -> Result<&'static Encoding, ApiError> {
    let content_type = headers.get(header::CONTENT_TYPE);
    let parameters = content_type
        .and_then(|content_type_value| content_type_value.to_str().ok()?.split_once(';'));
    let charset = parameters.and_then(|(_, parameters)| {
        parameters.split(';').find_map(|parameter| {
            let (name, value) = parameter.split_once('=')?;
            let is_charset = name.trim().eq_ignore_ascii_case("charset");
            is_charset.then(|| value.trim().trim_matches('"').trim())
        })
    });
    let charset = charset.unwrap_or_default();
    let encoding = match charset.to_ascii_lowercase().as_str() {
        "" | "us-ascii" | "ascii" => Some(UTF_8),
        "latin-1" => Encoding::for_label(b"latin1"),
        "utf16" => Some(UTF_16LE),
        name => Encoding::for_label(name.as_bytes()),
    };
    encoding.ok_or_else(|| {
        let truncated: String = charset.chars().take(64).collect();
        let message = format!("charset '{truncated}' is not supported: send the body as UTF-8");
        ApiError::new(400, message)
    })
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    const TEXT: &str = "{\"a\":\"Müller \u{1f980}\"}";

    fn decoder(charset: &str) -> Result<TextDecoder, ApiError> {
        let content_type_value =
            HeaderValue::try_from(format!("application/json; Charset={charset}")).unwrap();
        TextDecoder::from_headers(&HeaderMap::from_iter([(
            header::CONTENT_TYPE,
            content_type_value,
        )]))
    }

    /// Decodes `body` in chunks of `size` bytes.
    fn decode_in_chunks(charset: &str, body: &[u8], size: usize) -> Result<String, ApiError> {
        let mut decoder = decoder(charset)?;
        let mut text = Vec::new();
        for chunk in body.chunks(size) {
            text.extend_from_slice(&decoder.push(Bytes::copy_from_slice(chunk))?);
        }
        text.extend_from_slice(&decoder.finish()?);
        Ok(String::from_utf8(text).unwrap())
    }

    fn utf16(text: &str, bom: bool, bytes: impl Fn(u16) -> [u8; 2]) -> Vec<u8> {
        let bom = bom.then_some(0xfeff);
        bom.into_iter()
            .chain(text.encode_utf16())
            .flat_map(bytes)
            .collect()
    }

    #[test]
    fn decoding_is_independent_of_charset_and_chunk_size() {
        let with_bom = format!("\u{feff}{TEXT}").into_bytes();
        for (charset, body) in [
            ("", TEXT.as_bytes().to_vec()),
            ("utf-8", with_bom.clone()),
            ("iso-8859-1", with_bom),
            ("\"UTF-8\"", TEXT.as_bytes().to_vec()),
            ("", utf16(TEXT, true, u16::to_le_bytes)),
            ("", utf16(TEXT, true, u16::to_be_bytes)),
            ("", utf16(TEXT, false, u16::to_le_bytes)),
            ("utf-8", utf16(TEXT, false, u16::to_be_bytes)),
            ("utf-16", utf16(TEXT, true, u16::to_le_bytes)),
            ("utf-16", utf16(TEXT, false, u16::to_be_bytes)),
            ("UTF-16LE", utf16(TEXT, false, u16::to_le_bytes)),
            ("utf-16be", utf16(TEXT, true, u16::to_be_bytes)),
        ] {
            for size in [1, 2, 3, 5, 1_000] {
                let text = decode_in_chunks(charset, &body, size);
                assert_eq!(text.as_deref(), Ok(TEXT), "{charset} {body:?} by {size}");
            }
        }
        for name in ["ISO-8859-1", "latin-1", "windows-1252"] {
            let text = decode_in_chunks(name, b"{\"a\":\"M\xfcller\xa0\x80\"}", 3);
            assert_eq!(text.as_deref(), Ok("{\"a\":\"Müller\u{a0}€\"}"));
        }
        assert_eq!(decode_in_chunks("", b"", 1).as_deref(), Ok(""));
        assert_eq!(decode_in_chunks("latin1", b"1", 1).as_deref(), Ok("1"));
    }

    #[test]
    fn unknown_charset_and_malformed_utf16_are_rejected() {
        for name in ["utf-32", "x"] {
            let error = decoder(name).err().unwrap();
            assert_eq!(error.body.error_code, 400);
            assert!(error.body.message.contains(name), "{error}");
        }
        for body in [
            &b"\xff\xfe1"[..],
            b"\xff\xfe\x00\xd8",
            b"\xff\xfe\x00\xd81\x00",
            b"\xff\xfe\x00\xdc",
        ] {
            let error = decode_in_chunks("", body, 1_000).unwrap_err();
            assert!(error.body.message.contains("UTF-16"), "{body:?}: {error}");
        }
    }
}
