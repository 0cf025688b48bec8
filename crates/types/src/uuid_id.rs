//! The 128-bit ids of the cluster, and their text form: base64url without padding, 22 characters, as Kafka
//! prints them.

use base64::Engine as _;
use base64::engine::DecodePaddingMode;
use base64::engine::general_purpose::{GeneralPurpose, GeneralPurposeConfig, URL_SAFE_NO_PAD};
use uuid::Uuid;

/// The error for a string that is not a 22-character base64url id.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("'{text}' is not an id: expected 22 base64url characters")]
pub struct InvalidUuidText {
    /// The offending text.
    pub text: String,
}

const TEXT_BYTES: usize = 22;

/// Calls `use_text` with the text form of `id`. Every message between brokers contains ids, so this
/// does not allocate.
fn with_encoded<T>(id: Uuid, use_text: impl FnOnce(&str) -> T) -> T {
    let mut text = [0; TEXT_BYTES];
    let length = URL_SAFE_NO_PAD.encode_slice(id.as_bytes(), &mut text);
    let text = length.ok().and_then(|length| text.get(..length));
    let text = text.and_then(|text| std::str::from_utf8(text).ok());
    use_text(text.expect("16 bytes make 22 characters of base64"))
}

fn decode(text: &str) -> Result<Uuid, InvalidUuidText> {
    // The decoder needs space for 18 bytes, because 22 characters are 24 with padding.
    let mut bytes = [0; 18];
    let decoded = (text.len() == TEXT_BYTES)
        .then(|| URL_SAFE_NO_PAD.decode_slice(text, &mut bytes).ok())
        .flatten();
    let id = decoded.and_then(|length| Uuid::from_slice(bytes.get(..length)?).ok());
    id.ok_or_else(|| InvalidUuidText {
        text: text.chars().take(64).collect(),
    })
}

/// Decodes an id from the deserialiser's borrowed string, without copying it.
struct IdVisitor;

impl serde::de::Visitor<'_> for IdVisitor {
    type Value = Uuid;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("an id of 22 base64url characters")
    }

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<Uuid, E> {
        decode(text).map_err(E::custom)
    }
}

/// Defines 128-bit id types that have the same text form in `Display`, `FromStr` and serde.
///
/// Binary encodings use the text form too, so that an id looks the same in every encoding of a
/// record.
macro_rules! uuid_ids {
    ($($(#[$about:meta])* $name:ident;)*) => {$(
        $(#[$about])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(Uuid);

        impl $name {
            /// Wraps a UUID that the caller generated.
            pub const fn from_uuid(id: Uuid) -> Self {
                Self(id)
            }

            /// Returns the underlying UUID.
            pub const fn as_uuid(self) -> Uuid {
                self.0
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                with_encoded(self.0, |text| f.write_str(text))
            }
        }

        impl std::fmt::Debug for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                write!(f, "{}({self})", stringify!($name))
            }
        }

        impl std::str::FromStr for $name {
            type Err = InvalidUuidText;

            fn from_str(text: &str) -> Result<Self, Self::Err> {
                decode(text).map(Self)
            }
        }

        #[cfg(feature = "schema")]
        impl schemars::JsonSchema for $name {
            fn inline_schema() -> bool {
                true
            }

            fn schema_name() -> std::borrow::Cow<'static, str> {
                stringify!($name).into()
            }

            fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
                schemars::json_schema!({ "type": "string", "pattern": "^[A-Za-z0-9_-]{22}$" })
            }
        }

        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                with_encoded(self.0, |text| serializer.serialize_str(text))
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let id = deserializer.deserialize_str(IdVisitor);
                id.map(Self)
            }
        }
    )*};
}

uuid_ids! {
    /// The id of one run of a producer or consumer, which a broker assigns for telemetry (KIP-714).
    ClientInstanceId;

    /// The id of a cluster, chosen once by its bootstrap quorum.
    ///
    /// Every directory and every request between nodes carries it, so that a wrong address never
    /// makes nodes of two clusters exchange state.
    ClusterId;

    /// The id of a log or metadata directory, written into it at the first start (KIP-858).
    ///
    /// A wiped disk gets a new id, which reveals the loss of its data.
    DirectoryId;

    /// The id of one run of a broker process, generated at each start.
    ///
    /// It distinguishes a restart from a retried registration.
    IncarnationId;

    /// The id of a topic, generated at its creation and never reused.
    ///
    /// A topic that is deleted and created again under the same name has a new id, so the data,
    /// fetches and ISR changes of the old topic cannot affect the new one (KIP-516).
    TopicId;
}

/// Decodes like Java's `Base64.getUrlDecoder`, which ignores the unused bits of the last character.
const LENIENT_DECODER: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::URL_SAFE,
    GeneralPurposeConfig::new()
        .with_decode_allow_trailing_bits(true)
        .with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

impl ClusterId {
    /// Returns the id that the `cluster.id` setting denotes. Kafka accepts any text there, so text
    /// that does not decode to 16 bytes maps to its hash.
    ///
    /// The result is stored in every directory of the cluster, so this mapping must never change.
    pub fn from_setting(text: &str) -> Self {
        let bytes = LENIENT_DECODER.decode(text).ok();
        let decoded = bytes.and_then(|bytes| Uuid::from_slice(&bytes).ok());
        Self(decoded.unwrap_or_else(|| Uuid::from_u128(fnv1a(text.as_bytes()))))
    }
}

/// Computes the 128-bit FNV-1a hash.
fn fnv1a(bytes: &[u8]) -> u128 {
    const OFFSET_BASIS: u128 = 0x6c62_272e_07bb_0142_62b8_2175_6295_c58d;
    const PRIME: u128 = (1 << 88) + 0x13b;
    bytes.iter().fold(OFFSET_BASIS, |hash, byte| {
        (hash ^ u128::from(*byte)).wrapping_mul(PRIME)
    })
}

impl DirectoryId {
    /// The directory id of a replica whose broker has reported the log as corrupt or missing
    /// (KIP-858, `LOST`). No real directory has this id.
    pub const LOST: Self = Self(Uuid::from_u128(1));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_setting_denotes_a_cluster_id() {
        for (text, expected) in [
            ("4L6g3nShT-eMCtK--X86sw", "4L6g3nShT-eMCtK--X86sw"),
            ("4L6g3nShT-eMCtK--X86sw==", "4L6g3nShT-eMCtK--X86sw"),
            ("MkU3OEVBNTcwNTJENDM2Qk", "MkU3OEVBNTcwNTJENDM2Qg"),
            ("my-cluster", "_qxnDmskYTLNgqtjP87-XA"),
            ("MkU3OEVBNTcwNTJENDM2Qk1", "gCSuLoyBXkpElehiEdps1g"),
        ] {
            assert_eq!(ClusterId::from_setting(text).to_string(), expected);
        }
    }

    #[test]
    fn stored_and_transmitted_ids_are_parsed_strictly() {
        for text in ["MkU3OEVBNTcwNTJENDM2Qk", "my-cluster"] {
            assert!(text.parse::<ClusterId>().is_err(), "{text}");
        }
    }
}
