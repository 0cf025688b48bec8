//! [`SecretBytes`]: a field that holds a password, a token or a key.

use std::fmt;
use std::ops::Deref;

use bytes::Bytes;

use super::{Codec, DecodeError, Reader, Writer};

/// A field of type `bytes` whose `Debug` output shows neither its content nor its length.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct SecretBytes(pub Bytes);

impl fmt::Debug for SecretBytes {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("SecretBytes").finish_non_exhaustive()
    }
}

impl Deref for SecretBytes {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

impl From<Bytes> for SecretBytes {
    fn from(bytes: Bytes) -> Self {
        Self(bytes)
    }
}

impl From<Vec<u8>> for SecretBytes {
    fn from(bytes: Vec<u8>) -> Self {
        Self(bytes.into())
    }
}

impl Codec for SecretBytes {
    fn encode(&self, writer: &mut Writer, version: i16) {
        self.0.encode(writer, version);
    }

    fn decode(reader: &mut Reader, version: i16) -> Result<Self, DecodeError> {
        Bytes::decode(reader, version).map(Self)
    }
}

#[cfg(test)]
mod tests {
    use crate::connection::sasl_authenticate::SaslAuthenticateRequest;

    #[test]
    fn debug_output_hides_the_content() {
        let auth_bytes = b"\0alice\0hunter2".to_vec().into();
        assert_eq!(
            format!("{:?}", SaslAuthenticateRequest { auth_bytes }),
            "SaslAuthenticateRequest { auth_bytes: SecretBytes(..) }"
        );
    }
}
