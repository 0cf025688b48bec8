//! Encodes and decodes a [`Snapshot`] in parts, so that a controller never holds a second copy of a
//! large image. The format is that of [`Snapshot::encode`].

use std::io::Cursor;

use serde::Deserialize;
use serde::de::Error as _;

use trimaran_types::limits::METADATA_ENTRY_BYTES_MAX;

use crate::entry::require_supported_records;
use crate::record::DecodedRecord;
use crate::{
    EntryError, ImagePosition, MetadataImage, MetadataRecord, Snapshot, SnapshotError,
    SnapshotReplay,
};

/// A part ends with the first record that brings it to this size.
const PART_BYTES: usize = 1024 * 1024;
/// The format byte, the start of a map with two fields, and the name of the first.
const BEFORE_POSITION: &[u8] = b"\x01\x82\xa8position";
const BEFORE_RECORDS: &[u8] = b"\xa7records";
// MessagePack's markers for arrays whose length has 4, 16 and 32 bits.
const SHORT_ARRAY: u8 = 0x90;
const ARRAY_16: u8 = 0xdc;
const ARRAY_32: u8 = 0xdd;

impl Snapshot {
    /// Returns the encoding as consecutive parts, each of which is produced when it is requested.
    pub fn into_parts(self) -> impl Iterator<Item = Result<Vec<u8>, SnapshotError>> {
        let header = encode_header(self.position, self.records.len());
        let mut records = self.records.into_iter();
        std::iter::once(header).chain(std::iter::from_fn(move || {
            encode_part(&mut records).transpose()
        }))
    }

    /// Rebuilds an image from the parts of an encoding, which may be split anywhere. The image shares
    /// the texts of its schemas with `known`.
    ///
    /// # Errors
    /// Fails as [`Snapshot::decode`] and [`Snapshot::image`] do.
    pub fn image_from_parts(
        parts: &mut dyn Iterator<Item = Vec<u8>>,
        known: &MetadataImage,
    ) -> Result<MetadataImage, SnapshotError> {
        let mut input = Window {
            parts,
            bytes: Vec::new(),
            start: 0,
        };
        let (position, count) = input.header()?;
        let mut replay = SnapshotReplay::begin(position);
        for _ in 0..count {
            let mut records = require_supported_records(vec![input.value::<DecodedRecord>()?])?;
            if let [MetadataRecord::Schema(schema)] = &mut records[..]
                && let Some(stored) = known.schemas.schema(&schema.context, schema.id)
                && stored.definition == schema.definition
            {
                schema.definition = stored.definition.clone();
            }
            replay.replay(&records)?;
        }
        match input.unread().len() as u64 {
            0 => Ok(replay.finish()),
            bytes => Err(EntryError::TrailingBytes { bytes }.into()),
        }
    }
}

fn encode_header(position: ImagePosition, count: usize) -> Result<Vec<u8>, SnapshotError> {
    let count = u32::try_from(count).map_err(|_| EntryError::TooManyRecords { records: count })?;
    let position = rmp_serde::to_vec_named(&position).map_err(EntryError::Unencodable)?;
    Ok([
        BEFORE_POSITION,
        &position,
        BEFORE_RECORDS,
        &[ARRAY_32],
        &count.to_be_bytes(),
    ]
    .concat())
}

fn encode_part(
    records: &mut std::vec::IntoIter<MetadataRecord>,
) -> Result<Option<Vec<u8>>, SnapshotError> {
    let mut part = Vec::new();
    while part.len() < PART_BYTES
        && let Some(record) = records.next()
    {
        rmp_serde::encode::write_named(&mut part, &record).map_err(EntryError::Unencodable)?;
    }
    Ok((!part.is_empty()).then_some(part))
}

/// The next bytes of an encoding.
struct Window<'a> {
    parts: &'a mut dyn Iterator<Item = Vec<u8>>,
    bytes: Vec<u8>,
    start: usize,
}

impl Window<'_> {
    /// Returns enough bytes for any record, or all that remain.
    fn unread(&mut self) -> &[u8] {
        while self.bytes.len() - self.start < METADATA_ENTRY_BYTES_MAX
            && let Some(part) = self.parts.next()
        {
            self.bytes.drain(..std::mem::take(&mut self.start));
            self.bytes.extend(part);
        }
        &self.bytes[self.start..]
    }

    fn value<T: for<'de> Deserialize<'de>>(&mut self) -> Result<T, EntryError> {
        let mut deserializer = rmp_serde::Deserializer::new(Cursor::new(self.unread()));
        let value = T::deserialize(&mut deserializer).map_err(EntryError::Malformed)?;
        self.start += usize::try_from(deserializer.position()).expect("it lies within the window");
        Ok(value)
    }

    /// Reads the position and the number of records.
    fn header(&mut self) -> Result<(ImagePosition, u32), EntryError> {
        let malformed =
            || EntryError::Malformed(rmp_serde::decode::Error::custom("invalid snapshot header"));
        match *self.unread() {
            [format, ..] if format != BEFORE_POSITION[0] => {
                return Err(EntryError::UnknownFormat { format });
            }
            ref bytes if !bytes.starts_with(BEFORE_POSITION) => return Err(malformed()),
            _ => self.start += BEFORE_POSITION.len(),
        }
        let position = self.value()?;
        let (length, count) = match *self
            .unread()
            .strip_prefix(BEFORE_RECORDS)
            .ok_or_else(malformed)?
        {
            [ARRAY_32, a, b, c, d, ..] => (5, [a, b, c, d]),
            [ARRAY_16, c, d, ..] => (3, [0, 0, c, d]),
            [marker, ..] if marker & 0xf0 == SHORT_ARRAY => (1, [0, 0, 0, marker & 0x0f]),
            _ => return Err(malformed()),
        };
        self.start += BEFORE_RECORDS.len() + length;
        Ok((position, u32::from_be_bytes(count)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::FeatureLevel;

    #[test]
    fn parts_and_whole_encodings_read_each_other() {
        for count in [0, 15, 16, 1_200] {
            let feature = |index| {
                FeatureLevel {
                    level_12_at: None,
                    name: format!("{index:10000}"),
                    level: 1,
                    origin: None,
                }
                .into()
            };
            let snapshot = Snapshot {
                position: ImagePosition::default(),
                records: (0..count).map(feature).collect(),
            };
            let joined: Vec<u8> = snapshot
                .clone()
                .into_parts()
                .flat_map(Result::unwrap)
                .collect();
            assert!(Snapshot::decode(&joined).unwrap() == snapshot);
            let read = |bytes: &[u8]| {
                Snapshot::image_from_parts(
                    &mut bytes.chunks(700_001).map(<[u8]>::to_vec),
                    &MetadataImage::default(),
                )
            };
            for bytes in [joined, snapshot.encode().unwrap()] {
                assert!(read(&bytes).unwrap() == snapshot.image().unwrap());
                assert!(read(&bytes[..bytes.len() - 1]).is_err());
                assert!(read(&[&bytes[..], &[0]].concat()).is_err());
            }
        }
    }
}
