//! [`Secret`]: text that must not appear in any output.

use std::convert::Infallible;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use subtle::ConstantTimeEq as _;

/// A password or a token. It has no `Display`, and its `Debug` hides the text.
///
/// It serialises as plain text, so it belongs in requests only, never in responses.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Secret(String);

impl Secret {
    /// Wraps `text`.
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    /// Returns the text.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl FromStr for Secret {
    type Err = Infallible;

    fn from_str(text: &str) -> Result<Self, Infallible> {
        Ok(Self::new(text))
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("[hidden]")
    }
}

/// Compares two secrets in a time that depends only on their lengths.
pub fn secrets_equal(left: &[u8], right: &[u8]) -> bool {
    // `ct_eq` on slices cannot be vectorised, which matters for a long token in every request.
    let difference = (left.iter().zip(right)).fold(0, |all, (left, right)| all | (left ^ right));
    (difference.ct_eq(&0) & left.len().ct_eq(&right.len())).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_differ_by_any_byte_or_by_length() {
        assert!(secrets_equal(b"secret", b"secret"));
        for other in [&b"Secret"[..], b"secreT", b"secre", b"secret\0", b""] {
            assert!(!secrets_equal(b"secret", other));
        }
    }
}
