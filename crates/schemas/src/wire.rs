//! Confluent's wire format, which identifies the schema of a record's key or value.
//!
//! The payload follows the byte 0 and a big-endian schema id. Alternatively, a record header holds
//! the byte 1 and the schema's GUID. For Protobuf, the message indexes follow the id or the GUID.

use crate::limits::PROTOBUF_DEPTH_MAX;
use crate::{DataError, SchemaType};

/// The record header that identifies the schema of the key.
pub const KEY_HEADER: &str = "__key_schema_id";

/// The record header that identifies the schema of the value.
pub const VALUE_HEADER: &str = "__value_schema_id";

const ID_MAGIC: u8 = 0;
const GUID_MAGIC: u8 = 1;

/// Splits a key or value into its schema id and the remaining bytes.
pub fn split_id(bytes: &[u8]) -> Result<(i32, &[u8]), DataError> {
    let (id, rest) = split_identifier(bytes, ID_MAGIC, "id")?;
    Ok((i32::from_be_bytes(id), rest))
}

/// Splits the value of a schema header into its GUID and the remaining bytes.
pub fn split_guid(header: &[u8]) -> Result<([u8; 16], &[u8]), DataError> {
    split_identifier(header, GUID_MAGIC, "GUID")
}

fn split_identifier<'a, const N: usize>(
    bytes: &'a [u8],
    magic: u8,
    kind: &str,
) -> Result<([u8; N], &'a [u8]), DataError> {
    let after_magic = bytes.strip_prefix(&[magic]);
    match after_magic.and_then(|rest| rest.split_first_chunk::<N>()) {
        Some((identifier, rest)) => Ok((*identifier, rest)),
        None => Err(DataError::new(format!(
            "the data does not start with magic byte {magic} and a {N}-byte schema {kind}; \
             produce it with a schema registry serializer"
        ))),
    }
}

/// Splits the bytes after a Protobuf schema's id or GUID into message indexes and the remainder.
pub fn split_message_indexes(mut bytes: &[u8]) -> Result<(Vec<u32>, &[u8]), DataError> {
    let mut next = || {
        let number = read_zigzag(&mut bytes).and_then(|number| u32::try_from(number).ok());
        number
            .ok_or_else(|| DataError::new("the Protobuf message indexes are truncated or invalid"))
    };
    let indexes = match next()? {
        0 => vec![0],
        count if count as usize > PROTOBUF_DEPTH_MAX => {
            return Err(DataError::new(format!(
                "the data has {count} Protobuf message indexes, but the limit is {PROTOBUF_DEPTH_MAX}"
            )));
        }
        count => (0..count).map(|_| next()).collect::<Result<_, _>>()?,
    };
    Ok((indexes, bytes))
}

/// Appends the magic byte, the schema id and, for Protobuf, the message indexes.
pub fn write_prefix(id: i32, schema_type: SchemaType, message_indexes: &[u32], out: &mut Vec<u8>) {
    out.push(ID_MAGIC);
    out.extend_from_slice(&id.to_be_bytes());
    match (schema_type, message_indexes) {
        (SchemaType::Avro | SchemaType::Json, _) => {}
        (SchemaType::Protobuf, [] | [0]) => out.push(0),
        (SchemaType::Protobuf, _) => {
            write_length(message_indexes.len(), out);
            for index in message_indexes {
                write_zigzag(i64::from(*index), out);
            }
        }
    }
}

/// Consumes a zigzag varint. Returns `None` if it is truncated or exceeds 64 bits.
pub(crate) fn read_zigzag(bytes: &mut &[u8]) -> Option<i64> {
    let input = *bytes;
    let mut bits = 0_u64;
    for (index, byte) in input.iter().enumerate() {
        if index == 9 && *byte > 1 {
            return None;
        }
        bits |= u64::from(byte & 0x7f) << (7 * index);
        if *byte < 0x80 {
            *bytes = &input[index + 1..];
            return Some((bits >> 1).cast_signed() ^ -(bits & 1).cast_signed());
        }
    }
    None
}

pub(crate) fn write_zigzag(number: i64, out: &mut Vec<u8>) {
    let mut bits = ((number << 1) ^ (number >> 63)).cast_unsigned();
    while bits >= 0x80 {
        out.push(bits as u8 | 0x80);
        bits >>= 7;
    }
    out.push(bits as u8);
}

/// Appends a length, count or index as a zigzag varint.
pub(crate) fn write_length(length: usize, out: &mut Vec<u8>) {
    write_zigzag(length as i64, out);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_has_the_id_and_zigzag_message_indexes() {
        let prefix = |schema_type, indexes: &[u32]| {
            let mut out = Vec::new();
            write_prefix(258, schema_type, indexes, &mut out);
            out
        };
        assert_eq!(prefix(SchemaType::Avro, &[1]), [0, 0, 0, 1, 2]);
        assert_eq!(prefix(SchemaType::Protobuf, &[0]), [0, 0, 0, 1, 2, 0]);
        let nested = prefix(SchemaType::Protobuf, &[1, 64]);
        assert_eq!(nested, [0, 0, 0, 1, 2, 4, 2, 0x80, 1]);
        let (id, rest) = split_id(&nested).unwrap();
        assert_eq!(id, 258);
        assert_eq!(split_message_indexes(rest).unwrap().0, [1, 64]);
        assert_eq!(split_message_indexes(&[0, 9]), Ok((vec![0], &[9_u8][..])));
        assert_eq!(split_guid(&[1; 18]), Ok(([1; 16], &[1_u8][..])));
    }

    #[test]
    fn malformed_prefixes_are_rejected() {
        assert!(split_id(&[0, 0, 0, 1]).is_err());
        assert!(split_id(&[1, 0, 0, 0, 1]).is_err());
        assert!(split_guid(&[1; 16]).is_err());
        let cases: [&[u8]; 6] = [&[], &[1], &[4, 2], &[2, 1], &[0xfe, 0x7f], &[0xff; 20]];
        for bytes in cases {
            assert!(split_message_indexes(bytes).is_err(), "{bytes:?}");
        }
    }
}
