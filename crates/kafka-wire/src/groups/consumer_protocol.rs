//! The formats that consumers embed in the byte fields of the classic group protocol.

use bytes::Bytes;

use crate::codec::messages;
use crate::{Codec, DecodeError, Reader, Writer};

messages! {
    /// A consumer's metadata in `JoinGroup`.
    pub struct ConsumerProtocolSubscription {
        /// The topics that the consumer subscribes to.
        pub topics: Vec<String>,
        /// Data for the assignor.
        pub user_data: Option<Bytes>,
        /// The partitions that the consumer owns.
        pub owned_partitions: Vec<TopicPartitions> [versions 1..],
        /// The generation in which it received those partitions, or -1.
        pub generation_id: i32 [versions 2..] = -1,
        /// The consumer's rack.
        pub rack_id: Option<String> [versions 3..],
    }

    /// A consumer's assignment in `SyncGroup`.
    pub struct ConsumerProtocolAssignment {
        /// The partitions that the consumer may consume.
        pub assigned_partitions: Vec<TopicPartitions>,
        /// Data from the assignor.
        pub user_data: Option<Bytes>,
    }

    /// Some partitions of one topic.
    pub struct TopicPartitions {
        /// The topic's name.
        pub topic: String,
        /// The indexes of the partitions.
        pub partitions: Vec<i32>,
    }
}

impl ConsumerProtocolSubscription {
    /// Decodes the subscription after its version prefix. Fields of unknown later versions are ignored.
    ///
    /// # Errors
    /// Fails if the bytes are malformed. They come from a client and may be arbitrary.
    pub fn from_bytes(bytes: Bytes) -> Result<Self, DecodeError> {
        decode_versioned(bytes)
    }

    /// Encodes the subscription with its version prefix. The versions are 0 to 3.
    pub fn to_bytes(&self, version: i16) -> Bytes {
        encode_versioned(self, version)
    }
}

impl ConsumerProtocolAssignment {
    /// Decodes only the partitions of an assignment of any version, and ignores what follows them.
    ///
    /// # Errors
    /// Fails if the bytes do not start with a version and a list of partitions.
    pub fn partitions_from_bytes(bytes: Bytes) -> Result<Vec<TopicPartitions>, DecodeError> {
        let mut reader = Reader::new(bytes, false);
        reader.i16()?;
        Vec::decode(&mut reader, 0)
    }

    /// Decodes the assignment after its version prefix. Fields of unknown later versions are ignored.
    ///
    /// # Errors
    /// Fails if the bytes are malformed. They come from a client and may be arbitrary.
    pub fn from_bytes(bytes: Bytes) -> Result<Self, DecodeError> {
        decode_versioned(bytes)
    }

    /// Encodes the assignment with its version prefix. The versions are 0 to 3.
    pub fn to_bytes(&self, version: i16) -> Bytes {
        encode_versioned(self, version)
    }
}

fn decode_versioned<T: Codec>(bytes: Bytes) -> Result<T, DecodeError> {
    let mut reader = Reader::new(bytes, false);
    match reader.i16()? {
        version @ 0.. => T::decode(&mut reader, version),
        version => Err(DecodeError::NegativeVersion(version)),
    }
}

fn encode_versioned(value: &impl Codec, version: i16) -> Bytes {
    let mut writer = Writer::new(false);
    writer.i16(version);
    value.encode(&mut writer, version);
    writer.into_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_versions_are_decoded_and_negative_versions_are_rejected() {
        let decode = |bytes| ConsumerProtocolAssignment::from_bytes(Bytes::from_static(bytes));
        let later = decode(b"\0\x09\0\0\0\x01\0\x01t\0\0\0\0\xff\xff\xff\xffnew field");
        assert_eq!(later.unwrap().assigned_partitions[0].topic, "t");
        assert_eq!(decode(b"\xff\xff"), Err(DecodeError::NegativeVersion(-1)));
    }

    #[test]
    fn large_user_data_survives_a_round_trip() {
        let subscription = ConsumerProtocolSubscription {
            user_data: Some(vec![7; 100_000].into()),
            rack_id: Some("a".to_owned()),
            ..Default::default()
        };
        let decoded = ConsumerProtocolSubscription::from_bytes(subscription.to_bytes(3));
        assert_eq!(decoded, Ok(subscription));
    }
}
